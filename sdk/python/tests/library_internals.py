# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the code of the package that may patch another library, or reads stack frames."""

import ast
import pathlib
import re
from collections.abc import Iterator

import hawserdb

FRAME_NAMES = re.compile(
    r"f_(back|code|globals|locals|lineno|lasti)|(cr|gi|ag|tb)_frame|_getframe\w*|_current_frames"
    r"|currentframe|get(outer|inner)frames|get(coroutine|generator)locals"
    r"|(walk|extract|format|print|get)_(stack|tb)"
)
SETTERS = re.compile(r"set(profile|trace)\w*|set_default_\w*runner|set_event_loop_policy")
# The types through which mypy lets code replace a method.
UNCHECKED = re.compile(r"(Any|type|(types\.)?ModuleType)\b")
# Source without a match writes only to ``self``. Skipping such source makes the scan fast.
MAY_WRITE = re.compile(
    rf"(?<!\bself)\.\w+(, [\w.]+)* = |setattr|vars\(|sys\.modules|__\[|{SETTERS.pattern}"
)


def package() -> Iterator[tuple[str, str]]:
    """Yield the path of each file, without the suffix, and its source."""
    top = pathlib.Path(hawserdb.__path__[0])
    for file in sorted(top.rglob("*.py")):
        yield file.relative_to(top).with_suffix("").as_posix(), file.read_text()


def _definitions(tree: ast.Module | ast.ClassDef) -> Iterator[tuple[str, ast.stmt]]:
    """Yield the outermost functions and the other statements, each with a name."""
    for node in tree.body:
        if isinstance(node, ast.ClassDef):
            yield from ((f"{node.name}.{name}", each) for name, each in _definitions(node))
        else:
            yield getattr(node, "name", "<body>"), node


def frame_readers(source: str) -> set[str]:
    """Return the names of the functions that read frames."""
    if not (FRAME_NAMES.search(source) or re.search(r"inspect\.(stack|trace)", source)):
        return set()
    tree = ast.parse(source)
    return {name for name, node in _definitions(tree) if any(map(_reads_frame, ast.walk(node)))}


def _reads_frame(node: ast.AST) -> bool:
    match node:
        case ast.Attribute(value=ast.Name(id="inspect"), attr="stack" | "trace"):
            return True
        case ast.Attribute(attr=name) | ast.Name(id=name) | ast.Constant(value=str(name)):
            return bool(FRAME_NAMES.fullmatch(name))
    return False


def foreign_writes(source: str) -> set[str]:
    """Return "function target" for each write to an object that may be another library's.

    Such an object is imported from outside the package, is derived from an imported name, or has a
    type that mypy does not check. Every ``setattr`` and write to a namespace counts too.
    """
    if not MAY_WRITE.search(source):
        return set()
    lines = source.split("\n")
    imported: set[str] = set()
    found = set()
    for name, definition in _definitions(ast.parse(source)):
        text = "\n".join(lines[definition.lineno - 1 : definition.end_lineno])
        if not ("import " in text or MAY_WRITE.search(text)):
            continue
        nodes = [*ast.walk(definition)]
        imported.update(*map(_imports, nodes))
        foreign = imported | {_alias(node, imported) for node in nodes} - {""}
        found |= {f"{name} {target}" for target in _hooks(nodes)}
        found |= {f"{name} {target}" for node in nodes if (target := _target(node, foreign))}
    return found


def _imports(node: ast.AST) -> list[str]:
    """Return the names that a node imports from outside the package."""
    match node:
        case ast.Import(names=names) | ast.ImportFrom(names=names, level=0):
            return [(each.asname or each.name).partition(".")[0] for each in names]
    return []


def _hooks(nodes: list[ast.AST]) -> Iterator[str]:
    """Yield the methods that a local function of the same name replaces: ``loop.tick = tick``."""
    functions = {node.name for node in nodes[1:] if isinstance(node, ast.FunctionDef)}
    for node in nodes:
        match node:
            case ast.Assign([ast.Attribute(attr=method) as target], ast.Name(name)):
                if method == name and name in functions:
                    yield ast.unparse(target)


def _root(node: ast.AST) -> str:
    """Return the first name in an expression such as ``a.b[c]``, or "" for another expression."""
    while isinstance(node, ast.Attribute | ast.Subscript):
        node = node.value
    return node.id if isinstance(node, ast.Name) else ""


def _alias(node: ast.AST, imported: set[str]) -> str:
    """Return the variable that a node binds, if its value may be another library's."""
    match node:
        case ast.arg(arg=name, annotation=ast.expr() as kind) | ast.AnnAssign(ast.Name(name), kind):
            return name if UNCHECKED.match(ast.unparse(kind)) else ""
        case ast.Assign([ast.Name(name)], value) if _root(value) in imported:
            return name
    return ""


def _target(node: ast.AST, foreign: set[str]) -> str:
    match node:
        case ast.Attribute(ctx=ast.Store()) if _root(node) in foreign or not _root(node):
            return ast.unparse(node)
        case ast.Subscript(ctx=ast.Store(), value=ast.Call() | ast.Attribute() as namespace):
            if re.search(r"^vars\(|^sys\.modules$|__(dict|globals)__$", ast.unparse(namespace)):
                return ast.unparse(node)
        case ast.Call(ast.Name("setattr"), [owner, name, _]):
            return f"{ast.unparse(owner)}.<{ast.unparse(name)}>"
        case ast.Call(ast.Name(name) | ast.Attribute(attr=name)) if SETTERS.fullmatch(name):
            return f"{name}()"
    return ""

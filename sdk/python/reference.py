# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Prints sdk/python/REFERENCE.md, which is made of the docstrings. ``make reference`` writes it."""

from __future__ import annotations

import ast
import re
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path

SOURCE = Path(__file__).parent / "src/hawserdb"
HEAD = """\
# Python reference

`make reference` writes this page from the docstrings of the package. Begin with [the guide](../../docs/python.md). The examples need `from hawserdb import *`, `hawser = Hawser()` and `agent = hawser.agent("writer")`.
"""  # noqa: E501
# The documented modules, in the order of the page.
EXPORTED = (
    "client",
    "agent",
    "run",
    "message",
    "several",
    "votes",
    "health",
    "calls",
    "registry",
    "watch",
    "hold",
    "version",
    "errors",
    "aio",
)
APART = {
    "durable": tuple(
        f"durable/{name}" for name in ("__init__", "workflow", "decorator", "run", "handle", "inspection", "control", "aio")
    ),
    "testing": ("testing",),
    "dev": ("dev",),
}
BUILT = ("Hawser", "AsyncHawser", "CallPolicy")  # the classes that users construct directly

SECTION = re.compile(r"(Args|Returns|Yields|Raises):\n(.*)", re.DOTALL)

Function = ast.FunctionDef | ast.AsyncFunctionDef


def page() -> str:
    """Return the whole reference as Markdown."""
    names = exported()
    parts = [HEAD]
    for module in EXPORTED:
        for node in parse(module).body:
            if isinstance(node, ast.ClassDef) and node.name in names:
                parts += of_class(node, "##", "")
            elif isinstance(node, ast.FunctionDef) and node.name in names:
                parts.append(f"## {node.name}\n\n{of_function(node)}")
    for module, files in APART.items():
        parts.append(f"## hawserdb.{module}\n\n{about(parse(files[0]))}")
        names = exported(files[0]) if len(files) > 1 else set()
        for node in (node for file in files for node in parse(file).body):
            if not isinstance(node, (ast.ClassDef, Function)) or (names and node.name not in names):
                continue
            if isinstance(node, ast.ClassDef):
                parts += of_class(node, "###", f"{module}.")
            elif not node.name.startswith("_") and node.name != "main" and not is_marked(node, "overload"):
                parts.append(f"### {module}.{node.name}\n\n{of_function(node)}")
    return link("\n".join(parts))


def parse(module: str) -> ast.Module:
    """Return the source of a module."""
    return ast.parse((SOURCE / f"{module}.py").read_text())


def exported(module: str = "__init__") -> set[str]:
    """Return the names in ``__all__``."""
    [names] = [n.value for n in parse(module).body if isinstance(n, ast.Assign) and ast.unparse(n.targets[0]) == "__all__"]
    return set(ast.literal_eval(names))


def of_class(node: ast.ClassDef, level: str, module: str) -> Iterator[str]:
    """Yield the parts of the page about a class."""
    functions = [item for item in node.body if isinstance(item, Function) and not is_marked(item, "overload")]
    begin = [f for f in functions if f.name == "__init__"]
    call = "".join(f"`{node.name}{signature(f)}`\n\n" for f in begin if node.name in BUILT)
    yield f"{level} {module}{node.name}\n\n{call}{about(node)}"
    fields = [*attributes(node), *(field for f in begin for field in attributes(f) if field[1])]
    if fields:
        yield "".join(f"- `{name}`{': ' if text else ''}{text}\n" for name, text in fields)
    for f in functions:
        if ast.get_docstring(f) and not f.name.startswith("_") and not is_marked(f, "classmethod"):
            yield f"{level}# {module}{node.name}.{f.name}\n\n{of_function(f)}"


def of_function(node: Function) -> str:
    """Return a function's signature and docstring."""
    return about(node) if is_marked(node, "property") else f"`{node.name}{signature(node)}`\n\n{about(node)}"


def is_marked(node: Function, decorator: str) -> bool:
    """Report whether a function has the given decorator."""
    return any(ast.unparse(found) == decorator for found in node.decorator_list)


def signature(node: Function) -> str:
    """Return the arguments without their types, and the type of the result."""
    found = node.args
    for argument in (*found.args, *found.kwonlyargs, found.vararg, found.kwarg):
        if argument:
            argument.annotation = None
    found.args = [argument for argument in found.args if argument.arg != "self"]
    found.posonlyargs = [argument for argument in found.posonlyargs if argument.arg != "self"]
    result = f" -> {ast.unparse(node.returns)}" if node.returns and node.name != "__init__" else ""
    return f"({ast.unparse(found)}){result}"


def attributes(node: ast.ClassDef | Function) -> Iterator[tuple[str, str]]:
    """Yield the public fields of a class, or those that a function sets, each with its docstring."""
    for item, after in zip(node.body, [*node.body[1:], None], strict=True):
        if isinstance(item, ast.AnnAssign):
            name = ast.unparse(item.target).removeprefix("self.")
        elif isinstance(item, ast.Assign) and isinstance(node, Function):
            name = ast.unparse(item.targets[0]).removeprefix("self.")
        else:
            continue
        text = after.value.value if isinstance(after, ast.Expr) and isinstance(after.value, ast.Constant) else ""
        if not name.startswith("_"):
            yield name, markdown(str(text))


def about(node: ast.Module | ast.ClassDef | Function) -> str:
    """Return the docstring."""
    return markdown(ast.get_docstring(node) or "") + "\n"


def markdown(docstring: str) -> str:
    """Convert a docstring to Markdown, with one line per paragraph and its examples as code blocks."""
    parts = docstring.replace("``", "`").split("\n\n")
    return "\n\n".join(map(paragraph, parts))


def paragraph(text: str) -> str:
    """Return one paragraph of a docstring as Markdown. A section such as ``Args:`` becomes a list."""
    if text.startswith(">>>"):
        return f"```pycon\n{text}\n```"
    if not (section := SECTION.fullmatch(text)):
        return " ".join(line.strip() for line in text.splitlines())
    title, body = section[1], textwrap.dedent(section[2])
    if title in ("Returns", "Yields"):
        return f"**{title}:**\n\n- {paragraph(body)}"
    items = []
    for item in re.split(r"\n(?=\S)", body):  # continuation lines are indented
        name, colon, description = item.partition(": ")
        if not colon:
            sys.exit(f"an entry of {title} in a docstring must have the form 'name: description', not {item!r}")
        items.append(f"- `{name}`: {paragraph(description)}")
    return f"**{title}:**\n\n" + "\n".join(items)


def link(page: str) -> str:
    """Turn the references of docstrings into links to headings."""
    headings = re.findall(r"(?m)^#+ (\S+)$", page)

    def to(reference: re.Match[str]) -> str:
        name = reference[1]
        if name not in headings:
            sys.exit(f"a docstring refers to {name}, which is not in the reference")
        return f"[`{name}`](#{name.lower().replace('.', '')})"

    return re.sub(r":(?:class|meth|func):`([\w.]+)`", to, page)


if __name__ == "__main__":
    sys.stdout.write(page())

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
    "_client/client",
    "_store/agent",
    "_agents/run",
    "_agents/serve",
    "_store/message",
    "_store/transaction",
    "_agents/transact",
    "_agents/prepare",
    "_workers/health",
    "_tasks/calls",
    "_agents/registry",
    "_store/watch",
    "_store/streams",
    "_leases/hold",
    "_base/version",
    "_base/errors",
    "_client/aio",
)
APART = {
    "durable": tuple(
        f"durable/{name}"
        for name in (
            "__init__",
            "workflow",
            "decorator",
            "limit",
            "run",
            "handle",
            "inspection",
            "control",
            "aio",
        )
    ),
    "testing": ("testing/__init__",),
    "testing.workflows": ("testing/workflows",),
    "dev": ("dev",),
}
# The framework adapters, each with the files that define its public names.
ADAPTERS = {
    "langgraph": tuple(
        f"langgraph/{name}"
        for name in ("__init__", "saver", "resumer", "errors", "store", "_migrate")
    ),
    "langgraph.server": ("langgraph/server/__init__", "langgraph/server/_app"),
    "openai": tuple(f"openai/{name}" for name in ("__init__", "session", "runs")),
    "claude": ("claude",),
    "adk": ("adk/__init__",),
    "pydantic_ai": tuple(
        f"pydantic_ai/{name}" for name in ("__init__", "conversations", "durability")
    ),
    "langchain": ("langchain/__init__",),
    "a2a": ("a2a",),
}
# The classes that users construct directly, besides the adapters.
BUILT = ("Hawser", "AsyncHawser", "CallPolicy")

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
    for module, files in (APART | ADAPTERS).items():
        parts.append(f"## hawserdb.{module}\n\n{about(parse(files[0]))}")
        names = exported(files[0]) if len(files) > 1 else set()
        nodes = [
            node
            for file in files
            for node in parse(file).body
            if isinstance(node, (ast.ClassDef, Function))
        ]
        private = {node.name: node for node in nodes if node.name.startswith("_")}
        for node in nodes:
            if node.name in private or (names and node.name not in names):
                continue
            if isinstance(node, ast.ClassDef):
                if module in ADAPTERS:  # a private base class may define the constructor
                    node.body += [
                        item
                        for base in map(ast.unparse, node.bases)
                        if base in private
                        for item in private[base].body
                    ]
                parts += of_class(node, "###", f"{module}.")
            elif node.name != "main" and not is_marked(node, "overload"):
                parts.append(f"### {module}.{node.name}\n\n{of_function(node)}")
    return link("\n".join(parts))


def parse(module: str) -> ast.Module:
    """Return the source of a module."""
    return ast.parse((SOURCE / f"{module}.py").read_text())


def exported(module: str = "__init__") -> set[str]:
    """Return the names in ``__all__``."""
    [names] = [
        n.value
        for n in parse(module).body
        if isinstance(n, ast.Assign) and ast.unparse(n.targets[0]) == "__all__"
    ]
    return set(ast.literal_eval(names))


def of_class(node: ast.ClassDef, level: str, module: str) -> Iterator[str]:
    """Yield the parts of the page about a class."""
    functions = [
        item for item in node.body if isinstance(item, Function) and not is_marked(item, "overload")
    ]
    begin = [f for f in functions if f.name == "__init__"]
    is_built = node.name in BUILT or (
        module.removesuffix(".") in ADAPTERS and node.name.startswith("Hawser")
    )
    call = f"`{node.name}{signature(begin[0])}`\n\n" if begin and is_built else ""
    yield f"{level} {module}{node.name}\n\n{call}{about(node)}"
    fields = [*attributes(node), *(field for f in begin for field in attributes(f) if field[1])]
    if fields:
        yield "".join(f"- `{name}`{': ' if text else ''}{text}\n" for name, text in fields)
    if wrapped := [f":meth:`{name}`" for name in async_wrappers(node)]:
        yield f"It also has async versions of {', '.join(wrapped)}.\n"
    for f in functions:
        if ast.get_docstring(f) and not f.name.startswith("_") and not is_marked(f, "classmethod"):
            yield f"{level}# {module}{node.name}.{f.name}\n\n{of_function(f)}"


def async_wrappers(node: ast.ClassDef) -> Iterator[str]:
    """Yield the blocking methods that a class wraps, as in ``save = _awaited(Agent.save)``."""
    for item in node.body:
        if isinstance(item, ast.Assign) and (
            found := re.fullmatch(r"_(?:awaited|iterated)\((.*)\)", ast.unparse(item.value))
        ):
            yield found[1]


def of_function(node: Function) -> str:
    """Return a function's signature and docstring."""
    return (
        about(node)
        if is_marked(node, "property")
        else f"`{node.name}{signature(node)}`\n\n{about(node)}"
    )


def is_marked(node: Function, decorator: str) -> bool:
    """Report whether a function has the given decorator."""
    return any(ast.unparse(found) == decorator for found in node.decorator_list)


def signature(node: Function) -> str:
    """Return the arguments without their types, and the type of the result."""
    found = node.args
    for argument in (*found.posonlyargs, *found.args, *found.kwonlyargs, found.vararg, found.kwarg):
        if argument:
            argument.annotation = None
    found.args = [argument for argument in found.args if argument.arg != "self"]
    found.posonlyargs = [argument for argument in found.posonlyargs if argument.arg != "self"]
    result = f" -> {ast.unparse(node.returns)}" if node.returns and node.name != "__init__" else ""
    return f"({ast.unparse(found)}){result}"


def attributes(node: ast.ClassDef | Function) -> Iterator[tuple[str, str]]:
    """Yield the public fields that a class has or a function sets, each with its docstring."""
    for item, after in zip(node.body, [*node.body[1:], None], strict=True):
        if isinstance(item, ast.AnnAssign):
            name = ast.unparse(item.target).removeprefix("self.")
        elif isinstance(item, ast.Assign) and isinstance(node, Function):
            name = ast.unparse(item.targets[0]).removeprefix("self.")
        else:
            continue
        text = (
            after.value.value
            if isinstance(after, ast.Expr) and isinstance(after.value, ast.Constant)
            else ""
        )
        if not name.startswith("_"):
            yield name, markdown(str(text))


def about(node: ast.Module | ast.ClassDef | Function) -> str:
    """Return the docstring."""
    return markdown(ast.get_docstring(node) or "") + "\n"


def markdown(docstring: str) -> str:
    """Convert a docstring to Markdown, with one line per paragraph and examples as code blocks."""
    parts = docstring.replace("``", "`").replace("::\n\n", ":\n\n").split("\n\n")
    return "\n\n".join(map(paragraph, parts))


def paragraph(text: str) -> str:
    """Return one paragraph of a docstring as Markdown.

    A section such as ``Args:`` becomes a list.
    """
    if text.startswith(">>>"):
        return f"```pycon\n{text}\n```"
    if text.startswith("    "):
        return f"```python\n{textwrap.dedent(text)}\n```"
    if not (section := SECTION.fullmatch(text)):
        return " ".join(line.strip() for line in text.splitlines())
    title, body = section[1], textwrap.dedent(section[2])
    if title in ("Returns", "Yields"):
        return f"**{title}:**\n\n- {paragraph(body)}"
    items = []
    for item in re.split(r"\n(?=\S)", body):  # continuation lines are indented
        name, colon, description = item.partition(": ")
        if not colon:
            sys.exit(
                f"an entry of {title} in a docstring must have the form 'name: description', "
                f"not {item!r}"
            )
        items.append(f"- `{name}`: {paragraph(description)}")
    return f"**{title}:**\n\n" + "\n".join(items)


def link(page: str) -> str:
    """Turn the references of docstrings into links to headings."""
    headings = {found[1]: found.start() for found in re.finditer(r"(?m)^#+ (\S+)$", page)}

    def to(reference: re.Match[str]) -> str:
        name = reference[1]
        # A name is absolute, or relative to the enclosing class or module.
        scope = [heading for heading, start in headings.items() if start < reference.start()][
            -1
        ].split(".")
        candidates = [
            name,
            *(".".join([*scope[:depth], name]) for depth in range(len(scope), 0, -1)),
        ]
        target = next((found for found in candidates if found in headings), None)
        if target is None:
            sys.exit(f"a docstring refers to {name}, which is not in the reference")
        return f"[`{name}`](#{target.lower().replace('.', '')})"

    return re.sub(r":(?:class|meth|func):`([\w.]+)`", to, page)


if __name__ == "__main__":
    sys.stdout.write(page())

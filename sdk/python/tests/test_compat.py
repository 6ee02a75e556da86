# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Each adapter uses the private parts of other libraries only in its compat file.

That file names the tested releases.

The checks read the source, and know no types: a private name counts as Hawser's if the package
defines that name.
"""

from __future__ import annotations

import ast
import functools
import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

SDK = Path(__file__).parents[2]
SOURCE = SDK / "python/src/hawserdb"
ADAPTERS = ["a2a", "adk", "claude", "langchain", "langgraph", "openai", "pydantic_ai"]
TYPESCRIPT = sorted(path.name for path in SDK.glob("typescript-*"))

# Except Python's names.
PRIVATE = re.compile(
    r"(?!__hawser_|__dataclass_|__[a-z]+__$|_(make|replace|asdict|exit)$)_+[a-zA-Z]\w*"
)
STACK = re.compile(
    r"currentframe|getsource\w*|(extract|walk)_stack|linecache|(f|tb|gi|cr|ag)_(back|code|frame|globals|locals)"
)
# __healthCheck is a field of the Workflow SDK's public type QueuePayload.
PRIVATE_IN_TYPESCRIPT = re.compile(
    r"""[."`](?!__hawser_|__healthCheck")_+[a-zA-Z]\w*"""
    r"""|\.prototype\.\w+ = |\.stack\b|"branch:to:|"join:"""
)


def files_of(adapter: str) -> list[Path]:
    return sorted((SOURCE / adapter).rglob("*.py")) or [SOURCE / f"{adapter}.py"]


def members(kind: ast.ClassDef) -> Iterator[str]:
    for item in kind.body:
        if isinstance(item, (ast.FunctionDef, ast.AsyncFunctionDef)):
            yield item.name
        elif isinstance(item, (ast.Assign, ast.AnnAssign)):
            yield from map(
                ast.unparse, item.targets if isinstance(item, ast.Assign) else [item.target]
            )


@functools.cache
def own_names() -> set[str]:
    """Return the attributes that the package both defines and uses.

    A member that only a framework calls is a private hook.
    """
    defined, used = set(), set()
    for path in SOURCE.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())) if path.name != "compat.py" else ():
            if isinstance(node, ast.ClassDef):
                defined.update(members(node))
            elif isinstance(node, ast.Attribute):
                used.add(node.attr)
                if isinstance(node.ctx, ast.Store) and ast.unparse(node.value) == "self":
                    defined.add(node.attr)
    return defined & used


def imports(node: ast.AST) -> list[tuple[str, str]]:
    """Return the full name and the local name of each absolute import in a statement."""
    if isinstance(node, ast.Import):
        return [(item.name, item.asname or item.name.partition(".")[0]) for item in node.names]
    if isinstance(node, ast.ImportFrom) and not node.level:
        return [(f"{node.module}.{item.name}", item.asname or item.name) for item in node.names]
    return []


def is_private_use(node: ast.AST, foreign: set[str]) -> bool:
    """Report whether a node uses a private part, a patch or the stack.

    ``foreign`` are the names from other libraries.
    """

    def is_unknown(name: str) -> bool:
        return bool(PRIVATE.fullmatch(name)) and name not in own_names()

    def is_foreign(owner: ast.AST) -> bool:
        return re.split(r"\W", ast.unparse(owner))[0] in {*foreign, "super", "type"}

    match node:
        case ast.Attribute(value=owner, attr=name, ctx=use):
            if is_foreign(owner) and (PRIVATE.fullmatch(name) or not isinstance(use, ast.Load)):
                return True
            if re.fullmatch(
                r"vars\(.*\)\.update|inspect\.stack", ast.unparse(node)
            ) or STACK.fullmatch(name):
                return True
            return ast.unparse(owner) != "compat" and is_unknown(name)
        case ast.Call(func=ast.Name(id="setattr" | "delattr"), args=[owner, *_]):
            return not ast.unparse(owner).startswith("self")
        case ast.ClassDef():
            return any(map(is_unknown, members(node)))
        case ast.Constant(value=str(name)) | ast.keyword(arg=str(name)):
            return is_unknown(name)
    parts = [part for path, _ in imports(node) for part in path.split(".")]
    return any(
        PRIVATE.fullmatch(part) or STACK.fullmatch(part) or "internal" in part for part in parts
    )


def own_base_methods(kind: ast.ClassDef, foreign: set[str]) -> list[ast.AST]:
    """Return each ``super().name`` in a class whose bases and name are Hawser's."""
    if any(re.split(r"\W", ast.unparse(base))[0] in foreign for base in kind.bases):
        return []
    attributes = [
        node
        for node in ast.walk(kind)
        if isinstance(node, ast.Attribute) and node.attr in own_names()
    ]
    return [node for node in attributes if ast.unparse(node.value) == "super()"]


def private_uses(source: str) -> list[str]:
    nodes, lines = list(ast.walk(ast.parse(source))), source.split("\n")
    foreign = {name for node in nodes for _, name in imports(node)}
    inherited = {
        node
        for kind in nodes
        if isinstance(kind, ast.ClassDef)
        for node in own_base_methods(kind, foreign)
    }
    numbers = {
        node.lineno for node in nodes if node not in inherited and is_private_use(node, foreign)
    }
    return [
        f"{number}: {line.strip()}"
        for number, line in enumerate(lines, 1)
        if number in numbers or "method-assign" in line
    ]


@pytest.mark.parametrize("adapter", [*ADAPTERS, "_adapters"])
def test_private_parts_are_used_only_in_compat(adapter):
    files = [path for path in files_of(adapter) if path.name != "compat.py"]
    uses = [
        f"{path.relative_to(SOURCE)}:{use}"
        for path in files
        for use in private_uses(path.read_text())
    ]
    assert not uses, "move these uses to the adapter's compat.py:\n" + "\n".join(uses)


@pytest.mark.parametrize(
    "source",
    [
        "import library._module",
        "from library import _function",
        "from library.run_internal import function",
        "session._storage_update_marker = 1",
        "self._apply_temp_state()",
        "super()._close()",
        "from library import Base\nclass Saver(Base):\n def close(self): super()._close()",
        "message.__pydantic_extra__",
        "config['__pregel_runtime']",
        "Spec(_records_unit_failures=True)",
        "class Capability(Base):\n def _bind_to_agent(self): pass",
        "from library import Model\nModel.generate = wrapped",
        "kind.generate = wrapped  # type: ignore[method-assign]",
        "setattr(loop, name, wrapped)",
        "vars(model).update(generate=wrapped)",
        "frame.f_locals",
        "inspect.getsource(function)",
    ],
)
def test_the_check_finds_each_kind_of_use(source):
    assert len(private_uses(source)) == 1


@pytest.mark.parametrize(
    "adapter", [name for name in ADAPTERS if (SOURCE / name / "compat.py").exists()]
)
def test_the_tested_releases_are_the_pinned_ones(adapter):
    """A library with ``warns=False`` comes with a framework, and has no pin."""
    lines = [
        line
        for line in (SOURCE / adapter / "compat.py").read_text().splitlines()
        if "warns=False" not in line
    ]
    tested = re.findall(r'Release\(\s*"[^"]+",\s*"([^"]+)",\s*"([^"]+)"', "\n".join(lines))
    assert tested
    assert set(map("==".join, tested)) <= set(
        (SDK / "python/tests/frameworks/requirements.txt").read_text().split()
    )


@pytest.mark.parametrize("package", TYPESCRIPT)
def test_typescript_has_the_same_rules(package):
    sources = {path.name: path.read_text() for path in (SDK / package / "src").rglob("*.ts")}
    if compat := sources.pop("compat.ts", None):
        pinned = json.loads((SDK / package / "package.json").read_text())["devDependencies"]
        tested = dict(map(str.split, re.search(r"// Tested with (.*)\.\n", compat)[1].split(", ")))
        assert tested.items() <= pinned.items()
    assert not [
        f"{name}: {use}"
        for name, text in sources.items()
        for use in PRIVATE_IN_TYPESCRIPT.findall(text)
    ]

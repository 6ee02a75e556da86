# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Each adapter declares the private names that it uses.

Its import fails clearly if a library lacks one of them.
"""

from __future__ import annotations

import ast
import functools
import importlib
import importlib.metadata
import importlib.util
import inspect
import pkgutil
import re
import sys
import types
from unittest import mock

import pytest
from test_compat import PRIVATE, SOURCE, imports, members

from hawserdb._adapters.release import Release

# The compat module, and the module whose import must check its names.
ADAPTERS = {
    "_adapters": "langgraph",
    "adk": "adk",
    "langchain": "langchain",
    "langgraph": "langgraph",
    "langgraph.server": "langgraph.server",
    "openai": "openai",
    "pydantic_ai": "pydantic_ai",
}
CLEAR_ERROR = re.compile(
    r"Hawser's adapter does not work with .* \d+\.\d+\S*: .*\. "
    r"The tested range is [\w-]+>=[\d.]+,<[\d.]+; "
    r"upgrade hawserdb, or install the tested release: pip install [\w-]+==[\d.]+"
)
# An optional library; a copy checks it when it starts.
POSTGRES_CURSOR = "langgraph.checkpoint.postgres.PostgresSaver._cursor"
NOT_NAMES = {
    "_before_model_request_step",  # checked only with Pydantic AI before 2.84, which has it
    "_call_output",  # the end of item types in OpenAI's public API
    "_blob_payloads",  # a channel that a graph may have
    "__error_handler__",  # begins a node's name; no constant has it, and test_server_calls uses it
    "__is_for_execution__",  # a key that projects read from their config
    "__LANGGRAPH_DEFER_LOOPBACK_TRANSPORT",  # an environment variable
}


def source_of(adapter: str) -> str:
    return (SOURCE / adapter.replace(".", "/") / "compat.py").read_text()


def is_private(path: str) -> bool:
    return "._" in path or "internal" in path


def checked_imports(source: str) -> list[str]:
    """Return the full names of the imports that are inside of ``with RELEASE.checked(...)``."""
    blocks = [
        node
        for node in ast.parse(source).body
        if isinstance(node, ast.With) and ".checked(" in ast.unparse(node.items[0])
    ]
    return [path for block in blocks for statement in block.body for path, _ in imports(statement)]


@functools.cache
def checked_parts(adapter: str) -> dict[str, str]:
    """Return the parts that a compat module checks when it is imported."""
    spec = importlib.import_module(f"hawserdb.{adapter}.compat").__spec__
    parts: dict[str, str] = {}
    with mock.patch.object(Release, "check", lambda _, more: parts.update(more)):
        spec.loader.exec_module(importlib.util.module_from_spec(spec))
    return parts


def remove(patch: pytest.MonkeyPatch, path: str) -> None:
    """Remove a name from a module, from a class, or from the code of a function."""
    owner_path, _, name = path.rpartition(".")
    owner = pkgutil.resolve_name(owner_path)
    if inspect.isroutine(owner):
        function = inspect.unwrap(owner)
        patch.setattr(function, "__code__", renamed(function.__code__, name))
        return
    if path in sys.modules:
        patch.setitem(sys.modules, path, None)
    for holder in getattr(owner, "__mro__", [owner]):
        for table in ("__dataclass_fields__", "__annotations__"):
            if name in vars(holder).get(table, ()):
                patch.delitem(vars(holder)[table], name)
        if name in vars(holder):
            patch.delattr(holder, name)
    if name in getattr(owner, "__private_attributes__", ()):  # of a Pydantic model
        patch.delitem(owner.__private_attributes__, name)


def renamed(code: types.CodeType, name: str) -> types.CodeType:
    def rename(item):
        if isinstance(item, types.CodeType):
            return renamed(item, name)
        return name + "_renamed" if isinstance(item, str) and item == name else item

    tables = ("co_names", "co_varnames", "co_cellvars", "co_freevars", "co_consts")
    return code.replace(**{table: tuple(map(rename, getattr(code, table))) for table in tables})


def error_of_import(patch: pytest.MonkeyPatch, module: str) -> str:
    """Import an adapter as a new process does, and return the message of the ImportError."""
    name = f"hawserdb.{module}"
    parent, _, last = name.rpartition(".")
    patch.setattr(sys.modules[parent], last, sys.modules[name])
    with mock.patch.dict(sys.modules):
        for loaded in [*sys.modules]:
            if f"{loaded}.".startswith(
                (f"{name}.", "hawserdb._adapters.compat.", "hawserdb._adapters.langchain_tokens.")
            ):
                del sys.modules[loaded]
        try:
            importlib.import_module(name)
        except ImportError as error:
            return str(error)
    return "no error"


@pytest.mark.parametrize("adapter", ADAPTERS)
def test_each_missing_name_gives_one_clear_error(adapter):
    importlib.import_module(f"hawserdb.{ADAPTERS[adapter]}")
    paths = [
        *checked_parts(adapter),
        *(path for path in checked_imports(source_of(adapter)) if is_private(path)),
    ]
    assert paths
    for path in paths:
        with pytest.MonkeyPatch.context() as patch:
            remove(patch, path)
            error = error_of_import(patch, ADAPTERS[adapter])
        assert CLEAR_ERROR.fullmatch(error), (path, error)
        assert path.rpartition(".")[2] in error


@pytest.mark.parametrize("adapter", ADAPTERS)
def test_each_missing_module_gives_one_clear_error(adapter):
    importlib.import_module(f"hawserdb.{ADAPTERS[adapter]}")
    owners = {
        path.rpartition(".")[0]
        for path in [*checked_parts(adapter), *checked_imports(source_of(adapter))]
    }
    modules = {
        name
        for name in sys.modules
        if "._" in name and any(f"{owner}.".startswith(f"{name}.") for owner in owners)
    }
    for module in sorted(modules):
        with pytest.MonkeyPatch.context() as patch:
            remove(patch, module)
            for name in [name for name in sys.modules if name.startswith(f"{module}.")]:
                patch.delitem(sys.modules, name)
            error = error_of_import(patch, ADAPTERS[adapter])
        assert CLEAR_ERROR.fullmatch(error), (module, error)
        assert module.rpartition(".")[2] in error


def test_langgraph_without_its_module_stream_keeps_the_saver(monkeypatch):
    """LangGraph 1.4 removes ``langgraph.stream``, which only the server imports."""
    importlib.import_module("hawserdb.langgraph")
    remove(monkeypatch, "langgraph.stream")
    assert error_of_import(monkeypatch, "langgraph") == "no error"


def test_a_postgres_saver_without_its_cursor_gives_one_clear_error(monkeypatch):
    from hawserdb.langgraph import compat

    monkeypatch.setattr(compat, "_check_postgres", compat._check_postgres.__wrapped__)
    remove(monkeypatch, POSTGRES_CURSOR)
    with pytest.raises(ImportError, match=CLEAR_ERROR):
        compat.postgres_cursor(object())


def test_older_releases_need_not_have_the_names_of_later_releases(monkeypatch):
    importlib.import_module("hawserdb.openai")
    importlib.import_module("hawserdb.langgraph")
    older, version = (
        {"openai-agents": "0.24.0", "langgraph-checkpoint": "4.3.0"},
        importlib.metadata.version,
    )
    monkeypatch.setattr(
        importlib.metadata, "version", lambda name: older.get(name) or version(name)
    )
    remove(monkeypatch, "agents.memory.SessionABC._take_history_window")
    remove(monkeypatch, "langgraph.checkpoint.serde.types._TranscriptRef")
    of_openai = error_of_import(monkeypatch, "openai")
    of_langgraph = error_of_import(monkeypatch, "langgraph")
    assert of_openai == of_langgraph == "no error"


def undeclared_names(source: str, parts: dict[str, str]) -> set[str]:
    """Return the private names of other libraries in a compat module that are not covered.

    A part or a checked import covers a name.
    """
    tree = ast.parse(source)
    used, own = set(), set()
    for node in ast.walk(tree):
        match node:
            case ast.Attribute(value=ast.Name(id="self"), attr=name, ctx=ast.Store()) if (
                not is_in_subclass(tree, node)
            ):
                own.add(name)
            case (
                ast.Attribute(attr=name)
                | ast.Constant(value=str(name))
                | ast.keyword(arg=str(name))
            ):
                used.add(name)
            case ast.ClassDef(bases=[_, *_]):
                used.update(members(node))
            case ast.ClassDef():
                used.update(
                    ast.unparse(item.targets[0])
                    for item in node.body
                    if isinstance(item, ast.Assign)
                )
                own.update(
                    ast.unparse(item.target)
                    for item in node.body
                    if isinstance(item, ast.AnnAssign)
                )
                own.update(item.name for item in node.body if isinstance(item, ast.FunctionDef))
    declared = {
        name
        for path, value in parts.items()
        for name in (*path.split("."), value.removeprefix("="))
    }
    private = {name for name in used - own if PRIVATE.fullmatch(name)}
    prefixes = {
        name for name in private if any(value.startswith(f"={name}") for value in parts.values())
    }
    paths = {path for node in ast.walk(tree) for path, _ in imports(node)} - set(
        checked_imports(source)
    )
    unchecked = {path for path in paths if is_private(path)}
    return (private - declared - prefixes) | unchecked


def is_in_subclass(tree: ast.AST, node: ast.AST) -> bool:
    return any(
        node in ast.walk(kind)
        for kind in ast.walk(tree)
        if isinstance(kind, ast.ClassDef) and kind.bases
    )


@pytest.mark.parametrize("adapter", ADAPTERS)
def test_each_private_name_is_declared(adapter):
    undeclared = undeclared_names(
        source_of(adapter), {**checked_parts(adapter), POSTGRES_CURSOR: ""}
    )
    assert undeclared <= NOT_NAMES


@pytest.mark.parametrize(
    "source",
    [
        "from library._module import name",
        "from library.run_internal import name",
        "session._marker = 1",
        "getattr(response, '_marker', None)",
        "Spec(_marker=True)",
        "class Capability(Base):\n def _marker(self): pass",
        "class Capability(Base):\n def bind(self): self._marker = {}",
        "class Proxy:\n _marker = None",
    ],
)
def test_the_check_finds_each_kind_of_undeclared_name(source):
    assert len(undeclared_names(source, {})) == 1


def test_every_compat_module_is_tested():
    found = {".".join(path.parent.relative_to(SOURCE).parts) for path in SOURCE.rglob("compat.py")}
    assert found == set(ADAPTERS)

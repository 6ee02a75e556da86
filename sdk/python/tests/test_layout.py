# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The layout of the package, beyond the contracts of import-linter in pyproject.toml."""

import ast
import dataclasses
import importlib
import pathlib
import pickle
import pkgutil
import typing

import previous

import hawserdb
from hawserdb import _engine, durable

ALLOWED = {
    "__future__",
    "abc",
    "bisect",
    "collections",
    "dataclasses",
    "enum",
    "functools",
    "hashlib",
    "heapq",
    "itertools",
}
ALLOWED |= {"collections.abc", "math", "typing", ".._base.errors", ".._base.old_texts"}
PUBLIC_DURABLE_FILES = {
    f"durable/{name}.py"
    for name in ("aio", "control", "decorator", "handle", "inspection", "limit", "run", "workflow")
}


def test_the_engine_imports_no_threads_clocks_randomness_or_io():
    nodes = [
        node
        for file in pathlib.Path(_engine.__path__[0]).glob("*.py")
        for node in ast.walk(ast.parse(file.read_text()))
    ]
    imported = {
        alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names
    }
    imported |= {
        "." * node.level + (node.module or "")
        for node in nodes
        if isinstance(node, ast.ImportFrom) and node.level != 1
    }
    assert {"math"} < imported <= ALLOWED


def files_of(commit):
    """Return the files of a release by their paths within the package."""
    with previous.archive(commit, "sdk/python/src/hawserdb") as files:
        return {
            name: files.read(name).decode() for name in files.namelist() if name.endswith(".py")
        }


def test_the_top_level_has_only_the_released_modules_and_private_packages():
    released = files_of(previous.COMMIT)
    public = {path.partition("/")[0].removesuffix(".py") for path in released if path[0] != "_"}
    found = {
        module.name
        for module in pkgutil.iter_modules(hawserdb.__path__)
        if not (module.ispkg and module.name[0] == "_")
    }
    assert {"durable"} < found <= public


def test_the_top_level_keeps_the_modules_that_the_journals_and_pickles_of_0_3_0_can_name():
    released = files_of("3e359e39")
    adapters = ("a2a.py", "adk.py", "claude.py", "langchain.py")  # they need their frameworks
    paths = [
        path for path in released if path[0] != "_" and "/" not in path and path not in adapters
    ]
    assert len(paths) == 21
    for path in paths:
        module = importlib.import_module("hawserdb." + path.removesuffix(".py"))
        for node in ast.parse(released[path]).body:
            if (
                isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef)
                and node.name[0] != "_"
            ):
                value = getattr(module, node.name)
                assert pickle.loads(pickle.dumps(value)) is value
                assert not isinstance(value, type) or value.__module__ == module.__name__


def test_the_annotations_of_public_dataclasses_can_be_resolved():
    """pydantic and FastAPI resolve them in the module that __module__ names."""
    values = [getattr(module, name) for module in (hawserdb, durable) for name in module.__all__]
    classes = [value for value in values if dataclasses.is_dataclass(value)]
    assert hawserdb.Version in classes
    assert all(typing.get_type_hints(kind) for kind in classes)


def test_durable_keeps_the_modules_that_the_journals_and_pickles_of_0_4_0_can_name():
    """They name the module of a public class or function, or of an exception class."""
    checked = set()
    for path, source in files_of("0c0f2053").items():
        if not path.startswith("durable/"):
            continue
        module = "hawserdb." + path.removesuffix(".py").replace("/", ".")
        for node in ast.parse(source).body:
            name = getattr(node, "name", None)
            bases = [ast.unparse(base) for base in getattr(node, "bases", [])]
            is_exception = any(base.endswith(("Error", "Exception", "Stopped")) for base in bases)
            # Private modules have functions with the names of public ones, such as ``send``.
            is_public = name in durable.__all__ and path in PUBLIC_DURABLE_FILES
            if is_exception or is_public:
                value = getattr(importlib.import_module(module), name)
                assert (value.__module__, value.__qualname__) == (module, name)
                assert pickle.loads(pickle.dumps(value)) is value
                checked.add(name)
    assert checked == {*durable.__all__, "Stopped", "Unwound"}


def test_the_top_of_durable_has_only_public_modules_and_private_packages():
    top = pathlib.Path(durable.__path__[0])
    others = {"__init__.py", "__main__.py", "check.py", "stopped.py", "worker.py"}
    found = {f"durable/{file.name}" for file in top.glob("*.py") if file.name not in others}
    assert found == PUBLIC_DURABLE_FILES
    assert all(package.parent.name[0] == "_" for package in top.glob("*/__init__.py"))


def test_the_top_of_langgraph_has_only_the_released_modules_and_private_packages():
    released = {
        path.name
        for path in map(pathlib.PurePath, files_of(previous.COMMIT))
        if path.parent.name == "langgraph" and path.name[0] != "_"
    }
    top = pathlib.Path(hawserdb.__path__[0]) / "langgraph"
    others = {"__init__.py", "__main__.py", "_migrate.py"}  # pickles can name _migrate
    assert {file.name for file in top.glob("*.py")} - released == others
    assert [package.parent.name for package in top.glob("[!_]*/__init__.py")] == ["server"]

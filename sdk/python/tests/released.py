# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Lists what the package offers to programs, and compares it with the lists of the API.

Those lists are in internal/testutil/compat/api. ``python tests/released.py`` regenerates them,
and needs the frameworks.
"""

from __future__ import annotations

import ast
import importlib
import inspect
import re
import subprocess
import sys
import textwrap
from pathlib import Path

RECORDINGS = Path(__file__).parents[3] / "internal/testutil/compat/testdata"
LISTS = RECORDINGS.with_name("api")
# The public modules, by list. A module's API is its __all__, or else its own classes and
# functions.
MODULES = {
    "python.txt": ["", ".aio", ".dev", ".durable", ".testing"],
    "python-frameworks.txt": [
        ".a2a",
        ".adk",
        ".claude",
        ".langchain",
        ".langgraph",
        ".langgraph.server",
        ".openai",
        ".pydantic_ai",
    ],
}
COMMANDS = {"python.txt": "hawserdb.durable", "python-frameworks.txt": "hawserdb.langgraph"}
# Programs get these objects from the package, so their constructors may change.
GIVEN = re.compile(r"(Async)?(Agent|Owned|Turn|Watch|Transaction|Run)|Hold|Server|WorkflowFunction")
Kind = inspect.Parameter


def offered(name):
    """Return the lines of a list for the current package."""
    lines = set(of_command(COMMANDS[name]))
    if ".langgraph.server" in MODULES[name]:
        routes = importlib.import_module("hawserdb.langgraph.server._api.routes").ROUTES
        lines.update(
            f"the LangGraph server has the route {route.method} {route.path}" for route in routes
        )
    for suffix in MODULES[name]:
        module = importlib.import_module("hawserdb" + suffix)
        own = [
            name
            for name, value in vars(module).items()
            if getattr(value, "__module__", "") == module.__name__
        ]
        for member in getattr(module, "__all__", own):
            value = getattr(module, member)
            if not member.startswith("_") and callable(value):
                lines.update(
                    (of_class if inspect.isclass(value) else of_function)(
                        f"{module.__name__}.{member}", value
                    )
                )
    return lines


def check(name: str) -> None:
    """Fail if the package lacks a line of a list. New lines pass."""
    missing = lacking((LISTS / name).read_text().splitlines(), offered(name))
    advice = (
        "If users gain from the break, add an upgrade step to the changelog, and run: "
        "make generate NAME=api ONLY=python"
    )
    assert not missing, "\n".join([f"these lines of {name} no longer hold:", *missing, advice])


def lacking(listed, now):
    """Return the listed lines that the current package does not satisfy.

    A function may need fewer arguments than it did.
    """
    needs = {
        path: set(names.split())
        for path, found, names in (line.partition(" needs:") for line in now)
        if found
    }

    def holds(line):
        path, found, names = line.partition(" needs:")
        return path in needs and needs[path] <= set(names.split()) if found else line in now

    return [line for line in listed if not holds(line)]


def of_class(path, kind):
    yield f"{path} is a class"
    for base in kind.__mro__[1:-1]:
        if issubclass(kind, BaseException) or not base.__name__.startswith(
            ("_", "Generic", "ABC", "Protocol")
        ):
            yield f"{path} is a {base.__name__}"
    for base in (
        base
        for base in kind.__mro__
        if base.__module__ == kind.__module__ or base.__module__.startswith("hawserdb")
    ):
        for name in {*vars(base), *inspect.get_annotations(base), *assigned(base)}:
            member = getattr(kind, name, None)
            if name == "__init__" and not GIVEN.fullmatch(kind.__name__):
                yield from of_function(f"{path}.{name}", member)
            elif re.fullmatch(r"[^_].*|__a?(enter|exit|iter|next)__", name):
                yield from (
                    of_function(f"{path}.{name}", member)
                    if inspect.isroutine(member)
                    else [f"{path}.{name} is a value"]
                )


def assigned(kind):
    """Return the attributes that the constructor of a class sets."""
    constructor = vars(kind).get("__init__")
    if not inspect.isfunction(constructor) or not constructor.__code__.co_filename.endswith(".py"):
        return []  # a dataclass's constructor has no source
    nodes = ast.walk(ast.parse(textwrap.dedent(inspect.getsource(constructor))))
    stores = (
        node
        for node in nodes
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)
    )
    return [node.attr for node in stores if ast.unparse(node.value) == "self"]


def of_function(path, function):
    is_async = inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function)
    yield f"{path} is {'an async' if is_async else 'a plain'} function"
    parameters = [p for p in inspect.signature(function).parameters.values() if p.name != "self"]
    for place, p in enumerate(parameters, 1):
        if p.kind in (Kind.POSITIONAL_ONLY, Kind.POSITIONAL_OR_KEYWORD):
            yield f"{path} takes {p.name} as argument {place}"
        if p.kind in (Kind.POSITIONAL_OR_KEYWORD, Kind.KEYWORD_ONLY):
            yield f"{path} takes {p.name}="
        if p.kind is Kind.VAR_POSITIONAL:
            yield f"{path} takes more arguments from {place} on"
        if p.kind is Kind.VAR_KEYWORD:
            yield f"{path} takes any keyword"
    needed = [
        p.name
        for p in parameters
        if p.default is p.empty and p.kind not in (Kind.VAR_POSITIONAL, Kind.VAR_KEYWORD)
    ]
    yield " ".join([f"{path} needs:", *needed])


def of_command(module):
    def usage(*command):
        text = subprocess.run(
            [sys.executable, "-m", module, *command, "--help"],
            capture_output=True,
            text=True,
            check=True,
        )
        return text.stdout.partition("\n\n")[0]

    for command in re.search(r"\{(.*?)\}", usage())[1].split(","):
        yield f"python -m {module} {command}"
        yield from (
            f"python -m {module} {command} {flag}"
            for flag in re.findall(r"--[\w-]+", usage(command))
        )


if __name__ == "__main__":
    for list_name in MODULES:
        (LISTS / list_name).write_text("".join(f"{line}\n" for line in sorted(offered(list_name))))

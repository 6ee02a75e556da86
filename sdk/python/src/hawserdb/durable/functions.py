# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The full names under which functions are recorded, and whether the running code still has such a function."""

from __future__ import annotations

import contextlib
import functools
import inspect
import linecache
import sys
import types
from collections.abc import Iterator
from typing import Any

from .._base.names import defines, exported, module_of
from .._engine.journal import short_digest

FULL_NAME = "_hawser_step_name"  # the attribute of a decorated step with its full name

declared: set[str] = set()
"""The full names of the decorated steps and the workflows of this process."""

_module_of = functools.lru_cache(maxsize=1000)(module_of)


def name_of(function: Any) -> str:
    """Return ``module:qualified name``. The name of a lambda ends with a digest of the names and constants in its code."""
    while isinstance(function, functools.partial):
        function = function.func
    if not (isinstance(function, (types.FunctionType, type)) or inspect.isroutine(function)):
        function = type(function)
    if name := getattr(function, FULL_NAME, ""):
        return str(name)
    name = getattr(function, "__qualname__", type(function).__name__)
    if name.endswith("<lambda>") and (code := getattr(inspect.unwrap(function), "__code__", None)):
        name = name.removesuffix("<lambda>") + _name_of_code(code)
    return f"{_module_of(str(getattr(function, '__module__', None) or 'builtins'))}:{name}"


@functools.lru_cache(maxsize=1000)
def _name_of_code(code: types.CodeType) -> str:
    if code.co_name != "<lambda>":
        return code.co_name
    constants = [value for value in code.co_consts if isinstance(value, str)]
    return f"<lambda {short_digest(ascii([sorted(code.co_names + code.co_freevars), constants]))}>"


class Finder:
    """Looks up recorded names for one execution. It imports nothing, because the names come from the store."""

    def __init__(self) -> None:
        self._found: dict[str, bool] = {}

    def exists(self, name: str) -> bool:
        """Report whether the running code has a function."""
        if name not in declared and name not in self._found:
            self._found[name] = False
            with contextlib.suppress(Exception):  # raised by the attributes of the user's objects
                self._found[name] = _exists(name)
        return name in declared or self._found[name]


def _exists(name: str) -> bool:
    module, _, qualified = name.partition(":")
    outer, is_local, inner = name.partition(".<locals>.")
    if (found := exported(outer)) is None:
        return module == "builtins" or defines(module, qualified.partition(".")[0])
    found = getattr(found, "__func__", found)  # a class method or a static method
    if not is_local:
        return not inspect.isroutine(found) or name_of(found) == name  # otherwise the module only imports a moved function
    function = inspect.unwrap(getattr(found, "_function", found))  # type: ignore[arg-type]  # a workflow has that attribute
    return inner.rpartition(".")[2] in map(_name_of_code, _nested(function.__code__))


def _nested(code: types.CodeType) -> Iterator[types.CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield constant
            yield from _nested(constant)


def _caller() -> types.FrameType:
    """Return the frame that has called into durable runs."""
    frame = sys._getframe()
    while frame.f_back and frame.f_globals.get("__package__") in (__package__, "hawserdb._engine"):
        frame = frame.f_back
    return frame


def line_of_caller() -> str:
    """Return a digest of the caller's source line. Only format 3 identifies sleeps by it."""
    frame = _caller()
    return short_digest(linecache.getline(frame.f_code.co_filename, frame.f_lineno).strip())


def caller_has_line(digest: str) -> bool:
    """Report whether the caller's source file contains a line."""
    return any(short_digest(line.strip()) == digest for line in linecache.getlines(_caller().f_code.co_filename))

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The full names under which functions are recorded, and lookups of them in the running code."""

from __future__ import annotations

import contextlib
import functools
import inspect
import linecache
import re
import sys
import types
from collections.abc import Iterator
from typing import Any

from ..._base.names import defines, exported, module_of
from ..._engine.journal import short_digest

FULL_NAME = "_hawser_step_name"  # the attribute in which a decorated step keeps its full name
LAMBDA = "<lambda "  # precedes the digest in the name of a lambda

# The usual callables that have their own name. Checking them is faster than inspect.isroutine.
_NAMED_TYPES = (types.FunctionType, types.MethodType, types.MethodDescriptorType, type)
_OWN_PACKAGES = ("hawserdb.durable", "hawserdb._engine")  # and their subpackages
# Before Python 3.12, the qualified name of a lambda includes the comprehensions around it.
_COMPREHENSION = re.compile(r"<(list|set|dict)comp>\.")
# Before Python 3.11, the name of a nested lambda or comprehension is among the code's constants.
_NESTED_NAME = re.compile(r"<(lambda|genexpr|listcomp|setcomp|dictcomp)>$")
# From Python 3.11 on, the compiler splits a format string into constants at these placeholders.
_PLACEHOLDER = re.compile(r"%[sra]?")

declared: set[str] = set()
"""The full names of the decorated steps and the workflows of this process."""

_module_of = functools.lru_cache(maxsize=1000)(module_of)


def name_of(function: Any, *, is_portable: bool = False) -> str:
    """Return the full name of a function, as ``module:qualified name``.

    The name of a lambda ends with a digest of the names and strings in its code. That digest may
    differ between Python versions, unless ``is_portable`` is set. Stored records also contain the
    digest that is not portable.
    """
    while isinstance(function, functools.partial):
        function = function.func
    if not (isinstance(function, _NAMED_TYPES) or inspect.isroutine(function)):
        function = type(function)
    name = str(getattr(function, FULL_NAME, ""))
    if name and not (is_portable and LAMBDA in name):
        return name
    name = getattr(function, "__qualname__", type(function).__name__)
    if name.endswith("<lambda>") and (code := getattr(inspect.unwrap(function), "__code__", None)):
        outer = name.removesuffix("<lambda>")
        name = (
            _COMPREHENSION.sub("", outer) + _portable_name_of_code(code)
            if is_portable
            else outer + _name_of_code(code)
        )
    return f"{_module_of(str(getattr(function, '__module__', None) or 'builtins'))}:{name}"


@functools.lru_cache(maxsize=1000)
def _name_of_code(code: types.CodeType) -> str:
    if code.co_name != "<lambda>":
        return code.co_name
    constants = [value for value in code.co_consts if isinstance(value, str)]
    return f"<lambda {short_digest(ascii([sorted(code.co_names + code.co_freevars), constants]))}>"


@functools.lru_cache(maxsize=1000)
def _portable_name_of_code(code: types.CodeType) -> str:
    """Return a name for a function's code that is equal in all supported Python versions."""
    if code.co_name != "<lambda>":
        return code.co_name
    codes = [code, *_nested(code)]
    names = {*code.co_freevars, *(name for each in codes for name in each.co_names)}
    texts = [
        text
        for each in codes
        for text in _strings_in(each.co_consts)
        if not _NESTED_NAME.search(text)
    ]
    parts = {part for text in texts for part in _PLACEHOLDER.split(text) if part}
    return f"<lambda {short_digest(ascii([sorted(names), sorted(parts)]))}>"


def _strings_in(constant: object) -> Iterator[str]:
    if isinstance(constant, str):
        yield constant
    elif isinstance(constant, tuple | frozenset):
        for item in constant:
            yield from _strings_in(item)


class Finder:
    """Looks up recorded function names for one execution, and caches the results.

    It imports no module, because the names come from the store and are not trusted.
    """

    def __init__(self) -> None:
        self._found: dict[str, bool] = {}

    def exists(self, name: str) -> bool:
        """Report whether the code in this process still defines the function ``name``."""
        if name not in declared and name not in self._found:
            self._found[name] = False
            with contextlib.suppress(Exception):  # raised by the attributes of the user's objects
                self._found[name] = _exists(name)
        return name in declared or self._found[name]


def _exists(name: str) -> bool:
    module, _, qualified = name.partition(":")
    outer, is_local, inner = name.partition(".<locals>.")
    found = exported(outer)
    if found is None:
        return module == "builtins" or defines(module, qualified.partition(".")[0])
    found = getattr(found, "__func__", found)  # a class method or a static method
    if not is_local:
        # A function with another full name has moved, and its old module only imports it.
        return not inspect.isroutine(found) or name in _names_of(found)
    # A workflow object keeps its function in the attribute _function.
    function = inspect.unwrap(getattr(found, "_function", found))  # type: ignore[arg-type]
    return any(
        inner.rpartition(".")[2] in (_name_of_code(code), _portable_name_of_code(code))
        for code in _nested(function.__code__)
    )


def _names_of(function: Any) -> tuple[str, str]:
    return name_of(function), name_of(function, is_portable=True)


def _nested(code: types.CodeType) -> Iterator[types.CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield constant
            yield from _nested(constant)


def _caller() -> types.FrameType:
    """Return the innermost stack frame outside of the packages that implement durable runs."""
    frame = sys._getframe()
    while frame.f_back and str(frame.f_globals.get("__package__")).startswith(_OWN_PACKAGES):
        frame = frame.f_back
    return frame


def place_of_caller() -> str:
    """Return the file and line number of the user's code that has called into this package."""
    frame = _caller()
    return f"{frame.f_code.co_filename}:{frame.f_lineno}"


def line_of_caller() -> str:
    """Return a digest of the user's source line that has called into this package."""
    frame = _caller()
    return short_digest(linecache.getline(frame.f_code.co_filename, frame.f_lineno).strip())


def caller_has_line(digest: str) -> bool:
    """Report whether the source file of the calling user code has a line with this digest."""
    return digest in _digests_of(tuple(linecache.getlines(_caller().f_code.co_filename)))


@functools.lru_cache(maxsize=16)
def _digests_of(lines: tuple[str, ...]) -> frozenset[str]:
    return frozenset(short_digest(line.strip()) for line in lines)

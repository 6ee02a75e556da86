# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Digests of the data of a branch, with which a replay notices that it has another's item."""

from __future__ import annotations

import datetime
import decimal
import enum
import inspect
import itertools
import pathlib
import types
import uuid
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from ..._base.scrub import SECRET_NAME
from ..._engine.journal import short_digest
from ..._engine.labels import MAIN, UNNUMBERED, Branch
from .._journal.sources import application_frames
from .._journal.traits import closure_of

MAX_VALUES = 64  # the max number of values and containers that are examined
MAX_ITEMS = 12  # the max number of local variables that an operation records
MAX_TEXT = 1000  # the max length of a string that is examined

_SCALARS = (float, uuid.UUID, decimal.Decimal, datetime.date, pathlib.PurePath)


def digest_of_input(parent: str, arguments: Sequence[object]) -> str:
    """Return the digest of the plain data in ``arguments``, combined with the parent's digest."""
    texts = []
    values = [*arguments[:MAX_VALUES]]
    for value in values:  # the loop also visits the values that it appends
        if text := _text_of(value):
            texts.append(text)
        else:
            values += itertools.islice(_members_of(value), MAX_VALUES - len(values))
    return short_digest(f"{parent} {texts}") if texts else parent


def arguments_of(coroutine: object) -> list[object]:
    """Return the arguments of a coroutine that has not begun."""
    frame = getattr(coroutine, "cr_frame", None)
    if frame is None:
        return []
    shared = frame.f_code.co_freevars
    variables = frame.f_locals
    arguments = [value for name, value in variables.items() if name not in shared]
    return arguments or [*filter(_text_of, variables.values())]


def arguments_of_call(function: object, arguments: Sequence[object]) -> Sequence[object]:
    """Return the arguments of a pool's call, or else the values that its function has captured.

    The branches may share and change a captured container, so only simple values count there.
    """
    if type(function) is not types.FunctionType or digest_of_input("", arguments):
        return arguments
    return [*(function.__defaults__ or ()), *filter(_text_of, closure_of(function))]


def with_items(branch: Branch) -> Branch:
    """Add the digests of its local variables to the current branch, if it has a number.

    A branch that takes an item from a shared container of any kind usually keeps it in a variable.
    """
    if branch.label in (MAIN, UNNUMBERED):
        return branch
    digests = (
        digest
        for name, value in itertools.islice(_variables(), MAX_VALUES)
        if not SECRET_NAME.search(name) and (digest := digest_of_input(name, [value])) != name
    )
    return branch._replace(items=tuple(itertools.islice(digests, MAX_ITEMS)))


def _variables() -> Iterator[tuple[str, object]]:
    """Yield the names and values of the variables that may hold an item, outermost first."""
    for depth, frame in enumerate(reversed([*application_frames()])):
        code = frame.f_code
        if not code.co_flags & inspect.CO_NEWLOCALS:
            continue
        parameters = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
        for name, value in [*frame.f_locals.items()]:
            # The branch's own arguments are its input, and a passed container may be shared.
            is_passed = name in parameters and not (depth and _text_of(value))
            is_measurement = type(value) in (bool, float)
            if not (is_passed or is_measurement or name in code.co_freevars):
                yield f"{code.co_name} {name}", value


def _text_of(value: Any) -> str:
    kind = type(value)  # isinstance would run the code of a lazy proxy
    if issubclass(kind, enum.Enum):
        return str(value.name)
    if issubclass(kind, (str, bytes)):
        return repr(value[:MAX_TEXT])
    if issubclass(kind, int):
        return hex(value)  # str rejects very large numbers
    return str(value) if issubclass(kind, _SCALARS) else ""


def _members_of(value: Any) -> Iterable[object]:
    """Return the members of plain data. Other objects, such as clients, change by themselves."""
    kind = type(value)
    if kind is list or issubclass(kind, tuple):
        return [*value[:MAX_VALUES]]
    if kind is dict and len(value) <= MAX_VALUES:
        return [*value.copy().values()]  # another thread may change the dict
    fields = getattr(kind, "__dataclass_fields__", ()) or getattr(kind, "__pydantic_fields__", ())
    if not fields or kind.__module__.startswith("hawserdb."):
        return ()
    if hasattr(value, "__dict__"):  # getattr may load an attribute of an ORM's model
        return [vars(value).get(name) for name in fields]
    return [getattr(value, name, None) for name in fields]

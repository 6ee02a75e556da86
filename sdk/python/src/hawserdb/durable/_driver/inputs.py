# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The digest of the arguments of a branch, with which a replay notices reordered branches."""

from __future__ import annotations

import datetime
import decimal
import enum
import itertools
import pathlib
import types
import uuid
from collections.abc import Iterable, Sequence
from typing import Any

from ..._engine.journal import short_digest
from .._journal.traits import closure_of

MAX_VALUES = 64  # the max number of values and containers that are examined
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

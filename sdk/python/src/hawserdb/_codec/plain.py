# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Converts values to JSON."""

from __future__ import annotations

import dataclasses
import datetime
import enum
import json
import math
import types
import typing
import uuid
from collections.abc import Mapping
from typing import Any

_dumps = json.JSONEncoder(
    ensure_ascii=False, allow_nan=False, check_circular=False, separators=(",", ":")
).encode


class Unencodable(Exception):
    """A value that JSON cannot represent. Its path is collected as the exception propagates."""

    def __init__(self, reason: str, *path: str) -> None:
        super().__init__(reason)
        self.path = list(path)

    def describe(self, what: str) -> str:
        """Return the path and the reason, if the outermost value is called ``what``."""
        return f"{what}{''.join(reversed(self.path))}: {self}"


ENCODING_ERRORS = (Unencodable, RecursionError, ValueError)
"""The errors of :func:`to_json` and :func:`native_to_json`."""


def to_json(value: Any) -> bytes:
    """Return the JSON of a value."""
    return native_to_json(_plain(value))


def native_to_json(value: Any) -> bytes:
    """Return the JSON of a value that needs no conversion, and whose keys are all strings."""
    return _dumps(value).encode()


def is_record(cls: type) -> bool:
    """Report whether a class is a dataclass that is encoded by its fields."""
    return dataclasses.is_dataclass(cls) and not issubclass(cls, _NOT_RECORDS)


_NOT_RECORDS = (
    enum.Enum,
    str,
    int,
    float,
    Mapping,
    list,
    tuple,
    datetime.date,
    datetime.time,
    uuid.UUID,
)


def _plain(value: Any, ancestors: tuple[int, ...] = ()) -> Any:
    """Convert a value to dicts, lists, strings and numbers that load with the same meaning.

    ``ancestors`` has the ids of the values that contain it.
    """
    kind = type(value)
    if (kind is str and value.isascii()) or kind is int or kind is bool or value is None:
        return value
    if isinstance(value, enum.Enum):
        return _plain(value.value, ancestors)
    if isinstance(value, str):
        if not value.isascii():
            try:
                value.encode()
            except UnicodeEncodeError as cause:
                raise Unencodable(
                    f"the string contains a lone surrogate at index {cause.start}"
                ) from None
        return value
    if isinstance(value, int):
        return int(value)
    if isinstance(value, float):
        if not math.isfinite(value):
            raise Unencodable(f"JSON cannot represent {float(value)!r}; use None or a string")
        return float(value)
    if id(value) in ancestors:
        # At Python's recursion limit, the finalizers that the garbage collector calls would fail.
        raise Unencodable("JSON cannot represent a circular reference")
    ancestors += (id(value),)
    if kind is dict or isinstance(value, Mapping):
        return {_key(key): _inner(item, ancestors, "[{!r}]", key) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_inner(item, ancestors, "[{}]", i) for i, item in enumerate(value)]
    if isinstance(value, (datetime.datetime, datetime.date, datetime.time)):
        return value.isoformat()
    if isinstance(value, uuid.UUID):
        return str(value)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {
            f.name: _inner(getattr(value, f.name), ancestors, ".{}", f.name)
            for f in dataclasses.fields(value)
        }
    dump = getattr(value, "model_dump", None)  # pydantic
    if callable(dump) and not isinstance(value, type):
        return _plain(dump(mode="json"), ancestors)
    raise Unencodable(
        f"{type(value).__name__} is not JSON serializable{_HINTS.get(type(value), '')}"
    )


_HINTS: dict[type, str] = {
    set: "; use a sorted list",
    frozenset: "; use a sorted list",
    bytes: "; encode it as a base64 string",
    bytearray: "; encode it as a base64 string",
    types.CoroutineType: "; await it",
}


def _inner(value: Any, ancestors: tuple[int, ...], step: str, key: object) -> Any:
    """Convert a part of a value. For the path in an error, ``step`` formats the part's key."""
    try:
        return _plain(value, ancestors)
    except Unencodable as error:
        error.path.append(step.format(key))
        raise


def _key(key: Any) -> str:
    if type(key) is str and key.isascii():
        return key
    if isinstance(key, enum.Enum):
        key = key.value
    if not isinstance(key, str):
        raise Unencodable(f"the key {key!r} is not a string, and would be loaded as a string")
    return typing.cast("str", _plain(key))

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Encodes and decodes states. Bytes are stored unchanged, and other values as JSON."""

from __future__ import annotations

import dataclasses
import datetime
import enum
import json
import math
import types
import typing
import uuid
from collections.abc import Callable, Mapping
from typing import Any

from .._base.errors import Invalid
from .._base.signatures import hints_of, missing_type

JSON, BYTES = "application/json", "application/octet-stream"
BINARY = (bytes, bytearray, memoryview)

_dumps = json.JSONEncoder(
    ensure_ascii=False, allow_nan=False, check_circular=False, separators=(",", ":")
).encode


class _Unencodable(Exception):
    """A value that JSON cannot represent. Its path is collected as the exception propagates."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.path: list[str] = []


ENCODING_ERRORS = (_Unencodable, RecursionError, ValueError)
"""The errors of :func:`to_json` and :func:`native_to_json`."""


def encode(state: Any, what: str = "state") -> tuple[bytes, str]:
    """Return a state's bytes and content type.

    Raise Invalid, which calls the value ``what``, if it would not round-trip.
    """
    if isinstance(state, BINARY):
        return bytes(state), BYTES
    try:
        return to_json(state), JSON
    except _Unencodable as error:
        raise Invalid(f"{what}{''.join(reversed(error.path))}: {error}") from None
    except RecursionError:
        raise Invalid("the state is nested too deeply") from None
    except ValueError as cause:  # an integer that exceeds Python's limit on digits
        raise Invalid(f"the state is not JSON serializable: {cause}") from None


def to_json(value: Any) -> bytes:
    """Return the JSON of a value."""
    return native_to_json(_plain(value))


def native_to_json(value: Any) -> bytes:
    """Return the JSON of a value that needs no conversion, and whose keys are all strings."""
    return _dumps(value).encode()


def is_record(value: Any) -> bool:
    """Report whether a value is a dataclass that is encoded by its fields."""
    return dataclasses.is_dataclass(value) and not isinstance(value, _NOT_RECORDS)


_NOT_RECORDS = (
    type,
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
                raise _Unencodable(
                    f"the string contains a lone surrogate at index {cause.start}"
                ) from None
        return value
    if isinstance(value, int):
        return int(value)
    if isinstance(value, float):
        if not math.isfinite(value):
            raise _Unencodable(f"JSON cannot represent {float(value)!r}; use None or a string")
        return float(value)
    if id(value) in ancestors:
        # At Python's recursion limit, the finalizers that the garbage collector calls would fail.
        raise _Unencodable("JSON cannot represent a circular reference")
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
    raise _Unencodable(
        f"{type(value).__name__} is not JSON serializable{_HINTS.get(type(value), '')}"
    )


_HINTS: dict[type, str] = {
    set: "; use a sorted list",
    frozenset: "; use a sorted list",
    bytes: "; encode it as a base64 string",
    bytearray: "; encode it as a base64 string",
    types.CoroutineType: "; await it",
}


def kind_of(state: Any) -> Any:
    """Return the class as which a state must be decoded to round-trip, or None for plain JSON."""
    has_class = dataclasses.is_dataclass(state) or hasattr(state, "model_validate_json")
    return type(state) if has_class else None


def _inner(value: Any, ancestors: tuple[int, ...], step: str, key: object) -> Any:
    """Convert a part of a value. For the path in an error, ``step`` formats the part's key."""
    try:
        return _plain(value, ancestors)
    except _Unencodable as error:
        error.path.append(step.format(key))
        raise


def _key(key: Any) -> str:
    if type(key) is str and key.isascii():
        return key
    if isinstance(key, enum.Enum):
        key = key.value
    if not isinstance(key, str):
        raise _Unencodable(f"the key {key!r} is not a string, and would be loaded as a string")
    return typing.cast("str", _plain(key))


def decode(data: bytes, content_type: str, as_: Any = None) -> Any:
    """Decode a state, as an instance of ``as_`` if that is given."""
    if as_ is bytes or (as_ is None and content_type.partition(";")[0].strip() != JSON):
        return data
    try:
        validate = getattr(as_, "model_validate_json", None)
        if validate is not None:  # pydantic
            return validate(data)
        value = json.loads(data)
        return value if as_ is None else convert(value, as_)
    except (ValueError, TypeError, KeyError, AttributeError) as cause:
        wanted = "JSON" if as_ is None else getattr(as_, "__name__", str(as_))
        raise Invalid(f"the stored state is not a valid {wanted}: {cause}") from cause


_FROM_TEXT: dict[Any, Callable[[str], Any]] = {
    datetime.datetime: datetime.datetime.fromisoformat,
    datetime.date: datetime.date.fromisoformat,
    datetime.time: datetime.time.fromisoformat,
    uuid.UUID: uuid.UUID,
}


def convert(value: Any, kind: Any) -> Any:
    """Convert a JSON value to the type in a dataclass's type hint."""
    origin, args = typing.get_origin(kind), typing.get_args(kind)
    if kind in _FROM_TEXT:
        return _FROM_TEXT[kind](value)
    if origin in (typing.Union, types.UnionType):
        return _convert_union(value, args)
    if origin in (list, tuple) and isinstance(value, (str, Mapping)):
        raise TypeError(f"a {origin.__name__} requires a JSON array, not {type(value).__name__}")
    if origin is list:
        return [convert(item, args[0]) for item in value]
    if origin is tuple:
        kinds = [args[0]] * len(value) if args[-1:] == (...,) else args
        return tuple(convert(item, k) for item, k in zip(value, kinds, strict=True))
    if origin is dict:
        return {key: convert(item, args[1]) for key, item in value.items()}
    if isinstance(kind, typing.ForwardRef) and value is not None:
        raise NameError(missing_type(kind))  # a union would skip a TypeError
    if not isinstance(kind, type):
        return value
    if dataclasses.is_dataclass(kind):
        if not isinstance(value, Mapping):
            raise TypeError(f"{kind.__name__} requires a JSON object, not {type(value).__name__}")
        hints = hints_of(kind)
        known = {
            f.name: convert(value[f.name], hints[f.name])
            for f in dataclasses.fields(kind)
            if f.init and f.name in value
        }
        return kind(**known)
    if issubclass(kind, enum.Enum):
        return kind(value)
    validate = getattr(kind, "model_validate", None)
    if validate is not None:
        return validate(value)
    return value


def _convert_union(value: Any, kinds: tuple[Any, ...]) -> Any:
    """Convert a value to the first member of a union that accepts it."""
    if value is None and type(None) in kinds:
        return None
    for kind in kinds:
        if kind is type(None):
            continue
        plain = typing.get_origin(kind) or kind
        if plain in (str, int, float, bool, list, dict) and not isinstance(value, plain):
            continue
        try:
            return convert(value, kind)
        except ValueError, TypeError, KeyError, AttributeError:
            continue
    return value

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Converts the recorded result of an effect to the type that ``as_`` names.

Unlike the conversion of states, it accepts values that already have their types, and rejects values
that do not match.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import datetime
import decimal
import enum
import json
import pathlib
import types
import typing
import uuid
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from .._base.errors import Invalid
from .._base.signatures import hints_of, missing_type

TypeVars = Mapping[Any, Any]  # the arguments of a generic class, by its type variables
COLLECTIONS = (list, tuple, set, frozenset, collections.deque)
TIMES = (datetime.datetime, datetime.date, datetime.time)
FROM_TEXT = (uuid.UUID, decimal.Decimal, pathlib.PurePath)


def convert(value: Any, hint: Any) -> Any:
    """Return a value as the type that a hint names.

    Raise Invalid with the path of the first mismatch.
    """
    return _at("result", value, hint, {})


def _at(path: str, value: Any, hint: Any, variables: TypeVars) -> Any:
    try:
        return _convert(path, value, hint, variables)
    except Invalid:
        raise
    except Exception as error:
        # A constructor or a validator has raised the error, whose text may quote the value.
        raise _mismatch(path, value, hint, f" ({type(error).__name__})") from error


def _mismatch(path: str, value: Any, hint: Any, reason: str = "") -> Invalid:
    name = hint.__name__ if isinstance(hint, type) and not typing.get_args(hint) else hint
    return Invalid(f"{path}: cannot convert {type(value).__name__} to {name}{reason}")


def _convert(path: str, value: Any, hint: Any, variables: TypeVars) -> Any:
    hint = _unwrap(hint, variables)
    if isinstance(hint, typing.ForwardRef) and value is not None:
        raise Invalid(f"{path}: {missing_type(hint)}")
    kind, args = typing.get_origin(hint) or hint, typing.get_args(hint)
    if kind is typing.Annotated:
        return _at(path, value, args[0], variables)
    if kind in (typing.Union, types.UnionType):
        for member in sorted(args, key=lambda member: _distance(value, member)):
            with contextlib.suppress(Invalid):
                return _at(path, value, member, variables)
        raise _mismatch(path, value, hint)
    if kind is typing.Literal:
        return next(arg for arg in args if value in (arg, getattr(arg, "value", arg)))
    if type(kind).__name__ == "TypeAliasType":  # typing_extensions has another such class
        return _at(path, value, kind.__value__, _bound(kind.__type_params__, args, variables))
    if not isinstance(kind, type):  # such as Final[int]
        return _at(path, value, args[0], variables) if len(args) == 1 else value
    if kind in (Any, object):
        return value
    if _has_fields(kind):
        return _record(
            path, value, kind, _bound(getattr(kind, "__parameters__", ()), args, variables)
        )
    if hasattr(kind, "model_validate"):
        return value if isinstance(value, kind) else _model(value, kind)
    if issubclass(kind, Mapping) and isinstance(value, Mapping):
        key_hint, item_hint = (*args, Any, Any)[:2]
        items = {
            _key(path, k, key_hint, variables): _at(f"{path}[{k!r}]", v, item_hint, variables)
            for k, v in value.items()
        }
        return _mapping(value, items, kind)
    if isinstance(value, COLLECTIONS) and (
        issubclass(kind, COLLECTIONS) or kind.__module__ == "collections.abc"
    ):
        hints: Iterable[Any] = (
            args
            if kind is tuple and args and args[-1] is not ...
            else [args[0] if args else Any] * len(value)
        )
        parts = [
            _at(f"{path}[{i}]", item, h, variables)
            for i, (item, h) in enumerate(zip(value, hints, strict=True))
        ]
        are_same = (new is old for new, old in zip(parts, value, strict=True))
        if isinstance(value, kind) and all(are_same):
            return value
        build: Callable[[Any], Any] = next((c for c in COLLECTIONS if issubclass(c, kind)), kind)
        return build(parts)
    return _scalar(path, value, kind)


def _unwrap(hint: Any, variables: TypeVars) -> Any:
    """Return the type behind a type variable, a NewType or None."""
    if isinstance(hint, typing.TypeVar):
        return variables.get(hint, Any)
    while hasattr(hint, "__supertype__"):
        hint = hint.__supertype__
    return type(None) if hint is None else hint


def _bound(parameters: Iterable[Any], args: Iterable[Any], outer: TypeVars) -> TypeVars:
    return {
        **outer,
        **{
            parameter: _unwrap(arg, outer) for parameter, arg in zip(parameters, args, strict=False)
        },
    }


def _has_fields(kind: type) -> bool:
    """Report whether a class is a dataclass, a NamedTuple or a TypedDict."""
    is_named_tuple = issubclass(kind, tuple) and hasattr(kind, "_fields")
    return dataclasses.is_dataclass(kind) or is_named_tuple or hasattr(kind, "__total__")


def _distance(value: Any, member: Any) -> int:
    """Rank a member of a union.

    The value's own class comes first, then the classes whose fields best match its keys.
    """
    if type(value) is member:
        return -1
    fields = getattr(member, "__dataclass_fields__", None) or getattr(member, "model_fields", None)
    return len(value.keys() ^ fields.keys()) if fields and isinstance(value, Mapping) else 0


def _record(path: str, value: Any, kind: Any, variables: TypeVars) -> Any:
    """Return an instance of a dataclass, a NamedTuple or a TypedDict."""
    is_dict = issubclass(kind, dict) and not dataclasses.is_dataclass(kind)
    if not is_dict and isinstance(value, kind):
        return value
    if issubclass(kind, tuple) and isinstance(value, (list, tuple)):
        value = dict(zip(typing.cast("Any", kind)._fields[: len(value)], value, strict=True))
    if not isinstance(value, Mapping):
        raise _mismatch(path, value, kind)
    hints = hints_of(kind, {kind.__name__: kind} if "<locals>" in kind.__qualname__ else None)
    fields = {
        name: _at(f"{path}.{name}", item, hints.get(name, Any), variables)
        for name, item in value.items()
    }
    if is_dict:
        missing = [
            name
            for name in kind.__required_keys__ - fields.keys()
            if "NotRequired" not in str(kind.__annotations__[name])
        ]
        if missing:
            raise _mismatch(path, value, kind, f": the key {min(missing)!r} is missing")
        return fields
    if not dataclasses.is_dataclass(kind):
        return kind(**fields)
    known = [field for field in dataclasses.fields(kind) if field.name in fields]
    instance = typing.cast("Any", kind)(
        **{field.name: fields[field.name] for field in known if field.init}
    )
    for field in known:  # __post_init__ has already changed the recorded values once
        object.__setattr__(instance, field.name, fields[field.name])
    return instance


def _model(value: Any, kind: Any) -> Any:
    """Return an instance of a pydantic model.

    A recorded model has the names of its fields, not their aliases.
    """
    try:
        text = json.dumps(value)
    except TypeError:
        return kind.model_validate(value)
    with contextlib.suppress(TypeError):  # by_name needs pydantic 2.11
        return kind.model_validate_json(text, by_name=True)
    return kind.model_validate_json(text)


def _mapping(value: Mapping[Any, Any], items: dict[Any, Any], kind: Any) -> Any:
    if isinstance(items, kind):
        return items
    mapping = (
        kind(getattr(value, "default_factory", None))
        if issubclass(kind, collections.defaultdict)
        else kind()
    )
    for key, item in items.items():
        mapping[key] = item
    return mapping


def _key(path: str, key: Any, hint: Any, variables: TypeVars) -> Any:
    """Convert the key of a mapping. Other programs record a number as a string."""
    return (
        int(key)
        if hint is int and isinstance(key, str)
        else _at(f"a key of {path}", key, hint, variables)
    )


def _scalar(path: str, value: Any, kind: Any) -> Any:
    if isinstance(value, kind):
        return value
    if issubclass(kind, TIMES) and isinstance(value, str):
        return kind.fromisoformat(value.replace("Z", "+00:00"))  # also after a date without a time
    if issubclass(kind, enum.Enum) or (issubclass(kind, FROM_TEXT) and isinstance(value, str)):
        return typing.cast("Any", kind)(value)
    if kind is decimal.Decimal and type(value) in (int, float):
        return decimal.Decimal(str(value))
    is_scalar = type(value) in (str, int, float, bytes)
    if kind is not bool and is_scalar and issubclass(kind, type(value)):
        return kind(value)
    if issubclass(kind, float) and type(value) is int:
        return kind(value)
    raise _mismatch(path, value, kind)

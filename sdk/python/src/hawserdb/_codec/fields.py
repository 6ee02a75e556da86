# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Fields of dataclasses, pydantic models and named tuples.

The module also fits a recorded value to a class that has changed.
"""

from __future__ import annotations

import dataclasses
import functools
from collections.abc import Callable, Collection
from typing import Any

# Returns the default value of a field. Its argument maps the names of the other fields to their
# values.
Default = Callable[[dict[str, Any]], Any]


@functools.lru_cache(maxsize=1024)
def fields_of(cls: Any) -> dict[str, Default | None]:
    """Return the fields of a class in order, each with its default or None.

    Other classes have no fields.
    """
    if dataclasses.is_dataclass(cls):
        return {
            field.name: _default(field.default, field.default_factory)
            for field in dataclasses.fields(cls)
        }
    if issubclass(cls, tuple):
        defaults = getattr(cls, "_field_defaults", {})
        return {
            name: _default(defaults.get(name, dataclasses.MISSING))
            for name in getattr(cls, "_fields", ())
        }
    if hasattr(cls, "model_construct"):
        return {
            name: None if info.is_required() else _model_default(info)
            for name, info in cls.model_fields.items()
        }
    return {}


def _default(value: Any, factory: Any = dataclasses.MISSING) -> Default | None:
    if factory is not dataclasses.MISSING:
        return lambda _: factory()
    if type(value).__name__ == "FieldInfo" and hasattr(value, "is_required"):
        # A field of a pydantic dataclass.
        return None if value.is_required() else _model_default(value)
    return None if value is dataclasses.MISSING else lambda _: value


def _model_default(info: Any) -> Default:
    if getattr(info, "default_factory_takes_validated_data", False):
        return lambda others: info.default_factory(others)
    return lambda _: info.get_default(call_default_factory=True)


def has_factory(cls: Any, name: str) -> bool:
    """Report whether a function creates the default of a field."""
    field = (
        cls.__dataclass_fields__[name]
        if dataclasses.is_dataclass(cls)
        else getattr(cls, "model_fields", {}).get(name)
    )
    # The default in a pydantic dataclass can be a FieldInfo.
    holders = (field, getattr(field, "default", None))
    return any(
        getattr(holder, "default_factory", None) not in (None, dataclasses.MISSING)
        for holder in holders
    )


def missing_fields(cls: type, recorded: Collection[str]) -> list[str]:
    """Return the fields of a class that have neither a recorded value nor a default."""
    return [
        name for name, default in fields_of(cls).items() if default is None and name not in recorded
    ]


def unknown_fields(
    cls: Any, recorded: Collection[str], extras: Collection[str] | None = None
) -> list[str]:
    """Return the recorded fields that a class lacks.

    ``extras`` are the recorded attributes that were not fields. Format 2 does not list them, so
    without the list a name also counts as known if a method of the dataclass uses it.
    """
    unknown = [
        name for name in recorded if name not in fields_of(cls) and name not in (extras or ())
    ]
    if not unknown or extras is not None:
        return unknown
    if not dataclasses.is_dataclass(cls):
        return [] if getattr(cls, "model_config", {}).get("extra") == "allow" else unknown
    members: Any = [vars(base) for base in getattr(cls, "__mro__", ())]
    codes = [
        member.__code__
        for scope in members
        for member in scope.values()
        if hasattr(type(member), "__code__")
    ]
    used = [
        *(name for scope in members for name in scope),
        *(name for code in codes for name in (*code.co_names, *code.co_consts)),
    ]
    return [name for name in unknown if name not in used]


def with_defaults(cls: type, recorded: dict[str, Any]) -> dict[str, Any]:
    """Return the recorded values, plus the defaults of the fields that the class has gained."""
    values = dict(recorded)
    for name, default in fields_of(cls).items():
        if default and name not in values:
            values[name] = default(values)
    return values

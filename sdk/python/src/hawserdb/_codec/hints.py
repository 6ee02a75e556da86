# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Resolves the type hints of states, and converts JSON data to the types that they name.

The conversion does not validate. A value that does not match a hint such as ``int`` or
``Sequence[Item]`` stays JSON data, so that a state still loads after its class has changed.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import datetime
import enum
import functools
import json
import typing
import uuid
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from .._base.signatures import hints_of, missing_type, signature_of
from . import computed as _computed
from .per_class import per_class
from .plain import to_json

MISMATCHES = (ValueError, TypeError, KeyError, AttributeError)
"""The errors of a conversion."""
SCALARS = frozenset({str, int, float, bool, type(None)})
_TIMES = (datetime.date, datetime.time)
_QUALIFIERS = (typing.Annotated, typing.Final, typing.Required, typing.NotRequired, typing.ReadOnly)


class Hint:
    """A type hint as the list of its alternatives, without aliases and qualifiers.

    With ``is_data``, a value whose type exists only for type checkers stays JSON data.
    """

    def __init__(self, *hints: Any, is_data: bool = False) -> None:
        self.options = [
            option for hint in hints for option in _options(hint, is_wrapped=False, is_data=is_data)
        ]
        self.is_plain = all(o.cls in SCALARS or o.cls is object for o in self.options)
        """Whether the conversion returns every value unchanged."""

    def convert(self, value: Any) -> Any:
        """Convert JSON data. A union gets the alternative that fits best."""
        if self.is_plain:
            return value
        if len(self.options) == 1:
            return self.options[0].convert(value)
        if value is None:
            return None
        options = [option for option in self.options if option.takes(value)]
        if len(options) > 1:
            options.sort(key=lambda option: option.misfit(value))
        for option in options:
            with contextlib.suppress(*MISMATCHES):
                return option.build(value)
        return value

    def misfit(self, value: Any) -> tuple[int, int, bool]:
        """Return the least :meth:`Option.misfit` of the alternatives."""
        return min(option.misfit(value) for option in self.options)

    def names_only(self, value: Any, other: Any) -> bool:
        """Report whether the hint names a class of ``value`` that ``other`` lacks."""
        return any(option.covers(value) and not option.covers(other) for option in self.options)

    @functools.cached_property
    def keys(self) -> Hint:
        """The hint for the keys of any mapping that this hint allows."""
        return Hint(*(o.args[0] for o in self.options if o.is_mapping and o.args), Any)

    @functools.cached_property
    def items(self) -> Hint:
        """The hint for the items and values of any container that this hint allows."""
        return Hint(*(hint for option in self.options for hint in option.inner_hints()), Any)


class Option:
    """One alternative of a hint: a class with its arguments, or the values of a ``Literal``."""

    def __init__(self, hint: Any, *, is_wrapped: bool, is_data: bool = False) -> None:
        self.hint, self.args = hint, typing.get_args(hint)
        origin = typing.get_origin(hint) or hint
        self.literals = self.args if origin is typing.Literal else ()
        self.is_missing = isinstance(hint, typing.ForwardRef)
        is_class = isinstance(origin, type) and origin is not Any
        self.cls: Any = origin if is_class else None if self.literals or self.is_missing else object
        cls = self.cls or object
        self.is_typed_dict = issubclass(cls, dict) and hasattr(cls, "__total__")
        self.is_named_tuple = issubclass(cls, tuple) and hasattr(cls, "_fields")
        self.is_dataclass = dataclasses.is_dataclass(cls)
        self.is_model = hasattr(cls, "model_validate")
        self.is_mapping = issubclass(cls, Mapping) and not self.is_typed_dict
        self.is_sequence = issubclass(cls, (list, tuple)) or (
            cls.__module__ == "collections.abc" and issubclass(list, cls)
        )
        is_enforced = (
            cls in (list, tuple, dict)
            if self.args
            else cls in (datetime.datetime, *_TIMES, uuid.UUID)
            or self.is_dataclass
            or self.is_model
            or issubclass(cls, enum.Enum)
        )
        self._is_enforced = is_enforced and not is_wrapped
        self._needs_type = self.is_missing and not is_data
        # A container that may stay JSON data, such as a TypedDict, needs no type for its contents.
        is_record = self.is_dataclass or self.is_model
        self._has_data = not is_record and (is_data or not self._is_enforced)
        self._fields: dict[str, Hint] | None = None

    @functools.cached_property
    def parts(self) -> list[Hint]:
        """The hints in the brackets, followed by Any for those that are omitted."""
        args = (arg for arg in (*self.args, Any, Any) if arg is not ...)
        return [Hint(arg, is_data=self._has_data) for arg in args]

    def fields(self) -> dict[str, Hint]:
        """Return the hints of the fields of a dataclass, a model, a TypedDict or a NamedTuple."""
        if self._fields is not None:
            return self._fields
        hints = self.field_hints()
        fields = {name: Hint(hint, is_data=self._has_data) for name, hint in hints.items()}
        if "ForwardRef" not in repr(hints):  # such a name may be defined later
            self._fields = fields
        return fields

    def field_hints(self) -> dict[str, Any]:
        """Return the annotations of the fields, without type variables."""
        cls = self.cls
        if not (self.is_dataclass or self.is_typed_dict or self.is_named_tuple):
            return {name: f.annotation for name, f in getattr(cls, "model_fields", {}).items()}
        hints = hints_of(cls, {cls.__name__: cls} if "<locals>" in cls.__qualname__ else None)
        names = (
            [field.name for field in dataclasses.fields(cls)]
            if self.is_dataclass
            else getattr(cls, "_fields", hints)
        )
        variables = _variables(cls, self.args)
        return {name: _substitute(hints.get(name, Any), variables) for name in names}

    def inner_hints(self) -> list[Any]:
        """Return the hints for the items or values of a container."""
        if self.is_typed_dict or self.is_named_tuple:
            return list(self.field_hints().values())
        if self.literals or self.is_dataclass:
            return []
        return [arg for arg in self.args[self.is_mapping :] if arg is not ...]

    def covers(self, value: Any) -> bool:
        """Report whether a value is an instance of the class, or one of the literals."""
        if self.cls is None:
            return any(type(value) is type(literal) for literal in self.literals)
        try:
            return isinstance(value, dict if self.is_typed_dict else self.cls)
        except TypeError:  # a protocol, which JSON data does not implement
            return type(value) not in SCALARS and type(value) not in (dict, list)

    def takes(self, value: Any) -> bool:
        """Report whether the alternative can be the source of a JSON value of this type."""
        cls = self.cls
        if cls is None or cls is object or self.is_model or issubclass(cls, enum.Enum):
            return True
        if self.is_dataclass or self.is_mapping or self.is_typed_dict:
            return isinstance(value, Mapping)
        if self.is_sequence:
            return isinstance(value, list)
        if issubclass(cls, (*_TIMES, uuid.UUID)):
            return isinstance(value, str)
        return issubclass(cls, type(value)) or (cls is float and type(value) is int)

    def misfit(self, value: Any) -> tuple[int, int, bool]:
        """Rank the alternative as the source of a JSON value. Less is better.

        The result counts the values of another type and the keys that are not fields, and reports
        whether a field is missing.
        """
        if self.literals:
            return not any(_is_literal(value, literal) for literal in self.literals), 0, False
        if not self.takes(value):
            return 1, 0, False
        unknown, is_missing = 0, False
        if isinstance(value, dict) and (self.is_dataclass or self.is_model or self.is_typed_dict):
            fields = self.fields()
            inner = [fields[key].misfit(item) for key, item in value.items() if key in fields]
            unknown, is_missing = len(value) - len(inner), len(inner) < len(fields)
        elif self.is_mapping and self.args:
            inner = [self.parts[1].misfit(item) for item in value.values()]
        elif self.is_sequence and self.args and self.cls is not tuple:
            inner = [self.parts[0].misfit(item) for item in value]
        elif self.cls is not None and issubclass(self.cls, (enum.Enum, *_TIMES, uuid.UUID)):
            try:
                # A datetime also reads the text of a date.
                return 0, 0, to_json(self.build(value)) != to_json(value)
            except MISMATCHES:
                return 1, 0, False
        else:
            return 0, 0, False
        return (
            sum(each[0] for each in inner),
            unknown + sum(each[1] for each in inner),
            is_missing or any(each[2] for each in inner),
        )

    def convert(self, value: Any) -> Any:
        """Convert JSON data. A mismatch raises only where no program could use the data."""
        try:
            return self.build(value)
        except MISMATCHES:
            if self._is_enforced:
                raise
            return value

    def build(self, value: Any) -> Any:
        """Convert JSON data, or raise one of MISMATCHES."""
        cls = self.cls
        if self.is_dataclass:
            return self._build_dataclass(value)
        if self._needs_type and value is not None:
            raise NameError(missing_type(self.hint))  # a union would skip a TypeError
        if cls is None:
            return next((each for each in self.literals if _is_literal(value, each)), value)
        if cls in SCALARS or cls is object:
            return value
        if issubclass(cls, enum.Enum):
            return cls(value)
        if self.is_model:
            return _build_model(cls, value)
        if self.is_sequence:
            return self._build_sequence(value)
        if self.is_typed_dict:
            fields = self.fields()
            return {k: fields[k].convert(v) if k in fields else v for k, v in value.items()}
        if self.is_mapping:
            return self._build_mapping(value)
        if issubclass(cls, _TIMES):
            return cls.fromisoformat(value)
        if issubclass(cls, (uuid.UUID, str, int, float)) and self.takes(value):
            return cls(value)
        return value

    def _build_sequence(self, value: Any) -> Any:
        cls = self.cls
        if isinstance(value, (str, Mapping)):
            raise TypeError(f"a {cls.__name__} requires a JSON array, not {type(value).__name__}")
        if self.is_named_tuple:
            hints = list(self.fields().values())[: len(value)]
            return cls(*(hint.convert(item) for hint, item in zip(hints, value, strict=True)))
        if cls is tuple and self.args and self.args[-1] is not ...:
            hints = self.parts[: len(self.args)]
            return tuple(hint.convert(item) for hint, item in zip(hints, value, strict=True))
        items = list(value if self.parts[0].is_plain else map(self.parts[0].convert, value))
        return items if isinstance(items, cls) else cls(items)

    def _build_mapping(self, value: Any) -> Any:
        keys, values = self.parts[:2]
        items = {_key(key, keys): values.convert(item) for key, item in value.items()}
        if isinstance(items, self.cls):
            return items
        is_defaultdict = issubclass(self.cls, collections.defaultdict)
        return self.cls(None, items) if is_defaultdict else self.cls(items)

    def _build_dataclass(self, value: Any) -> Any:
        cls = self.cls
        if type(value) is not dict and not isinstance(value, Mapping):
            raise TypeError(f"{cls.__name__} requires a JSON object, not {type(value).__name__}")
        late, values = _late_fields(cls), {}
        for name, hint in self.fields().items():
            if name in value and name not in late:
                values[name] = item = value[name] if hint.is_plain else hint.convert(value[name])
                if type(item) is collections.defaultdict:
                    item.default_factory = _default_factory(cls.__dataclass_fields__[name])
        instance = construct(cls, values)
        if _computed.has_own_constructor(cls):
            _computed.remember(instance)
            return instance
        for name in late:
            if name in value:
                with contextlib.suppress(*MISMATCHES, NameError):
                    object.__setattr__(instance, name, self.fields()[name].convert(value[name]))
        return instance


def _options(hint: Any, *, is_wrapped: bool, is_data: bool) -> Iterator[Option]:
    origin, args = typing.get_origin(hint) or hint, typing.get_args(hint)
    if origin is typing.Union:
        for arg in args:
            yield from _options(arg, is_wrapped=is_wrapped, is_data=is_data)
    elif args and any(origin is qualifier for qualifier in _QUALIFIERS):
        yield from _options(args[0], is_wrapped=True, is_data=is_data)
    elif isinstance(hint, typing.NewType):
        yield from _options(hint.__supertype__, is_wrapped=True, is_data=is_data)
    elif type(origin).__name__ == "TypeAliasType":  # typing_extensions has another such class
        try:
            value = _substitute(origin.__value__, _variables(origin, args))
        except NameError:  # it needs a name that exists only for type checkers
            value = Any
        yield from _options(value, is_wrapped=True, is_data=is_data)
    elif isinstance(hint, type) and not is_wrapped:
        yield option_of(hint)
    else:
        yield Option(type(None) if hint is None else hint, is_wrapped=is_wrapped, is_data=is_data)


@per_class
def option_of(cls: type) -> Option:
    """Return the resolved form of a class."""
    return Option(cls, is_wrapped=False)


def _variables(generic: Any, args: tuple[Any, ...]) -> dict[Any, Any]:
    """Return the types of the type variables of a class and its bases, or of an alias."""
    variables = dict(zip(getattr(generic, "__parameters__", ()), args, strict=False))
    for base in getattr(generic, "__orig_bases__", ()):
        if (origin := typing.get_origin(base)) not in (None, typing.Generic):
            inner = tuple(_substitute(arg, variables) for arg in typing.get_args(base))
            variables = _variables(origin, inner) | variables
    return variables


def _substitute(hint: Any, variables: dict[Any, Any]) -> Any:
    if isinstance(hint, typing.TypeVar):
        return variables.get(hint, hint)
    parameters = getattr(hint, "__parameters__", ()) if typing.get_origin(hint) else ()
    return hint[tuple(variables.get(p, p) for p in parameters)] if parameters else hint


def _is_literal(value: Any, literal: Any) -> bool:
    stored = literal.value if isinstance(literal, enum.Enum) else literal
    return type(value) is type(stored) and value == stored


def _key(key: str, hint: Hint) -> Any:
    """Convert a key to the enum member that was stored as it. Other keys are always strings."""
    if not hint.is_plain:
        with contextlib.suppress(*MISMATCHES, NameError):
            if isinstance(converted := hint.convert(key), (enum.Enum, str)):
                return converted
    return key


def _default_factory(field: dataclasses.Field[Any]) -> Any:
    """Return the factory of the defaultdict that is a field's default, or None."""
    make = field.default_factory
    return None if make is dataclasses.MISSING else getattr(make(), "default_factory", None)


@per_class
def _late_fields(cls: Any) -> tuple[str, ...]:
    """Return the fields of a dataclass that its constructor does not take."""
    return tuple(field.name for field in dataclasses.fields(cls) if not field.init)


def construct(cls: Any, values: dict[str, Any]) -> Any:
    """Call the constructor of a dataclass or a model with values by the names of their fields."""
    fields = getattr(cls, "__pydantic_fields__", None)
    if not fields:
        return cls(**values)
    if getattr(cls, "__pydantic_root_model__", False):
        return cls(values["root"])
    by_alias = {
        _alias(fields[name]) or name if name in fields else name: item
        for name, item in values.items()
    }
    if dataclasses.is_dataclass(cls):
        return typing.cast("Any", cls)(**by_alias)
    return validate(cls.model_validate, by_alias)


def _alias(field: Any) -> str | None:
    choices = getattr(field.validation_alias, "choices", [field.validation_alias])
    return next((choice for choice in choices if isinstance(choice, str)), None)


def _build_model(cls: Any, value: Any) -> Any:
    try:
        return validate(cls.model_validate, value)
    except ValueError:
        if not hasattr(cls, "model_validate_json"):
            raise
    return validate(cls.model_validate_json, json.dumps(value))  # a strict model needs JSON


def validate(method: Callable[..., Any], data: Any) -> Any:
    """Call a model's method of validation.

    A model writes the names of its fields, and by default it reads only their aliases.
    """
    if _takes_by_name(getattr(method, "__func__", method)):
        # A key with a field's name may have another meaning in data that has the aliases.
        with contextlib.suppress(ValueError):
            return method(data, by_name=True)
    return method(data)


@functools.lru_cache(maxsize=64)
def _takes_by_name(function: Callable[..., Any]) -> bool:
    """Report whether a method has the parameter that pydantic 2.11 has added."""
    return "by_name" in signature_of(function).parameters

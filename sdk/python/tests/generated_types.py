# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates dataclasses and pydantic models, with values of them."""

from __future__ import annotations

import collections.abc
import dataclasses
import datetime
import enum
import functools
import itertools
import operator
import random
import typing
import uuid
from collections.abc import Callable
from typing import Any, NamedTuple

import pydantic
from pydantic.alias_generators import to_camel

Color = enum.Enum("Color", {"RED": "red", "BLUE": "blue"})
Role = enum.StrEnum("Role", ["USER", "TOOL"])
NAMES = ("amount", "total_spent", "next_item", "note", "items")
CONFIGS = (
    {},
    {},
    {"alias_generator": to_camel},
    {"alias_generator": to_camel, "serialize_by_alias": True},
    {"extra": "allow"},
    {"extra": "forbid", "frozen": True},
)
_numbers = itertools.count()  # the result of an effect refers to its classes by name


class Kind(NamedTuple):
    """A type hint, and a function that returns a new value of it."""

    hint: Any
    make: Callable[[], Any]


class Types:
    """Generates types. With ``has_hazards``, some of their values cannot be restored from JSON."""

    def __init__(self, rng: random.Random, *, has_hazards: bool) -> None:
        self._rng, self._has_hazards = rng, has_hazards

    def root(self) -> tuple[Kind, Kind]:
        """Return a class whose field ``log`` is a list, and the kind of that list's items."""
        is_model = self._rng.random() < 0.5
        item = self._kind(1, is_model)
        log = Kind(list[item.hint], lambda: [item.make() for _ in range(self._rng.randrange(9))])
        return self._record({"log": log, **self._fields(1, is_model)}, is_model), item

    def _kind(self, depth: int, in_model: bool) -> Kind:
        makers = [self._leaf]
        if depth < 4:
            makers += [self._container, self._container, self._class, self._union]
        if depth < 4 and self._has_hazards:
            makers.append(self._hazard)
        return self._rng.choice(makers)(depth + 1, in_model)

    def _leaf(self, _depth: int, _in_model: bool) -> Kind:
        rng = self._rng
        return rng.choice(
            [
                Kind(int, lambda: rng.choice([0, 1, 2**70])),
                Kind(float, rng.random),
                Kind(bool, lambda: rng.random() < 0.5),
                Kind(str, lambda: rng.choice(["", "red", 'é"', "2026-01-02"])),
                Kind(Color, lambda: rng.choice(list(Color))),
                Kind(typing.Literal[Role.USER, 1], lambda: rng.choice([Role.USER, 1])),
                Kind(datetime.date, lambda: datetime.date(2026, 1, rng.randint(1, 9))),
                Kind(uuid.UUID, lambda: uuid.UUID(int=rng.randrange(9))),
            ]
        )

    def _container(self, depth: int, in_model: bool) -> Kind:
        rng, (hint, make) = self._rng, self._kind(depth, in_model)

        def some() -> list[Any]:
            return [make() for _ in range(rng.randrange(4))]

        def by(keys: Any) -> Callable[[], Any]:
            return lambda: {key: make() for key in keys if rng.random() < 0.7}

        pair = NamedTuple(self._name(), [("first", hint)])  # noqa: UP014
        return rng.choice(
            [
                Kind(list[hint], some),
                Kind(collections.abc.Sequence[hint], some),
                Kind(tuple[hint, ...], lambda: tuple(some())),
                Kind(tuple[int, hint], lambda: (1, make())),
                Kind(dict[str, hint], by("abc")),
                Kind(dict[Color, hint], by(Color)),
                Kind(collections.abc.Mapping[Role, hint], by(Role)),
                Kind(hint | None, lambda: rng.choice([None, make()])),
                Kind(typing.TypeAliasType(self._name(), hint), make),
                Kind(typing.TypedDict("Row", {"first": hint}), lambda: {"first": make()}),
                Kind(pair, lambda: pair(make())),
            ]
        )

    def _class(self, depth: int, in_model: bool) -> Kind:
        is_model = in_model or self._rng.random() < 0.3
        return self._record(self._fields(depth, is_model), is_model)

    def _union(self, depth: int, in_model: bool) -> Kind:
        """Return a union of classes that differ only by a literal, or by one required field."""
        fields, has_tags = self._fields(depth, in_model), self._rng.random() < 0.5
        members = [
            self._record(
                {"tag" if has_tags else tag: Kind(typing.Literal[tag], lambda t=tag: t), **fields},
                in_model,
            )
            for tag in "abc"
        ]
        return self._either(*members)

    def _hazard(self, depth: int, in_model: bool) -> Kind:
        fields = self._fields(depth, in_model)
        base = self._record(fields, in_model)
        more = self._rng.choice([{}, {"more": Kind(int, lambda: 7)}])
        subclass = self._record(more, in_model, base.hint, fields)
        secret = Kind(pydantic.SecretStr, lambda: pydantic.SecretStr("token"))
        row = typing.TypedDict("Row", {"first": int})  # noqa: UP013
        holder = self._record({"row": Kind(row, lambda: {"first": 1})}, True)

        def with_unknown_key() -> Any:
            value = holder.make()
            value.row["second"] = 2
            return value

        return self._rng.choice(
            [
                Kind(holder.hint, with_unknown_key),
                self._either(base, self._record(fields, in_model)),
                self._either(base, subclass),
                Kind(base.hint, self._either(base, subclass).make),
                self._record({"token": self._either(secret, Kind(None, lambda: None))}, True),
                self._either(Kind(str, lambda: "red"), Kind(Color, lambda: Color.RED)),
            ]
        )

    def _either(self, *kinds: Kind) -> Kind:
        hint = functools.reduce(operator.or_, (kind.hint for kind in kinds))
        return Kind(hint, lambda: self._rng.choice(kinds).make())

    def _fields(self, depth: int, in_model: bool) -> dict[str, Kind]:
        names = self._rng.sample(NAMES, self._rng.randint(1, 2))
        return {name: self._kind(depth, in_model) for name in names}

    def _name(self) -> str:
        return f"Type{next(_numbers)}"

    def _record(
        self,
        fields: dict[str, Kind],
        is_model: bool,
        base: Any = None,
        inherited: dict[str, Kind] | None = None,
    ) -> Kind:
        def values() -> dict[str, Any]:
            return {name: kind.make() for name, kind in ((inherited or {}) | fields).items()}

        if is_model:
            options = {"__base__": base} if base else {"__config__": self._rng.choice(CONFIGS)}
            hints = {name: (kind.hint, ...) for name, kind in fields.items()}
            model = pydantic.create_model(self._name(), **options, **hints)
            return Kind(model, lambda: model.model_validate(values(), by_name=True))
        # A class with a hazard may be a base, whose constructor must take all values.
        late = [
            n for n in fields if not self._has_hazards and n != "log" and self._rng.random() < 0.2
        ]
        cls = dataclasses.make_dataclass(
            self._name(),
            [(n, kind.hint, dataclasses.field(init=n not in late)) for n, kind in fields.items()],
            bases=(base,) if base else (),
            slots=self._rng.random() < 0.3,
            frozen=base.__dataclass_params__.frozen if base else self._rng.random() < 0.3,
        )

        def make() -> Any:
            given = values()
            instance = cls(**{name: item for name, item in given.items() if name not in late})
            for name in late:
                object.__setattr__(instance, name, given[name])
            return instance

        return Kind(cls, make)


def members_of(value: Any) -> dict[Any, Any] | None:
    """Return the fields or items of a value, or None if it has none."""
    if isinstance(value, pydantic.BaseModel):
        return dict(value)
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, (list, tuple)):
        return dict(enumerate(value))
    return value if isinstance(value, dict) else None


def describe(value: Any) -> Any:
    """Return a copy of a value's classes and contents. It does not use the code under test."""
    if (members := members_of(value)) is None:
        return type(value), value
    return type(value), [(describe(key), describe(item)) for key, item in members.items()]

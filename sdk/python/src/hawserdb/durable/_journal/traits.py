# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Digests that distinguish calls of a decorated step whose arguments compare as equal.

The digest of the arguments covers many objects only by their class. In format 4, a call is also
identified by its *traits*: the simple values, functions and classes that those objects and the
function's closure contain.
"""

from __future__ import annotations

import contextlib
import dataclasses
import decimal
import enum
import functools
import inspect
import itertools
import uuid
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from ..._engine.journal import short_digest
from .functions import name_of

SIMPLE = (str, int, float, decimal.Decimal, uuid.UUID, enum.Enum)
MAX_ITEMS = 20  # max items of a list or dict that are searched for objects


class Digests(NamedTuple):
    """Two digests of the values that identify a step's call. Origin has the same fields."""

    owner: str  # covers the closure, self, and the arguments that are functions or classes
    state: str  # also covers the attributes of the other arguments


NO_DIGESTS = Digests("", "")


class Trait(NamedTuple):
    """One value that helps to identify a step's call, in two text forms.

    ``portable`` is equal in all Python versions. It differs from ``text`` only for lambdas.
    """

    text: str
    portable: str


def digests_of(
    function: Callable[..., Any], arguments: Sequence[Any], *, is_method: bool
) -> tuple[Digests, Digests]:
    """Return the digests that identify a step's call, in two forms.

    The second form is equal in all Python versions. The first may differ if a lambda is involved.
    """
    own = _bound_to(function)
    others: list[Trait] = []
    for position, argument in enumerate(arguments):
        for item in items_of(argument):
            if not isinstance(item, SIMPLE):
                own += _label(item)
                is_self = is_method and position == 0
                (own if is_self else others).extend(_attributes(item))
    if not (own or others):
        return NO_DIGESTS, NO_DIGESTS
    texts = [trait.text for trait in own + others]
    portable = [trait.portable for trait in own + others]
    digests = _digests(texts, len(own))
    return digests, digests if portable == texts else _digests(portable, len(own))


def _digests(texts: list[str], owned: int) -> Digests:
    return Digests(short_digest(repr(texts[:owned])) if owned else "", short_digest(repr(texts)))


def items_of(argument: Any) -> Iterator[Any]:
    """Yield the first items of a list or a dict, or else the argument itself."""
    if isinstance(argument, dict):
        return itertools.islice(argument.values(), MAX_ITEMS)
    if isinstance(argument, (list, tuple)):
        return itertools.islice(argument, MAX_ITEMS)
    return iter([argument])


def closure_of(function: Callable[..., Any]) -> list[Any]:
    """Return the values that a function has captured."""
    values = []
    for cell in getattr(inspect.unwrap(function), "__closure__", None) or ():
        with contextlib.suppress(ValueError):  # the variable is not set
            values.append(cell.cell_contents)
    return values


def _bound_to(function: Callable[..., Any]) -> list[Trait]:
    """Return the identifying values in a function's closure, ``self`` and ``partial`` arguments."""
    if isinstance(function, functools.partial):
        traits, values = _bound_to(function.func), _bound_arguments(function)
    else:
        instance = getattr(function, "__self__", None if inspect.isroutine(function) else function)
        traits, values = [], [*closure_of(function), instance]
    return traits + [trait for value in values for trait in (*_label(value), *_attributes(value))]


def _bound_arguments(partial: functools.partial[Any]) -> list[Any]:
    return [*partial.args, *(partial.keywords[name] for name in sorted(partial.keywords))]


def _label(value: Any) -> list[Trait]:
    """Return the text of a simple value, the name of a function or a class, or nothing."""
    if isinstance(value, SIMPLE):
        text = str(value)
        return [Trait(text, text)]
    if not callable(value):
        return []
    if isinstance(value, functools.partial):
        return [
            _name(value),
            *(trait for argument in _bound_arguments(value) for trait in _label(argument)),
        ]
    if isinstance(value, type):
        return [Trait(value.__qualname__, value.__qualname__)]
    return [_name(value)] if inspect.isroutine(value) else []


def _name(function: Any) -> Trait:
    return Trait(name_of(function), name_of(function, is_portable=True))


def _attributes(item: Any) -> list[Trait]:
    """Return the simple values, functions and classes among an object's attributes, as text.

    Dataclass fields that have their default values are left out, because otherwise a deploy that
    adds a field would change the digest of calls that are already recorded.
    """
    item = item.__self__ if inspect.ismethod(item) else item
    if item is None or isinstance(item, (*SIMPLE, type)):
        return []
    if inspect.ismodule(item) or inspect.isroutine(item):
        return []
    values = {slot: getattr(item, slot, None) for slot in getattr(type(item), "__slots__", ())}
    values |= dict(getattr(item, "__dict__", {}))
    defaults = {}
    for field in dataclasses.fields(item) if dataclasses.is_dataclass(item) else ():
        has_factory = field.default_factory is not dataclasses.MISSING
        values[field.name] = None if has_factory else getattr(item, field.name, None)
        defaults[field.name] = _label(field.default)
    labels = ((name, _label(values[name])) for name in sorted(values))
    return [trait for name, label in labels if label != defaults.get(name) for trait in label]

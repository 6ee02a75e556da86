# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The traits of a decorated call in format 4: the simple values, functions and classes that its arguments' digest omits."""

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
from typing import Any

from .._engine.journal import short_digest
from .functions import name_of

SIMPLE = (str, int, float, decimal.Decimal, uuid.UUID, enum.Enum)
MAX_ITEMS = 20  # max items of a list or dict that are searched for objects


def digests_of(function: Callable[..., Any], arguments: Sequence[Any], *, is_method: bool) -> tuple[str, str]:
    """Return the fields ``state`` and ``owner`` of an Origin. A function or a class among the arguments belongs to both."""
    own = _bound_to(function)
    others: list[str] = []
    for position, argument in enumerate(arguments):
        for item in items_of(argument):
            if not isinstance(item, SIMPLE):
                own += _label(item)
                (own if is_method and not position else others).extend(_attributes(item))
    return short_digest(repr(own + others)) if own or others else "", short_digest(repr(own)) if own else ""


def items_of(argument: Any) -> Iterator[Any]:
    """Yield the first items of a list or a dict, or else the argument itself."""
    items = argument.values() if isinstance(argument, dict) else argument if isinstance(argument, (list, tuple)) else [argument]
    return itertools.islice(items, MAX_ITEMS)


def closure_of(function: Callable[..., Any]) -> list[Any]:
    """Return the values that a function has captured."""
    values = []
    for cell in getattr(inspect.unwrap(function), "__closure__", None) or ():
        with contextlib.suppress(ValueError):  # the variable is not set
            values.append(cell.cell_contents)
    return values


def _bound_to(function: Callable[..., Any]) -> list[str]:
    """Return the traits of the values that a step's function gets without the caller passing them."""
    if isinstance(function, functools.partial):
        traits, values = _bound_to(function.func), _bound_arguments(function)
    else:
        traits, values = (
            [],
            [*closure_of(function), getattr(function, "__self__", None if inspect.isroutine(function) else function)],
        )
    return traits + [trait for value in values for trait in (*_label(value), *_attributes(value))]


def _bound_arguments(partial: functools.partial[Any]) -> list[Any]:
    return [*partial.args, *(partial.keywords[name] for name in sorted(partial.keywords))]


def _label(value: Any) -> list[str]:
    """Return the text of a simple value, the name of a function or a class, or nothing."""
    if isinstance(value, SIMPLE):
        return [str(value)]
    if not callable(value):
        return []
    if isinstance(value, functools.partial):
        return [name_of(value), *(trait for argument in _bound_arguments(value) for trait in _label(argument))]
    return [value.__qualname__] if isinstance(value, type) else [name_of(value)] if inspect.isroutine(value) else []


def _attributes(item: Any) -> list[str]:
    """Return the labels of an object's attributes. A dataclass may gain fields with defaults, so those do not count."""
    item = item.__self__ if inspect.ismethod(item) else item
    if item is None or isinstance(item, (*SIMPLE, type)) or inspect.ismodule(item) or inspect.isroutine(item):
        return []
    values = {slot: getattr(item, slot, None) for slot in getattr(type(item), "__slots__", ())} | dict(
        getattr(item, "__dict__", {})
    )
    defaults = {}
    for field in dataclasses.fields(item) if dataclasses.is_dataclass(item) else ():
        values[field.name] = getattr(item, field.name, None) if field.default_factory is dataclasses.MISSING else None
        defaults[field.name] = _label(field.default)
    labels = ((name, _label(values[name])) for name in sorted(values))
    return [trait for name, label in labels if label != defaults.get(name) for trait in label]

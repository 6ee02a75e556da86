# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tracks the values that the constructor of a dataclass computes at each load.

Those are the attributes that are not fields, and the fields with ``init=False``. A step may leave
such a value out of date, because the next load computes it again. A step's own change would be
lost, so a save must know whether the value is still the one from the last load.
"""

from __future__ import annotations

import dataclasses
import weakref
from typing import Any

from .per_class import per_class
from .plain import to_json

# The digests of the computed values of each living instance, by its id. A value may refer to its
# instance, so holding the values would keep the instance alive.
_digests: dict[int, dict[str, int | None]] = {}


@per_class
def has_own_constructor(cls: Any) -> bool:
    """Report whether a class is a dataclass whose constructor does more than assign fields."""
    code = getattr(cls.__init__, "__code__", None)
    is_generated = code is not None and code.co_qualname.startswith("__create_fn__")
    return (not is_generated or hasattr(cls, "__post_init__")) and dataclasses.is_dataclass(cls)


@per_class
def computed_fields(cls: Any) -> tuple[str, ...]:
    """Return the fields whose values come from the constructor, and not from the JSON."""
    fields = dataclasses.fields(cls) if has_own_constructor(cls) else ()
    return tuple(field.name for field in fields if not field.init)


def remember(instance: Any) -> None:
    """Record the computed values of an instance that has just been loaded."""
    cls = type(instance)
    if not has_own_constructor(cls) or not cls.__weakrefoffset__:
        return
    attributes = getattr(instance, "__dict__", {}).keys() - cls.__dataclass_fields__.keys()
    if names := (*computed_fields(cls), *attributes):
        if id(instance) not in _digests:
            weakref.finalize(instance, _digests.pop, id(instance), None)
        _digests[id(instance)] = {name: _digest(instance, name) for name in names}


def count_remembered(cls: type, instances: list[Any]) -> int:
    """Return the number of weak references that this module has to some instances of a class."""
    return sum(id(each) in _digests for each in instances) if has_own_constructor(cls) else 0


def is_untouched(instance: Any, name: str) -> bool:
    """Report whether a computed value is known to be unchanged since the instance was loaded."""
    digest = _digests.get(id(instance), {}).get(name)
    return digest is not None and digest == _digest(instance, name)


def _digest(instance: Any, name: str) -> int | None:
    try:
        value = getattr(instance, name)
        return hash(to_json(list(value) if isinstance(value, (set, frozenset)) else value))
    except Exception:  # also those of the value's own code
        return None

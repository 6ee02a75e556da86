# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The user that ``authenticate`` has returned, and its copy in the record of a run or a cron.

The copy contains the JSON form of each field. Its entry ``TYPES`` lists the fields whose JSON form
differs from their value. Its entry ``OBJECTS`` locates the objects within those fields.
"""

from __future__ import annotations

import contextlib
import datetime
import decimal
import functools
import inspect
import uuid
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

from .._common.wire import Json, plain
from .stand_in import ChangedField as ChangedField
from .stand_in import objects_in, with_stand_ins

TYPES, OBJECTS = "__hawser_types", "__hawser_objects"
CHANGED = "changed"  # the type of a field that cannot be restored
RESTORERS: dict[str, Callable[[Any], object]] = {
    "tuple": tuple,
    "set": set,
    "frozenset": frozenset,
    "UUID": uuid.UUID,
    "Decimal": decimal.Decimal,
    "date": datetime.date.fromisoformat,
    "datetime": datetime.datetime.fromisoformat,
}
STANDARD = ("identity", "display_name", "is_authenticated", "permissions")


class User:
    """An authenticated user, whose fields are both attributes and items.

    It is no Mapping, so events never contain it.

    Reading a field in ``changed`` raises ChangedField. ``source`` provides the methods and
    properties of a user object.
    """

    def __init__(self, fields: Json, changed: Collection[str] = (), source: object = None) -> None:
        self._fields = {
            "display_name": fields["identity"],
            "is_authenticated": True,
            "permissions": [],
            **fields,
        }
        self._changed, self._source = changed, source

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__") or "_fields" not in vars(self):  # as during a copy
            raise AttributeError(name)
        if name in self._fields or name in self._changed:
            return self[name]
        if name in ("get", "keys", "items", "values"):
            return getattr(_Items(self), name)
        if self._source is None:
            raise AttributeError(f"the user has no field {name!r}")
        return getattr(self._source, name)

    def __getitem__(self, name: str) -> Any:
        if name in self._changed:
            raise ChangedField(name)
        if name not in self._fields and name in _computed_fields(self._source):
            return getattr(self._source, name)
        return self._fields[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._fields)


class _Items(Mapping[str, Any]):
    """Provides the methods of a mapping for a user."""

    def __init__(self, user: User) -> None:
        self._user = user

    def __getitem__(self, name: str) -> Any:
        return self._user[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._user)

    def __len__(self) -> int:
        return len(list(self._user))


class _ChangedPermissions(Sequence[str]):
    """Raises ChangedField only if a handler reads ``ctx.permissions``."""

    def __getitem__(self, _: Any) -> Any:
        raise ChangedField("permissions")

    def __len__(self) -> int:
        raise ChangedField("permissions")


def permissions_of(user: User) -> Any:
    """Return the value for ``ctx.permissions``."""
    return _ChangedPermissions() if "permissions" in user._changed else user["permissions"]


def authenticated_user(result: object) -> User | None:
    """Return the user in the result of ``authenticate`` with its original values, or None."""
    if isinstance(result, str):
        fields: Json = {"identity": result}
    elif isinstance(result, Mapping):
        fields = dict(result)
    else:
        fields = _fields_of_object(result)
    if not fields.get("identity") or not fields.get("is_authenticated", True):
        return None
    return User(fields, source=None if isinstance(result, str) else result)


def _fields_of_object(user: object) -> Json:
    """Return the public attributes and the items of a user object."""
    extra = getattr(user, "model_extra", None) or ()
    names = (*STANDARD, *getattr(user, "__dict__", ()), *extra)
    fields = {
        name: getattr(user, name)
        for name in names
        if not name.startswith("_") and hasattr(user, name)
    }
    items: Any = user if isinstance(user, Iterable) else ()
    # The SDK's protocol BaseUser also has items, but few classes implement them.
    with contextlib.suppress(Exception):
        fields = {**{name: items[name] for name in items}, **fields}
    return fields


def stored_copy(user: User) -> Json:
    """Return the copy of an authenticated user for a record. No field makes this fail."""
    copy: Json = {}
    types: dict[str, str] = {}
    objects: Json = {}
    for name in (*user, *_computed_fields(user._source)):
        key = str(name)
        copy[key], types[key] = None, CHANGED
        # Properties, conversions and comparisons run the project's code.
        with contextlib.suppress(Exception):
            value = user[name]
            copy[key] = plain(value)
            kind = type(value).__name__
            if kind in RESTORERS and RESTORERS[kind](copy[key]) == value:
                types[key] = kind
            elif copy[key] == value:
                del types[key]
            else:
                objects[key] = list(objects_in(value, copy[key]))
    # LangGraph and the records of crons need these fields.
    for name in ("identity", "display_name"):
        if copy[name] is None and name in types:
            copy[name] = str(user[name])
    return {**copy, TYPES: types, OBJECTS: objects}


def _computed_fields(source: object) -> list[str]:
    """Return the names of an object's properties and slots, except those that Pydantic defines."""
    classes = [
        each for each in type(source).__mro__ if each.__module__.partition(".")[0] != "pydantic"
    ]
    return [
        name
        for each in classes
        for name, member in vars(each).items()
        if not name.startswith("_")
        and (inspect.isdatadescriptor(member) or isinstance(member, functools.cached_property))
    ]


def user_for_handlers(copy: Json) -> User:
    """Return a stored user whose readable fields equal their original values."""
    fields = {name: value for name, value in copy.items() if name not in (TYPES, OBJECTS)}
    if TYPES not in copy:  # such a copy has null for any object
        return User(fields, [name for name, value in fields.items() if _contains_null(value)])
    fields |= {
        name: RESTORERS[kind](fields[name])
        for name, kind in copy[TYPES].items()
        if kind in RESTORERS
    }
    return User(fields, [name for name, kind in copy[TYPES].items() if kind not in RESTORERS])


def user_with_stand_ins(copy: Json) -> User:
    """Return a stored user with a stand-in for each changed object, which provides its text."""
    user, objects = user_for_handlers(copy), copy.get(OBJECTS, {})
    fields = {name: with_stand_ins(name, copy[name], found) for name, found in objects.items()}
    return User({**user._fields, **fields}, [name for name in user._changed if name not in fields])


def _contains_null(value: object) -> bool:
    if isinstance(value, dict):
        return any(map(_contains_null, value.values()))
    return any(map(_contains_null, value)) if isinstance(value, list) else value is None


def user_for_graphs(copy: Json) -> User:
    """Return a stored user with the JSON form of each field.

    An object without that form is unreadable, or has a stand-in.
    """
    lost = [name for name in copy.get(TYPES, ()) if copy[name] is None and name not in STANDARD]
    fields = {name: value for name, value in copy.items() if name not in (TYPES, OBJECTS, *lost)}
    for name, found in copy.get(OBJECTS, {}).items():
        if fields.get(name) is not None:
            fields[name] = with_stand_ins(name, fields[name], found, only_lost=True)
    return User(fields, lost)

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Instances of subclasses of the supported types, and mappings that are not dicts.

Such a value is recorded as its base type, followed by its class and its state. A reader that cannot
rebuild the class returns a stand-in, which works as the base type and rejects everything else.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import datetime
import decimal
import enum
import fractions
import functools
import logging
import numbers
import pathlib
import re
import types
import uuid
from collections.abc import Collection, Mapping
from typing import Any, NoReturn

from .._base.errors import Invalid
from .per_class import per_class

log = logging.getLogger("hawserdb")

# A subclass precedes its base.
BASES: tuple[type, ...] = (
    *(
        collections.defaultdict,
        collections.Counter,
        collections.OrderedDict,
        dict,
        list,
        tuple,
        set,
        frozenset,
        collections.deque,
    ),
    *(
        str,
        bytes,
        bytearray,
        bool,
        int,
        float,
        complex,
        decimal.Decimal,
        fractions.Fraction,
        uuid.UUID,
    ),
    *(datetime.datetime, datetime.date, datetime.time, datetime.timedelta),
    *(pathlib.PosixPath, pathlib.WindowsPath, pathlib.PurePosixPath, pathlib.PureWindowsPath),
    Mapping,
)
# Objects of API clients often carry the client's credentials in an attribute.
CREDENTIAL = re.compile(
    r"(?i)(password|secret|authorization|credentials?|(api|access|secret|private)[_-]?key|(^_*|(access|auth|api|bearer)[_-]?)token)$"
)
ADVICE = "return the data that the workflow needs as a dict or a dataclass"


class _MissingAttribute(Invalid, AttributeError):
    """An attribute of a class that could not be restored."""


class _MissingKey(Invalid, KeyError):
    """A key whose default value could not be restored."""


class Unrecorded:
    """Replaces an attribute or a default factory that could not be recorded.

    Using it raises Invalid.
    """

    def __init__(self, description: str) -> None:
        self._message = f"{description} was not recorded; {ADVICE}"

    def __getattr__(self, name: str) -> NoReturn:
        raise (
            AttributeError(name)
            if name.startswith("__") or name == "_message"
            else Invalid(self._message)
        )

    def _reject(self, *_args: object, **_kwargs: object) -> NoReturn:
        raise Invalid(self._message)

    __call__ = __bool__ = __len__ = __iter__ = __getitem__ = __setitem__ = __enter__ = __exit__ = (
        __str__
    ) = _reject
    __eq__ = __lt__ = __gt__ = __le__ = __ge__ = _reject
    __hash__ = object.__hash__

    def reject_missing_key(self) -> NoReturn:
        """Act as a default factory. The error is also a KeyError, as that of a plain dict is."""
        raise _MissingKey(self._message)


class StandIn:
    """Base of the classes that replace a class that cannot be restored."""

    _recorded_class: str
    _recorded_traits: tuple[str, ...]
    __deepcopy__ = None  # the method of some bases would drop the attributes

    def __getattr__(self, name: str) -> NoReturn:
        raise _MissingAttribute(
            f"attribute {name!r} is not available: {_not_restored(self._recorded_class)}"
        )

    def __reduce_ex__(self, _protocol: object) -> tuple[Any, ...]:
        base: Any = type(self).__bases__[-1]
        if isinstance(self, collections.defaultdict):
            plain: Any = collections.defaultdict(self.default_factory, self)
        else:
            plain = _allocate(base, base, self)
        return stand_in, (self._recorded_class, plain, self._recorded_traits, vars(self))


class _CaseInsensitive:
    """Makes the lookups of a stand-in ignore case, as those of HTTP headers do."""

    def _stored_key(self: Any, key: Any) -> Any:
        if not isinstance(key, str) or dict.__contains__(self, key):
            return key
        return next(
            (
                stored
                for stored in self
                if isinstance(stored, str) and stored.lower() == key.lower()
            ),
            key,
        )

    def __getitem__(self: Any, key: Any) -> Any:
        return dict.__getitem__(self, self._stored_key(key))

    def __contains__(self: Any, key: Any) -> bool:
        return dict.__contains__(self, self._stored_key(key))

    def get(self: Any, key: Any, default: Any = None) -> Any:
        return dict.get(self, self._stored_key(key), default)


class _NoDefaults:
    """Makes a stand-in explain why a missing key gets no default value."""

    def __missing__(self: Any, key: Any) -> NoReturn:
        raise _MissingKey(
            f"key {key!r} has no default value: {_not_restored(self._recorded_class)}"
        )


TRAITS = {"case-insensitive": _CaseInsensitive, "defaults": _NoDefaults}


def _not_restored(name: str) -> str:
    return (
        f"class {name} cannot be restored in this process; "
        f"import it at the top of the workflow's module, or {ADVICE}"
    )


@per_class
def base_of(cls: type) -> type | None:
    """Return the supported type that a class extends.

    Enums, named tuples and numpy's types have formats of their own.
    """
    is_named_tuple = issubclass(cls, tuple) and hasattr(cls, "_fields")
    if issubclass(cls, enum.Enum) or cls.__module__ == "numpy" or is_named_tuple:
        return None
    return next((base for base in BASES if issubclass(cls, base)), None)


def items_of(value: Any) -> list[Any]:
    """Return the values of a mapping or the items of a sequence.

    The recorded state refers to them by index.
    """
    if isinstance(value, Mapping):
        return list(dict(value.items()).values())
    return list(value) if isinstance(value, (list, tuple, collections.deque)) else []


def traits_of(value: Any) -> list[str]:
    """Return the names of the TRAITS that a stand-in for a value needs."""
    if isinstance(value, StandIn):
        return list(value._recorded_traits)
    if not isinstance(value, Mapping):
        return []
    traits = (
        ["defaults"]
        if hasattr(type(value), "__missing__") and not isinstance(value, collections.Counter)
        else []
    )
    if isinstance(value, dict) or not traits:  # the probe must not create a key
        keys = {key for key, _ in value.items() if isinstance(key, str)}
        probe = min(
            (key.swapcase() for key in keys if key.isascii() and key.swapcase() not in keys),
            default=None,
        )
        with contextlib.suppress(Exception):
            if probe is not None and probe in value:
                traits.append("case-insensitive")
    return traits


def attributes_of(value: Any) -> dict[str, Any]:
    """Return the instance attributes that a subclass adds to its base."""
    own = _instance_dict(value)
    attributes = {} if own is value else dict(own)
    for name, slot in _slots(type(value)).items():
        with contextlib.suppress(AttributeError):
            attributes[name] = slot.__get__(value)
    return {
        name: item
        for name, item in attributes.items()
        if isinstance(name, str) and not name.startswith("__")
    }


def construction_of(value: Any) -> dict[str, Any]:
    """Return the data that ``rebuild`` needs besides the base value and the attributes.

    Raises:
        Invalid: The value cannot be rebuilt.
    """
    cls = type(value)
    base: Any = base_of(cls)
    if base is None or isinstance(value, StandIn):
        raise Invalid(f"{cls.__name__} cannot be rebuilt")
    if _is_native(cls):
        return {"args": _constructor_args(value)}
    construction: dict[str, Any] = {"shares_dict": True} if _instance_dict(value) is value else {}
    if issubclass(base, dict):
        # A dict with several values per key stores other items than it yields.
        stored = dict(base.items(value))
        has_same_keys = list(stored) == list(dict(value.items()))
        if not (has_same_keys and _are_same(list(stored.values()), items_of(value))):
            construction["content"] = stored
    elif base in (list, tuple) and not _are_same(items := list(base.__iter__(value)), list(value)):
        construction["content"] = items
    return construction


def is_value_class(factory: Any) -> bool:
    """Report whether a default factory may be recorded by name.

    The store must not be able to name arbitrary code.
    """
    if not isinstance(factory, type):
        return False
    is_record = dataclasses.is_dataclass(factory) or hasattr(factory, "model_construct")
    return is_record or issubclass(factory, (Collection, numbers.Number, datetime.timedelta))


def rebuild(
    cls: Any, plain: Any, construction: Mapping[str, Any], attributes: Mapping[str, Any]
) -> Any:
    """Return an instance of cls with the content of plain.

    Only a class that is implemented in C gets a constructor call.

    Raises:
        Invalid: The instance has different content, for example because an attribute was not
            recorded.
    """
    base: Any = base_of(cls)
    value = (
        cls(*construction["args"])
        if _is_native(cls)
        else _allocate(cls, base, construction.get("content", plain))
    )
    if construction.get("shares_dict"):
        object.__setattr__(value, "__dict__", value)
    slots = _slots(cls)
    for name, item in attributes.items():
        if name in slots:
            slots[name].__set__(value, item)
        else:
            _instance_dict(value)[name] = item
    if isinstance(plain, Mapping):
        content = dict(value.items())
        for key in list(content)[:1]:
            value[key]  # a lookup may need other attributes than an iteration
        if content != dict(plain):
            raise Invalid(f"{cls.__name__} has different items")
    elif isinstance(plain, (list, tuple)) and list(value) != list(plain):
        raise Invalid(f"{cls.__name__} has different items")
    return value


def stand_in(name: str, plain: Any, traits: tuple[str, ...], attributes: Mapping[str, Any]) -> Any:
    """Return a stand-in for an instance of the named class, with the content of plain."""
    base: type = type(plain)
    value = _allocate(_stand_in_class(name, base, traits), base, plain)
    vars(value).update(attributes)
    return value


@functools.lru_cache(maxsize=1024)
def _stand_in_class(name: str, base: type, traits: tuple[str, ...]) -> type:
    log.warning("a value was restored as a plain %s: %s", base.__name__, _not_restored(name))
    mixins = [
        TRAITS[trait]
        for trait in traits
        if trait in TRAITS and not (trait == "defaults" and hasattr(base, "__missing__"))
    ]
    body = {"__module__": __name__, "_recorded_class": name, "_recorded_traits": traits}
    return type(f"StandIn[{name}]", (StandIn, *mixins, base), body)


def _allocate(cls: Any, base: Any, content: Any) -> Any:
    """Return an instance of cls with some content. Only methods of base are called."""
    if base is Mapping:
        return object.__new__(cls)
    if issubclass(base, dict):
        value = base.__new__(cls)
        for key, item in content.items():
            base.__setitem__(value, key, item)
        if base is collections.defaultdict:
            object.__setattr__(value, "default_factory", getattr(content, "default_factory", None))
        return value
    if issubclass(base, (datetime.date, datetime.time, datetime.timedelta)):
        return base.__new__(cls, *base.__reduce_ex__(content, 4)[1])
    if base in (list, set, bytearray, collections.deque, uuid.UUID):
        value = base.__new__(cls)
        args = (
            (content, content.maxlen)
            if base is collections.deque
            else (content.hex,)
            if base is uuid.UUID
            else (content,)
        )
        base.__init__(value, *args)
        return value
    value = base.__new__(cls, content)
    if issubclass(base, pathlib.PurePath):
        base.__init__(value, content)
    return value


def _constructor_args(value: Any) -> list[Any]:
    """Return the arguments from which a value's class, written in C, builds an equal value."""
    cls = type(value)
    with contextlib.suppress(Exception):
        function, args, *rest = value.__reduce__()
        if function is cls and not any(rest) and cls(*args) == value:
            return list(args)
    with contextlib.suppress(Exception):  # a read-only view, such as MappingProxyType
        viewed = value.copy()
        if type(viewed) is not cls and cls(viewed) == value:
            return [viewed]
    with contextlib.suppress(Exception):  # an immutable mapping, such as frozendict
        if isinstance(value, Mapping) and cls(items := dict(value)) == value:
            return [items]
    raise Invalid(f"{cls.__name__} cannot be rebuilt")


def _added_classes(cls: type) -> list[type]:
    inherited = (base_of(cls) or object).__mro__
    return [added for added in cls.__mro__ if added not in inherited]


@per_class
def _is_native(cls: type) -> bool:
    """Report whether a class keeps state in C that its base does not have."""
    return any(
        isinstance(vars(added).get("__new__"), types.BuiltinFunctionType)
        for added in _added_classes(cls)
    )


@per_class
def _slots(cls: type) -> dict[str, Any]:
    members = (
        member
        for added in _added_classes(cls)
        if "__slots__" in vars(added)
        for member in vars(added).items()
    )
    return {name: slot for name, slot in members if isinstance(slot, types.MemberDescriptorType)}


def _instance_dict(value: Any) -> Any:
    try:
        return object.__getattribute__(value, "__dict__")
    except AttributeError:
        return {}


def _are_same(first: list[Any], second: list[Any]) -> bool:
    return list(map(id, first)) == list(map(id, second))

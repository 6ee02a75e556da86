# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the data that a value would lose between a save and the next load.

A restored value must equal the saved one, class by class. There are four exceptions:

* Where no hint names a value's class, the value may come back as its JSON data.
* A class may normalize its fields, such as by sorting them, if a second pass changes nothing.
* A value that a dataclass's constructor computes may be out of date, if no step has changed it.
* A model's excluded fields, cached properties, and resources such as locks are not stored.

Errors name places and classes, and never contain values.
"""

from __future__ import annotations

import collections
import contextlib
import copy
import dataclasses
import datetime
import enum
import functools
import sys
import types
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from .._base.signatures import missing_type
from .computed import computed_fields, is_untouched
from .hints import SCALARS, Hint, construct, option_of
from .per_class import per_class
from .plain import Unencodable, is_record

ANY = Hint(Any)
_SEQUENCES = (list, tuple, collections.deque)
_SETS = (set, frozenset)
_METHODS = (types.MethodType, types.BuiltinMethodType)
_ASTERISKS = "**********"  # the JSON of pydantic's secrets

_MASKED = (
    "the secret would be stored as asterisks; keep it outside of Hawser, "
    "or give its field a serializer that returns get_secret_value()"
)
_CHANGED = (
    "the value would be loaded as another value; "
    "make the serializers, aliases and validators of its class return what was stored"
)
_ATTRIBUTE = (
    "the attribute is not a field, so its value would be lost; "
    "make it a field, or a functools.cached_property if it is a cache"
)
_COMPUTED = (
    "the constructor sets this field at each load, so its value would be lost; remove init=False "
    "and give the field a default, or make it a property if it is derived"
)


class _Dropped(Unencodable):
    """Data that a class has no field for. A validation drops it too, but is no normalization."""


class _Class(NamedTuple):
    """What a comparison needs to know about a dataclass or a model."""

    stored: tuple[str, ...]
    """The fields that are not excluded."""
    computed: tuple[str, ...]
    """The stored fields that a load does not read."""
    ignored: frozenset[str]
    """The names of all fields, computed fields and cached properties."""
    slots: tuple[str, ...]
    is_model: bool


@per_class
def _class_of(cls: Any) -> _Class | None:
    is_model = hasattr(cls, "__pydantic_fields__") and not dataclasses.is_dataclass(cls)
    if not (is_model or is_record(cls)):
        return None
    infos = getattr(cls, "__pydantic_fields__", {})
    names = list(infos) if is_model else [field.name for field in dataclasses.fields(cls)]
    members = [member for base in cls.__mro__ for member in vars(base).items()]
    cached = [name for name, member in members if isinstance(member, functools.cached_property)]
    slots = [name for name, member in members if isinstance(member, types.MemberDescriptorType)]
    return _Class(
        tuple(name for name in names if not (is_model and infos[name].exclude)),
        computed_fields(cls),
        frozenset((*names, *cached, *getattr(cls, "__pydantic_computed_fields__", ()))),
        tuple(name for name in slots if name not in names and not name.startswith("__")),
        is_model,
    )


def _fields(value: Any, info: _Class) -> dict[str, Any]:
    """Return the values that an instance stores, by name."""
    fields = {name: getattr(value, name, None) for name in info.stored}
    if info.is_model and (extra := value.__pydantic_extra__):
        fields |= {name: item for name, item in extra.items() if name not in info.ignored}
    return fields


def _attributes(value: Any, info: _Class) -> dict[str, Any]:
    """Return the attributes of an instance that are not fields."""
    if info.is_model:  # libraries put undeclared attributes there, such as the id of a request
        return value.__pydantic_private__ or {}
    own = getattr(value, "__dict__", {})
    if not info.slots and own.keys() <= info.ignored:
        return {}
    names = (*(name for name in own if name not in info.ignored), *info.slots)
    return {name: getattr(value, name, None) for name in names if not name.startswith("__")}


def _is_secret(value: Any) -> bool:
    return hasattr(type(value), "get_secret_value")


def _is_opaque(value: Any) -> bool:
    """Report whether a value has only an identity, as a lock or a client has."""
    cls: Any = type(value)
    is_data = value is None or isinstance(value, enum.Enum) or _class_of(cls)
    return not is_data and cls.__eq__ is object.__eq__


def compare(value: Any, restored: Any, hint: Hint, *, has_attributes: bool = True) -> None:
    """Raise Unencodable unless ``restored`` is ``value`` without a loss.

    With ``has_attributes``, attributes that are not fields must come back too.
    """
    _Comparison(has_attributes).compare(value, restored, hint)


class _Comparison:
    def __init__(self, has_attributes: bool) -> None:
        self._has_attributes = has_attributes
        self._ancestors: set[int] = set()  # an attribute may refer to its object's parent

    def compare(self, value: Any, restored: Any, hint: Hint) -> None:
        cls = type(value)
        if value is restored or id(value) in self._ancestors:
            return
        if cls is not type(restored) and not _is_same_generic(cls, type(restored)):
            self._compare_forms(value, restored, hint)
        elif info := _class_of(cls):
            self._ancestors.add(id(value))
            try:
                self._compare_records(value, restored, info)
            finally:
                self._ancestors.discard(id(value))
        else:
            self._compare_contents(value, restored, hint)

    def _inner(self, value: Any, restored: Any, hint: Hint, step: str, key: Any) -> None:
        if type(value) in SCALARS and type(restored) is type(value) and value == restored:
            return
        try:
            self.compare(value, restored, hint)
        except Unencodable as error:
            error.path.append(step.format(key))
            raise

    def _compare_contents(self, value: Any, restored: Any, hint: Hint) -> None:
        if isinstance(value, Mapping) and isinstance(restored, Mapping):
            self._compare_mappings(value, restored, hint)
        elif isinstance(value, _SEQUENCES) and isinstance(restored, _SEQUENCES):
            if len(value) != len(restored):
                raise Unencodable(_CHANGED)
            for i, (item, other) in enumerate(zip(value, restored, strict=False)):
                self._inner(item, other, hint.items, "[{}]", i)
        elif isinstance(value, _SETS) and isinstance(restored, _SETS) and value == restored:
            twins = {item: item for item in restored}
            for item in value:
                self.compare(item, twins[item], hint.items)
        elif not _is_equal(value, restored):
            raise Unencodable(_MASKED if _is_secret(value) else _CHANGED)

    def _compare_mappings(
        self, value: Mapping[Any, Any], restored: Mapping[Any, Any], hint: Hint
    ) -> None:
        if len(value) > len(restored) and any(option.is_typed_dict for option in hint.options):
            raise _unknown_key("a TypedDict", next(key for key in value if key not in restored))
        if len(value) != len(restored):
            raise Unencodable(_CHANGED)
        twins = {key: key for key in restored}
        for (key, item), in_its_place in zip(value.items(), restored, strict=False):
            twin = twins.get(key, in_its_place)
            self._inner(key, twin, hint.keys, "[{!r}]", key)
            self._inner(item, restored[twin], hint.items, "[{!r}]", key)

    def _compare_records(self, value: Any, restored: Any, info: _Class) -> None:
        try:
            self._compare_fields(value, restored, info)
        except Unencodable as error:
            if isinstance(error, _Dropped) or not self._is_normalized(value, restored, info):
                raise
        for name in info.computed:
            if not self._is_recomputed(value, restored, name):
                raise Unencodable(_COMPUTED, f".{name}")
        if self._has_attributes:
            for name, item in _attributes(value, info).items():
                if not _is_opaque(item) and not self._is_recomputed(value, restored, name):
                    raise Unencodable(_ATTRIBUTE, f".{name}")

    def _is_recomputed(self, value: Any, restored: Any, name: str) -> bool:
        """Report whether the constructor alone restores an attribute without a loss."""
        try:
            self.compare(getattr(value, name, None), getattr(restored, name, None), ANY)
        except Unencodable:
            return is_untouched(value, name)
        return True

    def _compare_fields(self, value: Any, restored: Any, info: _Class) -> None:
        others, hints = _fields(restored, info), option_of(type(restored)).fields()
        for name, item in _fields(value, info).items():
            if name in info.computed:
                continue
            if name not in others:
                raise Unencodable(_CHANGED, f".{name}")
            self._inner(item, others[name], hints.get(name, ANY), ".{}", name)

    def _is_normalized(self, value: Any, restored: Any, info: _Class) -> bool:
        """Report whether the constructor alone explains a difference, and causes it only once."""
        try:
            self._compare_fields(_reconstruct(value, info), restored, info)
            _Comparison(has_attributes=False)._compare_fields(
                restored, _reconstruct(restored, info), info
            )
        except Exception:  # also those of the class's own code
            return False
        return True

    def _compare_forms(self, value: Any, restored: Any, hint: Hint) -> None:
        """Compare a value with one of another class."""
        info, other = _class_of(type(value)), _class_of(type(restored))
        if _is_secret(value) or _is_secret(restored):
            if _revealed(value) != _revealed(restored):
                raise Unencodable(_MASKED)
        elif type(value) in SCALARS and type(restored) in SCALARS:
            if value != restored:
                raise Unencodable(_CHANGED)
        elif value is None or restored is None:
            raise Unencodable(_CHANGED)
        elif (info and other) or hint.names_only(value, restored):
            raise _other_class(value, restored)
        elif info:
            for option in hint.options:
                if option.is_missing:
                    raise Unencodable(missing_type(option.hint))
            check_data(value)
        elif other and isinstance(value, Mapping):
            self._compare_with_fields(value, restored, other)
        elif isinstance(value, (Mapping, *_SEQUENCES)) and not (
            other or isinstance(restored, _SETS)
        ):
            self._compare_contents(value, restored, hint)
        elif _is_json(value) or _is_json(restored):
            check_data(value)
        elif not _is_equal(value, restored):
            raise _other_class(value, restored)

    def _compare_with_fields(self, value: Mapping[Any, Any], restored: Any, info: _Class) -> None:
        """Compare a dict with the instance that its hint has made of it."""
        if getattr(restored, "__pydantic_root_model__", False):
            self.compare(value, restored.root, ANY)
            return
        fields = _fields(restored, info)
        for name, field in getattr(restored, "__pydantic_fields__", {}).items():
            fields.setdefault(field.alias, fields.get(name))
        for key, item in value.items():
            if key not in fields:
                raise _unknown_key(type(restored).__name__, key)
            self._inner(item, fields[key], ANY, "[{!r}]", key)


def _unknown_key(kind: str, key: Any) -> Unencodable:
    return _Dropped(
        f"the dict would be loaded as {kind}, which lacks this field; "
        "add the field, or remove the key",
        f"[{key!r}]",
    )


def _other_class(value: Any, restored: Any) -> Unencodable:
    is_subclass = _class_of(type(restored)) and isinstance(value, type(restored))
    return (_Dropped if is_subclass else Unencodable)(
        f"{type(value).__name__} would be loaded as {type(restored).__name__}; name each class "
        "in the type of the field, and give classes with the same JSON a Literal field"
    )


def _is_same_generic(first: type, second: type) -> bool:
    """Report whether two classes are one generic model with different arguments."""
    origins = [
        getattr(cls, "__pydantic_generic_metadata__", {}).get("origin") or cls
        for cls in (first, second)
    ]
    return origins[0] is origins[1]


def _is_json(value: Any) -> bool:
    return type(value) in SCALARS or type(value) in (dict, list)


def _revealed(value: Any) -> Any:
    return value.get_secret_value() if _is_secret(value) else value


def _is_equal(value: Any, restored: Any) -> bool:
    if isinstance(value, datetime.datetime) and isinstance(restored, datetime.datetime):
        # A time in the hour that a zone repeats is unequal to every time in another zone.
        return value == restored or value.isoformat() == restored.isoformat()
    if isinstance(value, _METHODS) and isinstance(restored, _METHODS):
        return value.__qualname__ == restored.__qualname__  # each is bound to its own object
    if type(value) is type(restored) and _is_opaque(value):
        return True
    try:
        return bool(value == restored or (value != value and restored != restored))  # NaN
    except ValueError:  # an array compares its elements
        return all(map(_is_equal, value, restored, strict=True))


def _reconstruct(value: Any, info: _Class) -> Any:
    """Return what the class of an instance makes of a copy of its fields."""
    cls, values = type(value), _copy(_fields(value, info), {})
    fields = () if info.is_model else dataclasses.fields(cls)
    late = {field.name: values.pop(field.name) for field in fields if not field.init}
    instance = construct(cls, values)
    for name, item in late.items():
        with contextlib.suppress(AttributeError):  # a property
            object.__setattr__(instance, name, item)
    return instance


def _copy(value: Any, copies: dict[int, Any]) -> Any:
    """Copy the containers and instances in a value. ``copy.deepcopy`` would fail at a lock."""
    cls = type(value)
    if cls in SCALARS:
        return value
    if cls in (list, tuple):
        return cls(_copy(item, copies) for item in value)
    if cls is dict:
        return {key: _copy(item, copies) for key, item in value.items()}
    if info := _class_of(cls):
        if id(value) not in copies:
            copies[id(value)] = twin = copy.copy(value)
            for name in info.stored:
                with contextlib.suppress(AttributeError):  # a property
                    object.__setattr__(twin, name, _copy(getattr(value, name), copies))
        return copies[id(value)]
    return copy.copy(value) if isinstance(value, (dict, list, set, collections.deque)) else value


def check_data(value: Any) -> None:
    """Raise Unencodable if the JSON data of a value lacks something.

    Only a model omits data: it masks secrets, and writes an instance of a subclass as its base.
    """
    if "pydantic" in sys.modules:
        _check_data(value, ANY, None, ())


def _check_data(value: Any, hint: Hint, model: Any, path: tuple[Any, ...]) -> None:
    """Check a value that is at ``path`` in the outermost model, if it is in one."""
    cls = type(value)
    parts: Iterable[tuple[Any, Any]]
    hints: dict[Any, Hint] = {}
    step = "[{!r}]"
    if info := _class_of(cls):
        if model is None and info.is_model:
            model, path = functools.cache(lambda: value.model_dump(mode="json")), ()
        elif model and any(_is_base(option.cls, cls, hint) for option in hint.options):
            _check_subclass(value, info, _find(model(), path))
        parts, step = _fields(value, info).items(), ".{}"
        hints = option_of(cls).fields() if model else {}
    elif isinstance(value, Mapping):
        parts = value.items()
    elif isinstance(value, (*_SEQUENCES, *_SETS)):
        parts = enumerate(value)
    else:
        if _is_secret(value) and _is_masked(value, model, path):
            raise Unencodable(_MASKED)
        return
    for key, item in parts:
        if type(item) not in SCALARS:
            try:
                _check_data(item, hints.get(key, ANY) if info else hint.items, model, (*path, key))
            except Unencodable as error:
                error.path.append(step.format(key))
                raise


def _is_masked(secret: Any, model: Any, path: tuple[Any, ...]) -> bool:
    """Report whether the JSON lacks a secret. Only the serializer of a model can reveal it."""
    if model is None:
        return not isinstance(secret, str)
    masks = {str(secret), _ASTERISKS} - {""}
    texts = _texts(_find(model(), path, is_exact=False))
    return _revealed(secret) != str(secret) and not masks.isdisjoint(texts)


def _is_base(base: Any, cls: type, hint: Hint) -> bool:
    """Report whether a hint names a base of a class, and not the class."""
    is_named = any(option.cls is cls for option in hint.options)
    return not is_named and base in cls.__mro__ and _class_of(base) is not None


def _check_subclass(value: Any, info: _Class, data: Any) -> None:
    if not isinstance(data, dict):
        return
    infos = getattr(value, "__pydantic_fields__", {})
    for name, item in _fields(value, info).items():
        alias = getattr(infos.get(name), "serialization_alias", None)
        if item is not None and name not in data and alias not in data:
            raise Unencodable(
                f"the field would not be stored; name {type(value).__name__} in the type of the "
                "field that holds it",
                f".{name}",
            )


def _find(data: Any, path: tuple[Any, ...], *, is_exact: bool = True) -> Any:
    """Return the JSON data at a path.

    An alias or a serializer may hide it. The result is then None, or else the enclosing data.
    """
    for key in path:
        try:
            data = (data if isinstance(data, (dict, list)) else {})[key]
        except LookupError, TypeError:
            return None if is_exact else data
    return data


def _texts(data: Any) -> Iterator[str]:
    if isinstance(data, str):
        yield data
    elif isinstance(data, (dict, list)):
        for item in data.values() if isinstance(data, dict) else data:
            yield from _texts(item)

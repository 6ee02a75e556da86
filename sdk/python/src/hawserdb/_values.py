# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Python values as JSON that people can read, with a list of their types beside it.

``{"price": Decimal("9.99")}`` is kept as ``{"price": "9.99"}`` with ``[[["price"], "decimal"]]``.
Each entry of the list has a path, a kind, and details. Inner values come before outer ones.
Classes are looked up among those that the process has, and their constructors are not called.
"""

from __future__ import annotations

import base64
import collections
import contextlib
import dataclasses
import datetime
import decimal
import enum
import fractions
import hashlib
import importlib
import json
import math
import pathlib
import uuid
import zoneinfo
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from . import _state
from ._names import find_class, name_of
from .errors import Invalid

Path = tuple[str | int, ...]
MOST_BITS = 10_000  # of a number: Python refuses to write much longer ones in decimal


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


# kind: the class, how to write a value, how to read it. A subclass stands before its base.
SIMPLE: dict[str, tuple[type, Callable[[Any], Any], Callable[[Any], Any]]] = {
    "str": (str, lambda text: json.dumps(text)[1:-1], lambda text: json.loads(f'"{text}"')),
    "int": (int, hex, lambda text: int(text, 16)),
    "float": (float, lambda number: repr(float(number)), float),
    "complex": (complex, str, complex),
    "decimal": (decimal.Decimal, str, decimal.Decimal),
    "fraction": (fractions.Fraction, str, fractions.Fraction),
    "range": (range, lambda r: [r.start, r.stop, r.step], lambda parts: range(*parts)),
    "bytes": (bytes, _base64, base64.b64decode),
    "bytearray": (bytearray, _base64, lambda text: bytearray(base64.b64decode(text))),
    "uuid": (uuid.UUID, str, uuid.UUID),
    "datetime": (datetime.datetime, datetime.datetime.isoformat, datetime.datetime.fromisoformat),
    "date": (datetime.date, datetime.date.isoformat, datetime.date.fromisoformat),
    "time": (datetime.time, datetime.time.isoformat, datetime.time.fromisoformat),
    "timedelta": (datetime.timedelta, lambda t: [t.days, t.seconds, t.microseconds], lambda parts: datetime.timedelta(*parts)),
    "path": (pathlib.Path, str, pathlib.Path),
    "posix path": (pathlib.PurePosixPath, str, pathlib.PurePosixPath),
    "windows path": (pathlib.PureWindowsPath, str, pathlib.PureWindowsPath),
}
FACTORIES = {kind.__name__: kind for kind in (list, set, dict, int, float, str)}  # of the defaultdicts that stay defaultdicts
# kind: how to read a value from a list of its items and its details
CONTAINERS: dict[str, Callable[..., Any]] = {
    "tuple": tuple,
    "set": set,
    "frozenset": frozenset,
    "deque": collections.deque,
    "dict": dict,
    "ordered dict": collections.OrderedDict,
    "counter": lambda items: collections.Counter(dict(items)),
    "defaultdict": lambda items, factory: collections.defaultdict(FACTORIES[factory], items),
}


class Values:
    """Writes and reads values. It remembers the classes that it has seen.

    With ``as_json`` a value that has a JSON form comes back in that form, as in runs of commit bc06c10a.
    ``edit`` may replace each part of a value before it is written; it also gets the part's name.
    """

    def __init__(self, *, as_json: bool = False, edit: Callable[[str, Any], Any] = lambda _, value: value) -> None:
        self._as_json, self._edit = as_json, edit
        self._classes: dict[str, type | None] = {}

    def pack(self, name: str, value: Any, what: str, *, exact: bool = False) -> dict[str, Any]:
        """Return the keys that keep a value under a name. With ``exact`` all tuples stay tuples.

        Raise Invalid if the value would not come back. The error calls the value ``what``.
        """
        if self._as_json:
            with contextlib.suppress(Invalid):
                return {name: json.loads(_state.encode([value])[0])[0]}
        types: list[Any] = []
        try:
            data = self._write(value, (), types, exact)
            kept = {name: data, f"{name}_types": types} if types else {name: data}
            if types:
                self.unpack(name, kept)
        except Invalid as error:
            raise Invalid(f"{what}{error.detail}") from None
        except Exception as error:  # of the value's own code, or the value contains itself
            raise Invalid(f"{what} cannot be kept: {type(error).__name__}") from error
        return kept

    def unpack(self, name: str, kept: Mapping[str, Any], *, strict: bool = True) -> Any:
        """Return a new copy of a packed value. A part that cannot be restored raises Invalid, or stays JSON if not ``strict``."""
        root = json.loads(json.dumps([kept[name]]))
        for path, kind, *details in kept.get(f"{name}_types", ()):
            parent, place = root, 0
            for part in path:
                parent, place = parent[place], part
            try:
                parent[place] = self._read(parent[place], kind, *details)
            except Exception as error:
                if strict:
                    reason = error if isinstance(error, Invalid) else type(error).__name__
                    raise Invalid(f"{_place(path)}: the {kind} cannot be restored: {reason}") from error
        return root[0]

    def digest(self, args: Sequence[Any]) -> str:
        """Return what tells arguments from others. An argument that cannot be kept counts by its class."""
        digest = hashlib.sha256()
        for arg in args:
            try:
                data = _state.encode(arg)[0] if self._as_json else _sorted_json(self.pack("", arg, "")[""]).encode()
            except Invalid:
                data = type(arg).__qualname__.encode()
            digest.update(b"%d:%s" % (len(data), data))
        return digest.hexdigest()[:16]

    def _write(self, value: Any, path: Path, types: list[Any], exact: bool) -> Any:
        """Return the JSON of a value, and add its types. A tuple becomes a list, unless it is part of an ``exact`` value."""
        value = self._edit(str(path[-1]) if path else "", value)
        if not isinstance(value, enum.Enum) and not _is_numpy(value):
            if _is_plain(value):
                return value
            if (
                isinstance(value, Mapping)
                and _kind_of_mapping(value) == ["dict"]
                and all(type(key) is str and _is_plain(key) for key in value)
            ):
                return {key: self._write(item, (*path, key), types, exact) for key, item in value.items()}
            if isinstance(value, list) or (isinstance(value, tuple) and not exact and not hasattr(value, "_fields")):
                return [self._write(item, (*path, i), types, exact) for i, item in enumerate(value)]
        kind, inner = self._split(value, path)
        data = self._write(inner, path, types, exact=True)
        types.append([list(path), *kind])
        return data

    def _split(self, value: Any, path: Path) -> tuple[list[Any], Any]:
        """Return the kind of a value with its details, and a simpler value that stands for it."""
        if _is_numpy(value) and value.dtype.kind in "biufcmMSU" and value.dtype.char not in "gG":
            return ["numpy", value.dtype.str, list(value.shape)], value.tolist()
        if isinstance(value, enum.Enum):
            return (
                (["enum", self._name(value)], value.value)
                if self._can_keep(value.value)
                else (["member", self._name(value)], value.name)
            )
        if isinstance(value, datetime.datetime) and isinstance(value.tzinfo, zoneinfo.ZoneInfo) and value.tzinfo.key:
            return ["zoned", value.tzinfo.key, value.fold], value.isoformat()
        for kind, (base, write, _) in SIMPLE.items():
            if isinstance(value, base):
                return [kind], write(value)
        if isinstance(value, tuple):
            return ["named tuple", self._name(value)] if hasattr(value, "_fields") else ["tuple"], list(value)
        if isinstance(value, (set, frozenset)):
            items = sorted(value, key=lambda item: _sorted_json(self._write(item, path, [], exact=True)))
            return ["set" if isinstance(value, set) else "frozenset"], items
        if isinstance(value, collections.deque):
            return ["deque", value.maxlen], list(value)
        if isinstance(value, Mapping):
            return _kind_of_mapping(value), [[key, self._edit(str(key), item)] for key, item in value.items()]
        if dataclasses.is_dataclass(type(value)):
            fields = {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
            more = {
                name: item for name, item in getattr(value, "__dict__", {}).items() if name not in fields and self._can_keep(item)
            }
            return ["dataclass", self._name(value)], {**fields, **more}
        if hasattr(type(value), "model_construct"):
            return self._split_model(value)
        if callable(getattr(value, "model_dump", None)) and not isinstance(value, type):
            return ["json"], value.model_dump(mode="json")
        raise Invalid(f"{_place(path)}: {type(value).__name__} cannot be kept")

    def _split_model(self, model: Any) -> tuple[list[Any], Any]:
        """Split a model of pydantic into its fields. If a field cannot be kept, such as a URL, the model writes itself."""
        fields = dict(model.__pydantic_extra__ or {}, **{name: getattr(model, name) for name in type(model).model_fields})
        if not self._can_keep(fields):
            with contextlib.suppress(Exception):
                text = model.model_dump_json(by_alias=True, round_trip=True)
                if model.model_validate_json(text) == model:
                    return ["model json", self._name(model)], json.loads(text)
        return ["model", self._name(model), sorted(model.model_fields_set)], fields

    def _can_keep(self, value: Any) -> bool:
        try:
            self._write(value, (), [], exact=True)
        except Invalid:
            return False
        return True

    def _name(self, value: object) -> str:
        name = name_of(type(value))
        self._classes[name] = type(value)
        return name

    def _read(self, data: Any, kind: str, *details: Any) -> Any:
        """Return the value that _split has made these parts of."""
        if kind in SIMPLE:
            return SIMPLE[kind][2](data)
        if kind in CONTAINERS:
            return CONTAINERS[kind](data, *details)
        if kind == "json":
            return data
        if kind == "zoned":
            return datetime.datetime.fromisoformat(data).replace(tzinfo=zoneinfo.ZoneInfo(details[0]), fold=details[1])
        if kind == "numpy":
            return importlib.import_module("numpy").array(data, details[0]).reshape(details[1])[()]
        name = details[0]
        if name not in self._classes:
            self._classes[name] = find_class(name)
        found: Any = self._classes[name]
        if found is None:
            raise Invalid(f"this process has no class {name}; import it at the top of the workflow's module")
        if kind == "enum" and issubclass(found, enum.Enum):
            return found(data)
        if kind == "member" and issubclass(found, enum.Enum):
            return found[data]
        if kind == "named tuple" and issubclass(found, tuple):
            return tuple.__new__(found, data)
        if kind == "dataclass" and dataclasses.is_dataclass(found):
            return _dataclass(found, data)
        if kind == "model":
            model = found.model_construct(_fields_set=set(details[1]), **data)
            vars(model).update(
                {name: data[name] for name in found.model_fields if name in data}
            )  # an alias may be another field's name
            return model
        if kind == "model json":
            return found.model_validate_json(json.dumps(data))
        raise Invalid(f"{name} is no {kind}")


def _kind_of_mapping(value: Mapping[Any, Any]) -> list[Any]:
    if isinstance(value, collections.defaultdict) and (factory := value.default_factory) and factory in FACTORIES.values():
        return ["defaultdict", factory.__name__]
    if isinstance(value, collections.Counter):
        return ["counter"]
    return ["ordered dict" if isinstance(value, collections.OrderedDict) else "dict"]


def _dataclass(kind: Any, data: dict[str, Any]) -> Any:
    """Return an instance with these fields. A field that the class has got since gets its default."""
    made = object.__new__(kind)
    for field in dataclasses.fields(kind):
        if field.name not in data:
            factory: Any = field.default_factory
            data[field.name] = factory() if field.default is dataclasses.MISSING else field.default
    for name, item in data.items():
        object.__setattr__(made, name, item)
    return made


def _is_plain(value: Any) -> bool:
    """Report whether JSON keeps a value without parts as it is."""
    if isinstance(value, str):
        return value.isascii() or printable(value) == value
    if isinstance(value, int):
        return value.bit_length() <= MOST_BITS
    return value is None or (isinstance(value, float) and math.isfinite(value))


def _is_numpy(value: Any) -> bool:
    return type(value).__module__ == "numpy" and hasattr(value, "dtype")


def _sorted_json(data: Any) -> str:
    return json.dumps(data, sort_keys=True)


def _place(path: Iterable[str | int]) -> str:
    return "".join(f"[{part!r}]" for part in path)


def printable(text: str) -> str:
    """Return a text in which an escape stands for each half of a character."""
    return text.encode(errors="backslashreplace").decode()

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Encodes Python values as readable JSON, with a separate list of their types.

``{"price": Decimal("9.99")}`` is kept as ``{"price": "9.99"}`` with ``[[["price"], "decimal"]]``.
Each entry of the list has a path, a kind, and details. Inner values come before outer ones.
Classes are looked up among those that the process has, and their constructors are not called.

A reader ignores additional details of classes.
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
import importlib
import itertools
import json
import math
import pathlib
import uuid
import zoneinfo
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from .._base.errors import Invalid
from .._base.names import find_class, find_moved_classes, name_of
from . import state as _state
from . import subclasses as _subclasses
from .digests import Search, digest_of
from .fields import fields_of, missing_fields, unknown_fields, with_defaults

Path = tuple[str | int, ...]
MAX_BITS = 10_000  # bits in an integer; Python refuses to write much longer ones in decimal
SCALARS = (str, int, float, bool, type(None))
MAX_STATE_DEPTH = 3  # nesting depth of subclass instances in the attributes of subclass instances


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


# For each kind: the class, the encoder and the decoder. A subclass precedes its base.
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
    "timedelta": (
        datetime.timedelta,
        lambda t: [t.days, t.seconds, t.microseconds],
        lambda parts: datetime.timedelta(*parts),
    ),
    "path": (pathlib.Path, str, pathlib.Path),
    "posix path": (pathlib.PurePosixPath, str, pathlib.PurePosixPath),
    "windows path": (pathlib.PureWindowsPath, str, pathlib.PureWindowsPath),
}
MAX_FINGERPRINTED = 32_000  # bytes of arguments for which a fingerprint has digests for older code
MAX_OLDER_DIGESTS = 6
# The default factories with which a defaultdict is restored as a defaultdict.
FACTORIES = {kind.__name__: kind for kind in (list, set, dict, int, float, str)}
# For each kind: a function that builds the value from its items and details.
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


def _unedited(_name: str, value: Any) -> Any:
    return value


class Values:
    """Writes and reads values. It remembers the classes that it has seen.

    Args:
        as_json: A value that has a JSON form is restored in that form, as in runs of format 1.
        edit: May replace each part of a value before it is written. It also gets the part's name.
        keep_subclasses: Also record the classes of subclass instances and mappings, and the field
            names of named tuples. Without it, ``pack`` and ``digest`` return exactly what runs of
            format 2 store.
    """

    def __init__(
        self,
        *,
        as_json: bool = False,
        edit: Callable[[str, Any], Any] = _unedited,
        keep_subclasses: bool = False,
    ) -> None:
        self._as_json, self._edit, self._keep_subclasses = as_json, edit, keep_subclasses
        self._classes = _Classes()

    def pack(self, name: str, value: Any, what: str, *, exact: bool = False) -> dict[str, Any]:
        """Return the dict entries that store a value under ``name``.

        With ``exact``, all tuples are restored as tuples. Raise Invalid if the value would not
        round-trip. The error calls the value ``what``.
        """
        if self._as_json:
            with contextlib.suppress(Invalid):
                return {name: json.loads(_state.encode([value])[0])[0]}
        try:
            packed = self._writer().pack(name, value, exact=exact)
            if f"{name}_types" in packed:
                self.unpack(name, packed)
        except Invalid as error:
            raise Invalid(f"{what}{error.detail}") from None
        except RecursionError as error:
            raise Invalid(
                f"{what} cannot be kept: it contains itself, or is nested too deeply"
            ) from error
        except Exception as error:  # raised by the value's own code
            raise Invalid(f"{what} cannot be kept: {type(error).__name__}") from error
        return packed

    def unpack(self, name: str, packed: Mapping[str, Any], *, strict: bool = True) -> Any:
        """Return a new copy of a packed value.

        A part that cannot be restored raises Invalid, or stays JSON if not ``strict``.
        """
        if type(packed[name]) in SCALARS and f"{name}_types" not in packed:
            return packed[name]
        return _Reader(self._classes, strict=strict).unpack(name, packed)

    def check_restorable(self, name: str, packed: Mapping[str, Any]) -> None:
        """Raise Invalid if this process lacks a class or a recorded field of a packed value.

        A missing subclass of a supported type is no error, because the value still works as its
        base type.
        """
        _Reader(self._classes, strict=True, checks_fields=True).unpack(name, packed)

    def digest(self, args: Sequence[Any]) -> str:
        """Return a digest of arguments. An argument that cannot be recorded counts by its class."""
        return digest_of(encoded + suffix for _, encoded, suffix in map(self._encode, args))

    def fingerprint(self, args: Sequence[Any]) -> str:
        """Return the digest of arguments.

        After spaces follow the digests that code without the arguments' newest fields would
        compute.
        """
        encodings = [self._encode(arg) for arg in args]
        digests = [digest_of(encoded + suffix for _, encoded, suffix in encodings)]
        has_containers = any(isinstance(data, (dict, list)) for data, _, _ in encodings)
        if has_containers and sum(len(encoded) for _, encoded, _ in encodings) <= MAX_FINGERPRINTED:
            search = Search(self._to_json, compact=self._as_json, calls_factories=False)
            with contextlib.suppress(Exception):  # raised by the arguments' own code
                for arg, encoding in zip(args, encodings, strict=True):
                    search.add(arg, *encoding)
                digests += itertools.islice(search.digests(), MAX_OLDER_DIGESTS)
        return " ".join(digests)

    def matches(self, args: Sequence[Any], digest: str) -> bool:
        """Report whether arguments had a digest before their classes gained fields with defaults.

        The search is bounded. If it gives up, the arguments count as changed.
        """
        encodings = [self._encode(arg) for arg in args]
        if digest in (
            digest_of(encoded + suffix for _, encoded, suffix in encodings),
            digest_of(e[1] for e in encodings),
        ):
            return True
        search = Search(self._to_json, compact=self._as_json)
        try:
            for arg, encoding in zip(args, encodings, strict=True):
                search.add(arg, *encoding)
            return search.finds(digest)
        except Exception:  # raised by the arguments' own code
            return False

    def _writer(self) -> _Writer:
        return _Writer(self._classes, self._edit, self._keep_subclasses)

    def _to_json(self, value: Any) -> Any:
        return (
            json.loads(_state.encode([value])[0])[0]
            if self._as_json
            else self._writer().write(value, (), exact=True)
        )

    def _encode(self, arg: Any) -> tuple[Any, bytes, bytes]:
        """Return an argument's JSON data, and two byte strings for its digest.

        The second holds the state of the argument's subclass instances.
        """
        is_unedited_scalar = type(arg) in SCALARS and self._edit is _unedited
        if is_unedited_scalar and not self._as_json and _is_plain(arg):
            # The JSON encoder has a high setup cost for every value other than a string.
            text = repr(arg) if type(arg) is int else _sorted_json(arg)
            return arg, text.encode(), b""
        try:
            if self._as_json:
                encoded, content_type = _state.encode(arg)
                return json.loads(encoded) if content_type == _state.JSON else None, encoded, b""
            packed = self.pack("", arg, "")
        except Invalid:
            return None, type(arg).__qualname__.encode(), b""
        states = (
            _public_state(entry[3]) for entry in packed.get("_types", ()) if entry[1] == "subclass"
        )
        return packed[""], _sorted_json(packed[""]).encode(), "".join(sorted(states)).encode()


def _public_state(state: Mapping[str, Any]) -> str:
    """Return the part of a subclass instance's state that distinguishes arguments.

    Private attributes are often caches.
    """
    public = {
        name: packed[""]
        for name, packed in state.get("attributes", {}).items()
        if packed
        and not name.startswith("_")
        and not any(entry[1] == "item" for entry in packed.get("_types", ()))
    }
    return _sorted_json(public) if public else ""


class _Classes:
    """Finds classes by their recorded names, and caches the results."""

    def __init__(self) -> None:
        self.known: dict[str, type | None] = {}
        self._moved: dict[str, list[type]] = {}

    def name(self, cls: type) -> str:
        """Return the name under which a class is recorded."""
        name = name_of(cls)
        self.known[name] = cls
        return name

    def find(self, name: str, fits: Callable[[Any], bool]) -> Any:
        """Return the class with a name.

        If the class has moved, return the only class of the same name that fits.
        """
        if name not in self.known:
            self.known[name] = find_class(name)
        known = self.known[name]
        if known is not None:
            return known
        if name not in self._moved:
            self._moved[name] = find_moved_classes(name)
        candidates = [cls for cls in self._moved[name] if fits(cls)]
        if len(candidates) > 1:
            names, module = " or ".join(sorted(map(name_of, candidates))), name.partition(":")[0]
            raise Invalid(
                f"class {name} may have moved to {names}; "
                f"import the correct class in module {module}, and load that module"
            )
        if not candidates:
            raise Invalid(
                f"class {name} not found in this process; "
                "import it at the top of the workflow's module"
            )
        return candidates[0]


@dataclasses.dataclass
class _Writer:
    """Converts one value to JSON data, and collects its types."""

    classes: _Classes
    edit: Callable[[str, Any], Any]
    keep_subclasses: bool
    types: list[Any] = dataclasses.field(default_factory=list)
    # Ids of the values that are being written.
    ancestors: set[int] = dataclasses.field(default_factory=set)
    # These are set while the state of a subclass instance is written.
    depth: int = 0
    # The index of each of the instance's items, by id.
    items: dict[int, int] = dataclasses.field(default_factory=dict)
    keys: frozenset[str] = frozenset()  # the instance's keys in lower case

    def pack(self, name: str, value: Any, *, exact: bool = True) -> dict[str, Any]:
        """Return the data of a value under a name, and its types if it needs any."""
        data = self.write(value, (), exact)
        return {name: data, f"{name}_types": self.types} if self.types else {name: data}

    def write(self, value: Any, path: Path, exact: bool) -> Any:
        """Return the JSON of a value, and add its types.

        A tuple becomes a list, unless it is part of an ``exact`` value.
        """
        is_unedited_scalar = type(value) in SCALARS and self.edit is _unedited
        if is_unedited_scalar and not self.depth and _is_plain(value):
            return value
        name = str(path[-1]) if path else ""
        value = self.edit(name, value)
        if not self.depth and type(value) in SCALARS:
            return self._write_base(value, path, exact)
        if self.depth:
            if id(value) in self.items:
                self.types.append([list(path), "item"])
                return self.items[id(value)]
            if id(value) in self.ancestors or self._is_credential(name, value):
                raise Invalid(f"{_place(path)}: the attribute is not recorded")
        if id(value) in self.ancestors:
            # Not Invalid, because _can_keep would then drop the reference silently.
            raise RecursionError
        self.ancestors.add(id(value))
        try:
            if not (self.keep_subclasses and _is_subclass(value)):
                return self._write_base(value, path, exact)
            data = self._write_base(value, path, exact=True)
            name = (
                value._recorded_class
                if isinstance(value, _subclasses.StandIn)
                else self._name(value)
            )
            self.types.append([list(path), "subclass", name, self._state_of(value)])
            return data
        finally:
            self.ancestors.discard(id(value))

    def _write_base(self, value: Any, path: Path, exact: bool) -> Any:
        """Write a value as the supported type that it is an instance of."""
        if not isinstance(value, enum.Enum) and not _is_numpy(value):
            if _is_plain(value):
                return value
            is_dict = isinstance(value, Mapping) and _kind_of_mapping(value) == ["dict"]
            if is_dict and all(type(key) is str and _is_plain(key) for key in value):
                return {key: self.write(item, (*path, key), exact) for key, item in value.items()}
            is_plain_tuple = isinstance(value, tuple) and not hasattr(value, "_fields")
            if isinstance(value, list) or (is_plain_tuple and not exact):
                return [self.write(item, (*path, i), exact) for i, item in enumerate(value)]
        kind, inner = self._split(value, path)
        data = self.write(inner, path, exact=True)
        self.types.append([list(path), *kind])
        return data

    def _state_of(self, value: Any) -> dict[str, Any]:
        """Return the state of a subclass instance. An attribute that cannot be recorded is None."""
        if self.depth >= MAX_STATE_DEPTH:
            raise Invalid("the attributes are nested too deeply")
        base = _subclasses.base_of(type(value))
        state: dict[str, Any] = {"base": base.__name__ if base else ""}
        traits = _subclasses.traits_of(value)
        if traits:
            state["traits"] = traits
        if isinstance(value, collections.defaultdict) and value.default_factory is not None:
            factory: Any = value.default_factory
            state["factory"] = (
                self.classes.name(factory) if _subclasses.is_value_class(factory) else ""
            )
        if base is None or (base is Mapping and self.edit is not _unedited):
            # The attributes of a mapping repeat its items in a form that edit does not know.
            return state
        live_items = _subclasses.items_of(value)  # the reference keeps their ids valid
        items = {id(item): i for i, item in enumerate(live_items) if not _is_small(item)}
        keys = (
            frozenset(str(key).lower() for key in value)
            if isinstance(value, Mapping)
            else frozenset()
        )
        inner = dataclasses.replace(self, depth=self.depth + 1, items=items, keys=keys)
        attributes = {
            name: inner._try_pack(name, item)
            for name, item in _subclasses.attributes_of(value).items()
        }
        if attributes:
            state["attributes"] = attributes
        with contextlib.suppress(Exception):
            state["construction"] = inner._scratch().pack("", _subclasses.construction_of(value))
        return state

    def _try_pack(self, name: str, value: Any) -> dict[str, Any] | None:
        with contextlib.suppress(Exception):
            if not self._is_credential(name, value):
                return self._scratch().pack("", self.edit(name, value))
        return None

    def _is_credential(self, name: str, value: Any) -> bool:
        return (
            value is not None
            and bool(_subclasses.CREDENTIAL.search(name))
            and name.lower() not in self.keys
        )

    def _split(self, value: Any, path: Path) -> tuple[list[Any], Any]:
        """Return the kind of a value with its details, and a simpler value that represents it."""
        if _is_numpy(value) and value.dtype.kind in "biufcmMSU" and value.dtype.char not in "gG":
            return ["numpy", value.dtype.str, list(value.shape)], value.tolist()
        if isinstance(value, enum.Enum):
            return (
                (["enum", self._name(value)], value.value)
                if self._can_keep(value.value)
                else (["member", self._name(value)], value.name)
            )
        if (
            isinstance(value, datetime.datetime)
            and isinstance(value.tzinfo, zoneinfo.ZoneInfo)
            and value.tzinfo.key
        ):
            return ["zoned", value.tzinfo.key, value.fold], value.isoformat()
        for kind, (base, write, _) in SIMPLE.items():
            if isinstance(value, base):
                return [kind], write(value)
        if isinstance(value, tuple):
            if not hasattr(value, "_fields"):
                return ["tuple"], list(value)
            return ["named tuple", self._name(value), *self._detail(value._fields)], list(value)
        if isinstance(value, (set, frozenset)):
            items = sorted(
                value, key=lambda item: _sorted_json(self._scratch().write(item, path, exact=True))
            )
            return ["set" if isinstance(value, set) else "frozenset"], items
        if isinstance(value, collections.deque):
            return ["deque", value.maxlen], list(value)
        if isinstance(value, Mapping):
            return _kind_of_mapping(value), [
                [key, self.edit(str(key), item)] for key, item in value.items()
            ]
        if dataclasses.is_dataclass(type(value)):
            fields = {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
            extras = {
                name: item
                for name, item in getattr(value, "__dict__", {}).items()
                if name not in fields and self._can_keep(item)
            }
            return ["dataclass", self._name(value), *self._detail(extras)], {**fields, **extras}
        if hasattr(type(value), "model_construct"):
            return self._split_model(value)
        if callable(getattr(value, "model_dump", None)) and not isinstance(value, type):
            return ["json"], value.model_dump(mode="json")
        raise Invalid(f"{_place(path)}: {type(value).__name__} cannot be kept")

    def _split_model(self, model: Any) -> tuple[list[Any], Any]:
        """Split a pydantic model into its fields.

        If a field, such as a URL, cannot be stored, use the model's own JSON.
        """
        fields = dict(
            model.__pydantic_extra__ or {},
            **{name: getattr(model, name) for name in type(model).model_fields},
        )
        if not self._can_keep(fields):
            with contextlib.suppress(Exception):
                text = model.model_dump_json(by_alias=True, round_trip=True)
                if model.model_validate_json(text) == model:
                    return ["model json", self._name(model)], json.loads(text)
        return ["model", self._name(model), sorted(model.model_fields_set)], fields

    def _scratch(self) -> _Writer:
        return dataclasses.replace(self, types=[])

    def _can_keep(self, value: Any) -> bool:
        try:
            self._scratch().write(value, (), exact=True)
        except Invalid:
            return False
        return True

    def _name(self, value: object) -> str:
        return self.classes.name(type(value))

    def _detail(self, names: Iterable[str]) -> list[list[str]]:
        """Return a list of names as a detail that format 2 lacks."""
        return [list(names)] if self.keep_subclasses else []


@dataclasses.dataclass
class _Reader:
    """Restores values from their JSON data and their types."""

    classes: _Classes
    strict: bool
    checks_fields: bool = False
    items: Sequence[Any] = ()  # the items of the subclass instance whose state is being read

    def unpack(self, name: str, packed: Mapping[str, Any]) -> Any:
        """Return a new copy of a packed value."""
        root = json.loads(json.dumps([packed[name]]))
        for path, kind, *details in packed.get(f"{name}_types", ()):
            parent, place = root, 0
            for part in path:
                parent, place = parent[place], part
            try:
                parent[place] = self._read(parent[place], kind, *details)
            except Exception as error:
                if self.strict:
                    reason = error if isinstance(error, Invalid) else type(error).__name__
                    raise Invalid(
                        f"{_place(path)}: the {kind} cannot be restored: {reason}"
                    ) from error
        return root[0]

    def _read(self, data: Any, kind: str, *details: Any) -> Any:
        """Return the value that the writer has split into these parts."""
        if kind in SIMPLE:
            return SIMPLE[kind][2](data)
        if kind in CONTAINERS:
            return CONTAINERS[kind](data, *details)
        if kind == "json":
            return data
        if kind == "zoned":
            return datetime.datetime.fromisoformat(data).replace(
                tzinfo=zoneinfo.ZoneInfo(details[0]), fold=details[1]
            )
        if kind == "numpy":
            return importlib.import_module("numpy").array(data, details[0]).reshape(details[1])[()]
        if kind == "item":
            return self.items[data]
        if kind == "subclass":
            return self._read_subclass(data, details[0], details[1])
        name, names = details[0], details[1] if len(details) > 1 else None

        def fits(cls: Any) -> bool:
            with contextlib.suppress(Exception):
                _instance(cls, kind, data, names, checks_fields=True)
                return kind != "model" or not missing_fields(cls, data)
            return False

        return _instance(
            self.classes.find(name, fits), kind, data, names, checks_fields=self.checks_fields
        )

    def _read_subclass(self, plain: Any, name: str, state: Mapping[str, Any]) -> Any:
        """Return an instance of a subclass, or a stand-in.

        A program that only uses the base type must not fail.
        """
        inner = _Reader(self.classes, strict=True, items=_subclasses.items_of(plain))
        attributes = {}
        for attribute, packed in state.get("attributes", {}).items():
            try:
                attributes[attribute] = inner.unpack("", packed or {})
            except Invalid, KeyError:
                attributes[attribute] = _subclasses.Unrecorded(f"attribute {attribute!r} of {name}")
        if state["base"] == "defaultdict":
            plain = collections.defaultdict(self._factory(state.get("factory")), plain)

        def fits(cls: type) -> bool:
            return bool(getattr(_subclasses.base_of(cls), "__name__", None) == state["base"])

        with contextlib.suppress(Exception):
            if "construction" in state and fits(cls := self.classes.find(name, fits)):
                return _subclasses.rebuild(
                    cls, plain, inner.unpack("", state["construction"]), attributes
                )
        traits = tuple(state.get("traits", ()))
        if plain is None or isinstance(plain, bool) or not (self.strict or traits):
            return plain
        return _subclasses.stand_in(name, plain, traits, attributes)

    def _factory(self, name: str | None) -> Any:
        """Return the default factory of a defaultdict.

        The name is empty if the factory was not a class of values.
        """
        if name is None:
            return None
        with contextlib.suppress(Invalid):
            factory = self.classes.find(name, _subclasses.is_value_class) if name else None
            if name and _subclasses.is_value_class(factory):
                return factory
        return _subclasses.Unrecorded(
            "a key is missing, and the default factory of the defaultdict"
        ).reject_missing_key


def _instance(
    cls: Any, kind: str, data: Any, names: list[str] | None, *, checks_fields: bool
) -> Any:
    """Return an instance of a user's class. A field that the class has gained gets its default."""
    if kind == "enum" and issubclass(cls, enum.Enum):
        return cls(data)
    if kind == "member" and issubclass(cls, enum.Enum):
        return cls[data]
    if kind == "named tuple" and issubclass(cls, tuple):
        return _named_tuple(cls, data, names, checks_fields=checks_fields)
    if kind == "dataclass" and isinstance(cls, type) and dataclasses.is_dataclass(cls):
        _check_fields(
            cls,
            missing_fields(cls, data),
            unknown_fields(cls, data, names) if checks_fields else [],
        )
        instance = object.__new__(cls)
        for name, item in with_defaults(cls, data).items():
            object.__setattr__(instance, name, item)
        return instance
    if kind == "model" and hasattr(cls, "model_construct"):
        _check_fields(cls, [], unknown_fields(cls, data) if checks_fields else [])
        values = with_defaults(cls, data)
        model = cls.model_construct(_fields_set=set(names or ()), **values)
        # An alias may name another field.
        vars(model).update({name: values[name] for name in cls.model_fields if name in values})
        return model
    if kind == "model json" and hasattr(cls, "model_construct"):
        model = cls.model_validate_json(json.dumps(data))
        if checks_fields:
            _check_fields(
                cls,
                [],
                _lost_keys(data, json.loads(model.model_dump_json(by_alias=True, round_trip=True))),
            )
        return model
    raise Invalid(f"{name_of(cls)} is not of the recorded kind ({kind})")


def _named_tuple(cls: Any, data: list[Any], names: list[str] | None, *, checks_fields: bool) -> Any:
    """Return a named tuple.

    Items are matched by position if their names were not recorded, or if a field was renamed.
    """
    fields = list(fields_of(cls))
    unknown = (
        unknown_fields(cls, names)
        if names
        else [f"#{i + 1}" for i in range(len(fields), len(data))]
    )
    _check_fields(cls, [], unknown if checks_fields or (names and len(data) != len(fields)) else [])
    if unknown:
        return tuple.__new__(cls, data)
    recorded = dict(zip(names or fields, data, strict=False))
    _check_fields(cls, missing_fields(cls, recorded), [])
    values = with_defaults(cls, recorded)
    return tuple.__new__(cls, [values[name] for name in fields])


def _check_fields(cls: type, missing: list[str], unknown: list[str]) -> None:
    if missing:
        raise Invalid(
            f"field {missing[0]!r} of {name_of(cls)} was not recorded; give the field a default"
        )
    if unknown:
        raise Invalid(f"class {name_of(cls)} lacks the recorded field {unknown[0]!r}")


def _lost_keys(recorded: Any, restored: Any) -> list[str]:
    """Return the keys of recorded JSON, at any depth, that restored JSON lacks."""
    if isinstance(recorded, dict) and isinstance(restored, dict):
        return [
            lost
            for key, item in recorded.items()
            for lost in (_lost_keys(item, restored[key]) if key in restored else [key])
        ]
    if isinstance(recorded, list) and isinstance(restored, list):
        return [
            lost for pair in zip(recorded, restored, strict=False) for lost in _lost_keys(*pair)
        ]
    return []


def _is_subclass(value: Any) -> bool:
    """Report whether a value would be restored as another type unless its class is recorded."""
    cls = type(value)
    if cls is collections.defaultdict:
        return _kind_of_mapping(value) == ["dict"]
    base = _subclasses.base_of(cls)
    if base:
        return cls is not base
    is_supported = (
        isinstance(value, enum.Enum)
        or dataclasses.is_dataclass(cls)
        or hasattr(cls, "model_construct")
    )
    return not is_supported and hasattr(cls, "model_dump")


def _is_small(value: Any) -> bool:
    """Report whether a copy of a value is no longer than a reference to it."""
    return type(value) in SCALARS and _is_plain(value) and len(str(value)) <= 64


def _kind_of_mapping(value: Mapping[Any, Any]) -> list[Any]:
    factory = value.default_factory if isinstance(value, collections.defaultdict) else None
    if factory and factory in FACTORIES.values():
        return ["defaultdict", factory.__name__]
    if isinstance(value, collections.Counter):
        return ["counter"]
    return ["ordered dict" if isinstance(value, collections.OrderedDict) else "dict"]


def _is_plain(value: Any) -> bool:
    """Report whether a value is a scalar that JSON preserves exactly."""
    if isinstance(value, str):
        return value.isascii() or printable(value) == value
    if isinstance(value, int):
        return value.bit_length() <= MAX_BITS
    return value is None or (isinstance(value, float) and math.isfinite(value))


def _is_numpy(value: Any) -> bool:
    return type(value).__module__ == "numpy" and hasattr(value, "dtype")


_sorted_json = json.JSONEncoder(sort_keys=True).encode


def _place(path: Iterable[str | int]) -> str:
    return "".join(f"[{part!r}]" for part in path)


def printable(text: str) -> str:
    """Return a text with each lone surrogate escaped."""
    return text.encode(errors="backslashreplace").decode()

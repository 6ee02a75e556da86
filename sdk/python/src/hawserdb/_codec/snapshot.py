# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Snapshots of an object graph.

A snapshot holds a shallow copy of each container and data object in the graph. Clients, locks and
connections are opaque: a snapshot holds a reference to them and ignores their contents.
"""

from __future__ import annotations

import argparse
import array
import collections
import dataclasses
import enum
import functools
import hashlib
import io
import itertools
import os
import pathlib
import sys
import types
from collections.abc import Collection, Iterator
from typing import Any

SCALARS = frozenset((type(None), bool, int, float, str, bytes))
CONTAINERS = (dict, list, tuple, set, frozenset, collections.deque)
LIBRARY_DATA = (
    *CONTAINERS,
    types.SimpleNamespace,
    argparse.Namespace,
    collections.UserDict,
    collections.UserList,
    collections.ChainMap,
)
RESOURCE_METHODS = ("close", "aclose", "__enter__", "__aenter__")
LOCKS = ("_thread", "threading", "asyncio.locks")  # the modules that define locks
STDLIB = pathlib.Path(os.__file__).parent
MISSING: Any = object()


class Visibility(enum.Enum):
    """Which attributes of a class a snapshot contains."""

    OPAQUE = enum.auto()
    PUBLIC = enum.auto()
    ALL = enum.auto()


@dataclasses.dataclass(slots=True)
class Node:
    """The direct contents of one object."""

    value: Any
    attributes: dict[str, Any]
    items: dict[Any, Any] | list[Any] | None = None
    checksum: bytes | None = None  # for a buffer, such as an array

    def children(self) -> Iterator[tuple[str, Any, Any]]:
        """Yield each addressable part: "attribute" or "item", the name or key, and the value."""
        for name, child in self.attributes.items():
            yield "attribute", name, child
        if self.items and not isinstance(self.value, (set, frozenset)):
            for key, child in (
                self.items.items() if isinstance(self.items, dict) else enumerate(self.items)
            ):
                yield "item", key, child


class Reader:
    """Reads the nodes of one graph.

    Classes in ``packages`` belong to the application, even if they are installed.
    """

    def __init__(self, packages: Collection[str]) -> None:
        self._packages = set(packages) - {"hawserdb", *sys.stdlib_module_names}
        self._classes: dict[type, tuple[Visibility, dict[str, Any]]] = {}

    def read(self, value: Any, *, private: bool = False) -> Node | None:
        """Return the contents of a value, or None for a scalar or an opaque object.

        ``private`` includes all attributes.
        """
        cls = type(value)
        if cls in SCALARS:
            return None
        if cls is dict or cls is list:
            return Node(value, {}, value.copy())
        checksum = _checksum(value)
        if checksum is not None:
            return Node(value, {}, checksum=checksum)
        if cls not in self._classes:
            self._classes[cls] = self._visibility(cls), _slots(cls)
        visibility, slots = self._classes[cls]
        if visibility is Visibility.OPAQUE:
            return None
        attributes = dict(object.__getattribute__(value, "__dict__")) if cls.__dictoffset__ else {}
        for name, slot in slots.items():
            try:
                attributes[name] = slot.__get__(value)
            except AttributeError:
                continue
        if visibility is Visibility.PUBLIC and not private:
            attributes = {
                name: part for name, part in attributes.items() if not is_private(cls, name)
            }
        return Node(value, attributes, _items(value))

    def is_client(self, node: Node) -> bool:
        """Report whether an object is the application's own client.

        Such an object can be closed, and holds an opaque resource.
        """
        cls = type(node.value)
        if _is_declared_data(cls) or not _is_resource(cls):
            return False
        parts = list(node.attributes.values())
        parts += [
            child
            for part in parts
            if (inner := self.read(part))
            for _, _, child in inner.children()
        ]
        return any(
            _is_resource(type(part)) and type(part).__module__ not in LOCKS for part in parts
        )

    def is_opaque_or_client(self, value: Any) -> bool:
        """Report whether a snapshot ignores the contents of a value."""
        node = self.read(value)
        return not node or self.is_client(node)

    def _visibility(self, cls: type) -> Visibility:
        if issubclass(
            cls, (type, enum.Enum, types.ModuleType, str, bytes, int, float, BaseException)
        ):
            return Visibility.OPAQUE
        libraries = [
            base
            for base in cls.__mro__
            if self._is_library(base) and (base is cls or base.__module__ != "contextlib")
        ]
        if cls in libraries:
            is_data = (
                _is_declared_data(cls) or issubclass(cls, LIBRARY_DATA)
            ) and not _is_resource(cls)
            return (
                Visibility.PUBLIC
                if is_data and not cls.__module__.startswith("hawserdb.")
                else Visibility.OPAQUE
            )
        if any(map(_is_resource, libraries)):
            return Visibility.OPAQUE
        stateful = [
            base
            for base in libraries
            if base.__module__ not in ("builtins", "abc", "typing", "collections.abc")
        ]
        return Visibility.PUBLIC if stateful and not _is_declared_data(cls) else Visibility.ALL

    def _is_library(self, cls: type) -> bool:
        package = str(cls.__module__).partition(".")[0]
        if package in self._packages:
            return False
        file = getattr(sys.modules.get(cls.__module__), "__file__", None)
        if not file:
            return package in sys.stdlib_module_names
        path = pathlib.Path(file)
        return (
            package == "hawserdb"
            or STDLIB in path.parents
            or not {"site-packages", "dist-packages"}.isdisjoint(path.parts)
        )


class Snapshot:
    """The contents of all objects that are reachable from a root."""

    def __init__(self, root: Any, reader: Reader) -> None:
        self.root, self.reader = root, reader
        self.nodes: dict[int, Node] = {}
        self.clients: set[int] = set()
        self._parents: dict[int, tuple[int, str, Any] | None] = {id(root): None}
        queue = collections.deque([root])
        while queue:
            value = queue.popleft()
            node = reader.read(value)
            if not node:
                continue
            self.nodes[id(value)] = node
            if value is not root and node.attributes and reader.is_client(node):
                self.clients.add(id(value))
                continue
            for kind, key, child in node.children():
                if type(child) not in SCALARS and id(child) not in self._parents:
                    self._parents[id(child)] = id(value), kind, key
                    queue.append(child)

    def __contains__(self, value: Any) -> bool:
        return id(value) in self._parents

    def lineage(self, value: Any) -> list[tuple[Any, str, Any]]:
        """Return the shortest path from the root to a value.

        Each entry has a parent, the kind of its part, and the name or key.
        """
        path = []
        parent = self._parents[id(value)]
        while parent:
            path.append((self.nodes[parent[0]].value, parent[1], parent[2]))
            parent = self._parents[parent[0]]
        return path[::-1]

    def changed(self, later: Snapshot) -> Iterator[tuple[Node, Node]]:
        """Yield the old and new contents of each changed object, even an unreachable one."""
        clients = self.clients | later.clients
        for identity, old in self.nodes.items():
            new = later.nodes.get(identity) or self.reader.read(old.value)
            if not new or identity in clients:
                continue
            is_same = (
                old.checksum == new.checksum
                and _same(old.attributes, new.attributes)
                and _same(old.items, new.items)
            )
            if not is_same and not self._is_internal(old, new, clients):
                yield old, new

    def _is_internal(self, old: Node, new: Node, clients: set[int]) -> bool:
        """Report whether an object is part of a client, or a private container of connections.

        A pool is such a container.
        """
        lineage = self.lineage(old.value)
        if any(id(parent) in clients for parent, _, _ in lineage):
            return True
        items = (
            child for node in (old, new) for kind, _, child in node.children() if kind == "item"
        )
        is_hidden = any(
            kind == "attribute" and key[:1] == "_" and key[:2] != "__" for _, kind, key in lineage
        )
        return is_hidden and any(
            _is_resource(type(item)) and self.reader.is_opaque_or_client(item) for item in items
        )

    def revert(self) -> None:
        """Restore the contents of each changed object in place. Buffers keep their contents."""
        for old, new in list(self.changed(Snapshot(self.root, self.reader))):
            for name in old.attributes.keys() | new.attributes.keys():
                if old.attributes.get(name, MISSING) is not new.attributes.get(name, MISSING):
                    set_attribute(old.value, name, old.attributes.get(name, MISSING))
            if old.items is not None and not _same(old.items, new.items):
                set_items(old.value, old.items)


def application_packages(root: Any, workflow: str) -> set[str]:
    """Return the packages that define a workflow and the class of its context."""
    modules = [
        workflow.partition(":")[0].rpartition("/")[2],
        *([] if _is_resource(type(root)) else [type(root).__module__]),
    ]
    return {module.partition(".")[0] for module in modules}


def is_private(cls: type, name: str) -> bool:
    """Report whether an attribute is private or a cached property."""
    is_hidden = name.startswith("_") and name not in (
        "__pydantic_extra__",
        "__pydantic_fields_set__",
    )
    return is_hidden or isinstance(getattr(cls, name, None), functools.cached_property)


def set_attribute(target: Any, name: str, value: Any) -> None:
    """Set an attribute, or delete it if the value is MISSING.

    Validators and property setters do not run.
    """
    slot = getattr(type(target), name, None)
    if isinstance(slot, types.MemberDescriptorType):
        if value is not MISSING:
            slot.__set__(target, value)
        elif hasattr(target, name):
            slot.__delete__(target)
    elif value is MISSING:
        vars(target).pop(name, None)
    else:
        vars(target)[name] = value


def set_items(target: Any, items: dict[Any, Any] | list[Any]) -> None:
    """Replace the contents of a mutable container. Methods that a subclass overrides do not run."""
    base = container_of(type(target))
    base.clear(target)
    if isinstance(items, dict):
        for key, item in items.items():
            base.__setitem__(target, key, item)
    else:
        (base.update if base is set else base.extend)(target, items)


def container_of(cls: type) -> Any:
    """Return the built-in container that a class derives from, or object."""
    return next(
        (base for base in (collections.OrderedDict, *CONTAINERS) if issubclass(cls, base)), object
    )


def _items(value: Any) -> dict[Any, Any] | list[Any] | None:
    base = container_of(type(value))
    if base is object:
        return None
    return dict(base.items(value)) if issubclass(base, dict) else list(base.__iter__(value))


def _same(old: dict[Any, Any] | list[Any] | None, new: dict[Any, Any] | list[Any] | None) -> bool:
    """Report whether two shallow copies contain the same objects in the same order."""
    if not old or not new:
        return not old and not new
    if len(old) != len(new) or any(a is not b for a, b in zip(old, new, strict=True)):
        return False
    return not (isinstance(old, dict) and isinstance(new, dict)) or all(
        new[key] is item for key, item in old.items()
    )


def _slots(cls: type) -> dict[str, Any]:
    declared = (vars(base) for base in cls.__mro__ if "__slots__" in vars(base))
    return {
        name: slot
        for names in declared
        for name, slot in names.items()
        if isinstance(slot, types.MemberDescriptorType)
    }


def _is_declared_data(cls: type) -> bool:
    return (
        dataclasses.is_dataclass(cls)
        or hasattr(cls, "__pydantic_fields__")
        or hasattr(cls, "__attrs_attrs__")
    )


def _is_resource(cls: type) -> bool:
    return any(callable(getattr(cls, name, None)) for name in RESOURCE_METHODS) and not issubclass(
        cls, pathlib.PurePath
    )


def _checksum(value: Any) -> bytes | None:
    """Return the checksum of a mutable value that contains no objects, or else None."""
    cls = type(value)
    if cls in (bytearray, array.array):
        data = bytes(value)
    elif cls.__module__ == "numpy" and cls.__name__ == "ndarray":
        data = value.tobytes()
    elif cls in (io.StringIO, io.BytesIO):
        data = b"" if value.closed else repr(value.getvalue()).encode()
    elif cls is itertools.count:
        data = repr(value).encode()
    else:
        return None
    return hashlib.sha256(data).digest()

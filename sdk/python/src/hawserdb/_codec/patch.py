# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Patches: the difference between two snapshots, as JSON.

A patch can be applied in place to an equal object graph. A patch is a list of edits. Each edit has
the ``path`` of one object in the old snapshot, and some of these keys:

    attributes, items   [name or key, value] to set, or [name or key] to delete
    order               the keys of a dict whose order has changed
    sequence            the new items of a list, tuple or deque; [start, end] is a slice of
                        the old items
    add, remove         members of a set

A path has a string for each attribute and [key] for each item. A value is a JSON scalar, or an
object with one of these keys:

    value    a value that Values has packed
    ref      the path of an object in the old snapshot, which keeps its identity and is not stored
    new      the class of a new object. The other keys are an edit of an empty object, or of a
             copy of the object at "base"
    same     the "id" of a new object that occurs earlier in the patch
    append   text that follows the first "keep" characters of the old string
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import json
import numbers
from collections.abc import Iterable, Iterator
from typing import Any

from .._base.errors import Invalid
from .._base.names import find_class, find_moved_classes, name_of
from .snapshot import (
    MISSING,
    SCALARS,
    Node,
    Reader,
    Snapshot,
    container_of,
    is_private,
    set_attribute,
    set_items,
)
from .values import Values

MIN_PREFIX = 256  # characters; a shorter string is stored whole when it grows
BUILT_IN = {cls.__name__: cls for cls in (dict, list, tuple, set, frozenset)}

Edit = dict[str, Any]


class Unrecordable(Exception):
    """A change that a patch cannot contain.

    The message starts with its location, such as ``.cart.items[0]``.
    """


def diff(old: Snapshot, new: Snapshot, values: Values) -> list[Edit]:
    """Return the patch between two snapshots of one root.

    Raise Unrecordable if a change has no JSON form.
    """
    encoder = _Encoder(old, values)
    return [edit for before, after in old.changed(new) if (edit := encoder.edit(before, after))]


def apply(root: Any, patch: list[Edit], reader: Reader, values: Values) -> None:
    """Change an object graph in place.

    Raise Invalid if the graph lacks an object or a class that the patch needs.
    """
    decoder = _Decoder(root, reader, values)
    writes = []
    # Paths refer to the unchanged graph, so all edits are decoded before the first write.
    for edit in patch:
        try:
            node = decoder.node_at(edit["path"])
            writes.append((node.value, *decoder.contents(node, edit)))
        except (LookupError, TypeError) as error:
            raise Invalid(
                f"{location_of(edit['path'])} has a different structure than when it was recorded"
            ) from error
        except Invalid as error:
            raise Invalid(f"{location_of(edit['path'])}: {error.detail.lstrip(': ')}") from error
    for write in writes:
        _write(*write)


def cumulative_changes(patch: list[Edit]) -> Iterator[tuple[str, str]]:
    """Yield a fingerprint and the location of each changed number and added list item.

    Repeating such a change is wrong.
    """
    for edit in patch:
        entries = [
            *edit.get("attributes", ()),
            *([[key], *value] for key, *value in edit.get("items", ())),
        ]
        for key, *value in entries:
            new = value[0] if value else None
            is_number = type(new) in (int, float) or (isinstance(new, dict) and "number" in new)
            if is_number:
                yield json.dumps([*edit["path"], key]), location_of([*edit["path"], key])
        for item in edit.get("sequence", ()):
            if not isinstance(item, list):
                yield (
                    json.dumps(
                        [edit["path"], {**item, "id": 0} if isinstance(item, dict) else item]
                    ),
                    location_of(edit["path"]),
                )


def location_of(path: Iterable[Any]) -> str:
    """Return a path in Python's notation."""
    return "".join(f".{part}" if isinstance(part, str) else f"[{part[0]!r}]" for part in path)


class _Encoder:
    def __init__(self, old: Snapshot, values: Values) -> None:
        self._old, self._values = old, values
        # Ids of new objects; the reference keeps the address in use.
        self._created: dict[int, tuple[int, Any]] = {}

    def edit(self, old: Node, new: Node) -> Edit | None:
        where = location_of(
            key if kind == "attribute" else [key] for _, kind, key in self._old.lineage(old.value)
        )
        if old.checksum != new.checksum:
            raise Unrecordable(
                f"{where} (a change inside a value of type {type(old.value).__name__})"
            )
        try:
            edit = self._difference(old, new, where)
        except RecursionError:
            raise Unrecordable(f"{where} (too many levels)") from None
        return {"path": self._path(old.value), **edit} if edit else None

    def _difference(self, old: Node, new: Node, where: str) -> Edit:
        before: Any = old.items
        after: Any = new.items
        edit: Edit = {"attributes": list(self._entries(old, new, where, is_attribute=True))}
        if isinstance(after, dict):
            edit["items"] = list(self._entries(old, new, where, is_attribute=False))
            if list(after) != [key for key in {**before, **after} if key in after]:
                edit["order"] = [self._key(key, where) for key in after]
        elif isinstance(new.value, (set, frozenset)):
            edit["add"] = [self._encode(member, where) for member in set(after) - set(before)]
            edit["remove"] = [self._key(member, where) for member in set(before) - set(after)]
        edit = {name: part for name, part in edit.items() if part}
        if isinstance(new.value, (list, tuple, collections.deque)):
            sequence = self._sequence(before, after, where)
            edit |= (
                {} if sequence == ([[0, len(before)]] if before else []) else {"sequence": sequence}
            )
        return edit

    def _entries(
        self, old: Node, new: Node, where: str, *, is_attribute: bool
    ) -> Iterator[list[Any]]:
        before: Any = old.attributes if is_attribute else old.items
        after: Any = new.attributes if is_attribute else new.items
        yield from ([self._key(key, where)] for key in before if key not in after)
        for key, value in after.items():
            previous = before.get(key, MISSING)
            are_scalars = type(previous) is type(value) and type(value) in SCALARS
            if previous is value or (are_scalars and previous == value):
                continue
            location = where + location_of([key if is_attribute else [key]])
            try:
                are_texts = type(previous) is type(value) is str
                if are_texts and len(previous) >= MIN_PREFIX and value.startswith(previous):
                    yield [
                        self._key(key, where),
                        {
                            "append": self._pack(value[len(previous) :], location),
                            "keep": len(previous),
                        },
                    ]
                else:
                    yield [self._key(key, where), self._encode(value, location, previous)]
            except Unrecordable:
                # An object that creates a private client on first use creates it again after a
                # replay.
                is_hidden = (
                    is_private(type(old.value), key)
                    if is_attribute
                    else where.endswith(".__pydantic_private__")
                )
                is_first_use = old.value is new.value and (previous is None or previous is MISSING)
                if not (is_hidden and is_first_use and self._old.reader.is_opaque_or_client(value)):
                    raise

    def _sequence(self, before: list[Any], after: list[Any], where: str) -> list[Any]:
        unused: dict[int, collections.deque[int]] = collections.defaultdict(collections.deque)
        for index, item in enumerate(before):
            unused[id(item)].append(index)
        sequence: list[Any] = []
        for position, item in enumerate(after):
            indexes = unused.get(id(item))
            if not indexes:
                sequence.append(
                    self._encode(
                        item,
                        f"{where}[{position}]",
                        before[position] if position < len(before) else MISSING,
                    )
                )
            elif sequence and isinstance(sequence[-1], list) and sequence[-1][1] == indexes[0]:
                sequence[-1][1] = indexes.popleft() + 1
            else:
                sequence.append([indexes[0], indexes.popleft() + 1])
        return sequence

    def _path(self, value: Any) -> list[Any]:
        return [
            key if kind == "attribute" else [self._key(key, "")]
            for _, kind, key in self._old.lineage(value)
        ]

    def _key(self, key: Any, where: str) -> Any:
        return self._encode(key, where) if id(key) in self._old.nodes else self._pack(key, where)

    def _encode(self, value: Any, where: str, replaced: Any = MISSING) -> Any:
        """Return the JSON of a value.

        The parts that it shares with the value that it has replaced are not stored.
        """
        if id(value) in self._old.nodes and value.__class__ is not tuple:
            return {"ref": self._path(value)}
        if id(value) in self._created:
            return {"same": self._created[id(value)][0]}
        node, count = self._old.reader.read(value, private=True), len(self._created)
        try:
            if node and node.checksum is None:
                return self._new_object(
                    node,
                    where,
                    self._old.nodes.get(id(replaced)) if type(replaced) is type(value) else None,
                )
            return self._pack(value, where)
        except Unrecordable:
            if value in self._old:
                return {"ref": self._path(value)}
            self._created = dict(list(self._created.items())[:count])
            if node and hasattr(value, "model_dump_json"):
                # A pydantic model can serialize fields such as URLs.
                with contextlib.suppress(Unrecordable):
                    packed = self._pack(value, where)
                    if self._values.unpack("value", packed) == value:
                        return packed
            raise

    def _new_object(self, node: Node, where: str, base: Node | None) -> Edit:
        value, cls = node.value, type(node.value)
        encoded: Edit = {"new": cls.__name__ if cls in BUILT_IN.values() else name_of(cls)}
        if not isinstance(value, (tuple, frozenset)):
            encoded["id"] = len(self._created)
            self._created[id(value)] = encoded["id"], value
        if isinstance(value, collections.deque):
            encoded["maxlen"] = value.maxlen
        factory = value.default_factory if isinstance(value, collections.defaultdict) else None
        if factory:
            if not isinstance(factory, type):
                raise Unrecordable(f"{where} (a defaultdict whose factory is not a class)")
            encoded["factory"] = name_of(factory)
        try:
            container_of(cls).__new__(cls)
        except TypeError:
            raise Unrecordable(f"{where} (a value of type {cls.__name__})") from None
        empty = Node(None, {}, None if node.items is None else type(node.items)())
        return (
            encoded
            | ({"base": self._path(base.value)} if base else {})
            | self._difference(base or empty, node, where)
        )

    def _pack(self, value: Any, where: str) -> Any:
        with contextlib.suppress(Invalid):
            packed = self._values.pack("value", value, "", exact=True)
            if type(value) in SCALARS and len(packed) == 1:
                return packed["value"]
            if type(self._values.unpack("value", packed)) is type(value):
                return packed | ({"number": True} if isinstance(value, numbers.Number) else {})
        raise Unrecordable(f"{where} (a value of type {type(value).__name__})")


class _Decoder:
    def __init__(self, root: Any, reader: Reader, values: Values) -> None:
        self._root, self._reader, self._values = root, reader, values
        self._nodes: dict[int, Node] = {}
        self._created: dict[int, Any] = {}

    def node_at(self, path: list[Any]) -> Node:
        return self._node(self._resolve(path))

    def contents(self, node: Node, edit: Edit) -> tuple[dict[str, Any], Any]:
        """Return the attributes that an edit sets or deletes, and all items if it changes any."""
        attributes = self._entries(node.attributes, edit.get("attributes", ()))
        old: Any = node.items
        if "sequence" in edit:
            parts = (
                old[part[0] : part[1]] if isinstance(part, list) else [self._decode(part)]
                for part in edit["sequence"]
            )
            return attributes, [item for part in parts for item in part]
        if "add" in edit or "remove" in edit:
            added, removed = (
                {self._decode(member) for member in edit.get(name, ())}
                for name in ("add", "remove")
            )
            return attributes, list(set(old) - removed | added)
        if "items" in edit or "order" in edit:
            items = {
                key: item
                for key, item in (old | self._entries(old, edit.get("items", ()))).items()
                if item is not MISSING
            }
            return attributes, {
                key: items[key] for key in map(self._decode, edit.get("order", ())) if key in items
            } | items
        return attributes, None

    def _entries(self, old: dict[Any, Any], entries: Iterable[list[Any]]) -> dict[Any, Any]:
        decoded = {}
        for encoded, *value in entries:
            key = self._decode(encoded)
            if value and isinstance(value[0], dict) and "append" in value[0]:
                decoded[key] = old[key][: value[0]["keep"]] + self._decode(value[0]["append"])
            else:
                decoded[key] = self._decode(value[0]) if value else MISSING
        return decoded

    def _node(self, value: Any) -> Node:
        if id(value) not in self._nodes:
            node = self._reader.read(value, private=True)
            if not node:
                raise TypeError(type(value).__name__)
            self._nodes[id(value)] = node
        return self._nodes[id(value)]

    def _resolve(self, path: list[Any]) -> Any:
        value = self._root
        for part in path:
            node: Any = self._node(value)
            value = (
                node.attributes[part]
                if isinstance(part, str)
                else node.items[self._decode(part[0])]
            )
        return value

    def _decode(self, encoded: Any) -> Any:
        if not isinstance(encoded, dict):
            return encoded
        if "ref" in encoded:
            return self._resolve(encoded["ref"])
        if "same" in encoded:
            return self._created[encoded["same"]]
        return (
            self._new_object(encoded) if "new" in encoded else self._values.unpack("value", encoded)
        )

    def _new_object(self, encoded: Edit) -> Any:
        base = self.node_at(encoded["base"]) if "base" in encoded else None
        cls = BUILT_IN.get(encoded["new"]) or _class_named(encoded["new"], base)
        container = container_of(cls)
        value = container.__new__(cls)
        if "id" in encoded:
            self._created[encoded["id"]] = value
        if "maxlen" in encoded:
            container.__init__(value, (), encoded["maxlen"])
        if "factory" in encoded:
            value.default_factory = _class_named(encoded["factory"], None)
        base = base or Node(
            None, {}, None if container is object else {} if issubclass(container, dict) else []
        )
        attributes, items = self.contents(base, encoded)
        items = base.items if items is None else items
        if container in (tuple, frozenset):
            value, items = container.__new__(cls, items), None
        attributes = base.attributes | attributes
        _write(value, _defaults(cls, attributes) | attributes, items)
        return value


def _class_named(name: str, base: Node | None) -> Any:
    if base and name_of(type(base.value)) == name:
        return type(base.value)
    cls = find_class(name)
    if cls:
        return cls
    moved = find_moved_classes(name)
    if len(moved) == 1:
        return moved[0]
    raise Invalid(
        f"class {name} not found in this process; import it at the top of the workflow's module"
    )


def _defaults(cls: Any, attributes: dict[str, Any]) -> dict[str, Any]:
    """Return the defaults of the fields that a class gained after an instance was recorded."""
    if dataclasses.is_dataclass(cls):
        fields: list[Any] = [
            field for field in dataclasses.fields(cls) if field.name not in attributes
        ]
        defaults = {
            field.name: field.default
            for field in fields
            if field.default is not dataclasses.MISSING
        }
        return defaults | {
            field.name: field.default_factory()
            for field in fields
            if callable(field.default_factory)
        }
    added = {
        name: field
        for name, field in getattr(cls, "__pydantic_fields__", {}).items()
        if name not in attributes
    }
    return {
        name: field.get_default(call_default_factory=True, validated_data=attributes)
        for name, field in added.items()
        if not field.is_required()
    }


def _write(target: Any, attributes: dict[str, Any], items: Any) -> None:
    for name, value in attributes.items():
        set_attribute(target, name, value)
    if items is not None:
        set_items(target, items)

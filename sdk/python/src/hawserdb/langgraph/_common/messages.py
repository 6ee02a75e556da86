# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Serializes and parses lists of chat messages, and reuses the results for unchanged messages.

The msgpack of a list is a header followed by the msgpack of each item. The cache maps a message's
fingerprint to its msgpack and back. A fingerprint encodes the message's class name and fields
directly, which is much cheaper than LangGraph's way through pydantic. The cache holds only bytes,
so it shares no mutable object with the application, and a message that is changed in place gets
another fingerprint.

The cache also has entries for groups of consecutive messages, so that a long list needs few steps
in Python.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import chain
from typing import Any, TypeVar

import ormsgpack
from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, SystemMessage, ToolMessage
from langgraph.checkpoint.serde.base import SerializerProtocol

from ..compat import extra_of, is_plain_message, is_standard, new_messages

T = TypeVar("T")

GROUP = 16  # messages in a group
MAX_BYTES = 64 << 20  # memory of the cache, which all savers in the process share
# Bytes per message; a larger one is mostly text, which serializes as fast as it is compared.
MAX_FINGERPRINT = 32 << 10
OVERHEAD = 256  # approximate bytes of memory for an entry, without its contents
MAX_SHORT = 15  # items of a msgpack list whose header is one byte

_MSGPACK = "msgpack"
# With these options, ormsgpack rejects the values that it would otherwise convert to another type.
# It still converts a bytearray to bytes, but LangGraph's serializer does the same.
_EXACT = (
    ormsgpack.OPT_PASSTHROUGH_DATACLASS
    | ormsgpack.OPT_PASSTHROUGH_DATETIME
    | ormsgpack.OPT_PASSTHROUGH_ENUM
    | ormsgpack.OPT_PASSTHROUGH_SUBCLASS
    | ormsgpack.OPT_PASSTHROUGH_TUPLE
    | ormsgpack.OPT_PASSTHROUGH_UUID
)
_CLASSES: dict[str, type[BaseMessage]] = {
    cls.__name__: cls for cls in (AIMessage, HumanMessage, SystemMessage, ToolMessage)
}
# A subclass may have its own serializers and validators.
_NAMES = {cls: name for name, cls in _CLASSES.items()}
_EXT8, _EXT16, _EXT32, _ARRAY16, _ARRAY32 = 0xC7, 0xC8, 0xC9, 0xDC, 0xDD  # type codes of msgpack


class _Entry:
    __slots__ = ("data", "fingerprint", "round_trips")

    def __init__(self, fingerprint: bytes, data: bytes) -> None:
        self.fingerprint, self.data = fingerprint, data
        self.round_trips = False
        """Whether ``data`` is known to parse to the messages that ``fingerprint`` describes."""

    @property
    def size(self) -> int:
        """The approximate bytes of memory that the entry uses."""
        return len(self.fingerprint) + len(self.data) + OVERHEAD


class _Cache:
    """Finds entries by fingerprint or by msgpack, whose first bytes differ.

    It keeps the two newest generations of entries. It needs no lock, because every entry is valid
    by itself, and a lost entry is computed again.
    """

    def __init__(self) -> None:
        self._new: dict[bytes, _Entry] = {}
        self._old: dict[bytes, _Entry] = {}
        self._size = 0  # bytes of the new generation

    def get(self, key: bytes) -> _Entry | None:
        """Return the entry for a key, and keep it for another generation."""
        entry = self._new.get(key)
        if entry is None and (entry := self._old.get(key)):
            self.add(entry)
        return entry

    def add(self, entry: _Entry) -> None:
        """Add an entry. If the new generation is full, drop the old one."""
        size = entry.size
        if self._size + size > MAX_BYTES // 2:
            self._old, self._new, self._size = self._new, {}, 0
        self._size += size
        self._new[entry.fingerprint] = self._new[entry.data] = entry


_cache = _Cache()


def dumps_typed(serde: SerializerProtocol, value: Any) -> tuple[str, bytes]:
    """Return the same result as ``serde.dumps_typed``."""
    has_messages = type(value) is list and not _NAMES.keys().isdisjoint(map(type, value))
    if not has_messages or not is_standard(serde):
        return serde.dumps_typed(value)
    items = value.copy()
    data = _ListWriter(serde).write(_groups(items))
    return (
        serde.dumps_typed(value)
        if data is None
        else (_MSGPACK, b"".join([_list_header(len(items)), *data]))
    )


class _ListWriter:
    """Serializes the items of one list."""

    def __init__(self, serde: SerializerProtocol) -> None:
        self._serde = serde
        # A list that exceeds one generation would evict its own entries, so only its beginning uses
        # the cache.
        self._budget = MAX_BYTES // 2

    def write(self, groups: list[list[Any]]) -> list[bytes] | None:
        """Return the msgpack of each group, or None if the serializer has fallen back to pickle."""
        parts = []
        for group in groups:
            fingerprint = _fingerprint(group) if self._budget > 0 else None
            entry = (_cache.get(fingerprint) or self._add(fingerprint)) if fingerprint else None
            if entry:
                parts.append(entry.data)
                self._budget -= entry.size
            elif (data := self._serialize(group)) is not None:
                parts.append(data)
            else:
                return None
        return parts

    def _add(self, fingerprint: bytes) -> _Entry | None:
        """Serialize messages and cache them. Return None if they cannot be cached."""
        try:
            messages = _build([fingerprint])  # another thread may be changing the originals
        except ormsgpack.MsgpackDecodeError:  # a message contains an ormsgpack.Ext
            return None
        data = self._serialize(messages)
        if data is None:
            return None
        _cache.add(entry := _Entry(fingerprint, data))
        return entry

    def _serialize(self, group: list[Any]) -> bytes | None:
        if len(group) > 1:
            parts = self.write([[item] for item in group])
            return None if parts is None else b"".join(parts)
        kind, data = self._serde.dumps_typed(group)
        return data[1:] if kind == _MSGPACK else None


def loads_typed(serde: SerializerProtocol, kind: str, data: bytes) -> Any:
    """Return the same result as ``serde.loads_typed``."""
    parts = _split(data) if kind == _MSGPACK and is_standard(serde) else []
    groups = [(group, _cache.get(b"".join(group))) for group in _groups(parts)]
    if not any(entry for _, entry in groups) and not any(map(_cache.get, parts)):
        return serde.loads_typed((kind, data))
    return _read(serde, groups)


def _groups(items: list[T]) -> list[list[T]]:
    """Split a list into full groups. Each remaining item forms a group of its own."""
    end = len(items) - len(items) % GROUP
    return [items[at : at + GROUP] for at in range(0, end, GROUP)] + [
        [item] for item in items[end:]
    ]


def _fingerprint(items: Sequence[Any]) -> bytes | None:
    """Return the fingerprint of consecutive messages, or None if the items cannot be cached."""
    names = [*map(_NAMES.get, map(type, items))]
    if None in names:
        return None
    try:
        fingerprint = ormsgpack.packb(
            [names, [*map(vars, items)], [*map(extra_of, items)]], option=_EXACT
        )
    except ormsgpack.MsgpackEncodeError:
        return None
    return fingerprint if len(fingerprint) <= MAX_FINGERPRINT * len(items) else None


def _build(fingerprints: Iterable[bytes]) -> list[Any]:
    """Return new messages from fingerprints, without validation."""
    parts = [*chain.from_iterable(map(ormsgpack.unpackb, fingerprints))]
    names, fields, extras = ([*chain.from_iterable(parts[column::3])] for column in range(3))
    return new_messages(map(_CLASSES.__getitem__, names), fields, extras)


def _read(
    serde: SerializerProtocol, groups: Iterable[tuple[list[bytes], _Entry | None]]
) -> list[Any]:
    """Return the items of groups, given each group's msgpack and cache entry."""
    items: list[Any] = []
    known: list[bytes] = []  # the fingerprints of consecutive groups that need no parsing
    for parts, entry in groups:
        if entry and entry.round_trips:
            known.append(entry.fingerprint)
            continue
        if known:
            items += _build(known)
            known = []
        items += _parse(serde, parts, entry)
    return items + _build(known) if known else items


def _parse(serde: SerializerProtocol, parts: list[bytes], entry: _Entry | None) -> list[Any]:
    """Return a group's items; note in its entry whether :func:`_build` returns equal messages."""
    if len(parts) > 1:
        items = _read(serde, [([part], _cache.get(part)) for part in parts])
    else:
        items = [serde.loads_typed((_MSGPACK, parts[0]))]
    if entry and _fingerprint(items) == entry.fingerprint:
        entry.round_trips = all(map(is_plain_message, items))
    return items


def _list_header(count: int) -> bytes:
    if count < 1 << 4:
        return bytes([0x90 | count])
    return (
        bytes([_ARRAY16]) + count.to_bytes(2, "big")
        if count < 1 << 16
        else bytes([_ARRAY32]) + count.to_bytes(4, "big")
    )


def _split(data: bytes) -> list[bytes]:
    """Return the items of a msgpack list of extension values, such as messages.

    Return no items for any other data, or if the average item is too large for the cache.
    """
    start = at = {_ARRAY16: 3, _ARRAY32: 5}.get(data[0], 1) if data else 0
    parts, size = [], len(data)
    count = int.from_bytes(data[1:start], "big") if start > 1 else MAX_SHORT
    if size > count * MAX_FINGERPRINT:
        return []
    while at + 2 < size:
        code = data[at]
        if code == _EXT16:
            end = at + 4 + (data[at + 1] << 8 | data[at + 2])
        elif code == _EXT8:
            end = at + 3 + data[at + 1]
        elif code == _EXT32:
            end = at + 6 + int.from_bytes(data[at + 1 : at + 5], "big")
        else:
            break
        parts.append(data[at:end])
        at = end
    return parts if at == size and data[:start] == _list_header(len(parts)) else []

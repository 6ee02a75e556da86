# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Serializes and parses lists of chat messages, and reuses the results for the messages that have not changed.

The msgpack of a list is a header followed by the msgpack of each item. The cache maps a message's fingerprint to its
msgpack and back. A fingerprint encodes the message's class name and fields directly, which is much cheaper than
LangGraph's way through pydantic. The cache holds only bytes, so it shares no mutable object with the application, and
a message that is changed in place gets another fingerprint.
"""

from __future__ import annotations

from typing import Any

import ormsgpack
from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, SystemMessage, ToolMessage
from langgraph.checkpoint.serde.base import SerializerProtocol
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer

MAX_BYTES = 64 << 20  # memory of the cache, which all savers in the process share
MAX_FINGERPRINT = 32 << 10  # bytes; a larger message is mostly text, which serializes as fast as it is compared
OVERHEAD = 256  # approximate bytes of memory for an entry, without its contents

_MSGPACK = "msgpack"
# With these options, ormsgpack rejects the values that it would otherwise convert to another type. It still
# converts a bytearray to bytes, but LangGraph's serializer does the same.
_EXACT = (
    ormsgpack.OPT_PASSTHROUGH_DATACLASS
    | ormsgpack.OPT_PASSTHROUGH_DATETIME
    | ormsgpack.OPT_PASSTHROUGH_ENUM
    | ormsgpack.OPT_PASSTHROUGH_SUBCLASS
    | ormsgpack.OPT_PASSTHROUGH_TUPLE
    | ormsgpack.OPT_PASSTHROUGH_UUID
)
_CLASSES: dict[str, type[BaseMessage]] = {cls.__name__: cls for cls in (AIMessage, HumanMessage, SystemMessage, ToolMessage)}
_SUPPORTED = frozenset(_CLASSES.values())  # a subclass may have its own serializers and validators
_EXT8, _EXT16, _EXT32, _ARRAY16, _ARRAY32 = 0xC7, 0xC8, 0xC9, 0xDC, 0xDD  # type codes of msgpack


class _Entry:
    __slots__ = ("data", "fingerprint", "round_trips")

    def __init__(self, fingerprint: bytes, data: bytes) -> None:
        self.fingerprint, self.data = fingerprint, data
        self.round_trips = False
        """Whether parsing ``data`` is known to return the message that ``fingerprint`` describes."""


class _Cache:
    """Finds entries by fingerprint or by msgpack, whose first bytes differ. It keeps the two newest generations of entries.

    It needs no lock, because every entry is valid by itself, and a lost entry is computed again.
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
        size = len(entry.fingerprint) + len(entry.data) + OVERHEAD
        if self._size + size > MAX_BYTES // 2:
            self._old, self._new, self._size = self._new, {}, 0
        self._size += size
        self._new[entry.fingerprint] = self._new[entry.data] = entry


_cache = _Cache()


def dumps_typed(serde: SerializerProtocol, value: Any) -> tuple[str, bytes]:
    """Return the same result as ``serde.dumps_typed``."""
    if type(value) is not list or _SUPPORTED.isdisjoint(map(type, value)) or not _is_standard(serde):
        return serde.dumps_typed(value)
    parts, budget = [], MAX_BYTES // 2
    for item in tuple(value):
        # A list that exceeds one generation would evict its own entries, so only its beginning uses the cache.
        fingerprint = _fingerprint(item) if budget > 0 else None
        if fingerprint and (entry := _cache.get(fingerprint) or _add(serde, fingerprint)):
            parts.append(entry.data)
            budget -= len(fingerprint) + len(entry.data) + OVERHEAD
            continue
        kind, data = serde.dumps_typed([item])
        if kind != _MSGPACK:  # the serializer has fallen back to pickle
            return serde.dumps_typed(value)
        parts.append(data[1:])
    return _MSGPACK, b"".join([_list_header(len(parts)), *parts])


def loads_typed(serde: SerializerProtocol, kind: str, data: bytes) -> Any:
    """Return the same result as ``serde.loads_typed``."""
    parts = _split(data) if kind == _MSGPACK and _is_standard(serde) else []
    entries = list(map(_cache.get, parts))
    if not any(entries):
        return serde.loads_typed((kind, data))
    return [
        _build(entry.fingerprint) if entry and entry.round_trips else _parse(serde, part, entry)
        for part, entry in zip(parts, entries, strict=True)
    ]


def _is_standard(serde: SerializerProtocol) -> bool:
    """Report whether a serializer is LangGraph's own. Its allowlists and its pickle fallback do not affect cached messages."""
    return type(serde) is JsonPlusSerializer and not getattr(serde, "_custom_unpack_ext_hook", True)


def _fingerprint(item: Any) -> bytes | None:
    """Return the fingerprint of a message, or None if the item cannot be cached."""
    if type(item) not in _SUPPORTED:
        return None
    try:
        fingerprint = ormsgpack.packb([type(item).__name__, item.__dict__, item.__pydantic_extra__], option=_EXACT)
    except ormsgpack.MsgpackEncodeError:
        return None
    return fingerprint if len(fingerprint) <= MAX_FINGERPRINT else None


def _build(fingerprint: bytes) -> BaseMessage:
    """Return a new message from a fingerprint, without validation."""
    name, fields, extra = ormsgpack.unpackb(fingerprint)
    message, assign = object.__new__(_CLASSES[name]), object.__setattr__
    assign(message, "__dict__", fields)
    assign(message, "__pydantic_extra__", extra)
    assign(message, "__pydantic_fields_set__", {*fields, *extra} if extra else set(fields))
    assign(message, "__pydantic_private__", None)
    return message


def _add(serde: SerializerProtocol, fingerprint: bytes) -> _Entry | None:
    """Serialize a message and cache it. Return None if the message cannot be cached."""
    try:
        message = _build(fingerprint)  # another thread may be changing the original
    except ormsgpack.MsgpackDecodeError:  # the message contains an ormsgpack.Ext
        return None
    kind, data = serde.dumps_typed(message)
    if kind != _MSGPACK:
        return None
    _cache.add(entry := _Entry(fingerprint, data))
    return entry


def _parse(serde: SerializerProtocol, data: bytes, entry: _Entry | None) -> Any:
    """Parse one item, and record in its entry whether :func:`_build` returns an equal message."""
    item = serde.loads_typed((_MSGPACK, data))
    if entry and _fingerprint(item) == entry.fingerprint:
        names = {*item.__dict__, *(item.__pydantic_extra__ or ())}
        entry.round_trips = item.__pydantic_fields_set__ == names and item.__pydantic_private__ is None
    return item


def _list_header(count: int) -> bytes:
    if count < 1 << 4:
        return bytes([0x90 | count])
    return bytes([_ARRAY16]) + count.to_bytes(2, "big") if count < 1 << 16 else bytes([_ARRAY32]) + count.to_bytes(4, "big")


def _split(data: bytes) -> list[bytes]:
    """Return the items of a msgpack list of extension values, such as messages. Return no items for any other data."""
    start = at = {_ARRAY16: 3, _ARRAY32: 5}.get(data[0], 1) if data else 0
    parts, size = [], len(data)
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

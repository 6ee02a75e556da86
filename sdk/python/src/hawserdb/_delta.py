# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Encodes and applies deltas between two versions of a state, in the format of internal/codec/delta/FORMAT.md."""

from __future__ import annotations

from collections.abc import Iterator

CONTENT_TYPE = "application/vnd.hawser.delta"
ANCHOR = 16  # bytes that are matched to resynchronize after a change
REACH = 16  # bytes from a change to the first anchor; each further anchor is four times as far
MAX_INSERTED = 1 << 20  # max inserted bytes; their checksum takes 50 ms
MAX_COPIES = 1000  # finding this many copies takes 30 ms


def encode(base: bytes, new: bytes) -> bytes | None:
    """Return a delta that turns ``base`` into ``new``, or None if they differ too much.

    The encoder finds insertions, replacements and deletions, in about 1 ms per MiB if there are few changes.
    Reordered parts are encoded as insertions.

    A save may send the delta instead of the state. It then sends :data:`CONTENT_TYPE` as Content-Type, the state's
    content type in Hawser-Content-Type, the version of ``base`` in If-Match, and the Repr-Digest of ``new``. The
    error ``keyframe_needed`` requests the whole state.
    """
    operations, literals = bytearray(), bytearray()
    at = done = copies = 0  # at is the offset in base where the last copy ended
    while done < len(new):
        start, insert, same = _next_copy(base, at, new, done)
        copies += 1
        if len(literals) + insert > min(len(new) // 2, MAX_INSERTED) or copies > MAX_COPIES:
            return None
        literals += new[done : done + insert]
        operations += _uvarint(insert)
        if same:
            operations += _svarint(start - at) + _uvarint(same)
        at = start + same
        done += insert + same
    lengths = b"".join(map(_uvarint, (len(base), len(new), len(literals), len(operations))))
    return b"\x10" + lengths + _crc32c(literals).to_bytes(4, "big") + operations + literals


def apply(base: bytes, delta: bytes) -> bytes:
    """Apply a delta to ``base`` and return the result. The literals must be uncompressed (format 0x10)."""
    numbers = _numbers(delta, 1)
    _, size, literals, operations = (next(numbers) for _ in range(4))
    begin = len(delta) - literals - operations
    numbers = _numbers(delta, begin)
    old, new = memoryview(base), memoryview(delta)  # slicing a view does not copy
    parts, made, inserted, copied = [], 0, len(delta) - literals, 0
    while made < size:
        insert = next(numbers)
        parts.append(new[inserted : inserted + insert])
        made, inserted = made + insert, inserted + insert
        if made < size:
            skip, same = next(numbers), next(numbers)
            copied += -(skip + 1) // 2 if skip & 1 else skip // 2
            parts.append(old[copied : copied + same])
            made, copied = made + same, copied + same
    return b"".join(parts)


def _next_copy(base: bytes, at: int, new: bytes, done: int) -> tuple[int, int, int]:
    """Return the next copy's offset in base, the number of bytes to insert before it, and its length."""
    same = _match_length(base, at, new, done)
    if same:
        return at, 0, same
    reach = REACH
    while at + reach + ANCHOR <= len(base):
        anchor = base[at + reach : at + reach + ANCHOR]
        position = new.find(anchor, done, done + 2 * reach + ANCHOR)
        if position >= 0:
            before = _match_length(base[at : at + reach][::-1], 0, new[done:position][::-1], 0)
            start, begin = at + reach - before, position - before
            return start, begin - done, before + _match_length(base, at + reach, new, position)
        reach *= 4
    # Near the end of base, the data after the change may be shorter than an anchor.
    same = _match_length(base[at:][::-1], 0, new[done:][::-1], 0)
    return len(base) - same, len(new) - done - same, same


def _match_length(a: bytes, i: int, b: bytes, j: int) -> int:
    """Return the length of the common prefix of a[i:] and b[j:]."""
    same, step, is_near = 0, 32, False
    limit, view = min(len(a) - i, len(b) - j), memoryview(b)  # slicing a view does not copy
    while step and same < limit:
        size = min(step, limit - same)
        if a.startswith(view[j + same : j + same + size], i + same):
            same += size
        else:
            is_near = True
        step = step // 2 if is_near else step * 2
    return same


def _uvarint(number: int) -> bytes:
    out = bytearray()
    while number > 127:
        out.append(number & 127 | 128)
        number >>= 7
    out.append(number)
    return bytes(out)


def _numbers(data: bytes, at: int) -> Iterator[int]:
    """Yield the uvarints that start at offset ``at``."""
    number = shift = 0
    for byte in memoryview(data)[at:]:
        number |= (byte & 127) << shift
        shift += 7
        if byte < 128:
            yield number
            number = shift = 0


def _svarint(number: int) -> bytes:
    return _uvarint(2 * number if number >= 0 else -2 * number - 1)


def _table() -> list[int]:
    table = []
    for crc in range(256):
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
        table.append(crc)
    return table


_CRC = _table()


def _crc32c(data: bytes | bytearray) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc = _CRC[(crc ^ byte) & 255] ^ crc >> 8
    return crc ^ 0xFFFFFFFF

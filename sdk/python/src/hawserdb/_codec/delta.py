# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Encodes and applies deltas between two versions of a state.

internal/codec/delta/FORMAT.md describes the format.
"""

from __future__ import annotations

import bisect
import itertools
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from .crc32c import crc32c

CONTENT_TYPE = "application/vnd.hawser.delta"
ANCHOR = 16  # bytes that are matched to resynchronize after a change
REACH = 16  # bytes from a change to the first anchor; each further anchor is four times as far
BLOCK = 256  # bytes of the smallest range that is compared at once
MAX_INSERTED = 1 << 20  # max inserted bytes
MAX_COPIES = 1000  # finding this many copies takes 30 ms
MIN_HINTED = 128  # bytes of the shortest copy that a hint yields
# Bytes between two known copies below which the encoder does not search for more.
MIN_SEARCHED = 2 << 10


class Copy(NamedTuple):
    """``size`` bytes at offset ``source`` of the base, and ``target`` of the new state."""

    source: int
    target: int
    size: int


def encode(base: bytes, new: bytes, known: Sequence[Copy] = ()) -> bytes | None:
    """Return a delta that turns ``base`` into ``new``, or None if they differ too much.

    The encoder finds insertions, replacements and deletions, in about 1 ms per MiB if there are few
    changes. Reordered parts are encoded as insertions. It searches only between the ``known``
    copies, which must be in the order of ``new``.

    A save may send the delta instead of the state. It then sends :data:`CONTENT_TYPE` as
    Content-Type, the state's content type in Hawser-Content-Type, the version of ``base`` in
    If-Match, and the Repr-Digest of ``new``. The error ``keyframe_needed`` requests the whole
    state.
    """
    operations, literals = bytearray(), bytearray()
    at = done = 0  # the offsets in base and in new where the last copy ended
    limit = min(len(new) // 2, MAX_INSERTED)
    for count, copy in enumerate(_copies(base, new, known)):
        if len(literals) + copy.target - done > limit or count >= MAX_COPIES + len(known):
            return None
        literals += new[done : copy.target]
        operations += (
            _uvarint(copy.target - done) + _svarint(copy.source - at) + _uvarint(copy.size)
        )
        at, done = copy.source + copy.size, copy.target + copy.size
    if done < len(new):
        if len(literals) + len(new) - done > limit:
            return None
        literals += new[done:]
        operations += _uvarint(len(new) - done)
    lengths = b"".join(map(_uvarint, (len(base), len(new), len(literals), len(operations))))
    return b"\x10" + lengths + crc32c(literals).to_bytes(4, "big") + operations + literals


def apply(base: bytes, delta: bytes | memoryview) -> bytes:
    """Apply a delta to ``base`` and return the result.

    The literals must be uncompressed (format 0x10).
    """
    old = memoryview(base)  # slicing a view does not copy
    parts: list[memoryview] = []
    for inserted, start, end in _operations(delta):
        parts += inserted, old[start:end]
    return b"".join(parts)


def apply_to_pieces(base: Sequence[memoryview], delta: bytes | memoryview) -> list[memoryview]:
    """Do what :func:`apply` does for a state that consists of pieces, without copying them."""
    offsets = [0, *itertools.accumulate(map(len, base))]
    pieces = []
    for inserted, start, end in _operations(delta):
        if inserted:
            pieces.append(inserted)
        first, last = bisect.bisect_right(offsets, start) - 1, bisect.bisect_left(offsets, end)
        for piece, offset in zip(base[first:last], offsets[first:last], strict=False):
            pieces.append(piece[max(start - offset, 0) : end - offset])
    return pieces


def _operations(delta: bytes | memoryview) -> Iterator[tuple[memoryview, int, int]]:
    """Yield the bytes that each operation inserts, and the range of the base that follows them."""
    numbers = _numbers(delta, 1)
    _, size, literals, operations = (next(numbers) for _ in range(4))
    numbers = _numbers(delta, len(delta) - literals - operations)
    view, at = memoryview(delta), len(delta) - literals
    made = start = 0
    while made < size:
        insert = next(numbers)
        made += insert
        skip, same = (next(numbers), next(numbers)) if made < size else (0, 0)
        start += -(skip + 1) // 2 if skip & 1 else skip // 2
        yield view[at : at + insert], start, start + same
        made, at, start = made + same, at + insert, start + same


def common_prefix(a: bytes, b: bytes) -> int:
    """Return the number of leading bytes that are equal."""
    return _match_length(a, 0, b, 0)


def copies_at(base: bytes, new: bytes, hints: Sequence[tuple[int, int]]) -> list[Copy]:
    """Return the copies that start at pairs of offsets in ``base`` and ``new``.

    Offsets at which the bytes differ are ignored.
    """
    copies, done = [], 0
    for source, target in hints:
        size = _match_length(base, source, new, target) if target >= done else 0
        if size >= MIN_HINTED:
            copies.append(Copy(source, target, size))
            done = target + size
    return copies


def _copies(base: bytes, new: bytes, known: Sequence[Copy]) -> Iterator[Copy]:
    """Yield the known copies and those that a search finds between them."""
    at = done = 0
    for copy in (*known, Copy(len(base), len(new), 0)):
        if not known or min(copy.source - at, copy.target - done) >= MIN_SEARCHED:
            for found in _search(base[at : copy.source], new[done : copy.target]):
                yield Copy(at + found.source, done + found.target, found.size)
        if copy.size:
            yield copy
        at, done = copy.source + copy.size, copy.target + copy.size


def _search(base: bytes, new: bytes) -> Iterator[Copy]:
    at = done = 0
    while done < len(new):
        start, insert, same = _next_copy(base, at, new, done)
        if same:
            yield Copy(start, done + insert, same)
        at, done = start + same, done + insert + same


def _next_copy(base: bytes, at: int, new: bytes, done: int) -> tuple[int, int, int]:
    """Return the next copy's offset in base, the bytes to insert before it, and its length.

    The bytes to insert are given as a count.
    """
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
    same, step, is_near = 0, BLOCK, False
    limit, view = min(len(a) - i, len(b) - j), memoryview(b)  # slicing a view does not copy
    while step >= BLOCK and same < limit:
        size = min(step, limit - same)
        if a.startswith(view[j + same : j + same + size], i + same):
            same += size
        else:
            is_near = True
        step = step // 2 if is_near else step * 2
    if same >= limit:
        return same
    # This block contains the first difference, which is the highest bit of the XOR.
    size = min(BLOCK, limit - same)
    bits = int.from_bytes(a[i + same : i + same + size], "big") ^ int.from_bytes(
        b[j + same : j + same + size], "big"
    )
    return same + size - (bits.bit_length() + 7) // 8


def _uvarint(number: int) -> bytes:
    out = bytearray()
    while number > 127:
        out.append(number & 127 | 128)
        number >>= 7
    out.append(number)
    return bytes(out)


def _numbers(data: bytes | memoryview, at: int) -> Iterator[int]:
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

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Encodes and decodes only the parts of a JSON state that have changed.

The layout of a state records where its parts are in its JSON. Small dicts and dataclasses near the
root are records, whose fields have layouts of their own. Every other large value is a sequence of
blocks, and a block is a run of items with a snapshot of their contents. The encoder copies the JSON
of a block whose snapshot is current, and encodes the remaining items.
"""

from __future__ import annotations

import dataclasses
import itertools
import json
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from . import state as _state
from .delta import Copy
from .identity import Snapshot, are_identical

MIN_SIZE = 4 << 10  # bytes of JSON below which encoding a value is cheaper than tracking it
BLOCK_SIZE = 32 << 10  # bytes of JSON that a block should not exceed
# The number of items in the first block of new items, and the max number in any block.
FIRST_ITEMS, MAX_ITEMS = 16, 4096
MAX_FIELDS, MAX_DEPTH = 64, 4  # limits of records
OVERHEAD = 512  # approximate bytes of memory for a block or a field


class _Block(NamedTuple):
    members: list[Any]
    """The items of a list, the alternating keys and values of a dict, or a single other value."""
    snapshot: Snapshot | None
    size: int
    """The length of the JSON, without a comma after it."""
    is_decoded: bool = False
    """Whether :func:`decode` created the members, which are then plain, unshared JSON."""


class _Sequence(NamedTuple):
    brackets: bytes
    """The JSON of the empty container, or no bytes for a single value."""
    blocks: list[_Block]
    size: int

    def offsets(self, start: int) -> Iterator[tuple[int, _Block]]:
        """Yield each block with the offset of its JSON, if the sequence begins at start."""
        start += len(self.brackets) // 2
        for block in self.blocks:
            yield start, block
            start += block.size + 1


class _Record(NamedTuple):
    fields: dict[str, tuple[int, Layout]]
    """The offset of each field's value within the record's JSON, and its layout."""
    size: int


class _Small(NamedTuple):
    size: int


Layout = _Record | _Sequence | _Small


def encode(state: Any, previous: bytes, layout: Layout | None) -> tuple[bytes, Layout, list[Copy]]:
    """Return the state's JSON, its layout, and the ranges that were copied from ``previous``.

    The given layout is that of ``previous``. The JSON equals that of ``_state.encode``. Any
    exception means that the caller must use that function instead.
    """
    writer = _Writer(previous)
    layout = writer.write(state, layout, 0, 0)
    return b"".join(writer.parts), layout, writer.copies


class _Writer:
    """Collects the JSON of one state."""

    def __init__(self, previous: bytes) -> None:
        self.parts: list[bytes | memoryview] = []
        self.copies: list[Copy] = []
        self._previous = memoryview(previous)
        self._size = 0

    def write(self, value: Any, old: Layout | None, old_start: int, depth: int) -> Layout:
        """Write a value.

        The previous value at its path has the layout ``old``, and its JSON begins at ``old_start``.
        """
        start = self._size
        layout: Layout | None = None
        is_new_scalar = old is None and type(value) in (int, float, bool, type(None))
        if isinstance(old, _Small) or is_new_scalar:
            self._append(_state.to_json(value))
        elif depth < MAX_DEPTH and (fields := _fields_of(value)) is not None:
            layout = self._write_record(
                fields, old.fields if isinstance(old, _Record) else {}, old_start, depth
            )
        else:
            layout = self._write_sequence(
                value, old if isinstance(old, _Sequence) else None, old_start
            )
        size = self._size - start
        if size < MIN_SIZE:
            return _Small(size)
        # The next save tracks a value that has become large.
        return layout or _Sequence(b"", [_Block([], None, size)], size)

    def _write_record(
        self, fields: dict[str, Any], old: dict[str, tuple[int, Layout]], old_start: int, depth: int
    ) -> _Record:
        start, layouts = self._size, {}
        self._append(b"{")
        for key, value in fields.items():
            self._append(
                b"%s%s:" % (b"," if self._size > start + 1 else b"", _state.native_to_json(key))
            )
            offset, layout = old.get(key, (0, None))
            layouts[key] = (
                self._size - start,
                self.write(value, layout, old_start + offset, depth + 1),
            )
        self._append(b"}")
        return _Record(layouts, self._size - start)

    def _write_sequence(self, value: Any, old: _Sequence | None, old_start: int) -> _Sequence:
        members: Sequence[Any]
        if type(value) in (list, tuple):
            brackets, members = b"[]", value
        elif type(value) is dict and set(map(type, value)) <= {str}:
            brackets, members = b"{}", list(itertools.chain.from_iterable(value.items()))
        else:
            brackets, members = b"", [value]
        known = old.offsets(old_start) if old and old.brackets == brackets else iter(())
        start, blocks = self._size, list[_Block]()
        self._append(brackets[:1])
        done, was_copied = 0, False
        for index, offset, block in _unchanged(
            members, [entry for entry in known if entry[1].snapshot], _stride(brackets)
        ):
            if index > done:
                self._write_blocks(members[done:index], brackets, blocks)
                was_copied = False
            self._copy(offset, block.size, after_comma=bool(blocks))
            joined = _join(blocks[-1], block) if was_copied else None
            if joined:
                blocks[-1] = joined
            else:
                blocks.append(block)
            done, was_copied = index + len(block.members), True
        self._write_blocks(members[done:], brackets, blocks)
        self._append(brackets[1:])
        return _Sequence(brackets, blocks, self._size - start)

    def _write_blocks(self, members: Sequence[Any], brackets: bytes, blocks: list[_Block]) -> None:
        """Encode members, and append their blocks.

        The size of each block determines the number of items in the next.
        """
        done, count = 0, FIRST_ITEMS
        while run := list(members[done : done + count * _stride(brackets)]):
            snapshot = Snapshot.take(run)
            container = dict(zip(run[::2], run[1::2], strict=True)) if brackets == b"{}" else run
            text = (
                _state.native_to_json(container)
                if snapshot and snapshot.is_native
                else _state.to_json(container)
            )
            if snapshot and not snapshot.is_current():
                # Another thread has changed the items, so the text may differ.
                snapshot = None
            if blocks:
                self._append(b",")
            self._append(memoryview(text)[1:-1])
            blocks.append(_Block(run, snapshot, len(text) - 2))
            done, count = (
                done + len(run),
                max(min(count * BLOCK_SIZE // len(text), 4 * count, MAX_ITEMS), 1),
            )

    def _append(self, part: bytes | memoryview) -> None:
        self.parts.append(part)
        self._size += len(part)

    def _copy(self, offset: int, size: int, *, after_comma: bool) -> None:
        """Copy a block from the previous JSON. Blocks that were adjacent there become one copy."""
        last = self.copies[-1] if self.copies else None
        ends_output = last and last.target + last.size == self._size
        if after_comma and last and ends_output and last.source + last.size + 1 == offset:
            self.copies[-1] = last = Copy(last.source, last.target, last.size + 1 + size)
            self.parts[-1] = self._previous[last.source : last.source + last.size]
            self._size += 1 + size
            return
        if after_comma:
            self._append(b",")
        self.copies.append(Copy(offset, self._size, size))
        self._append(self._previous[offset : offset + size])


def _stride(brackets: bytes) -> int:
    """Return the number of members for each item of a sequence."""
    return 2 if brackets == b"{}" else 1


def _fields_of(value: Any) -> dict[str, Any] | None:
    """Return the fields of a value that is a record, or None."""
    if type(value) is dict:
        return value if len(value) <= MAX_FIELDS and set(map(type, value)) <= {str} else None
    if _state.is_record(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    return None


def _unchanged(
    members: Sequence[Any], known: list[tuple[int, _Block]], stride: int
) -> Iterator[tuple[int, int, _Block]]:
    """Yield the known blocks that occur unchanged in members, in order.

    Each comes with its index in members and its old offset. Each block is checked at most twice:
    after its predecessor, and at the first later place where its first member is.
    """
    index = matched = 0
    for offset, block in known:
        if not _is_unchanged(block, members, index):
            break
        yield index, offset, block
        index, matched = index + len(block.members), matched + 1
    candidates: dict[int, list[tuple[int, _Block]]] = {}
    for entry in reversed(known[matched:]):
        candidates.setdefault(id(entry[1].members[0]), []).append(entry)
    while candidates and index < len(members):
        entries = candidates.get(id(members[index]))
        if entries:
            offset, block = entries.pop()
            if _is_unchanged(block, members, index):
                yield index, offset, block
                index += len(block.members)
                continue
        index += stride


def _is_unchanged(block: _Block, members: Sequence[Any], index: int) -> bool:
    run = members[index : index + len(block.members)]
    return (
        len(run) == len(block.members) and are_identical(run, block.members) and _is_current(block)
    )


def _is_current(block: _Block) -> bool:
    return block.snapshot is not None and block.snapshot.is_current()


def _join(first: _Block, second: _Block) -> _Block | None:
    """Return two adjacent blocks as one, or None if they must remain separate."""
    size = first.size + 1 + second.size
    is_joinable = size <= BLOCK_SIZE and first.is_decoded == second.is_decoded
    if not is_joinable or first.snapshot is None or second.snapshot is None:
        return None
    return _Block(
        first.members + second.members, first.snapshot.join(second.snapshot), size, first.is_decoded
    )


def decode(data: bytes, layout: Layout, start: int = 0) -> tuple[Any, Layout]:
    """Parse the value at ``start`` as ``json.loads`` does, and return it with its layout.

    The layout refers to the returned objects. The result shares the items of unchanged blocks with
    the result of the previous call.
    """
    if isinstance(layout, _Small):
        return json.loads(data[start : start + layout.size]), layout
    if isinstance(layout, _Record):
        record, fields = {}, {}
        for key, (offset, field) in layout.fields.items():
            record[key], decoded = decode(data, field, start + offset)
            fields[key] = offset, decoded
        return record, _Record(fields, layout.size)
    blocks = [
        block
        if block.is_decoded and _is_current(block)
        else _decode_block(data[offset : offset + block.size], layout.brackets)
        for offset, block in layout.offsets(start)
    ]
    members = list(itertools.chain.from_iterable(block.members for block in blocks))
    value = (
        dict(zip(members[::2], members[1::2], strict=True)) if layout.brackets == b"{}" else members
    )
    return value if layout.brackets else members[0], _Sequence(layout.brackets, blocks, layout.size)


def _decode_block(text: bytes, brackets: bytes) -> _Block:
    if brackets == b"{}":
        members = list(itertools.chain.from_iterable(json.loads(b"{%s}" % text).items()))
    else:
        members = json.loads(b"[%s]" % text)
    return _Block(members, Snapshot.take(members), len(text), is_decoded=True)


def memory(layout: Layout) -> int:
    """Return the approximate bytes that a layout uses, without the objects of the state."""
    if isinstance(layout, _Record):
        return sum(OVERHEAD + memory(field) for _, field in layout.fields.values())
    if isinstance(layout, _Sequence):
        return sum(
            OVERHEAD + 8 * (len(b.members) + (b.snapshot.references() if b.snapshot else 0))
            for b in layout.blocks
        )
    return 0

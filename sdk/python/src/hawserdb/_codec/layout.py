# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Encodes and decodes only the parts of a JSON state that have changed.

The layout of a state records where its parts are in its JSON. Small dicts and dataclasses near the
root are records, whose fields have layouts of their own. Every other large value is a sequence of
blocks, and a block is a run of items with a snapshot of their contents. The encoder copies the JSON
of a block whose snapshot is current, and encodes the remaining items.

In a state with a class, a sequence with a :class:`Shape` is also checked and decoded block by
block. The rest of the state is its skeleton: the JSON in which those sequences are empty.
"""

from __future__ import annotations

import dataclasses
import itertools
import json
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from . import loss as _loss
from . import plain as _plain
from . import state as _state
from .delta import Copy
from .hints import Hint
from .identity import Snapshot, are_identical
from .shape import Shape, is_pure, shape_of

MIN_SIZE = 4 << 10  # bytes of JSON below which encoding a value is cheaper than tracking it
BLOCK_SIZE = 32 << 10  # bytes of JSON that a block should not exceed
# The number of items in the first block of new items, and the max number in any block.
FIRST_ITEMS, MAX_ITEMS = 16, 4096
MAX_FIELDS, MAX_DEPTH = 64, 4  # limits of records
OVERHEAD = 512  # approximate bytes of memory for a block or a field
OBJECT_SIZE = 56  # approximate bytes of decoded objects for each reference in a snapshot


class _Block(NamedTuple):
    members: list[Any]
    """The items of a list, the alternating keys and values of a dict, or a single other value."""
    snapshot: Snapshot | None
    size: int
    """The length of the JSON, without a comma after it."""
    is_decoded: bool = False
    """Whether :func:`decode` created the members, which then share no objects."""


class _Sequence(NamedTuple):
    brackets: bytes
    """The JSON of the empty container, or no bytes for a single value."""
    blocks: list[_Block]
    size: int
    shape: Shape | None = None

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


def encode(
    state: Any, previous: bytes, layout: Layout | None, kind: Any = None
) -> tuple[bytes, Layout, list[Copy]]:
    """Return the state's JSON, its layout, and the ranges that were copied from ``previous``.

    The given layout is that of ``previous``. The JSON equals that of ``_state.encode``, and
    ENCODING_ERRORS mean that the caller must use that function instead.

    Raises:
        Invalid: The state fails ``_state.check`` for the class ``kind``.
    """
    cls = kind or _state.kind_of(state)
    writer = _Writer(previous)
    data, layout = writer.write_state(state, cls, layout)
    if not _is_lossless(state, data, layout, cls, writer):
        _state.check(state, data, kind)  # it decides, and its error has the path
    return data, layout, writer.copies


def encode_unchecked(state: Any, previous: bytes, layout: Layout, kind: Any = None) -> bytes:
    """Return the JSON that :func:`encode` returns, also if the state would lose data."""
    return _Writer(previous).write_state(state, kind or _state.kind_of(state), layout)[0]


def _is_lossless(state: Any, data: bytes, layout: Layout, cls: Any, writer: _Writer) -> bool:
    """Check the skeleton and the new blocks of a state. The copied blocks have been checked."""
    try:
        if cls is None:
            _loss.check_data(writer.converted)
            return True
        for shape, container, text in writer.shaped:
            _loss.compare(container, shape.decode(text), shape.hint)
        sequences = list(_shaped(layout, 0, ()))
        restored = _state.decode(_skeleton(data, sequences), _state.JSON, cls)
        for path, _, _ in sequences:
            restored = shape_of(cls).put(restored, path, shape_of(cls).get(state, path))
        _loss.compare(state, restored, Hint(cls))
    except Exception:  # also those of the class's own code
        return False
    return True


_Place = tuple[tuple[str, ...], int, _Sequence]  # the path, the offset and the layout of a sequence


def _shaped(layout: Layout, start: int, path: tuple[str, ...]) -> Iterator[_Place]:
    """Yield the sequences that have a shape, in the order of the JSON."""
    if isinstance(layout, _Record):
        for key, (offset, field) in layout.fields.items():
            yield from _shaped(field, start + offset, (*path, key))
    elif isinstance(layout, _Sequence) and layout.shape:
        yield path, start, layout


def _skeleton(data: bytes, sequences: list[_Place]) -> bytes:
    parts, done = [], 0
    for _, start, sequence in sequences:
        parts += [data[done:start], sequence.brackets]
        done = start + sequence.size
    return b"".join((*parts, data[done:]))


class _Writer:
    """Collects the JSON of one state."""

    def __init__(self, previous: bytes) -> None:
        self.parts: list[bytes | memoryview] = []
        self.copies: list[Copy] = []
        self.converted: list[Any] = []
        """The newly encoded values that may be more than JSON data."""
        self.shaped: list[tuple[Shape, Any, bytes]] = []
        """The shape, the items and the JSON of each new block that has a shape."""
        self._previous = memoryview(previous)
        self._size = 0

    def write_state(self, state: Any, cls: Any, old: Layout | None) -> tuple[bytes, Layout]:
        """Write a state that is decoded as ``cls``, and return its JSON and its layout."""
        layout = self.write(state, shape_of(cls) if type(state) is cls else None, old, 0, 0)
        return b"".join(self.parts), layout

    def write(
        self, value: Any, shape: Shape | None, old: Layout | None, old_start: int, depth: int
    ) -> Layout:
        """Write a value.

        The previous value at its path has the layout ``old``, and its JSON begins at ``old_start``.
        """
        start = self._size
        layout: Layout | None = None
        is_new_scalar = old is None and type(value) in (int, float, bool, type(None))
        if isinstance(old, _Small) or is_new_scalar:
            self._append(shape.encode(value) if shape else _plain.to_json(value))
            self.converted.append(value)
        elif depth < MAX_DEPTH and (fields := _fields_of(value, shape)) is not None:
            layout = self._write_record(
                fields, old.fields if isinstance(old, _Record) else {}, old_start, depth
            )
        else:
            layout = self._write_sequence(
                value, shape, old if isinstance(old, _Sequence) else None, old_start
            )
        size = self._size - start
        if size < MIN_SIZE:
            return _Small(size)
        # The next save tracks a value that has become large.
        return layout or _Sequence(b"", [_Block([], None, size)], size)

    def _write_record(
        self,
        fields: dict[str, tuple[Any, Shape | None]],
        old: dict[str, tuple[int, Layout]],
        old_start: int,
        depth: int,
    ) -> _Record:
        start, layouts = self._size, {}
        self._append(b"{")
        for key, (value, shape) in fields.items():
            self._append(
                b"%s%s:" % (b"," if self._size > start + 1 else b"", _plain.native_to_json(key))
            )
            offset, layout = old.get(key, (0, None))
            layouts[key] = (
                self._size - start,
                self.write(value, shape, layout, old_start + offset, depth + 1),
            )
        self._append(b"}")
        return _Record(layouts, self._size - start)

    def _write_sequence(
        self, value: Any, shape: Shape | None, old: _Sequence | None, old_start: int
    ) -> _Sequence:
        members: Sequence[Any]
        if type(value) in (list, tuple):
            brackets, members = b"[]", value
        elif type(value) is dict and set(map(type, value)) <= {str}:
            brackets, members = b"{}", list(itertools.chain.from_iterable(value.items()))
        else:
            brackets, members, shape = b"", [value], None
        is_alike = old and old.brackets == brackets and old.shape is shape
        known = old.offsets(old_start) if old and is_alike else iter(())
        start, blocks = self._size, list[_Block]()
        self._append(brackets[:1])
        done, was_copied = 0, False
        for index, offset, block in _unchanged(
            members, [entry for entry in known if entry[1].snapshot], _stride(brackets)
        ):
            if index > done:
                self._write_blocks(members[done:index], brackets, shape, blocks)
                was_copied = False
            self._copy(offset, block.size, after_comma=bool(blocks))
            joined = _join(blocks[-1], block) if was_copied else None
            if joined:
                blocks[-1] = joined
            else:
                blocks.append(block)
            done, was_copied = index + len(block.members), True
        self._write_blocks(members[done:], brackets, shape, blocks)
        self._append(brackets[1:])
        return _Sequence(brackets, blocks, self._size - start, shape)

    def _write_blocks(
        self, members: Sequence[Any], brackets: bytes, shape: Shape | None, blocks: list[_Block]
    ) -> None:
        """Encode members, and append their blocks.

        The size of each block determines the number of items in the next.
        """
        done, count = 0, FIRST_ITEMS
        while run := list(members[done : done + count * _stride(brackets)]):
            snapshot = Snapshot.take(run)
            container = _container(run, brackets)
            is_native = snapshot is not None and snapshot.is_native
            if is_native and (shape is None or shape.is_json):
                text = _plain.native_to_json(container)
            elif shape:
                text = shape.encode(container)
                self.shaped.append((shape, container, text))
            else:
                text = _plain.to_json(container)
                self.converted.append(container)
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


def _container(members: list[Any], brackets: bytes) -> Any:
    return dict(zip(members[::2], members[1::2], strict=True)) if brackets == b"{}" else members


def _fields_of(value: Any, shape: Shape | None) -> dict[str, tuple[Any, Shape | None]] | None:
    """Return the fields of a value that is a record, each with its shape, or None."""
    if type(value) is dict and not (len(value) <= MAX_FIELDS and set(map(type, value)) <= {str}):
        return None
    if shape:
        return shape.fields(value)
    if type(value) is dict:
        return {key: (item, None) for key, item in value.items()}
    if _plain.is_record(type(value)):
        return {f.name: (getattr(value, f.name), None) for f in dataclasses.fields(value)}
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
    return _decode_sequence(data, layout._replace(shape=None), start)


def decode_as(data: bytes, layout: Layout, kind: Any) -> tuple[Any, Layout]:
    """Do what :func:`decode` does for a state that was encoded with the class ``kind``."""
    sequences = list(_shaped(layout, 0, ()))
    state = _state.decode(_skeleton(data, sequences), _state.JSON, kind)
    for path, start, sequence in sequences:
        value, decoded = _decode_sequence(data, sequence, start)
        state, layout = shape_of(kind).put(state, path, value), _replace(layout, path, decoded)
    return state, layout


def _replace(layout: Layout, path: tuple[str, ...], inner: Layout) -> Layout:
    if not isinstance(layout, _Record):
        return inner
    offset, field = layout.fields[path[0]]
    fields = {**layout.fields, path[0]: (offset, _replace(field, path[1:], inner))}
    return _Record(fields, layout.size)


def _decode_sequence(data: bytes, layout: _Sequence, start: int) -> tuple[Any, Layout]:
    blocks = [
        block
        if block.is_decoded and _is_current(block)
        else _decode_block(data[offset : offset + block.size], layout.brackets, layout.shape)
        for offset, block in layout.offsets(start)
    ]
    members = list(itertools.chain.from_iterable(block.members for block in blocks))
    value = _container(members, layout.brackets) if layout.brackets else members[0]
    return value, layout._replace(blocks=blocks)


def _decode_block(inner: bytes, brackets: bytes, shape: Shape | None) -> _Block:
    text = (b"{%s}" if brackets == b"{}" else b"[%s]") % inner
    value = shape.decode(text) if shape else json.loads(text)
    members = list(itertools.chain.from_iterable(value.items())) if brackets == b"{}" else value
    # The JSON of items that their class has normalized must not be copied.
    is_same = shape is None or shape.is_json or shape.encode(value) == text
    return _Block(members, Snapshot.take(members) if is_same else None, len(inner), is_decoded=True)


def without_shared(layout: Layout) -> Layout:
    """Forget the items that other code refers to, so that :func:`decode` creates them again."""
    return _retain(layout, lambda snapshot, _: snapshot.is_exclusive())


def without_impure(layout: Layout) -> Layout:
    """Forget the items that code of the program has helped to decode.

    That code may read a clock or a global variable, so a later load could give other items.
    """

    def has_no_code(snapshot: Snapshot, shape: Shape | None) -> bool:
        return (shape is None or shape.is_pure) and all(map(is_pure, snapshot.classes()))

    return _retain(layout, has_no_code)


def _retain(layout: Layout, keeps: Callable[[Snapshot, Shape | None], bool]) -> Layout:
    """Return a layout that has only the items of the decoded blocks that ``keeps`` accepts."""
    if isinstance(layout, _Small):
        return layout
    if isinstance(layout, _Record):
        fields = {key: (at, _retain(field, keeps)) for key, (at, field) in layout.fields.items()}
        return _Record(fields, layout.size)
    blocks = [
        block
        if block.is_decoded and block.snapshot and keeps(block.snapshot, layout.shape)
        else _Block([], None, block.size)
        for block in layout.blocks
    ]
    return layout._replace(blocks=blocks)


def objects_size(layout: Layout) -> int:
    """Return the approximate bytes that a layout uses, with the items that it refers to."""
    if isinstance(layout, _Record):
        return sum(OVERHEAD + objects_size(field) for _, field in layout.fields.values())
    if isinstance(layout, _Small):
        return 0
    snapshots = [(block, block.snapshot) for block in layout.blocks if block.snapshot]
    return OVERHEAD * len(layout.blocks) + sum(
        block.size + OBJECT_SIZE * (len(block.members) + snapshot.references())
        for block, snapshot in snapshots
    )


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

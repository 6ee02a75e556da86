# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Carries the layout of a state over to a version that another process has saved.

The blocks whose JSON is unchanged keep their items. The rest must be exactly what this process
would write for its values, so it has no unknown field, and a later save may copy it.
"""

from __future__ import annotations

import json
from typing import Any

from . import plain as _plain
from . import state as _state
from .layout import BLOCK_SIZE, Layout, _Block, _Record, _Sequence, _shaped, _skeleton, _Small
from .shape import Shape

MAX_NEW = 8 * BLOCK_SIZE  # bytes of consecutive new items; a full load is as fast for more
MAX_MISSING = 8  # the changed blocks of one sequence, each of which costs a search

_scan = json.JSONDecoder().raw_decode


class _Differs(Exception):
    """The new version does not fit the layout."""


def follow(layout: Layout, old: bytes, new: bytes, kind: Any) -> Layout | None:
    """Return the layout of ``new`` from that of ``old``, or None if they differ too much.

    ``kind`` is the class of the state, or None.
    """
    try:
        found = _Reader(old, new, is_typed=kind is not None).read(layout, 0, 0)
        if found.size != len(new):
            return None
        if kind:
            skeleton = _skeleton(new, list(_shaped(found, 0, ())))
            if _plain.to_json(_state.decode(skeleton, _state.JSON, kind)) != skeleton:
                return None
    except Exception:  # also those of the class's own code; the full load reports them
        return None
    return found


class _Reader:
    """Finds the parts of an old layout in the new JSON."""

    def __init__(self, old: bytes, new: bytes, *, is_typed: bool) -> None:
        self._old, self._new, self._is_typed = memoryview(old), new, is_typed

    def read(self, layout: Layout, old_start: int, start: int) -> Layout:
        """Return the layout of the new value at ``start``, which replaces that at ``old_start``."""
        if isinstance(layout, _Record):
            return self._read_record(layout, old_start, start)
        if isinstance(layout, _Sequence) and layout.brackets:
            return self._read_sequence(layout, old_start, start)
        if self._is_at(self._old[old_start : old_start + layout.size], start):
            return layout
        return _Small(self._size_at(start))

    def _read_record(self, layout: _Record, old_start: int, start: int) -> _Record:
        at, fields = start, dict[str, tuple[int, Layout]]()
        for key, (offset, field) in layout.fields.items():
            at = self._skip((b"," if fields else b"{") + _plain.native_to_json(key) + b":", at)
            found = self.read(field, old_start + offset, at)
            fields[key] = at - start, found
            at += found.size
        return _Record(fields, self._skip(b"}", at) - start)

    def _read_sequence(self, layout: _Sequence, old_start: int, start: int) -> _Sequence:
        brackets, shape = layout.brackets, layout.shape if self._is_typed else None
        at, blocks, missing = self._skip(brackets[:1], start), list[_Block](), 0
        for offset, block in layout.offsets(old_start):
            text = self._old[offset : offset + block.size]
            found = at if self._is_at(text, at) else self._find(text, at)
            if found < 0:
                missing += 1
                if missing > MAX_MISSING:
                    raise _Differs
                continue
            if found > at:
                blocks.append(self._new_block(self._new[at : found - 1], brackets, shape))
            blocks.append(block)
            at = found + block.size + 1
            if self._new[at - 1 : at] != b",":
                return layout._replace(blocks=blocks, size=self._skip(brackets[1:], at - 1) - start)
        size = self._size_at(at, brackets[:1]) - len(brackets)
        blocks.append(self._new_block(self._new[at : at + size], brackets, shape))
        return layout._replace(blocks=blocks, size=self._skip(brackets[1:], at + size) - start)

    def _new_block(self, inner: bytes, brackets: bytes, shape: Shape | None) -> _Block:
        """Return a block for new items. Decoding proves that they end where the block does."""
        text = brackets[:1] + inner + brackets[1:]
        again = shape.encode(shape.decode(text)) if shape else _plain.to_json(json.loads(text))
        if again != text or not inner:
            raise _Differs
        return _Block([], None, len(inner))

    def _is_at(self, text: memoryview, at: int) -> bool:
        """Report whether some JSON is at an offset, and is not just the start of a number."""
        end = at + len(text)
        return self._new.startswith(text, at) and self._new[end : end + 1] in b",]}"

    def _find(self, text: memoryview, at: int) -> int:
        """Return the offset of some items that follow a comma soon after ``at``, or -1."""
        found = self._new.find(b"," + text, at, at + MAX_NEW + len(text)) + 1
        return found if found and self._is_at(text, found) else -1

    def _skip(self, text: bytes, at: int) -> int:
        if not self._new.startswith(text, at):
            raise _Differs
        return at + len(text)

    def _size_at(self, at: int, prefix: bytes = b"") -> int:
        """Return the size of the value that consists of ``prefix`` and the JSON at an offset."""
        text = (prefix + self._new[at : at + MAX_NEW]).decode(errors="surrogateescape")
        return len(text[: _scan(text)[1]].encode())

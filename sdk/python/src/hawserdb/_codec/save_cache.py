# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Remembers a handle's last save, so that the next encodes, hashes and sends only changes."""

from __future__ import annotations

import collections
import contextlib
import hashlib
import os
import threading
import weakref
from collections.abc import Sequence
from typing import Any, NamedTuple

from . import delta as _delta
from . import layout as _layout
from . import state as _state
from .follow import follow
from .plain import ENCODING_ERRORS

MAX_STATE = 64 << 20  # bytes of the largest state that is cached
MAX_BYTES = 256 << 20  # bytes of all caches in the process
MIN_COST = 4 << 10  # bytes that a cache counts at least, which bounds the number of caches
MIN_RESUMED = 64 << 10  # bytes of the smallest state whose hash is resumed


class _Encoded(NamedTuple):
    data: bytes
    layout: _layout.Layout
    kind: Any
    """The class with which the state was checked."""
    overhead: int = 0
    """The bytes of memory that the layout uses."""
    previous: bytes = b""
    copies: tuple[_delta.Copy, ...] = ()
    """The ranges of data that equal ranges of previous."""


class _Hashed(NamedTuple):
    data: bytes
    size: int
    sha256: hashlib._Hash
    """The unfinished hash of the first size bytes of data."""
    digest: bytes
    """The hash of all of data."""


class SaveCache:
    """The cache of one handle. It never affects the bytes that are saved.

    One thread uses it at a time, but any thread may call :meth:`clear`. Each attribute is therefore
    an immutable value that is valid by itself.
    """

    def __init__(self) -> None:
        self.base = (0, b"")
        """The version and state against which the next delta is computed."""
        self.is_running = False
        """Whether a runner holds the cached bytes and objects anyway.

        The cache then has no size limit, and is never evicted.
        """
        self._encoded: _Encoded | None = None
        self._hashed: _Hashed | None = None

    def clear(self) -> None:
        """Forget everything."""
        self.base, self._encoded, self._hashed = (0, b""), None, None

    def forget_objects(self) -> None:
        """Release the objects of the last encoded state, which the next state does not share."""
        self._encoded = None

    def forget_shared(self) -> None:
        """Release the objects that other code refers to, so that :meth:`decode` returns none."""
        if last := self._encoded:
            self._encoded = last._replace(layout=_layout.without_shared(last.layout))

    def detach(self) -> SaveCache:
        """Clear the cache, and return a running one with the parts that a later claim can use."""
        kept, last, hashed = SaveCache(), self._encoded, self._hashed
        kept.is_running, kept.base = True, self.base
        data = kept.base[1]
        if last and data and last.data is data:
            kept._encoded = _Encoded(data, _layout.without_impure(last.layout), last.kind)
        if hashed and hashed.data is data:
            kept._hashed = hashed
        self.clear()
        return kept

    def follow(self, data: bytes) -> None:
        """Treat another process's version as the last encoded state, if it is similar enough."""
        last, self._encoded = self._encoded, None
        if last and (layout := follow(last.layout, last.data, data, last.kind)):
            self._encoded = _Encoded(data, layout, last.kind)

    def objects_size(self) -> int:
        """Return the approximate bytes that :meth:`forget_objects` would free."""
        last = self._encoded
        return _layout.objects_size(last.layout) if last else 0

    def has_encoded(self, data: bytes, kind: Any) -> bool:
        """Report whether ``data`` is the last result of :meth:`encode`, for the class ``kind``."""
        last = self._encoded
        return last is not None and last.data is data and bool(data) and last.kind is kind

    def _fits(self, data: bytes) -> bool:
        return self.is_running or len(data) <= MAX_STATE

    def _overhead(self, layout: _layout.Layout) -> int:
        return 0 if self.is_running else _layout.memory(layout)

    def encode(self, state: Any, kind: Any = None) -> tuple[bytes, str]:
        """Return the same result as ``_state.encode_state``."""
        if isinstance(state, _state.BINARY):
            return _state.encode_state(state, kind)
        last = self._encoded if self._encoded and self._encoded.kind is kind else None
        previous = last.data if last else b""
        try:
            data, layout, copies = _layout.encode(
                state, previous, last.layout if last else None, kind
            )
        except ENCODING_ERRORS:
            return _state.encode_state(state, kind)  # its error names the path of the value
        if len(data) < _layout.MIN_SIZE:
            self._encoded = _Encoded(b"", layout, kind)
        else:
            self._encoded = (
                _Encoded(data, layout, kind, self._overhead(layout), previous, tuple(copies))
                if self._fits(data)
                else None
            )
            self._account()
        return data, _state.JSON

    def preview(self, state: Any, kind: Any = None) -> bytes:
        """Return the same data as ``_state.encode``, and leave the cache unchanged."""
        last = self._encoded
        if last and last.data and last.kind is kind and not isinstance(state, _state.BINARY):
            with contextlib.suppress(*ENCODING_ERRORS):  # the error below names the path
                return _layout.encode_unchecked(state, last.data, last.layout, kind)
        return _state.encode(state)[0]

    def decode(self, data: bytes, kind: Any = None) -> Any:
        """Decode a JSON state, as an instance of ``kind`` if that is given.

        If it is the last result of :meth:`encode`, reuse the unchanged items of the last result.
        """
        last = self._encoded
        if last is None or not self.has_encoded(data, kind):
            return _state.decode(data, _state.JSON, kind)
        state, layout = (
            _layout.decode_as(data, last.layout, kind)
            if kind
            else _layout.decode(data, last.layout)
        )
        self._encoded = last._replace(layout=layout, overhead=self._overhead(layout))
        self._account()
        return state

    def sha256(self, data: bytes) -> bytes:
        """Return the SHA-256 of a state.

        The hash resumes where the previous state began to differ from its predecessor.
        """
        last, view = self._hashed, memoryview(data)
        if last and last.data is data:
            return last.digest
        if len(data) < MIN_RESUMED or not self._fits(data) or not self.base[1]:
            return hashlib.sha256(data).digest()
        same = _delta.common_prefix(last.data if last else self.base[1], data)
        done, sha256 = (
            (last.size, last.sha256.copy()) if last and last.size <= same else (0, hashlib.sha256())
        )
        sha256.update(view[done:same])
        unfinished = sha256.copy()
        sha256.update(view[same:])
        digest = sha256.digest()
        self._hashed = _Hashed(data, same, unfinished, digest)
        self._account()
        return digest

    def delta(
        self, head: int, data: bytes, *, may_search: bool, hints: Sequence[tuple[int, int]] = ()
    ) -> bytes | None:
        """Return a delta from version ``head`` to a state, or None.

        Unless ``may_search`` is set, the result is None if :meth:`encode` has copied nothing from
        that version. ``hints`` are pairs of offsets at which the two states probably begin to be
        equal.
        """
        (number, base), last = self.base, self._encoded
        copies = (
            last.copies
            if last and last.data is data and last.previous is base
            else _delta.copies_at(base, data, hints)
        )
        return (
            _delta.encode(base, data, copies)
            if base and number == head and (copies or may_search)
            else None
        )

    def keep(self, number: int, data: bytes, *, may_search: bool) -> None:
        """Record the base version of the next save, and its state if :meth:`delta` can use it."""
        last, hashed = self._encoded, self._hashed
        if not (last or hashed or self.base[1] or (may_search and data)):  # the cache stays empty
            self.base = (number, b"")
            return
        if last and last.data:
            self._encoded = last = (
                _Encoded(data, last.layout, last.kind, last.overhead) if last.data is data else None
            )
        is_kept = (may_search or (last is not None and last.data is data)) and self._fits(data)
        self.base = (number, data if is_kept else b"")
        if hashed and (hashed.data is not data or not is_kept):
            self._hashed = None
        self._account()

    def _account(self) -> None:
        if self.is_running:
            return
        last, hashed = self._encoded, self._hashed
        states = (
            self.base[1],
            hashed.data if hashed else b"",
            *((last.data, last.previous) if last else ()),
        )
        size = sum({id(state): len(state) for state in states}.values())
        _budget.charge(self, size and max(size + (last.overhead if last else 0), MIN_COST))


class _Budget:
    """Clears the least recently used caches when all caches together exceed MAX_BYTES.

    A cache that was garbage collected counts until it is the least recently used.
    """

    def __init__(self) -> None:
        self._costs: collections.OrderedDict[weakref.ref[SaveCache], int] = (
            collections.OrderedDict()
        )
        self._total = 0
        self.reset_lock()

    def reset_lock(self) -> None:
        """Replace the lock, which a thread of the parent process may have held during a fork."""
        self._lock = threading.RLock()  # reentrant, because a signal handler may save

    def charge(self, cache: SaveCache, cost: int) -> None:
        """Record the bytes that a cache uses now."""
        key = weakref.ref(cache)
        with self._lock:
            self._total += cost - self._costs.pop(key, 0)
            if cost:
                self._costs[key] = cost
            while self._total > MAX_BYTES and self._costs:
                oldest, freed = self._costs.popitem(last=False)
                self._total -= freed
                evicted = oldest()
                if evicted:
                    evicted.clear()


_budget = _Budget()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_budget.reset_lock)

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps the outcomes of effects in memory until the journal has recorded them."""

from __future__ import annotations

import contextlib
import enum
import os
import secrets
import threading
import weakref
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from .._tasks.scheduler import blocking

# Seconds that an effect's function gets to finish while another call waits for it.
GRACE_PERIOD = 30.0
MAX_RECEIPTS, MAX_BYTES = 10_000, 64 << 20
VALUE_BYTES = 1 << 20  # assumed size of a result without a JSON form, whose real size is unknown


class Stage(enum.IntEnum):
    """How far an effect has got. A receipt with a higher stage is more costly to lose."""

    NOTHING = 0
    NOT_KEPT = 1  # the effect is recorded without its result
    NOT_CALLED = 2  # the journal may have begun the effect, but its function has not run
    NOT_RECORDED = 3  # the function has run, but the journal may lack the outcome


@dataclass
class Receipt:
    """One effect, begun with ``nonce``.

    ``data`` is the result as JSON, and ``value`` holds a result that has no JSON form. ``refusal``
    explains why a result is neither stored nor returned.
    """

    stage: Stage = Stage.NOTHING
    nonce: str = field(default_factory=lambda: secrets.token_hex(16))
    failed: str = ""
    data: bytes | None = None
    value: Any = None
    refusal: str = ""

    @property
    def size(self) -> int:
        """The size in bytes that counts against the limit."""
        return len(self.data or b"") if self.value is None else VALUE_BYTES


class Receipts:
    """The receipts of one client in one process.

    They outlive claims, because this client may be the next owner too.
    """

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._kept: dict[tuple[str, str], Receipt] = {}  # oldest first
        self._running: dict[tuple[str, str], Receipt] = {}
        self._bytes = 0

    @contextlib.contextmanager
    def use(self, agent: str, name: str) -> Iterator[Receipt]:
        """Yield an effect's receipt.

        Wait for a concurrent call: indefinitely while it records, GRACE_PERIOD while it runs.
        """
        key = (agent, name)
        with self._changed:
            if key in self._running:
                with blocking():  # the concurrent call may need a thread of the same pool
                    self._changed.wait_for(lambda: key not in self._running, GRACE_PERIOD)
                    self._changed.wait_for(
                        lambda: (
                            key not in self._running
                            or self._running[key].stage != Stage.NOT_RECORDED
                        )
                    )
            receipt = self._running[key] = self._take(key) or Receipt()
        try:
            yield receipt
        finally:
            with self._changed:
                if self._running.get(key) is receipt:
                    del self._running[key]
                if receipt.stage != Stage.NOTHING:
                    self._keep(key, receipt)
                self._changed.notify_all()

    def _take(self, key: tuple[str, str]) -> Receipt | None:
        receipt = self._kept.pop(key, None)
        if receipt:
            self._bytes -= receipt.size
        return receipt

    def _keep(self, key: tuple[str, str], receipt: Receipt) -> None:
        """Store a receipt.

        At the limits, evict the oldest of the lowest stage; its effect's policy applies, as after a
        crash.
        """
        other = self._take(key)
        self._kept[key] = receipt = other if other and other.stage > receipt.stage else receipt
        self._bytes += receipt.size
        while len(self._kept) > MAX_RECEIPTS or (self._bytes > MAX_BYTES and len(self._kept) > 1):
            self._take(min(self._kept, key=lambda kept: self._kept[kept].stage))


_of_clients: weakref.WeakKeyDictionary[object, Receipts] = weakref.WeakKeyDictionary()
if hasattr(os, "register_at_fork"):  # parent and child would both treat a begun effect as their own
    os.register_at_fork(after_in_child=_of_clients.clear)


def receipts_of(client: object) -> Receipts:
    """Return the receipts of a client."""
    return _of_clients.setdefault(client, Receipts())

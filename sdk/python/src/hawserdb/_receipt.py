# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""What a process knows of its effects beyond the journal, until the journal knows it too."""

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

GRACE_PERIOD = 30.0  # seconds that a function of an effect gets to end when something else waits for it
MAX_RECEIPTS, MAX_BYTES = 10_000, 64 << 20
VALUE_BYTES = 1 << 20  # counted for a result without a JSON form, which may hold anything


class Stage(enum.IntEnum):
    """What a receipt knows. Later stages cost more to lose."""

    NOTHING = 0
    NOT_KEPT = 1  # the effect is recorded without its result
    NOT_CALLED = 2  # the effect may be begun, and its function has not run
    NOT_RECORDED = 3  # the function has run, and the journal may not know


@dataclass
class Receipt:
    """One effect. ``nonce`` began it. ``data`` is its result as JSON; without that form, ``value`` is the result."""

    stage: Stage = Stage.NOTHING
    nonce: str = field(default_factory=lambda: secrets.token_hex(16))
    failed: str = ""
    data: bytes | None = None
    value: Any = None

    @property
    def size(self) -> int:
        """The bytes that the result counts for."""
        return len(self.data or b"") if self.value is None else VALUE_BYTES


class Receipts:
    """The receipts of one client in one process. They outlive claims: the next owner may be this client again."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._kept: dict[tuple[str, str], Receipt] = {}  # the oldest first
        self._running: dict[tuple[str, str], Receipt] = {}
        self._bytes = 0

    @contextlib.contextmanager
    def use(self, agent: str, name: str) -> Iterator[Receipt]:
        """Lend the receipt of an effect. Wait for a call that records the effect, and for some time for one that runs it."""
        key = (agent, name)
        with self._changed:
            self._changed.wait_for(lambda: key not in self._running, GRACE_PERIOD)
            self._changed.wait_for(lambda: key not in self._running or self._running[key].stage != Stage.NOT_RECORDED)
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
        """Keep a receipt. At the bounds the oldest of the lowest stage goes; its policy then decides, as after a crash."""
        other = self._take(key)
        self._kept[key] = receipt = other if other and other.stage > receipt.stage else receipt
        self._bytes += receipt.size
        while len(self._kept) > MAX_RECEIPTS or (self._bytes > MAX_BYTES and len(self._kept) > 1):
            self._take(min(self._kept, key=lambda kept: self._kept[kept].stage))


_of_clients: weakref.WeakKeyDictionary[object, Receipts] = weakref.WeakKeyDictionary()
if hasattr(os, "register_at_fork"):  # parent and child would both take a beginning for their own
    os.register_at_fork(after_in_child=_of_clients.clear)


def receipts_of(client: object) -> Receipts:
    """Return the receipts of a client."""
    return _of_clients.setdefault(client, Receipts())

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Makes the leases of server processes end by events, and never by real time.

The TTL outlasts every plan. The test ends the leases of each process that has exited or is paused.
A real process learns of an expiry from its own clock; here it learns of it from a file.
"""

from __future__ import annotations

import contextlib
import pathlib
import sys
import threading
from collections.abc import Callable
from socket import gethostname
from typing import Any

from hawserdb import Hawser, HawserError
from hawserdb.hold import Hold

TTL = 3600  # seconds
RENEWAL = 0.3  # seconds between two renewals, which also report the revoked claims
POLL = 0.1  # seconds


def _mark(folder: pathlib.Path, lease: str) -> pathlib.Path:
    return folder / f"{lease}.expired"


def obey_marks(folder: pathlib.Path) -> None:
    """Make the calling process treat a lease as expired once the test has ended it."""
    left: Any = Hold.left
    Hold.left = property(lambda hold: 0 if _mark(folder, hold.lease).exists() else left.fget(hold))
    sys.modules[left.fget.__module__].RENEW_FRACTION = RENEWAL / TTL


class Expiry:
    """Ends the leases of the processes whose pids ``down`` returns, until ``close``.

    It keeps checking, because the waiting request of a paused process can still receive a claim.
    """

    def __init__(self, url: str, folder: pathlib.Path, down: Callable[[], set[int]]) -> None:
        self._hawser, self._folder, self._down = Hawser(url, timeout=5), folder, down
        self.lock = threading.Lock()
        """Hold it to remove a process from ``down``. That process then loses no further lease."""
        self._is_closed = threading.Event()
        self._thread = threading.Thread(target=self._run, name="expiry")
        self._thread.start()

    def _run(self) -> None:
        while not self._is_closed.wait(POLL):
            with self.lock, contextlib.suppress(HawserError):  # a restore stops the node
                if pids := self._down():
                    self._end_leases(pids)

    def _end_leases(self, pids: set[int]) -> None:
        for claim in self._hawser.call("GET", "claims").json()["holdings"]:
            for holder in claim["holders"]:
                if any(holder["instance"].startswith(f"{gethostname()}-{pid}-") for pid in pids):
                    _mark(self._folder, holder["lease"]).touch()
                    self._hawser._transport.call("DELETE", f"leases/{holder['lease']}")

    def close(self) -> None:
        self._is_closed.set()
        self._thread.join()
        self._hawser.close()

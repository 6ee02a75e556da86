# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Counts the crashes of a run, to which the workers' rule for crashes then applies.

An attempt counts as a crash unless its process excuses it: at a shutdown, or after it has survived
the loss of its claims. In a run's entry, ``failed`` lists the unfinished attempts at
``checkpoint``, and ``excused`` lists the excused attempts.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
from collections.abc import AsyncIterator, Iterator

from ...._workers.crashes import CrashRule
from ....errors import Fenced, HawserError, OutcomeUnknown, OwnershipLost, Unavailable
from .._common.log import log
from .._common.tasks import background
from .._resources.backend import Backend
from .._schema.thread import RunEntry, entry_of, is_live
from .._storage.records import ServerRecords, retried

CRASH_RULE = CrashRule(max_crashes=3)  # at one checkpoint
MAX_FAILED = 20  # unfinished attempts at one checkpoint, with or without an excuse
MAX_UNSAVED = 1000  # excuses; further attempts count as crashes
RETRY = 1.0  # seconds


def count_failure(entry: RunEntry, checkpoint: str) -> None:
    """Record that the run's latest attempt has stopped at a checkpoint."""
    earlier = entry["failed"] if entry.get("checkpoint") == checkpoint else []
    entry["failed"] = [*earlier, entry["attempt"]][-MAX_FAILED:]
    entry["checkpoint"] = checkpoint


def count_crashes(entry: RunEntry) -> int:
    """Return the number of the run's failed attempts that have no excuse."""
    return len(set(entry.get("failed", ())).difference(entry.get("excused", ())))


def crash_message(entry: RunEntry) -> str:
    """Return the reason to give up a run, or an empty string."""
    failed = set(entry.get("failed", ()))
    if len(failed) < MAX_FAILED and not CRASH_RULE.gives_up(count_crashes(entry)):
        return ""
    return f"{len(failed)} attempts have stopped at the same checkpoint; see the servers' logs"


class Excuses:
    """Saves the excuses of this process as soon as the cluster is available."""

    def __init__(self, backend: Backend) -> None:
        self._records, self._running = backend.records, backend.attempts
        self._draining = backend.draining
        self._unsaved = asyncio.Queue[tuple[str, str, int]](MAX_UNSAVED)

    @contextlib.asynccontextmanager
    async def saving(self) -> AsyncIterator[None]:
        """Save excuses during a block."""
        async with background(self._save_all()), background(self._excuse_running()):
            yield

    @contextlib.contextmanager
    def watching(self, thread_id: str, entry: RunEntry) -> Iterator[None]:
        """Excuse a block's attempt if the process drains, or loses its claims or the cluster."""
        key = (thread_id, entry["run_id"], entry["attempt"])
        self._running.add(key)
        if self._draining.is_set():
            self._excuse(key)
        try:
            yield
        except asyncio.CancelledError, Fenced, OwnershipLost, OutcomeUnknown, Unavailable:
            self._excuse(key)
            raise
        finally:
            self._running.discard(key)

    def _excuse(self, key: tuple[str, str, int]) -> None:
        with contextlib.suppress(asyncio.QueueFull):
            self._unsaved.put_nowait(key)

    async def _excuse_running(self) -> None:
        await self._draining.wait()  # a supervisor may kill the process within the grace period
        for key in self._running:
            self._excuse(key)

    async def _save_all(self) -> None:
        while True:
            key = await self._unsaved.get()
            try:
                await retried(functools.partial(save_excuse, self._records, *key))
            except HawserError as error:
                if error.retry == "never":
                    log.warning(
                        "an interrupted attempt of run %s counts as a crash: %s", key[1], error
                    )
                else:
                    self._excuse(key)
                    await asyncio.sleep(RETRY)


async def save_excuse(records: ServerRecords, thread_id: str, run_id: str, attempt: int) -> None:
    """Record that an attempt is no crash. Raise Conflict if another writer interferes."""
    agent, thread = await records.find_thread(thread_id)
    if not is_live(thread):
        return
    entry = entry_of(thread, run_id)
    if entry and attempt not in entry.get("excused", ()):
        entry["excused"] = sorted({*entry.get("excused", ()), attempt})[-MAX_FAILED:]
        await records.save(agent, thread)

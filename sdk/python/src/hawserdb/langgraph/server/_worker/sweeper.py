# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Handles the timers of crons and threads.

A timer is saved with its record, and one query returns the earliest timers.
"""

from __future__ import annotations

import asyncio
import contextlib
import enum

from ....errors import Conflict, HawserError, NotFound
from ..._common.recovery import is_expiry_paused, unless_full
from .._common.log import log
from .._common.tasks import background
from .._resources import crons, deletion, restored
from .._resources.backend import Backend
from .._schema.housekeeping import StoredTimer
from .._storage.records import DUE, PREFIX, due_order

PERIOD = 1.0  # seconds between two queries
RETRY = 30.0  # seconds after which any process repeats the work of a timer
CHECK_PERIOD = 60.0  # seconds between two checks for restored crons and assistants
FULL_PERIOD = 5.0  # seconds between two passes over all due threads in a full cluster
BATCH = 8
SWEEPS = {"threads": deletion.sweep, "crons": crons.sweep}


class Outcome(enum.Enum):
    """The result of handling a timer."""

    DONE = enum.auto()
    SKIPPED = enum.auto()
    FULL = enum.auto()
    """The cluster or the namespace is too full to postpone the timer."""


async def sweep(backend: Backend) -> None:
    """Handle due timers and restored records until the task is cancelled."""
    await backend.started.wait()
    async with background(_check_restored(backend)):
        while True:
            try:
                timers = await asyncio.to_thread(_due_timers, backend)
            except HawserError as error:
                timers = {}
                log.warning(
                    "cannot read the timers of crons and threads, and will retry: %s", error
                )
            handlers = (_handle(backend, name, number) for name, number in timers.items())
            outcomes = await asyncio.gather(*handlers)
            if Outcome.FULL in outcomes:
                await _expire_without_saves(backend)
                await asyncio.sleep(FULL_PERIOD)
            elif Outcome.DONE not in outcomes:
                await asyncio.sleep(PERIOD)


def _due_timers(backend: Backend) -> dict[str, int]:
    """Return the versions of the earliest due timers, by name.

    While retention is paused, return only those of crons.
    """
    hawser = backend.hawser.sync

    def below(prefix: str) -> dict[str, int]:
        timers = (each.version for each in hawser.agents(prefix, tags=[DUE], limit=BATCH))
        return {
            timer.agent: timer.number
            for timer in timers
            if timer and (timer.order or 0) > due_order(backend.records.now())
        }

    timers = below(f"{PREFIX}/{DUE}")
    of_crons = f"{PREFIX}/{DUE}/crons"
    has_threads = any(not name.startswith(of_crons) for name in timers)
    return below(of_crons) if has_threads and is_expiry_paused(hawser, PREFIX) else timers


async def _check_restored(backend: Backend) -> None:
    """Periodically reconcile the restored records for which no worker gets a message.

    These are crons, assistants, and old threads.
    """
    records = backend.records
    while True:
        next_check = records.now() + CHECK_PERIOD
        try:
            await restored.check_all(backend, "crons")
            await restored.check_all(backend, "assistants")
            agent, index = await records.find_index()
            if not index.get("has_checked_threads"):
                await restored.check_all(backend, "threads")
                index["has_checked_threads"] = True
                await agent.save(index)
        except Conflict:
            pass
        except Exception:
            log.exception("the check for restored records has failed, and will be repeated")
        while records.now() < next_check:  # the cluster's clock can jump
            await asyncio.sleep(PERIOD)


async def _handle(backend: Backend, name: str, number: int) -> Outcome:
    """Postpone a timer so that other processes skip it, and do its work."""
    kind, key = name.split("/")[-2:]

    async def set_time(seconds: float) -> bool:
        with unless_full():
            await agent.save(StoredTimer(at=seconds), tags=[DUE], order=due_order(seconds))
            return True
        return False

    try:
        agent, _ = await backend.records.find_timer(kind, key)
        # The listing has shown that this version is due. The time in a restored timer's state can
        # differ from its order, so it is not checked.
        if agent.head != number:
            return Outcome.SKIPPED
        if not await set_time(backend.records.now() + RETRY):
            return Outcome.FULL
        following = await SWEEPS[kind](backend, key)
        if following:
            await set_time(following)
        else:
            await agent.delete()
    except Conflict:
        return Outcome.SKIPPED
    except Exception:
        log.exception("the timer of %s/%s has failed, and will be retried", kind, key)
        return Outcome.SKIPPED
    return Outcome.DONE


async def _expire_without_saves(backend: Backend) -> None:
    """Check every thread whose timer is due.

    Timers that cannot be postponed stay the earliest ones, so a batch would never pass them.
    """
    log.warning("Hawser's storage is full: threads still expire, but crons wait for free space")
    now = due_order(backend.records.now())
    try:
        async for info in backend.hawser.agents(f"{PREFIX}/{DUE}/threads", tags=[DUE]):
            if info.version and (info.version.order or 0) <= now:
                return
            await _expire(backend, info.name.rpartition("/")[2])
    except HawserError as error:
        log.warning("cannot read the timers of threads, and will retry: %s", error)


async def _expire(backend: Backend, thread_id: str) -> None:
    try:
        # Other processes check the same threads. A restored thread needs a save, and has to wait.
        with contextlib.suppress(Conflict, NotFound), unless_full():
            agent, timer = await backend.records.find_timer("threads", thread_id)
            if timer and not await deletion.sweep(backend, thread_id):
                await agent.delete()
    except Exception:
        log.exception("the timer of threads/%s has failed, and will be retried", thread_id)

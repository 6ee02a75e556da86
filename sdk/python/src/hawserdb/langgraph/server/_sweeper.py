# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Handles the timers of crons and threads. A timer is saved with its record, and one query returns the earliest timers."""

from __future__ import annotations

import asyncio

from ...errors import Conflict, HawserError
from . import _crons, _threads
from ._backend import Backend
from ._records import DUE, PREFIX, due_order, log

PERIOD = 1.0  # seconds between two queries
RETRY = 30.0  # seconds after which any process repeats the work of a timer
BATCH = 8
SWEEPS = {"threads": _threads.sweep, "crons": _crons.sweep}


async def sweep(backend: Backend) -> None:
    """Handle due timers until the task is cancelled."""

    def due_names() -> list[str]:
        timers = backend.hawser.sync.agents(f"{PREFIX}/{DUE}", tags=[DUE], limit=BATCH)
        return [each.name for each in timers if each.version and (each.version.order or 0) > due_order(backend.records.now())]

    await backend.started.wait()
    while True:
        try:
            names = await asyncio.to_thread(due_names)
        except HawserError as error:
            names = []
            log.warning("cannot read the timers of crons and threads, and will retry: %s", error)
        if not any(await asyncio.gather(*(_handle(backend, *name.split("/")[-2:]) for name in names))):
            await asyncio.sleep(PERIOD)


async def _handle(backend: Backend, kind: str, key: str) -> bool:
    """Postpone a timer so that other processes skip it, and do its work. Report whether that succeeded."""

    async def set_time(seconds: float) -> None:
        await agent.save({"at": seconds}, tags=[DUE], order=due_order(seconds))

    try:
        agent, timer = await backend.records.find(DUE, kind, key)
        if not timer or timer["at"] > backend.records.now():
            return False
        await set_time(backend.records.now() + RETRY)
        following = await SWEEPS[kind](backend, key)
        await (set_time(following) if following else agent.delete())
    except Conflict:
        return False
    except Exception:
        log.exception("the timer of %s/%s has failed, and will be retried", kind, key)
        return False
    return True

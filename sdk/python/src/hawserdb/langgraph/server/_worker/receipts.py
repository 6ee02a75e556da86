# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Records the answers that tasks receive. LangGraph saves an answer only when its task ends."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any

from .._common.log import log
from .._graph.delivery import Delivery
from .._schema.thread import EntryNotes, Receipt

MAX_WAIT = 2.0  # seconds after which the tasks of an attempt stop waiting for their receipts


@contextlib.asynccontextmanager
async def noting_receipts(
    delivery: Delivery, code: str, note: Callable[[EntryNotes], Coroutine[Any, Any, None]]
) -> AsyncIterator[None]:
    """During a block, save a receipt before ``interrupt`` returns a new answer.

    An async node blocks the event loop meanwhile. The save therefore has its own loop, and
    continues in the background if the cluster is slow.
    """
    if not delivery.by_id:
        yield
        return
    pool = concurrent.futures.ThreadPoolExecutor(1)
    saved: list[str] = []
    is_slow = False

    def save() -> None:
        questions = sorted(delivery.received)
        if questions == saved:
            return
        try:
            asyncio.run(note({"receipt": Receipt(questions=questions, code=code)}))
            saved[:] = questions
        except Exception as error:
            log.warning("cannot record the answers to the questions %s: %s", questions, error)

    def save_and_wait() -> None:
        nonlocal is_slow
        saving = pool.submit(save)
        if not is_slow and concurrent.futures.wait([saving], MAX_WAIT).not_done:
            is_slow = True

    delivery.on_receipt = save_and_wait
    try:
        yield
    finally:
        delivery.on_receipt = lambda: None  # a sync node can outlast its cancelled run
        await asyncio.to_thread(pool.shutdown, cancel_futures=True)

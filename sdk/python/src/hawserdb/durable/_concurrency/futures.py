# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Futures as events that threads and event loops can both wait for."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
from collections.abc import Callable
from concurrent.futures import Future, InvalidStateError
from typing import Any, TypeVar, cast

from ..._tasks.calls import in_thread

T = TypeVar("T")


class Latch(Future[None]):
    """A future that only :func:`fire` completes, and whose ``done`` takes no lock.

    Every step checks several such futures repeatedly.
    """

    _is_set = False

    def set_result(self, result: None) -> None:
        """Complete the future."""
        self._is_set = True
        super().set_result(result)

    def done(self) -> bool:
        """Report whether ``set_result`` was called."""
        return self._is_set


def fire(event: Future[None]) -> None:
    """Complete a future, unless it is done."""
    if not event.done():  # the check is faster than the exception
        with contextlib.suppress(InvalidStateError):
            event.set_result(None)


async def wait_for_future(future: Future[Any], seconds: float | None) -> None:
    """Wait until a future is done, or for ``seconds``. A cancellation leaves the future alone."""
    loop, event = asyncio.get_running_loop(), asyncio.Event()

    def wake(_: object) -> None:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(event.set)

    future.add_done_callback(wake)
    timer = None
    if seconds is not None:
        # Use an empty context, because otherwise the loop would treat this timer as one that the
        # workflow has set, and record it for replays.
        timer = loop.call_later(seconds, event.set, context=contextvars.Context())
    try:
        await event.wait()
    finally:
        if timer:
            timer.cancel()


async def await_thread(function: Callable[[Future[None]], T]) -> T:
    """Call a blocking function on a new thread, and await its result.

    The function's argument is a future, which is completed if the awaiting task is cancelled.
    """
    stop: Future[None] = Future()
    outcome = in_thread(function, stop)
    try:
        await wait_for_future(outcome, None)
    finally:
        fire(stop)
    return cast("T", outcome.result())

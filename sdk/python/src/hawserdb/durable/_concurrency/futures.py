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


def fire(event: Future[None]) -> None:
    """Complete a future, unless it is done."""
    if not event.done():  # the check is faster than the exception
        with contextlib.suppress(InvalidStateError):
            event.set_result(None)


async def wait_for_future(future: Future[Any], seconds: float | None) -> None:
    """Wait until a future is done, or for some seconds. A cancellation does not reach the future."""
    loop, event = asyncio.get_running_loop(), asyncio.Event()

    def wake(_: object) -> None:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(event.set)

    future.add_done_callback(wake)
    timer = (
        None
        if seconds is None
        else loop.call_later(seconds, event.set, context=contextvars.Context())
    )  # not a timer of a run
    try:
        await event.wait()
    finally:
        if timer:
            timer.cancel()


async def await_thread(function: Callable[[Future[None]], T]) -> T:
    """Await a long call on a thread of its own. The function gets a future that is done when the caller is cancelled."""
    stop: Future[None] = Future()
    outcome = in_thread(function, stop)
    try:
        await wait_for_future(outcome, None)
    finally:
        fire(stop)
    return cast("T", outcome.result())

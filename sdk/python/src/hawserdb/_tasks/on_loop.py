# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs a coroutine that makes no blocking call on the program's event loop.

The scheduler passes each wait through three threads, which costs more than reading a short event.
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
from collections.abc import Coroutine
from typing import Any

from .waits import Wait

IS_AVAILABLE = sys.platform != "win32"  # the default loop of Windows cannot watch a socket


async def run(coroutine: Coroutine[Any, Any, None]) -> None:
    """Await a coroutine whose waits end only by their socket or their timeout.

    A cancellation closes the coroutine.
    """
    has_waited = False
    with contextlib.closing(coroutine), contextlib.suppress(StopIteration):
        wait = coroutine.send(None)
        while True:
            if wait:  # None stands for can_suspend
                await _await_end(wait)
                has_waited = True
            wait = coroutine.send(True)
    if not has_waited:  # a socket that always has data must not starve the other tasks
        await asyncio.sleep(0)


async def _await_end(wait: Wait) -> None:
    loop, ended = asyncio.get_running_loop(), asyncio.Event()
    descriptor = wait.sock.fileno() if wait.sock else -1
    if descriptor >= 0:
        loop.add_reader(descriptor, ended.set)
    timer = loop.call_later(wait.timeout, ended.set)
    try:
        await ended.wait()
    finally:
        timer.cancel()
        if descriptor >= 0:
            loop.remove_reader(descriptor)  # before the coroutine can close the socket

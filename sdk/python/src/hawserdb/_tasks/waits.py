# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Waits that the synchronous API and the asyncio API share.

Code that can wait for long is written once, as a coroutine that awaits only the waits of this
module, and never asyncio. It makes short calls in the ordinary, blocking way. :func:`block` runs
such a coroutine on the caller's thread. The module _tasks.scheduler runs it on a thread pool, where
it occupies no thread while it waits.

A coroutine can resume on another thread, so it must not hold a lock across an ``await``.
"""

from __future__ import annotations

import math
import socket
import threading
import time
import types
from collections.abc import Callable, Coroutine, Generator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    import concurrent.futures

T = TypeVar("T")


class Wait:
    """Suspends a coroutine until :meth:`end`, the ``timeout``, or data on ``sock``.

    Pass a socket only if :func:`can_suspend` reports true.
    """

    def __init__(self, timeout: float = math.inf, sock: socket.socket | None = None) -> None:
        self.timeout, self.sock = timeout, sock
        self.has_ended = False
        self._callbacks: list[Callable[[], object]] = []  # a list, because pop is atomic

    def __await__(self) -> Generator[Wait]:
        yield self

    def end(self) -> None:
        """End the wait. Any thread may call this method, any number of times."""
        self.has_ended = True
        try:
            callback = self._callbacks.pop()
        except IndexError:
            return
        callback()

    def on_end(self, callback: Callable[[], object]) -> None:
        """Set the function that is called once when the wait ends."""
        self._callbacks.append(callback)
        if self.has_ended:
            self.end()

    def block(self) -> None:
        """Block the thread until the wait ends."""
        lock = threading.Lock()
        lock.acquire()
        self.on_end(lock.release)
        lock.acquire(timeout=max(self.timeout, 0) if self.timeout < threading.TIMEOUT_MAX else -1)


class Notifier:
    """Lets coroutines wait for a condition that other threads change."""

    def __init__(self) -> None:
        self._waits: set[Wait] = set()

    def notify(self) -> None:
        """Make all waiters check their conditions again."""
        for wait in self._waits.copy():
            wait.end()

    def add(self, wait: Wait) -> None:
        """Make :meth:`notify` end a wait that something else can end too."""
        self._waits.add(wait)

    def discard(self, wait: Wait) -> None:
        """Undo :meth:`add`."""
        self._waits.discard(wait)

    async def wait_for(self, condition: Callable[[], object], timeout: float = math.inf) -> bool:
        """Wait for a condition or the timeout, and report whether the condition holds."""
        end = time.monotonic() + timeout
        while True:
            wait = Wait(end - time.monotonic())
            self._waits.add(wait)  # before the check, so that no notification is missed
            try:
                if condition():
                    return True
                if wait.timeout <= 0:
                    return False
                await wait
            finally:
                self._waits.discard(wait)


class Flag(Notifier):
    """A threading.Event for coroutines."""

    is_set = False

    def set(self) -> None:
        """Set the flag permanently."""
        self.is_set = True
        self.notify()

    async def wait(self, timeout: float) -> bool:
        """Wait for the flag or the timeout, and report whether the flag is set."""
        return await self.wait_for(lambda: self.is_set, timeout)


@dataclass(frozen=True)
class Pending:
    """Stands for the result of a user's coroutine that runs on the program's event loop."""

    future: concurrent.futures.Future[Any]


async def resolve(result: Any) -> Any:
    """Return the result of a user's function.

    If it is :class:`Pending`, wait for the real result.
    """
    if not isinstance(result, Pending):
        return result
    wait = Wait()
    result.future.add_done_callback(lambda _: wait.end())
    await wait
    return result.future.result()


@types.coroutine
def can_suspend() -> Generator[None, bool | None, bool]:
    """Report whether the scheduler runs the caller.

    Otherwise the caller owns its thread, and may block it.
    """
    return bool((yield))


def block(coroutine: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine on this thread, and return its result."""
    interruption: BaseException | None = None
    while True:
        try:
            wait = coroutine.send(None) if interruption is None else coroutine.throw(interruption)
        except StopIteration as end:
            return end.value  # type: ignore[no-any-return]
        except RuntimeError as error:
            if not (
                isinstance(error.__cause__, StopIteration)
                and str(error) == "coroutine raised StopIteration"
            ):
                raise
            cause = error.__cause__
            break
        finally:
            interruption = None
        try:
            if wait is not None:
                wait.block()
        except BaseException as error:  # such as KeyboardInterrupt; the coroutine must clean up
            interruption = error
    raise cause  # Python has replaced this error of the user's function

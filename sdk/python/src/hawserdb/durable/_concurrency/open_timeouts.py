# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tracks the asyncio timeouts that surround the current task, also inside of steps."""

from __future__ import annotations

import asyncio
import contextvars
import weakref
from collections.abc import Callable
from typing import Any

from .tasks import awaited_by, branch_of_caller

MAX_TRACKED = 10  # the max number of nested timeouts that a task remembers

# The names of the callbacks with which asyncio, async_timeout and anyio end a wait. Other timers,
# such as those of a rate limiter, interrupt no code.
_CALLBACKS = frozenset({"_on_timeout", "_release_waiter", "_timeout", "cancel"})


class OpenTimeout:
    """A timeout that the code of a run has set at the line ``where``."""

    def __init__(self, run_id: str, where: str) -> None:
        self.run_id = run_id
        self.where = where
        # A handle keeps its context alive, and with it the previous timeout of the task.
        self._handle: weakref.ref[asyncio.TimerHandle] | None = None
        self._task: weakref.ref[asyncio.Future[object]] | None = None  # that has set the timeout

    @property
    def is_pending(self) -> bool:
        """Whether the timeout has neither expired nor been cancelled."""
        handle = self._handle() if self._handle else None
        return handle is not None and not handle.cancelled()

    def enter(self, handle: asyncio.TimerHandle) -> None:
        """Apply the timeout to the current task, and to the tasks that it starts from now on."""
        self._handle = weakref.ref(handle)
        caller = branch_of_caller()
        self._task = weakref.ref(caller) if asyncio.isfuture(caller) else None
        outer = [each for each in _open.get() if each.is_pending]
        _open.set((self, *outer[: MAX_TRACKED - 1]))

    def would_cancel(self, task: object) -> bool:
        """Report whether the timeout is pending, and the task that has set it awaits ``task``."""
        return self.is_pending and self._task is not None and task in awaited_by(self._task())

    def expire(self, callback: Callable[..., object], *args: object) -> None:
        """Call the timer's callback."""
        self._handle = None
        _bring_forward(callback)
        callback(*args)


def _bring_forward(callback: Callable[..., object]) -> None:
    """If a callback belongs to a cancel scope of anyio, move that scope's deadline to the present.

    A replay fires a timer by the run's clock, which is ahead of the event loop's clock. anyio
    compares its deadline with the loop's clock, both to cancel and to raise TimeoutError.
    """
    scope: Any = getattr(callback, "__self__", None)
    is_of_anyio = type(scope).__module__.startswith("anyio.")
    if is_of_anyio and callback.__name__ == "_timeout":
        scope.deadline = min(scope.deadline, asyncio.get_running_loop().time())


_open: contextvars.ContextVar[tuple[OpenTimeout, ...]] = contextvars.ContextVar(
    "hawserdb timeouts", default=()
)


def is_timeout(callback: object) -> bool:
    """Report whether a timer with this callback is a timeout."""
    return getattr(callback, "__name__", "") in _CALLBACKS


def innermost_timeout(run_id: str) -> OpenTimeout | None:
    """Return the innermost timeout of a run that surrounds the caller, if any."""
    return next((each for each in _open.get() if each.is_pending and each.run_id == run_id), None)

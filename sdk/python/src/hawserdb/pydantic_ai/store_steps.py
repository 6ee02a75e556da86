# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Makes the reads and writes of a conversation's ``load`` and ``save`` steps of a durable run."""

from __future__ import annotations

import collections
import contextlib
import contextvars
import weakref
from collections.abc import Awaitable, Callable
from typing import TypeVar

from ..durable import AsyncRun
from ..durable._driver.execution import inside, setting
from ..durable._driver.policy import Policy
from ..durable.run import current

FORMAT = 4  # the first run format with these steps

T = TypeVar("T")

_run: contextvars.ContextVar[AsyncRun | None] = contextvars.ContextVar(
    "hawserdb conversation run", default=None
)
_counts: weakref.WeakKeyDictionary[AsyncRun, collections.Counter[str]] = weakref.WeakKeyDictionary()


def recording() -> contextlib.AbstractContextManager[None]:
    """Return a block in which :func:`step` records.

    It records only if the caller is a coroutine workflow outside of its steps.
    """
    run = current.get()
    return setting(
        _run,
        run if run and not inside.get() and run.sync._execution.journal.format >= FORMAT else None,
    )


def is_recording() -> bool:
    """Report whether :func:`step` records."""
    return _run.get() is not None


async def step(name: str, call: Callable[[], Awaitable[T]]) -> T:
    """Return the result of a call, which is a numbered step in a recording block."""
    run = _run.get()
    if not run:
        return await call()

    async def work(_: str) -> T:
        return await call()

    counts = _counts.setdefault(run, collections.Counter())
    counts[name] += 1
    key = f"{name} {counts[name]}"
    result: T = await run._step(key, work, [key], Policy())
    return result

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A worker of ``serve`` on a thread of the test's process, and the wait until it is idle."""

from __future__ import annotations

import asyncio
import inspect
import json
import math
import threading
from collections.abc import Callable, Mapping
from typing import Any

from .._base.errors import HawserError
from .._base.monotonic import now
from .._client.aio import AsyncHawser
from .._client.client import Hawser
from .._tasks.calls import in_thread
from ._worker import GRACE, TTL

SLACK = 2.0  # seconds after a timeout; the node gives up at the default one, and names the agent


class ServedWorker:
    """Starts at once. ``options`` are those of :meth:`Hawser.serve`."""

    def __init__(
        self, hawser: Hawser, prefix: str, step: Callable[[Any], object], options: Mapping[str, Any]
    ) -> None:
        is_async = inspect.iscoroutinefunction(step)
        # serve only polls the event, so another thread may set either kind.
        self._stop = asyncio.Event() if is_async else threading.Event()
        settings = {"ttl": TTL, "grace": GRACE, **options, "stop": self._stop}
        serve = _serve_on_loop if is_async else hawser.serve
        self._ended = in_thread(lambda: serve(prefix, step, **settings))

    def stop(self) -> None:
        """Stop the worker, wait for its end, and raise its error."""
        self._stop.set()
        self._ended.result()


def _serve_on_loop(prefix: str, step: Any, **options: Any) -> None:
    async def serve() -> None:
        async with AsyncHawser() as hawser:
            await hawser.serve(prefix, step, **options)

    asyncio.run(serve())


def await_workers(hawser: Hawser, seconds: float, deadline: float) -> float:
    """Make the node pass some seconds from timer to timer, and wait until served agents are idle.

    Return the time of their next timer.
    """
    body = json.dumps({"by_ms": math.ceil(1000 * seconds), "await_workers": True})
    timeout = max(deadline - now(), 0) + SLACK
    try:
        response = hawser._transport.call("POST", "clock/advance", body=body, timeout=timeout)
    except HawserError as error:
        if error.code in ("refused", "outcome_unknown"):
            raise TimeoutError(f"the served agents are not idle: {error}") from error
        raise
    hawser._clock.read()
    return float(response.json().get("next_timer_ms", math.inf)) / 1000

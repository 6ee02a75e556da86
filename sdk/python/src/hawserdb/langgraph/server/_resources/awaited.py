# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tracks the threads for which the nodes of this process wait.

A draining process keeps executing their runs. Otherwise the waiting node could not finish, and its
repeat would start a second run.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from starlette.types import Scope

from .._access.local import AWAITED, run_awaits

MAX_AWAITED = 10_000  # threads per attempt


def note_request(scope: Scope, thread_id: str) -> None:
    """Record that a request follows or polls a thread, if a node of this process has sent it."""
    awaited: set[str] | None = scope.get(AWAITED)
    if awaited is not None and len(awaited) < MAX_AWAITED:
        awaited.add(thread_id)


class AwaitedThreads:
    """The threads that the running attempts await. An attempt's own thread does not count."""

    def __init__(self) -> None:
        self._by_attempt: dict[tuple[str, int], set[str]] = {}

    @contextlib.contextmanager
    def tracking(self, thread_id: str, attempt: int) -> Iterator[None]:
        """Collect the threads of an attempt's requests during a block."""
        token = run_awaits.set(self._by_attempt.setdefault((thread_id, attempt), set()))
        try:
            yield
        finally:
            run_awaits.reset(token)
            self._by_attempt.pop((thread_id, attempt), None)

    def __contains__(self, thread_id: str) -> bool:
        others = (ids for (own, _), ids in self._by_attempt.items() if own != thread_id)
        return any(thread_id in ids for ids in others)

    def __bool__(self) -> bool:
        return any(ids - {own} for (own, _), ids in self._by_attempt.items())

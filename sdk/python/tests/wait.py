# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Waits for conditions, so that tests pass on a busy machine."""

from __future__ import annotations

import time
from collections.abc import Callable


def until(
    condition: Callable[[], object],
    limit: float = 180,
    *,
    period: float = 0.01,
    check: Callable[[], None] = lambda: None,
    what: str = "the condition holds",
) -> None:
    """Poll ``condition`` every ``period`` seconds, and fail the test after ``limit`` seconds.

    ``check`` runs after each unsuccessful poll, and raises if further waiting is useless.
    """
    end = time.monotonic() + limit
    while not condition():
        check()
        assert time.monotonic() < end, f"timed out after {limit} s while waiting until {what}"
        time.sleep(period)

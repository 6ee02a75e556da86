# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""How often and for how long the function of a step is called."""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from ..._base.errors import Invalid, NotDone
from ..._base.jitter import with_jitter
from ..._base.transient import MAX_CAUSES, field, is_transient, retry_after
from .._journal.failure import members_of

RETRIES = 5  # the default number of retries after transient errors
PAUSE = 1.0  # the default seconds before the first retry; each further pause is twice as long
MAX_PAUSE = 60.0  # seconds; the doubling of the pause ends here
# The exceptions that can be recorded as the outcome of a step or a run.
FAILURES = (Exception, SystemExit, asyncio.CancelledError)


@dataclass(frozen=True)
class Policy:
    """The options of a step."""

    once: bool = False  # the function must not be called twice, not even after a crash
    retries: int | None = None  # None retries only transient errors, up to RETRIES times
    pause: float = PAUSE  # seconds before the first retry
    timeout: float | None = None  # seconds for each attempt
    # The function can be called only once, so a retry replays the workflow to get a new function.
    replays: bool = False
    # Returns JSON that an adapter wants to be saved with the step's outcome, or None.
    attach: Callable[[], Any] | None = None
    # Is called with the JSON from ``attach``, just before the workflow gets the outcome.
    restore: Callable[[Any], None] | None = None

    def __post_init__(self) -> None:
        retries, pause, timeout = self.retries, self.pause, self.timeout
        if retries is not None and not (isinstance(retries, (int, float)) and retries >= 0):
            raise Invalid(f"retries must be a non-negative number, not {retries!r}")
        if not (isinstance(pause, (int, float)) and 0 <= pause < math.inf):
            raise Invalid(f"pause must be a non-negative number of seconds, not {pause!r}")
        if timeout is not None and not (isinstance(timeout, (int, float)) and timeout > 0):
            raise Invalid(f"timeout must be a positive number of seconds, not {timeout!r}")

    def repeats(self, error: BaseException, failures: int) -> bool:
        """Report whether another attempt follows after a number of failed attempts."""
        if self.once or not isinstance(error, Exception) or is_final(error):
            return False
        if self.retries is not None:
            return failures <= self.retries
        # Inspecting the error can run its __getattr__. If that raises, the error is not retried.
        with contextlib.suppress(Exception):
            return failures <= RETRIES and is_transient(error)
        return False

    def pause_after(self, failures: int, error: BaseException | None = None) -> float:
        """Return the seconds until the next attempt: the backoff, or a longer ``Retry-After``."""
        doubled = self.pause * 2.0 ** min(failures - 1, 30)
        backoff = with_jitter(min(doubled, max(self.pause, MAX_PAUSE)), low=0.75)
        return max(backoff, 0 if error is None else retry_after(error))


def is_final(error: BaseException) -> bool:
    """Report whether an error, or an error that it was raised from, forbids another attempt."""
    cause: BaseException | None = error
    for _ in range(MAX_CAUSES):
        if cause is None:
            break
        is_marked_transient = field(cause, "transient")
        if isinstance(is_marked_transient, bool):
            return not is_marked_transient
        if isinstance(cause, NotDone):
            return True
        members = members_of(cause)
        if members:
            return any(is_final(member) for member in members)
        cause = cause.__cause__
    return False

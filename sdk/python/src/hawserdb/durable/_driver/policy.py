# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""How often and for how long the function of a step is called."""

from __future__ import annotations

import asyncio
import contextlib
import math
import random
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from ..._base.errors import Invalid, NotDone
from ..._base.transient import field, is_transient, retry_after
from .._journal.failure import members_of

RETRIES, PAUSE, MAX_PAUSE = 5, 1.0, 60.0
MAX_CAUSES = 20  # errors in a chain that are inspected
FAILURES = (
    Exception,
    SystemExit,
    asyncio.CancelledError,
)  # errors that can be the outcome of a step or a run


@dataclass(frozen=True)
class Policy:
    """The options of a step."""

    once: bool = False
    retries: int | None = None
    pause: float = PAUSE
    timeout: float | None = None
    replays: bool = False  # the function refuses a second call, so a retry replays the workflow to get a new function
    attach: Callable[[], Any] | None = (
        None  # returns JSON that an adapter saves with the outcome, or None
    )
    restore: Callable[[Any], None] | None = (
        None  # gets that JSON just before the program gets the outcome
    )

    def __post_init__(self) -> None:
        if self.retries is not None and not (
            isinstance(self.retries, (int, float)) and self.retries >= 0
        ):
            raise Invalid(f"retries must be a non-negative number, not {self.retries!r}")
        if not (isinstance(self.pause, (int, float)) and 0 <= self.pause < math.inf):
            raise Invalid(f"pause must be a non-negative number of seconds, not {self.pause!r}")
        if self.timeout is not None and not (
            isinstance(self.timeout, (int, float)) and self.timeout > 0
        ):
            raise Invalid(f"timeout must be a positive number of seconds, not {self.timeout!r}")

    def repeats(self, error: BaseException, failures: int) -> bool:
        """Report whether another attempt follows after a number of failed attempts."""
        if self.once or not isinstance(error, Exception) or is_final(error):
            return False
        if self.retries is not None:
            return failures <= self.retries
        with contextlib.suppress(
            Exception
        ):  # raised by the error's __getattr__; the error must still be recorded
            return failures <= RETRIES and is_transient(error)
        return False

    def pause_after(self, failures: int, error: BaseException | None = None) -> float:
        """Return the seconds until the next attempt: the backoff, or the error's ``Retry-After`` if that is longer."""
        backoff = min(
            self.pause * 2.0 ** min(failures - 1, 30), max(self.pause, MAX_PAUSE)
        ) * random.uniform(0.75, 1)  # noqa: S311
        return max(backoff, 0 if error is None else retry_after(error))


def is_final(error: BaseException) -> bool:
    """Report whether an error, or an error that it was raised from, forbids another attempt."""
    cause: BaseException | None = error
    for _ in range(MAX_CAUSES):
        if cause is None:
            break
        if isinstance(is_marked_transient := field(cause, "transient"), bool):
            return not is_marked_transient
        if isinstance(cause, NotDone):
            return True
        if members := members_of(cause):
            return any(is_final(member) for member in members)
        cause = cause.__cause__
    return False

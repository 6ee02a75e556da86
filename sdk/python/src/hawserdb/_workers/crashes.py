# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The rule for work that kills its process, shared by durable runs and both LangGraph workers.

A crash counts against all work that was running in the process, although one piece has caused it.
Work with two crashes is therefore a *suspect*, and a worker executes one suspect at a time. The
innocent work then finishes, and only the culprit reaches the limit at which it is given up.

Each caller stores the count in its own records, and resets it when the work makes progress.
"""

from __future__ import annotations

import contextlib
import math
import threading
from collections.abc import Callable
from dataclasses import dataclass

from .._base.monotonic import now

SUSPECT = 2  # consecutive crashes that make work a suspect
WAIT_GROWTH = 4  # each further crash multiplies a suspect's max wait by this factor
POLL = 0.25  # seconds between two checks whether a waiting suspect is still wanted


@dataclass(frozen=True)
class CrashRule:
    """The limits of one kind of work. ``crashes`` counts consecutive crashes without progress."""

    max_crashes: int
    """The number of crashes at which the work is given up."""
    first_wait: float = math.inf
    """The seconds after which a new suspect stops waiting, and runs beside another suspect.

    It must be finite if one suspect can wait for the result of another.
    """

    def gives_up(self, crashes: int) -> bool:
        """Report whether the work must not run again."""
        return crashes >= self.max_crashes

    def is_suspect(self, crashes: int) -> bool:
        """Report whether the work runs again, but not beside another suspect."""
        return SUSPECT <= crashes < self.max_crashes

    def max_wait(self, crashes: int) -> float:
        """Return the seconds for which a suspect waits for other suspects."""
        return self.first_wait * math.pow(WAIT_GROWTH, crashes - SUSPECT)


class Isolation:
    """Admits one suspect at a time, and all other work at once.

    An admission is an ``ExitStack``. Close it, on any thread, when the work has made progress or
    has ended.
    """

    def __init__(self, rule: CrashRule) -> None:
        self.rule = rule
        self._suspect = threading.Lock()  # held while a suspect runs

    def try_admit(self, crashes: int, timeout: float = 0) -> contextlib.ExitStack | None:
        """Return an admission, or None if the work must wait for longer than ``timeout``."""
        admission = contextlib.ExitStack()
        if self.rule.is_suspect(crashes):
            if not self._suspect.acquire(timeout=timeout):
                return None
            admission.callback(self._suspect.release)
        return admission

    def admit(
        self, crashes: int, check: Callable[[], object] = lambda: None
    ) -> contextlib.ExitStack:
        """Wait until the work may run, and return its admission.

        ``check`` is called regularly during the wait, and may end the wait by raising an error.
        """
        began = now()
        while (admission := self.try_admit(crashes, POLL)) is None:
            check()
            if now() - began >= self.rule.max_wait(crashes):
                return contextlib.ExitStack()
        return admission

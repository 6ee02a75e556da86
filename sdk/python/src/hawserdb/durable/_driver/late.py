# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Changes that a process makes to a run after it has lost the run."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable

from ..._base.errors import Busy, HawserError, OwnershipLost
from ..._base.monotonic import now
from ..._engine.records import Records, StepRecord
from ..._engine.state import RunState, has_begun_cleanup, is_cancelled, is_done
from ..._engine.step import record_late_outcome
from .._journal.claim import MAX_PAUSE, Claim, log
from .._journal.journal import OPEN, Journal, load_run
from .._journal.pages import steps_in
from .stream import reset_step

MAX_WAIT = 3600.0  # the max seconds for which a process tries to change a run that it has lost
# The cleanup of a cancelled run waits this many seconds for a sign of life from the former owner.
CLEANUP_WAIT = 10.0


def record_outcome(
    lost: Journal, key: str, attempt: str, record: StepRecord, *, is_cut_off: bool
) -> None:
    """Record an attempt's outcome in a lost run, unless the step has ended or was attempted again.

    ``is_cut_off`` means that the attempt could not stream all its output. Readers of the run's
    stream must then discard the part that they have received.
    """

    def is_open(state: RunState, steps: Records) -> bool:
        if key in steps:
            return not is_done(state) and steps[key].get("began") == attempt
        # The attempt began without a save. Only a cancelled run will not simply repeat the step.
        return is_cancelled(state) and state.get("started_at") == lost.about.get("started_at")

    def change(journal: Journal) -> None:
        record_late_outcome(journal, key, record)
        if is_cut_off and not is_cancelled(journal.about):  # a cancelled run's stream has ended
            reset_step(journal, key)

    if _amend(lost.claim, is_open, change) is None:
        log.warning("run %r: the outcome of step %r could not be recorded", lost.id, key)


def postpone_cleanup(lost: Claim, seconds: float) -> bool:
    """Let a cancelled run's cleanup begin in ``seconds``. Report whether it had yet to begin."""

    def awaits_cleanup(state: RunState, _: Records) -> bool:
        return is_cancelled(state) and "cleanup" in state and not has_begun_cleanup(state)

    def change(journal: Journal) -> None:
        journal.about["cleanup_at"] = journal.clock() + seconds

    return bool(_amend(lost, awaits_cleanup, change))


def _amend(
    lost: Claim, applies: Callable[[RunState, Records], bool], change: Callable[[Journal], None]
) -> bool | None:
    """Claim a lost run and change it, if ``applies`` is true for its state and its records.

    Report whether the run was changed. Return None if the cluster's errors have prevented that.
    """
    agent, since = lost.own._db.agent(lost.own.name), now()
    while now() < since + min(MAX_WAIT, lost.linger):
        try:
            # Check without a claim first, to avoid disturbing the run's new owner.
            state = load_run(agent)
            if not applies(state, steps_in(state.get("steps", {}))):
                return False
            with agent.claim(ttl=lost.own.hold.ttl, timeout=1, priority=1) as own:
                journal = Journal(own)
                with contextlib.closing(journal.claim):
                    if not applies(journal.about, journal.steps()):
                        return False
                    change(journal)
                    journal.save(OPEN)
                return True
        except (Busy, OwnershipLost):
            continue
        except HawserError as error:
            if error.retry == "never":
                break
            time.sleep(MAX_PAUSE)
    return None

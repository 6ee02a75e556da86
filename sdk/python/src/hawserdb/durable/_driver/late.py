# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Updates a run after this process has lost ownership of it, as when a step finishes late."""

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

MAX_WAIT = 3600.0  # max seconds for which a process retries an update of a run it no longer owns
# The cleanup steps of a cancelled run wait this many seconds for the run's former owner to report
# that it is still executing a step.
CLEANUP_WAIT = 10.0


def record_outcome(
    lost: Journal, key: str, attempt: str, record: StepRecord, *, is_cut_off: bool
) -> None:
    """Store the outcome of a step's attempt in a run that this process no longer owns.

    Nothing is stored if the step has ended or was attempted again in the meantime.

    ``is_cut_off`` means that the attempt could not stream all its output. Readers of the run's
    stream must then discard the part that they have received.
    """

    def is_open(state: RunState, steps: Records) -> bool:
        if key in steps:
            return not is_done(state) and steps[key].get("began") == attempt
        # The journal has no record, because the start of the attempt was not saved. The next owner
        # simply repeats such a step, so the outcome is needed only if the run was cancelled.
        return is_cancelled(state) and state.get("started_at") == lost.about.get("started_at")

    def change(journal: Journal) -> None:
        record_late_outcome(journal, key, record)
        if is_cut_off and not is_cancelled(journal.about):  # a cancelled run's stream has ended
            reset_step(journal, key)

    if _amend(lost.claim, is_open, change) is None:
        log.warning("run %r: the outcome of step %r could not be recorded", lost.id, key)


def postpone_cleanup(lost: Claim, seconds: float) -> bool:
    """Schedule the cleanup steps of a cancelled run to begin ``seconds`` from now.

    Return False if nothing was changed, for example because the cleanup has already begun.
    """

    def awaits_cleanup(state: RunState, _: Records) -> bool:
        return is_cancelled(state) and "cleanup" in state and not has_begun_cleanup(state)

    def change(journal: Journal) -> None:
        journal.about["cleanup_at"] = journal.clock() + seconds

    return bool(_amend(lost, awaits_cleanup, change))


def _amend(
    lost: Claim, applies: Callable[[RunState, Records], bool], change: Callable[[Journal], None]
) -> bool | None:
    """Briefly retake ownership of a lost run, and apply ``change`` to its journal.

    The change is made only if ``applies`` is true for the run's state and step records. Return
    whether the run was changed, or None if errors from the cluster have prevented the change.
    """
    agent, since = lost.own._db.agent(lost.own.name), now()
    while now() < since + min(MAX_WAIT, lost.linger):
        try:
            # Check before taking ownership, which would interrupt the run's new owner.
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
        except Busy, OwnershipLost:
            continue
        except HawserError as error:
            if error.retry == "never":
                break
            time.sleep(MAX_PAUSE)
    return None

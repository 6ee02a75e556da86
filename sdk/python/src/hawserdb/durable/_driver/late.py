# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Changes that a process makes to a run after it has lost the run."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Mapping
from typing import Any

from ..._base.errors import Busy, HawserError, OwnershipLost
from ..._base.monotonic import now
from ..._engine.journal import in_doubt
from .._journal.claim import MAX_PAUSE, Claim, log
from .._journal.journal import OPEN, Journal
from .._journal.pages import steps_in
from .stream import reset_step

MAX_WAIT = 3600.0  # seconds for which a process tries to change a run that it has lost
CLEANUP_WAIT = 10.0  # seconds after which the cleanup of a cancelled run assumes that a silent former owner is dead


def record_outcome(
    lost: Journal, key: str, attempt: str, record: dict[str, Any], *, is_cut_off: bool
) -> None:
    """Record the outcome of an attempt, unless the step has ended or was attempted again since.

    If the attempt ``is_cut_off`` from the run's stream, readers must discard the chunks that it has streamed before.
    """

    def is_open(state: Mapping[str, Any]) -> bool:
        steps = steps_in(state["steps"])
        if (
            key not in steps
        ):  # the attempt began without a save, and only a cancelled run will not repeat it
            return "cancelled" in state and state.get("started_at") == lost.about.get("started_at")
        return "result" not in state and steps[key].get("began") == attempt

    def change(journal: Journal) -> None:
        journal.put(key, record, last=True)
        journal.forget(in_doubt(key))
        if (
            is_cut_off and "cancelled" not in journal.about
        ):  # the stream of a cancelled run has ended, with that reason
            reset_step(journal, key)

    if _amend(lost.claim, is_open, change) is None:
        log.warning("run %r: the outcome of step %r could not be recorded", lost.id, key)


def postpone_cleanup(lost: Claim, seconds: float) -> bool:
    """Set when the cleanup of a cancelled run may begin. Report whether the run was waiting for that."""

    def change(journal: Journal) -> None:
        journal.about["cleanup_at"] = journal.clock() + seconds

    return bool(
        _amend(
            lost,
            lambda state: "cancelled" in state and "cleanup" in state and "cleaning" not in state,
            change,
        )
    )


def _amend(
    lost: Claim, applies: Callable[[Mapping[str, Any]], bool], change: Callable[[Journal], None]
) -> bool | None:
    """Claim a run and change it, if its state meets a condition. Report whether it did, or return None after an error."""
    agent, since = lost.own._db.agent(lost.own.name), now()
    while now() < since + min(MAX_WAIT, lost.linger):
        try:
            if not applies(
                agent.load()
            ):  # check without a claim first, to avoid disturbing the owner
                return False
            with agent.claim(ttl=lost.own.hold.ttl, timeout=1, priority=1) as own:
                journal = Journal(own)
                with contextlib.closing(journal.claim):
                    if not applies({**journal.about, "steps": journal.steps()}):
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

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Leaves a run to another process if the code of this process cannot continue it.

Each process makes one attempt, because an attempt can execute a factory, and the start of a node
that calls a subgraph. Such an attempt is no crash. After a timeout, the run fails.
"""

from __future__ import annotations

import random

from .._resources.backend import Backend
from .._schema.thread import Handover, RunEntry, is_cancelled

MAX_INSTANCES = 100  # that an entry lists
DELAYS = 0.1, 0.6  # seconds


def waiting(entry: RunEntry) -> Handover | None:
    """Return the wait of a run whose latest attempt has left it to another process."""
    handover = entry.get("handover")
    return handover if handover and handover["attempt"] == entry.get("attempt") else None


def extended(backend: Backend, earlier: Handover | None, attempt: int, missing: str) -> Handover:
    """Return the wait after an attempt of this process has left a run."""
    instances = [*(earlier["instances"] if earlier else ()), backend.hawser.sync.instance]
    return {
        "attempt": attempt,
        "since": earlier["since"] if earlier else backend.records.now(),
        "missing": missing,
        "instances": instances[-MAX_INSTANCES:],
    }


def has_left(backend: Backend, handover: Handover) -> bool:
    """Report whether this process has already found that it cannot continue a run."""
    return backend.hawser.sync.instance in handover["instances"]


def must_skip(backend: Backend, entry: RunEntry) -> bool:
    """Report whether a run still waits for another process."""
    handover = waiting(entry)
    if not handover or is_cancelled(entry) or not has_left(backend, handover):
        return False
    return backend.records.now() < handover["since"] + backend.deploy_timeout


def next_offer() -> float:
    """Return the seconds until a skipped run is offered again.

    Processes receive runs in turn. With a fixed delay, a run could always reach the same process.
    """
    return random.uniform(*DELAYS)  # noqa: S311


def timeout_message(backend: Backend, handover: Handover) -> str:
    """Return the error of a run that no process has continued."""
    return (
        f"the run needs {handover['missing']}, and no process with that code has taken it within "
        f"{backend.deploy_timeout:g} s; deploy that code and continue the thread, or send new input"
    )

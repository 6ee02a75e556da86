# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Derives the labels that report whether a thread has a run in progress.

The TypeScript package writes the same labels. Every save of a run carries the id of a lease, and
the save of its last checkpoint omits that id. If the lease ends first, the cluster makes the thread
due. A run that ends normally therefore needs no additional save. A run that streams keeps its lease
until the stream equals the thread, so that a takeover sends the events that a crash has lost.
"""

from __future__ import annotations

import threading
from typing import Protocol

from langgraph.checkpoint.base import Checkpoint

from ..._base.wake import QUEUE
from ..._leases.hold import Hold
from ..._workers.queue import TOPIC
from ..record import Value

LEASE = "hawser.lease"  # the lease of the process that runs the thread
CRASHED = "hawser.crashed"  # the number of crashes after which the thread is no longer resumed
# A label beside CRASHED: the reason why the run's arguments cannot be restored.
DECLINED = "hawser.declined"
# A label beside LEASE: the newest checkpoint belongs to another request than the run in progress.
UNSAVED = "unsaved"
RESUMES = "resumes"  # the number of takeovers since the newest checkpoint
STATUS = "status"  # how the last run has ended
DONE, WAITING, FAILED, CANCELLED = "done", "waiting", "failed", "cancelled"
# The process is exiting, so the thread is due at once; this status is never stored.
EXITED = "exited"
DRAINED = "drained"  # like EXITED, but the run does not count as a crash
NO_LEASE = "0" * 32  # the id of a lease that is never open


class ThreadRun(Protocol):
    """A run, as its thread uses it. ``Run`` in ``_runs`` implements and documents the members."""

    hold: Hold | None
    stored: Value | None
    is_idle: bool
    is_superseded: bool
    is_takeover: bool

    @property
    def stream(self) -> object: ...
    @property
    def is_in_doubt(self) -> bool: ...
    def labels(self, newest: str) -> dict[str, str]: ...
    def has_work(self, checkpoint: Checkpoint) -> bool: ...
    def check(self, *, refresh: bool = False) -> None: ...
    def give_way(self) -> None: ...
    def confirm(self) -> None: ...
    def wake(self) -> None: ...
    def end(self, error: BaseException | None) -> bool: ...
    def finish(self) -> None: ...


class ThreadStatus:
    """The runs of this process on one thread.

    The status describes the thread's newest checkpoint.
    """

    def __init__(self) -> None:
        self.lock = threading.RLock()
        """Guards this object. Its holder never waits for a node."""
        self.runs: list[ThreadRun] = []
        self.lease = ""
        """The lease that this process may have left in the labels of the newest version."""
        # The checkpoint at which the runs have stopped, and its labels.
        self._stop: tuple[str, dict[str, str]] | None = None

    def active(self) -> ThreadRun | None:
        """Return the newest run that is in progress and has a lease."""
        return next(
            (
                run
                for run in reversed(self.runs)
                if run.hold and not run.is_idle and not run.is_superseded
            ),
            None,
        )

    def stop(self, id: str, labels: dict[str, str]) -> None:  # noqa: A002
        """Use ``labels`` instead of a run's labels while ``id`` is the newest checkpoint."""
        self._stop = id, labels

    def stopped_at(self, id: str) -> dict[str, str] | None:  # noqa: A002
        """Return the labels from ``stop`` if they apply to a checkpoint."""
        stop = self._stop
        return stop[1] if stop and stop[0] == id else None

    def advance(self, parent: str, id: str) -> None:  # noqa: A002
        """Keep the status of a cancelled run for a checkpoint that the run had already queued."""
        if self._stop == (parent, {STATUS: CANCELLED}):
            self._stop = id, {STATUS: CANCELLED}

    def proceed(self) -> None:
        """Undo ``stop``, because a run continues from the newest checkpoint."""
        self._stop = None

    def wake(self) -> None:
        """Detect the idle runs that have continued.

        Such a run may save its last checkpoint before the next poll.
        """
        with self.lock:
            for run in self.runs:
                run.wake()

    def labels(self, newest: str, request: Value | None = None) -> dict[str, str]:
        """Return the labels for the next version.

        Its newest checkpoint has the id ``newest``, and stores ``request``.
        """
        with self.lock:
            run, stopped = self.active(), self.stopped_at(newest)
            if stopped is not None and not (run and run.stream and STATUS in stopped):
                return stopped
            if not run:
                return {}
            labels = run.labels(newest)
            self.lease = labels[LEASE]
            return (
                labels
                if any(each.stored == request for each in self.runs)
                else {**labels, UNSAVED: "true"}
            )

    def on_saved(self, labels: dict[str, str]) -> None:
        """Record that the newest version has the labels from ``labels``."""
        with self.lock:
            self.lease = "" if labels.get(LEASE) == NO_LEASE else labels.get(LEASE, "")
            for run in self.runs:
                run.confirm()

    def on_foreign_save(self) -> None:
        """Record a save of another process.

        That process may have taken over each run that has lost its lease.
        """
        with self.lock:
            for run in self.runs:
                run.is_superseded = run.is_superseded or run.is_in_doubt or run.is_takeover

    def on_change(self, writer: ThreadRun | None) -> None:
        """Record a change by a run of this process, or by ``update_state``.

        A takeover yields to every other writer.
        """
        with self.lock:
            for run in self.runs:
                run.is_superseded = run.is_superseded or (run.is_takeover and run is not writer)

    @property
    def is_in_doubt(self) -> bool:
        """Whether a run has lost its lease since its last save."""
        return any(run.is_in_doubt for run in tuple(self.runs))

    @property
    def is_superseded(self) -> bool:
        """Whether another process has taken over all runs."""
        runs = tuple(self.runs)
        return bool(runs) and all(run.is_superseded for run in runs)


def running_labels(prefix: str, topic: str, lease: str, resumes: int) -> dict[str, str]:
    """Return the labels of a thread that is due when a lease ends."""
    labels = {QUEUE: prefix, LEASE: lease}
    if topic:
        labels[TOPIC] = topic
    if resumes:
        labels[RESUMES] = str(resumes)
    return labels

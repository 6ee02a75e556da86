# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Counts a run towards its concurrency limit while a former owner still executes a step.

A process can lose a run in the middle of a step, for example after ``cancel``. Before it gives up
the run, the process claims a *marker*: an empty stored record named ``RUN/.running``. The marker
has the run's limit key, so the cluster counts it like the run. The claim on the marker ends with
the last step, or expires if the process dies.
"""

from __future__ import annotations

import contextlib
import logging
import math
import threading
from collections.abc import Iterator, Mapping

from ..._base.errors import HawserError
from ..._base.monotonic import now
from ..._base.version import FINISHED
from ..._leases.hold import Hold
from ..._store.agent import Agent, Owned
from ..._tasks.calls import in_thread
from ..._workers.queue import CONCURRENCY, LIMIT, TOPIC

MARKER = "/.running"
log = logging.getLogger("hawserdb")


def has_running_steps(run: Agent) -> bool:
    """Report whether a process that has lost a run is still inside one of its steps."""
    try:
        return bool(run._db.call("GET", f"claims/{run.name}{MARKER}").json()["holders"])
    except HawserError as error:
        if error.retry != "never":
            raise
        # The marker record cannot exist, for example because its name would be too long.
        return False


class RunningSteps:
    """Counts the step attempts of one run that this process is executing. It is thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._count = 0
        self._marker: Owned | None = None

    @contextlib.contextmanager
    def attempt(self) -> Iterator[None]:
        """Count an attempt for the duration of a block, without waiting for the cluster."""
        with self._lock:
            self._count += 1
        try:
            yield
        finally:
            with self._lock:
                self._count -= 1
                is_last = self._marker and not self._count
            if is_last:
                in_thread(self.unmark)

    def mark(self, run: Owned, labels: Mapping[str, str], due: float) -> None:
        """Claim the marker record, which holds the run's concurrency slot, if a step is running.

        ``labels`` are the run's labels. ``due`` is the monotonic time at which the attempts exceed
        their time limit; the claim is not renewed after that.
        """
        if not self._count or self._marker:
            return
        hold = Hold(run._db, "claims", run.name + MARKER, run.hold.ttl, {"priority": 0})
        try:
            hold._acquire(0)
            hold.progress(None if due == math.inf else max(due - now(), 0) + hold.ttl)
            marker = Owned(run._db, hold)
            found = hold._grant.get("version")
            is_users_agent = found and TOPIC not in (found.get("labels") or {})
            # A user's own record happens to have the marker's name, and must not be changed.
            if is_users_agent:
                hold.release()
                return
            if LIMIT in labels and CONCURRENCY in labels:
                queue = {"hawser.queue": run.name.partition("/")[0], TOPIC: labels["workflow"]}
                marker.save({}, labels={**queue, LIMIT: labels[LIMIT], FINISHED: "true"})
        except HawserError as error:
            hold.release()
            log.log(
                logging.WARNING if LIMIT in labels else logging.DEBUG,
                "run %r cannot keep its slot: %s",
                run.name,
                error,
            )
            return
        with self._lock:
            self._marker = marker
            is_late = not self._count  # the last attempt ended while the marker was being claimed
        if is_late:
            self.unmark()

    def unmark(self) -> None:
        """Delete and release the marker record, if any, which frees the run's concurrency slot."""
        with self._lock:
            marker, self._marker = self._marker, None
        if marker:
            # If the delete fails, the cluster's periodic cleanup deletes the marker later, because
            # the marker has the label FINISHED.
            with contextlib.suppress(HawserError):
                if marker.head:
                    marker.delete()
            marker.hold.release()

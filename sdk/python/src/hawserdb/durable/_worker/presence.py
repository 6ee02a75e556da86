# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Announces which workflows a worker knows, by holding a shared lock for each of them.

The nodes use these locks to report runs whose workflow has no worker.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import string
import urllib.parse
from collections.abc import Iterable

from ..._base.errors import Busy
from ..._client.client import Hawser
from ..._leases.hold import Hold
from ..._tasks.calls import in_thread
from .._journal.journal import PREFIX

TTL = 10.0
RELEASE_TIMEOUT = 2.0
CAPACITY = 1000  # max holders of a lock; further workers need not hold it
LENGTH = 400  # the max number of characters of a workflow's name in the name of its lock


def lock_of(workflow: str) -> str:
    """Return the name of the lock that the workers of a workflow share.

    The nodes compute the same name, so it must not change.
    """
    quoted = urllib.parse.quote(workflow, safe=string.punctuation.replace("/", ""))
    return f"{PREFIX}workflows/{quoted[:LENGTH]}"


class Presence:
    """Holds a shared lock for each of a worker's workflows, and the locks named in ``locks``."""

    def __init__(self, hawser: Hawser, workflows: Iterable[str], locks: Iterable[str] = ()) -> None:
        self._hawser = hawser
        self._names = dict.fromkeys([*map(lock_of, workflows), *locks])
        self._holds: dict[str, Hold] = {}

    def renew(self) -> None:
        """Take the locks that this worker does not hold, or has lost."""
        for name in self._names:
            hold = self._holds.get(name)
            if hold and hold.left > 0:
                continue
            if hold:
                self._holds.pop(name).release()
            hold = Hold(self._hawser, "locks", name, TTL, {"capacity": CAPACITY})
            with contextlib.suppress(Busy):
                hold._acquire(0)
                self._holds[name] = hold

    def close(self) -> None:
        """Release the locks. If the cluster is down, give up soon, because they expire anyway."""
        releases = [in_thread(hold.release) for hold in self._holds.values()]
        concurrent.futures.wait(releases, RELEASE_TIMEOUT)

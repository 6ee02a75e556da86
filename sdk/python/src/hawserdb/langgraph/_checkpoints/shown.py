# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tracks the steps that the readers of a thread's stream show, by reading that stream."""

from __future__ import annotations

import hashlib
import re
import threading
from collections.abc import Mapping
from typing import Any

from ..._base.errors import HawserError
from ..._store.agent import Agent
from ..._store.stream_writer import well_formed

# Begins the name of a step that no task has streamed; LangGraph forbids a colon in the name of a
# node.
MESSAGE = "message:"
# Finds the root graph's step number in the name of a task.
TASK = re.compile(r" (\d+)(?:\.\d+)*(?: / |$)")
OLDEST = "-1"  # the offset of a stream's oldest event
# After this many commits the stream is read again, which drops the steps that have expired.
MAX_COMMITS = 10_000


def digest_of(text: str) -> bytes:
    """Return the digest of a step that shows ``text``."""
    return hashlib.sha256(well_formed(text).encode()).digest()


class Step:
    """A step of the stream.

    ``number`` is the step of the root graph in which a task has streamed it, or None.
    """

    def __init__(self, name: str, number: int | None) -> None:
        self.name, self.number = name, number
        self.hash = hashlib.sha256()
        self.is_committed = False
        self.was_reset = False
        """Whether this process has sent a reset.

        The cluster ignores the reset of a step whose chunks have expired.
        """

    @property
    def digest(self) -> bytes:
        """The digest of the step's text."""
        return self.hash.digest()


class Shown:
    """The steps of one stream that a saver has written.

    It keeps no text. Its users hold ``lock``.
    """

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self._clear()

    def _clear(self) -> None:
        self.steps: dict[str, Step] = {}
        """The steps that were not reset, in the order in which readers show them."""
        self.committed: set[bytes] = set()
        """The digests of all texts that had a commit, even if they were reset afterwards."""
        self.is_truncated = False
        """Whether older events have expired."""
        self._offset, self._commits = OLDEST, 0

    def trim(self) -> None:
        """Forget the stream if it has grown too long."""
        if self._commits > MAX_COMMITS:
            self._clear()

    def read(self, agent: Agent) -> None:
        """Apply the events that any process has stored since the last call."""
        while True:
            try:
                page = agent._db.call(
                    "GET", "streams/" + agent.name, query={"offset": self._offset}
                )
            except HawserError as error:
                if error.code != "compacted" or self._offset == OLDEST:
                    raise
                self._clear()
                continue
            for event in page.json():
                self._apply(event)
            self._offset = page.headers["Stream-Next-Offset"]
            if page.headers.get("Stream-Up-To-Date"):
                return

    def _apply(self, event: Mapping[str, Any]) -> None:
        kind, name = event["type"], event.get("step", "")
        step = self.steps.get(name)
        if kind == "expired":
            self.is_truncated = True
        elif kind == "reset":
            self.steps.pop(name, None)
        elif kind == "commit" and step:
            step.is_committed = True
            self.committed.add(step.digest)
            self._commits += 1
        elif (
            kind == "chunk"
            and isinstance(event["value"], str)
            and (step := step or _new_step(name))
        ):
            step.hash.update(well_formed(event["value"]).encode())
            self.steps[name], step.is_committed = step, False


def _new_step(name: str) -> Step | None:
    """Return an empty step, or None if no saver uses such a name."""
    if name.startswith(MESSAGE):
        return Step(name, None)
    task = TASK.search(name)
    return Step(name, int(task[1])) if task else None

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Lists that grow, as lines of JSON in the state of an agent: the histories of sessions."""

from __future__ import annotations

import hashlib
import json
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from . import _state
from ._segment import is_saved_as, savable, segment_of, text_of
from .agent import Agent, Unchanged
from .errors import Conflict, Invalid, NotFound
from .several import Saving, save_all

CONTENT_TYPE = "application/jsonl"
MAX_NAME = 512  # bytes of an agent's name
EMPTY, HASHED = "%", "%-"  # stand for an empty id, and before the hash of an id; segment_of makes them of no text


def name_of(prefix: str, *ids: str) -> str:
    """Return the name of an agent with one segment for each id. A hash stands for an id that does not fit into a name."""
    name = prefix
    for text in ids:
        try:
            segment, data = (segment_of(text), text.encode()) if text else (EMPTY, b"")
        except UnicodeEncodeError:  # half of a character; TypeScript makes the same hash
            segment, data = "", text.encode("utf-16-le", "surrogatepass")
        if not segment or len(f"{name}/{segment}".encode()) > MAX_NAME:
            segment = HASHED + hashlib.sha256(data).hexdigest()[:32]
        name += "/" + segment
    return name


def id_in(parent: str, name: str, *hints: str | None) -> str | None:
    """Return the id for which ``name_of(parent, id)`` is the agent ``name``, or None if no such id is known.

    A hash cannot be reversed, so ``hints`` are tried too. A stored id is only a hint, because
    the state may have been copied from another agent.
    """
    segment = name[len(parent) + 1 :]
    ids = ("" if segment == EMPTY else text_of(segment), *hints)
    return next((text for text in ids if text is not None and is_saved_as(name_of(parent, text), name)), None)


def line_of(value: Any) -> bytes:
    """Return a value as a line of JSON. Half of a character becomes an escape, and NaN is written as Python reads it."""
    try:
        return _state.encode(value)[0]
    except Invalid:
        text = json.dumps(
            value, ensure_ascii=False, separators=(",", ":"), default=lambda part: json.loads(_state.encode([part])[0])[0]
        )
        return text.encode(errors="backslashreplace")


class Lines:
    """The lines of an agent, for all threads. What others add meanwhile is kept.

    ``begins_empty`` gives a new agent a first version without lines. Then several processes can
    begin it at once during an outage, and each learns what became of its own lines.
    """

    def __init__(self, agent: Agent, *, begins_empty: bool = False, content_type: str = CONTENT_TYPE) -> None:
        self._agent, self._content_type = agent, content_type
        self._begins_empty = begins_empty
        self.turn = threading.RLock()
        """Held during each call. Hold it to make several without other threads between them."""
        self._lines: list[bytes] = []  # of the version on which the agent's handle stands; never changed in place
        self.size = 0
        """Bytes of the lines."""

    @property
    def version(self) -> int:
        """The version whose lines are known, 0 for none. It stays while the caller holds ``turn``."""
        return self._agent.head

    def read(self) -> list[bytes] | None:
        """Return the newest lines, None if there is no agent. The caller does not change them."""
        lines, version = self.read_version()
        return lines if version else None

    def read_version(self) -> tuple[list[bytes], int]:
        """Return the newest lines and the number of their version, 0 if there is no agent."""
        with self.turn:
            self._refresh()
            return self._lines, self._agent.head

    def _refresh(self) -> None:
        if not self._agent.head and (name := savable(self._agent._db, self._agent.name)) != self._agent.name:
            self._agent = self._agent._db.agent(name)
        try:
            self._lines, self.size = self._agent._load(lambda state, _: (state.splitlines(), len(state)), unless=self._agent.head)
        except Unchanged:
            pass
        except NotFound:
            self._lines, self.size = [], 0

    def _create_empty(self) -> None:
        """Create the agent without lines, or raise Conflict if there is one.

        If the answer to a save that expects no agent is lost, the save may still happen after
        somebody deletes the agent. Without lines that does no harm. So it needs no key either,
        and a repetition is told at once that the agent exists.
        """
        agent = self._agent
        headers = {
            "Content-Type": self._content_type,
            "If-None-Match": "*",
            "Hawser-Instance": agent._db.instance,
            **agent._fence(),
        }
        agent._made(agent._db.call("PUT", "state/" + agent.name, headers=headers, body=b""))

    def change(
        self,
        edit: Callable[[list[bytes]], list[bytes] | None],
        labels: Callable[[], Mapping[str, str]] = dict,
        beside: Callable[[], Sequence[Saving]] = tuple,
    ) -> None:
        """Save what ``edit`` makes of the lines; None leaves them. It is called again if they were not the newest.

        ``labels`` returns those of the version that follows from the last call of ``edit``, and
        ``beside`` what is saved of other agents in the same moment.
        """
        with self.turn:
            if not self._agent.head:
                self._refresh()
            while True:
                previous = self._lines
                lines = edit(previous)
                if lines is None:
                    self._refresh()
                    if self._lines == previous:
                        return
                    continue
                try:
                    if self._begins_empty and not self._agent.head:
                        self._create_empty()
                    data, others = b"".join(line + b"\n" for line in lines), beside()
                    if others:
                        save_all(self._agent._db, [Saving(self._agent, data, self._content_type, labels()), *others])
                    else:
                        self._agent._save_encoded(data, self._content_type, labels=labels())
                except (Conflict, NotFound):
                    self._refresh()
                else:
                    self._lines, self.size = lines, len(data)
                    return

    def delete(self, is_wanted: Callable[[list[bytes]], bool] = lambda _: True) -> bool:
        """Delete the agent, with all that its versions say, if ``is_wanted`` agrees to its lines. Report whether it has agreed."""
        with self.turn:
            self._refresh()
            while is_wanted(self._lines):
                try:
                    if self._agent.head:
                        self._agent.delete()
                except (Conflict, NotFound):
                    self._refresh()
                else:
                    self._lines, self.size = [], 0
                    return True
            return False

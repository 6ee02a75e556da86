# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stores growing lists, such as session histories, as JSON Lines in the state of an agent."""

from __future__ import annotations

import hashlib
import json
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from .._base.errors import Conflict, Invalid, NotFound
from .._codec import state as _state
from .._store.agent import Agent, Unchanged
from .._store.several import Saving, save_all
from .._store.step import KEEP_COMMITS
from .segment import is_saved_as, savable, segment_of, text_of

CONTENT_TYPE = "application/jsonl"
MAX_NAME = 512  # bytes in an agent's name
# The segment for an empty id, and the prefix of a hashed id; segment_of never returns either.
EMPTY, HASHED = "%", "%-"


def name_of(prefix: str, *ids: str) -> str:
    """Return an agent name with one segment per id.

    An id that does not fit into a name is replaced by its hash.
    """
    name = prefix
    for text in ids:
        try:
            segment, data = (segment_of(text), text.encode()) if text else (EMPTY, b"")
        except UnicodeEncodeError:  # a lone surrogate; TypeScript computes the same hash
            segment, data = "", text.encode("utf-16-le", "surrogatepass")
        if not segment or len(f"{name}/{segment}".encode()) > MAX_NAME:
            segment = HASHED + hashlib.sha256(data).hexdigest()[:32]
        name += "/" + segment
    return name


def id_in(parent: str, name: str, *hints: str | None) -> str | None:
    """Return the id for which ``name_of(parent, id)`` is ``name``, or None if none is known.

    A hash cannot be reversed, so ``hints`` are tried too. A stored id is only a hint, because
    the state may have been copied from another agent.
    """
    segment = name[len(parent) + 1 :]
    ids = ("" if segment == EMPTY else text_of(segment), *hints)
    return next(
        (text for text in ids if text is not None and is_saved_as(name_of(parent, text), name)),
        None,
    )


def line_of(value: Any) -> bytes:
    """Encode a value as a line of JSON.

    A lone surrogate is escaped, and NaN is written in the form that Python reads.
    """
    try:
        return _state.encode(value)[0]
    except Invalid:
        text = json.dumps(
            value,
            ensure_ascii=False,
            separators=(",", ":"),
            default=lambda part: json.loads(_state.encode([part])[0])[0],
        )
        return text.encode(errors="backslashreplace")


def create_empty(agent: Agent, content_type: str, empty: bytes = b"") -> None:
    """Create an agent with an empty state, or raise Conflict if it exists.

    If the response to a creating save is lost, the save may still be applied after another
    process deletes the agent. That is harmless for an empty state. The request therefore needs
    no idempotency key, and a retry fails immediately because the agent exists.
    """
    headers = {
        "Content-Type": content_type,
        "If-None-Match": "*",
        "Hawser-Instance": agent._db.instance,
        **agent._fence(),
        **KEEP_COMMITS,
    }
    agent._made(agent._db.call("PUT", "state/" + agent.name, headers=headers, body=empty))


class Lines:
    """Thread-safe access to the lines of an agent.

    Lines that other processes add concurrently are preserved. With ``begins_empty``, a new agent
    gets an empty first version. Several processes can then create the agent concurrently during an
    outage, and each can determine whether its own lines were saved. A crash can leave the agent
    empty.
    """

    def __init__(
        self, agent: Agent, *, begins_empty: bool = True, content_type: str = CONTENT_TYPE
    ) -> None:
        self._agent, self._content_type = agent, content_type
        self._begins_empty = begins_empty
        self.turn = threading.RLock()
        """Held during each call.

        Hold it to make several calls without interference from other threads.
        """
        # The lines of the handle's current version; never modified in place.
        self._lines: list[bytes] = []
        self.size = 0
        """The size of the lines in bytes."""

    @property
    def version(self) -> int:
        """The version of the cached lines, or 0 for none.

        It does not change while the caller holds ``turn``.
        """
        return self._agent.head

    def read(self) -> list[bytes] | None:
        """Return the newest lines, or None if the agent does not exist.

        The caller must not modify them.
        """
        lines, version = self.read_version()
        return lines if version else None

    def read_version(self) -> tuple[list[bytes], int]:
        """Return the newest lines and their version, which is 0 if the agent does not exist."""
        with self.turn:
            self._refresh()
            return self._lines, self._agent.head

    def _refresh(self) -> None:
        name = self._agent.name if self._agent.head else savable(self._agent._db, self._agent.name)
        if name != self._agent.name:
            self._agent = self._agent._db.agent(name)
        try:
            self._lines, self.size = self._agent._load(
                lambda state, _: (state.splitlines(), len(state)), unless=self._agent.head
            )
        except Unchanged:
            pass
        except NotFound:
            self._lines, self.size = [], 0

    def change(
        self,
        edit: Callable[[list[bytes]], list[bytes] | None],
        labels: Callable[[], Mapping[str, str]] = dict,
        beside: Callable[[], Sequence[Saving]] = tuple,
    ) -> None:
        """Save the lines that ``edit`` returns, or nothing for None.

        ``edit`` is called again if its input was stale. ``labels`` returns the labels for the
        result of the last call of ``edit``. ``beside`` returns saves of other agents, which are
        committed atomically with this save.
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
                        create_empty(self._agent, self._content_type)
                    data, others = b"".join(line + b"\n" for line in lines), beside()
                    if others:
                        save_all(
                            self._agent._db,
                            [Saving(self._agent, data, self._content_type, labels()), *others],
                        )
                    else:
                        self._agent._save_encoded(data, self._content_type, labels=labels())
                except Conflict, NotFound:
                    self._refresh()
                else:
                    self._lines, self.size = lines, len(data)
                    return

    def delete(self, is_wanted: Callable[[list[bytes]], bool] = lambda _: True) -> bool:
        """Delete the agent and all its versions if ``is_wanted`` accepts its lines.

        Report whether it accepted them.
        """
        with self.turn:
            self._refresh()
            while is_wanted(self._lines):
                try:
                    if self._agent.head:
                        self._agent.delete()
                except Conflict, NotFound:
                    self._refresh()
                else:
                    self._lines, self.size = [], 0
                    return True
            return False

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Saves a growing state by sending only its end, so that a save's cost stays constant."""

from __future__ import annotations

import base64
import bisect
import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..._base.errors import HawserError, OutcomeUnknown
from ..._base.version import header_of
from ..._codec import state as _state
from ..._store.agent import Agent, _UnconfirmedSave
from ..._store.message import Messages
from ..._store.step import KEEP_COMMITS

FAN_IN = 16  # the number of appends of one level that are merged into one append of the next level
MAX_MERGED = 4 << 20  # bytes; an append of this size is not merged again
MAX_TAIL = 7 << 20  # the max bytes of one append; a node accepts 8 MiB
# The merge level of a saved version that is never merged into a later append (see Appender).
FINAL = -1


class Document:
    """The bytes of a state as a list of parts. Replacing the last parts hashes only those parts."""

    def __init__(self) -> None:
        self._parts: list[bytes] = []
        self._offsets = [0]  # the offset of each part, and then the size
        self._hashes: list[Any] = [hashlib.sha256()]  # the hash of the bytes before each offset
        self.unchanged = 0
        """The number of leading bytes that are unchanged since the last save.

        :class:`Appender` sets it to the size after each save, and ``replace`` lowers it.
        """

    @property
    def size(self) -> int:
        """The number of bytes."""
        return self._offsets[-1]

    def digest(self) -> bytes:
        """Return the SHA-256 of all bytes."""
        return bytes(self._hashes[-1].digest())

    def replace(self, start: int, parts: Sequence[bytes]) -> None:
        """Replace all parts from the index ``start`` on."""
        first = start
        while (
            start < min(len(self._parts), first + len(parts))
            and self._parts[start] == parts[start - first]
        ):
            start += 1
        del self._parts[start:], self._offsets[start + 1 :], self._hashes[start + 1 :]
        self.unchanged = min(self.unchanged, self.size)
        for part in parts[start - first :]:
            hasher = self._hashes[-1].copy()
            hasher.update(part)
            self._parts.append(part)
            self._offsets.append(self._offsets[-1] + len(part))
            self._hashes.append(hasher)

    def read(self, offset: int = 0) -> bytes:
        """Return the bytes from an offset on. The offset is the start of a part, or the size."""
        return b"".join(self._parts[bisect.bisect_left(self._offsets, offset) :])


@dataclass
class _Link:
    """A saved version in the chain of deltas from which the cluster rebuilds the newest version."""

    number: int
    size: int
    digest: str  # the SHA-256 of the version's state, in the form of the header Repr-Digest
    level: int  # 0 for a plain append, n + 1 for a merge of appends of level n, or FINAL
    shared: int = 0  # the number of leading bytes that the next version shares with this one


class Appender:
    """Saves the successive contents of a document as versions of one record in the cluster.

    The cluster stores at most 64 deltas after a whole state. To stay below that limit without
    sending the whole state, every 16th append starts from an older version, and repeats the 15
    appends since. These merged appends are merged in the same way, so each byte is sent about four
    times in the life of a long run.
    """

    def __init__(self) -> None:
        self._chain: list[_Link] = []

    def save(
        self,
        agent: Agent,
        state: Document,
        labels: Mapping[str, str],
        messages: Messages,
        commits: Mapping[str, str] = KEEP_COMMITS,
    ) -> None:
        """Save a document as the next version. The errors are those of :meth:`Agent.save`."""
        chain = self._chain
        follows_last_save = chain and chain[-1].number == agent.head and not agent._lost
        if follows_last_save and not messages.send:
            chain[-1].shared = state.unchanged
            # Append only if at least half of the last version is unchanged. Otherwise send the
            # whole state, because the node can then compute a smaller delta itself.
            while (
                2 * state.unchanged >= chain[-1].size and state.size - state.unchanged <= MAX_TAIL
            ):
                base, keep, level = self._choose_base(state.size)
                if self._append(agent, state, chain[base], keep, labels, messages, commits):
                    chain[base].shared = keep
                    del chain[base + 1 :]
                    return self._add(agent.head, state, level)
                if base == len(chain) - 1:
                    break
                # The cluster's cleanup of old versions has deleted the base version, and probably
                # all versions before it. Try again with the newest version as the base.
                del chain[:-1]
                chain[0].level = FINAL
        agent._save_encoded(
            state.read(), _state.JSON, labels=labels, messages=messages, commits=commits
        )
        chain.clear()
        return self._add(agent.head, state, FINAL)

    def _add(self, number: int, state: Document, level: int) -> None:
        self._chain.append(_Link(number, state.size, _header(state.digest()), level))
        state.unchanged = state.size

    def _choose_base(self, size: int) -> tuple[int, int, int]:
        """Choose the version to which the next state, of ``size`` bytes, is appended.

        Return that version's index in the chain, how many of its bytes to keep, and the new level.
        """
        chain = self._chain
        base, keep, level = len(chain) - 1, chain[-1].shared, 0
        while size - keep < MAX_MERGED:
            older, shared = base, keep
            while chain[older].level == level:  # ends, because chain[0] has the level FINAL
                older -= 1
                shared = min(shared, chain[older].shared)
            merged_size = size - shared
            is_merge_due = base - older >= FAN_IN - 1 or merged_size >= MAX_MERGED
            if merged_size > MAX_TAIL or not is_merge_due:
                return base, keep, level
            base, keep, level = older, shared, level + 1
        return base, keep, FINAL

    def _append(
        self,
        agent: Agent,
        state: Document,
        base: _Link,
        keep: int,
        labels: Mapping[str, str],
        messages: Messages,
        commits: Mapping[str, str],
    ) -> bool:
        """Send an append. Return False if the node needs another base or the whole state."""
        tail = state.read(keep)
        query = {"base": str(base.number), "base_size": str(base.size), "keep": str(keep)}
        if messages.consume:
            query["consume"] = ",".join(map(str, messages.consume))
        headers = {
            "Content-Type": _state.JSON,
            "Content-Digest": _header(hashlib.sha256(tail).digest()),
            "Repr-Digest": _header(state.digest()),
            "Hawser-Base-Digest": base.digest,
            "Hawser-Instance": agent._db.instance,
            **header_of(labels),
            **commits,
        }
        try:
            answer = agent._write("POST", tail, headers, path="append/", query=query)
            agent._at(answer.json()["version"], answer._fields.get("hawser-seen"))
        except OutcomeUnknown:
            agent._lost = _UnconfirmedSave(agent.head, state.digest().hex(), labels, "", messages)
            raise
        except HawserError as error:
            if error.code not in ("keyframe_needed", "not_found"):
                raise
            return False
        return True


def _header(digest: bytes) -> str:
    return f"sha-256=:{base64.b64encode(digest).decode()}:"

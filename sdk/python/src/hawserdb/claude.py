# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A session store for the Claude Agent SDK."""

from __future__ import annotations

import json
import logging
from collections.abc import Iterator
from typing import Any, cast

from ._adapters.cache import LRUCache
from ._adapters.jsonl import Lines, line_of, name_of
from ._adapters.label import labels_of, text_in
from ._adapters.segment import text_of
from ._base.extra import extra
from ._base.version import Version
from ._client.aio import _call
from ._client.client import Hawser, client_of
from ._store.agent import Agent

with extra("claude"):
    from claude_agent_sdk import (
        SessionKey,
        SessionListSubkeysKey,
        SessionStore,
        SessionStoreEntry,
        SessionStoreListEntry,
        SessionSummaryEntry,
        fold_session_summary,
    )

# Labels with the summary as JSON; if it is too long, it is omitted and the SDK reads the
# transcript.
SUMMARY = "claude.summary"

log = logging.getLogger("hawserdb")


class HawserSessionStore(SessionStore):
    """Stores each transcript as a Hawser agent, ``claude/<project_key>/<session_id>``.

    Duplicate entries are detected by their uuid. The SDK derives the project key from the working
    directory. ``project`` overrides that key, so that a session can be resumed in any directory.
    """

    def __init__(
        self, hawser: Hawser | None = None, *, prefix: str = "claude", project: str | None = None
    ) -> None:
        self._db = client_of(hawser)
        self._prefix, self._project = prefix, project
        self._open = LRUCache(lambda name: _Transcript(self._db.agent(name)))

    def _name(self, project: str, *ids: str) -> str:
        """Return the name of an agent, or the prefix of a project's agents."""
        return name_of(self._prefix, self._project or project, *ids)

    def _name_of(self, key: SessionKey) -> str:
        subpath = key.get("subpath")
        below = ([part for part in subpath.split("/") if part] or [""]) if subpath else []
        return self._name(key["project_key"], key["session_id"], *below)

    def _transcript(self, key: SessionKey) -> _Transcript:
        return self._open[self._name_of(key)]

    def _below(self, name: str) -> Iterator[tuple[list[str], Version]]:
        """Yield each transcript at or below ``name``: its remaining segments and newest version."""
        for agent in self._db.agents(name):
            if agent.version:
                yield agent.name.removeprefix(name).strip("/").split("/"), agent.version

    async def append(self, key: SessionKey, entries: list[SessionStoreEntry]) -> None:
        """Append entries to a transcript atomically."""
        if entries:
            await _call(self._transcript(key).append, key, entries)

    async def load(self, key: SessionKey) -> list[SessionStoreEntry] | None:
        """Return a transcript, or None if it does not exist."""
        lines = await _call(self._transcript(key).read) or None
        if lines is None and not self._project and not key.get("subpath"):
            hint = (
                "if the session started in another directory, "
                "pass that directory's project key to HawserSessionStore as project="
            )
            log.warning(
                "project %r has no session %r; %s", key["project_key"], key["session_id"], hint
            )
        return None if lines is None else [_entry(line, key["session_id"]) for line in lines]

    async def list_sessions(self, project_key: str) -> list[SessionStoreListEntry]:
        """Return the sessions of a project, without those of its subagents."""
        transcripts = await _call(lambda: list(self._below(self._name(project_key))))
        return [
            {"session_id": text_of(rest[0]), "mtime": _milliseconds(version)}
            for rest, version in transcripts
            if len(rest) == 1 and version.size
        ]

    async def list_session_summaries(self, project_key: str) -> list[SessionSummaryEntry]:
        """Return the summaries of a project's sessions, without reading their transcripts."""
        summaries: list[SessionSummaryEntry] = []
        for rest, version in await _call(lambda: list(self._below(self._name(project_key)))):
            summary = text_in(version.labels, SUMMARY)
            if summary and len(rest) == 1:
                data = json.loads(summary)
                summaries.append(
                    {"session_id": text_of(rest[0]), "mtime": _milliseconds(version), "data": data}
                )
        return summaries

    async def delete(self, key: SessionKey) -> None:
        """Delete a transcript with all of its versions.

        For a session, also delete the transcripts of its subagents.
        """
        await _call(self._delete, key)

    def _delete(self, key: SessionKey) -> None:
        if key.get("subpath") == "":
            return  # an empty subpath names no subagent, and must not match all of them
        names = [self._name_of(key)]
        if not key.get("subpath"):
            names += [version.agent for _, version in self._below(names[0])]
        for name in names:
            Lines(self._db.agent(name)).delete()

    async def list_subkeys(self, key: SessionListSubkeysKey) -> list[str]:
        """Return the subpaths of a session, which are the transcripts of its subagents."""
        transcripts = await _call(
            lambda: list(self._below(self._name(key["project_key"], key["session_id"])))
        )
        return [
            "/".join(map(text_of, rest))
            for rest, version in transcripts
            if rest != [""] and version.size
        ]


class _Transcript(Lines):
    """The transcript of a session or subagent, with its entry ids and summary."""

    def __init__(self, agent: Agent) -> None:
        super().__init__(agent)
        # The lines from which _ids and _summary were computed.
        self._indexed_lines: list[bytes] | None = None
        self._ids: set[Any] = set()
        self._summary: SessionSummaryEntry | None = None

    def append(self, key: SessionKey, entries: list[SessionStoreEntry]) -> None:
        """Append the entries that the transcript does not contain yet."""

        def add(lines: list[bytes]) -> list[bytes] | None:
            if lines is not self._indexed_lines:
                self._ids, self._summary = set(), None
                self._take(key, [json.loads(line) for line in lines])
            # Invalidate the cache, in case an entry cannot be serialized.
            self._indexed_lines = None
            new = self._take(key, entries)
            self._indexed_lines = lines + [line_of(entry) for entry in new] if new else lines
            return self._indexed_lines if new else None

        self.change(add, self._labels)

    def _take(self, key: SessionKey, entries: list[SessionStoreEntry]) -> list[SessionStoreEntry]:
        """Add entries to the ids and the summary, and return the new entries."""
        new = []
        for entry in entries:
            id = entry.get("uuid")  # noqa: A001
            if id is None or id not in self._ids:
                self._ids.add(id)
                new.append(entry)
        if not key.get("subpath"):
            self._summary = fold_session_summary(self._summary, key, new)
        return new

    def _labels(self) -> dict[str, str]:
        """Return the summary as labels of the version."""
        return labels_of(SUMMARY, json.dumps(self._summary["data"])) if self._summary else {}


def _entry(line: bytes, session_id: str) -> SessionStoreEntry:
    """Parse an entry of a session.

    In a copied transcript the stored ``sessionId`` names the original, so it is replaced.
    """
    entry = json.loads(line)
    if "sessionId" in entry:
        entry["sessionId"] = session_id
    return cast("SessionStoreEntry", entry)


def _milliseconds(version: Version) -> int:
    return int(version.created_at.timestamp() * 1000)

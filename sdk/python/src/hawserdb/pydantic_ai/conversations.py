# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A conversation store for Pydantic AI.

A conversation is an agent. Its state has one line of JSON for each entry, parents first, and the
record as its last line. The labels repeat the record, so that a list reads no messages.
"""

from __future__ import annotations

import contextvars
import dataclasses
import itertools
import json
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from pydantic import TypeAdapter
from pydantic_ai import AgentRunResult, Conversation
from pydantic_ai.conversation_store import (
    ConversationConflict,
    ConversationDetails,
    ConversationEntry,
    ConversationRecord,
    ConversationStore,
)
from pydantic_ai.messages import ModelMessagesTypeAdapter

from .._adapters.cache import LRUCache
from .._adapters.jsonl import Lines, id_in, line_of, name_of
from .._adapters.label import labels_of, text_in
from .._base.errors import Invalid
from .._client.aio import _call
from .._client.client import Hawser, client_of
from . import compat, store_steps

RECORD = TypeAdapter(ConversationRecord)
LABEL = "conversation"

# Pydantic AI requests entries by id alone, always after it has read their conversation's record in
# the same task.
_last_read: contextvars.ContextVar[str | None] = contextvars.ContextVar(
    "hawserdb conversation", default=None
)


class HawserConversationStore(ConversationStore):
    """Stores Pydantic AI conversations as the agents ``conversations/<conversation_id>``.

    A fork gets its own copy of the entries that it keeps, under the same ids. So ``delete`` removes
    all messages of a conversation, and leaves its forks intact.
    """

    def __init__(self, hawser: Hawser | None = None, *, prefix: str = "conversations") -> None:
        if not prefix:
            raise Invalid('the prefix must not be empty: use a name such as "conversations"')
        self._db, self._prefix = client_of(hawser), prefix
        self._open = LRUCache(lambda name: Lines(self._db.agent(name)))

    def _lines(self, conversation_id: str) -> Lines:
        return self._open[name_of(self._prefix, conversation_id)]

    async def load(
        self, conversation_id: str, *, limit: int | None = None, scope: str | None = None
    ) -> Conversation | None:
        """Return a conversation, or None.

        In a coroutine workflow, outside of its steps, a replay gets the same revision.
        """
        with store_steps.recording():
            return await super().load(conversation_id, limit=limit, scope=scope)

    async def save(
        self, conversation: Conversation | AgentRunResult[Any], *, scope: str | None = None
    ) -> list[ConversationEntry]:
        """Save a conversation, and return its new entries.

        In a coroutine workflow, outside of its steps, it saves only once.
        """
        with store_steps.recording():
            return await super().save(conversation, scope=scope)

    async def read_record(self, conversation_id: str) -> ConversationRecord | None:
        """Return the record of a conversation, or None if it does not exist."""
        _last_read.set(conversation_id)
        lines = self._lines(conversation_id)
        last = await store_steps.step(
            f"{self._prefix}/{conversation_id}: read",
            lambda: _call(lambda: (lines.read() or [])[-1:]),
        )
        return _record_in(last, conversation_id)

    async def read_records(
        self, *, scope: str | None = None, limit: int | None = None
    ) -> Sequence[ConversationRecord]:
        """Return the records of one scope or of all scopes, most recently saved first."""
        records = await _call(
            lambda: [record for record in self._records() if scope in (None, record.scope)]
        )
        return sorted(records, key=lambda record: record.updated_at, reverse=True)[:limit]

    def _records(self) -> Iterator[ConversationRecord]:
        for agent in self._db.agents(self._prefix):
            is_child = agent.name.count("/") == self._prefix.count("/") + 1
            if not agent.version or not agent.version.size or not is_child:
                continue
            # The text is empty if the record is too long for labels.
            text = text_in(agent.version.labels, LABEL)
            record = _record_in([text.encode()] if text else self._open[agent.name].read())
            own = id_in(self._prefix, agent.name, record.conversation_id) if record else None
            if record and own is not None:
                yield dataclasses.replace(record, conversation_id=own)

    async def read_entry(self, entry_id: str) -> ConversationEntry:
        """Return an entry.

        Unless this task has just read its conversation, all conversations are searched for it.
        """
        return (await self.read_history(entry_id, limit=1))[0]

    async def read_history(
        self, head_id: str | None, *, limit: int | None = None
    ) -> list[ConversationEntry]:
        """Return the entries up to ``head_id``, or the last ``limit`` of them."""
        if head_id is None or limit == 0:
            return []
        return await _call(lambda: list(map(_entry_in, self._history(head_id, limit))))

    def _history(self, head_id: str, limit: int | None = None) -> list[bytes]:
        """Return the lines of a history from any conversation that has it, or raise KeyError."""
        likely = _last_read.get()
        others = (record.conversation_id for record in self._records())
        for conversation_id in itertools.chain([] if likely is None else [likely], others):
            lines = list(
                itertools.islice(
                    _back_from(head_id, self._lines(conversation_id).read() or []), limit
                )
            )
            if lines:
                return lines[::-1]
        raise KeyError(head_id)

    async def write_record(
        self,
        record: ConversationRecord,
        *,
        new_entries: Sequence[ConversationEntry] = (),
        expected_revision: str | None,
    ) -> None:
        """Save a record and its new entries atomically, if it is at ``expected_revision``."""
        added = [_entry_line(entry) for entry in new_entries]
        if not store_steps.is_recording():
            return await _call(self._write, record, added, expected_revision)

        async def prepare() -> list[bytes]:
            return [*added, line_of(RECORD.dump_python(record, mode="json"))]

        # Each replay generates other ids. The first ids are recorded, so that a repeated write
        # recognizes its own result.
        name = f"{self._prefix}/{record.conversation_id}"
        *entries, last = await store_steps.step(f"{name}: prepare", prepare)
        first = RECORD.validate_python(json.loads(last))

        def write() -> None:
            lines = self._lines(record.conversation_id).read() or []
            stored = _record_in(lines)
            is_written = stored and (
                stored.revision == first.revision or (entries and entries[-1] in lines)
            )
            if not is_written:
                self._write(first, entries, expected_revision)

        await store_steps.step(f"{name}: write", lambda: _call(write))
        return compat.adopt_saved(record, new_entries, first, list(map(_entry_in, entries)))

    def _write(
        self, record: ConversationRecord, added: list[bytes], expected_revision: str | None
    ) -> None:
        parent = json.loads(added[0])["parent_id"] if added else record.head_id

        def edit(
            stored: ConversationRecord | None, entries: list[bytes]
        ) -> ConversationRecord | None:
            if (stored.revision if stored else None) != expected_revision:
                return None
            if parent is not None and not any(_back_from(parent, entries)):  # a fork
                try:
                    entries += [line for line in self._history(parent) if line not in entries]
                except KeyError:
                    return None
            entries += added
            return (
                dataclasses.replace(record, title=stored.title, metadata=stored.metadata)
                if stored
                else record
            )

        self._change(record.conversation_id, edit)

    async def write_details(
        self,
        conversation_id: str,
        details: ConversationDetails,
        *,
        expected_revision: str,
        expected: ConversationDetails | None = None,
    ) -> ConversationRecord:
        """Change the title or the metadata.

        The stored record must have ``expected_revision`` and the ``expected`` values.
        """
        wanted = {"revision": expected_revision, **(expected or {})}

        def edit(stored: ConversationRecord | None, _: list[bytes]) -> ConversationRecord | None:
            if stored and all(getattr(stored, key) == value for key, value in wanted.items()):
                return dataclasses.replace(stored, **details)
            return None

        return await _call(self._change, conversation_id, edit)

    def _change(
        self,
        conversation_id: str,
        edit: Callable[[ConversationRecord | None, list[bytes]], ConversationRecord | None],
    ) -> ConversationRecord:
        """Save the record that ``edit`` returns, with the entries that it has appended.

        If it returns None, raise a conflict.
        """
        text = ""

        def change(lines: list[bytes]) -> list[bytes] | None:
            nonlocal text
            entries = lines[:-1]
            record = edit(_record_in(lines, conversation_id), entries)
            text = (
                json.dumps(RECORD.dump_python(record, mode="json"), separators=(",", ":"))
                if record
                else ""
            )
            return [*entries, text.encode()] if record else None

        self._lines(conversation_id).change(change, lambda: labels_of(LABEL, text))
        if not text:
            raise ConversationConflict(conversation_id)
        return RECORD.validate_python(json.loads(text))

    async def delete_record(self, conversation_id: str, *, expected_revision: str) -> None:
        """Delete a conversation with all its messages, if it is at ``expected_revision``."""

        def is_expected(lines: list[bytes]) -> bool:
            stored = _record_in(lines)
            return stored is not None and stored.revision == expected_revision

        if not await _call(lambda: self._lines(conversation_id).delete(is_expected)):
            raise ConversationConflict(conversation_id)


def _record_in(
    lines: list[bytes] | None, conversation_id: str | None = None
) -> ConversationRecord | None:
    """Parse the record in the last line.

    ``conversation_id`` replaces the stored id, which in a copy names the original.
    """
    record = RECORD.validate_python(json.loads(lines[-1])) if lines else None
    return (
        dataclasses.replace(record, conversation_id=conversation_id)
        if record and conversation_id is not None
        else record
    )


def _entry_line(entry: ConversationEntry) -> bytes:
    [message] = ModelMessagesTypeAdapter.dump_python([entry.message], mode="json")
    return line_of({"id": entry.id, "parent_id": entry.parent_id, "message": message})


def _entry_in(line: bytes) -> ConversationEntry:
    data = json.loads(line)
    [message] = ModelMessagesTypeAdapter.validate_python([data["message"]])
    return ConversationEntry(id=data["id"], parent_id=data["parent_id"], message=message)


def _back_from(head_id: str, lines: list[bytes]) -> Iterator[bytes]:
    """Yield the lines of an entry and of its ancestors, the newest first."""
    wanted = head_id
    for line in reversed(lines):
        if line.startswith(b'{"id":%s,' % line_of(wanted)):
            yield line
            wanted = json.loads(line)["parent_id"]

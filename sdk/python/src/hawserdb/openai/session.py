# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Sessions of the OpenAI Agents SDK."""

from __future__ import annotations

import itertools
import json
from collections.abc import Callable
from typing import Any

from agents.items import TResponseInputItem
from agents.memory import SessionABC, SessionSettings
from agents.memory.session_settings import coerce_session_settings

from .._adapters.jsonl import Lines, line_of, name_of
from .._base.errors import Invalid
from .._client.aio import _call
from .._client.client import Hawser, client_of
from . import compat


class HawserSession(SessionABC):
    """A session whose history is stored in a Hawser agent, ``sessions/<session_id>``.

    Several processes may use a session concurrently without losing items. Added items remain if the
    run that added them is cancelled.
    """

    session_settings: SessionSettings | None

    def __init__(
        self,
        session_id: str,
        hawser: Hawser | None = None,
        *,
        prefix: str = "sessions",
        session_settings: SessionSettings | dict[str, Any] | None = None,
    ) -> None:
        if not session_id:
            raise Invalid("the session id must not be empty")
        self.session_id = session_id
        self.session_settings = coerce_session_settings(session_settings or {})
        self._lines = Lines(client_of(hawser).agent(name_of(prefix, session_id)))

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        """Return the history, or its newest ``limit`` items, oldest first."""
        if limit is None and self.session_settings:
            limit = self.session_settings.limit
        compat.report_limit(self, limit)
        lines = await _call(self._lines.read) or []
        if limit is not None:
            lines = lines[-limit:] if limit > 0 else []
        return [json.loads(line) for line in lines]

    async def _snapshot_for_compaction(
        self, limit: int, *, prune_prefix: Callable[[TResponseInputItem], bool] | None = None
    ) -> compat.Snapshot | None:
        """Return the newest items for the SDK's compaction, which replaces some atomically.

        The replacement also removes the oldest items for which ``prune_prefix`` returns true.
        """
        if (type(self).get_items, type(self).add_items) != (
            HawserSession.get_items,
            HawserSession.add_items,
        ):
            return None  # the snapshot would bypass a subclass that transforms items
        seen = await _call(self._lines.read) or []
        first = max(len(seen) - limit, 0)

        async def replace_suffix(start: int, output: list[TResponseInputItem]) -> bool:
            if first + start >= len(seen):
                return False
            kept = itertools.dropwhile(
                lambda line: prune_prefix and prune_prefix(json.loads(line)), seen[: first + start]
            )
            new, is_replaced = [*kept, *map(line_of, output)], False

            def replace(lines: list[bytes]) -> list[bytes] | None:
                nonlocal is_replaced
                is_replaced = lines == seen
                return new if is_replaced else None

            await compat.await_mutation(_call(self._lines.change, replace, _labels))
            return is_replaced

        return compat.Snapshot(
            [json.loads(line) for line in seen[first:]], first == 0, replace_suffix
        )

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        """Append items to the history atomically."""
        new = [line_of(item) for item in items]
        if new:
            await compat.await_mutation(
                _call(self._lines.change, lambda lines: lines + new, _labels)
            )

    async def pop_item(self) -> TResponseInputItem | None:
        """Remove and return the newest item, or return None if the history is empty."""
        popped: list[bytes] = []

        def pop(lines: list[bytes]) -> list[bytes] | None:
            popped[:] = lines[-1:]
            return lines[:-1] if lines else None

        await compat.await_mutation(_call(self._lines.change, pop, _labels))
        return json.loads(popped[0]) if popped else None

    async def clear_session(self) -> None:
        """Delete the history, with all of its versions."""
        await compat.await_mutation(_call(self._lines.delete))


compat.add_session_hooks(HawserSession, HawserSession._snapshot_for_compaction)


def _labels() -> dict[str, str]:
    """Return the label by which nodes recognize a session below any prefix."""
    return {"conversation.kind": "openai"}

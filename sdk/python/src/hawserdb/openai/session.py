# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Sessions of the OpenAI Agents SDK."""

from __future__ import annotations

import dataclasses
import itertools
import json
from collections.abc import Awaitable, Callable
from typing import Any

from agents.items import TResponseInputItem
from agents.memory import SessionABC, SessionSettings
from agents.memory.session import _await_mutation
from agents.memory.session_settings import coerce_session_settings

from .._adapters.jsonl import Lines, line_of, name_of
from .._base.errors import Invalid
from .._client.aio import _call
from .._client.client import Hawser, client_of


@dataclasses.dataclass(frozen=True)
class _Snapshot:
    """The newest items of a session, in the form that the SDK's compaction expects from its own sessions."""

    items: list[TResponseInputItem]
    complete: bool
    replace_suffix: Callable[[int, list[TResponseInputItem]], Awaitable[bool]]


class HawserSession(SessionABC):
    """A session whose history is stored in a Hawser agent, ``sessions/<session_id>``.

    Several processes may use a session concurrently without losing items. Added items remain if the run that added
    them is cancelled.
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
        self._lines = Lines(client_of(hawser).agent(name_of(prefix, session_id)), begins_empty=True)

    async def get_items(self, limit: int | None = None) -> list[TResponseInputItem]:
        """Return the history, or its newest ``limit`` items, oldest first."""
        if limit is None and self.session_settings:
            limit = self.session_settings.limit
        # The SDK needs the limit to drop tool results whose calls were cut off. Older releases lack this hook.
        if hasattr(self, "_take_history_window") and (window := self._take_history_window()):
            window.limit = limit
        lines = await _call(self._lines.read) or []
        if limit is not None:
            lines = lines[-limit:] if limit > 0 else []
        return [json.loads(line) for line in lines]

    _windowed_get_items = get_items  # the SDK offers its window only to this method, and not to a subclass's override

    async def _get_compaction_snapshot(
        self, limit: int, *, prune_prefix: Callable[[TResponseInputItem], bool] | None = None
    ) -> _Snapshot | None:
        """Return the newest items for the SDK's compaction, which can then replace some of them atomically.

        The replacement also removes the oldest items for which ``prune_prefix`` returns true.
        """
        if (type(self).get_items, type(self).add_items) != (HawserSession.get_items, HawserSession.add_items):
            return None  # the snapshot would bypass a subclass that transforms items
        seen = await _call(self._lines.read) or []
        first = max(len(seen) - limit, 0)

        async def replace_suffix(start: int, output: list[TResponseInputItem]) -> bool:
            if first + start >= len(seen):
                return False
            kept = itertools.dropwhile(lambda line: prune_prefix and prune_prefix(json.loads(line)), seen[: first + start])
            new, is_replaced = [*kept, *map(line_of, output)], False

            def replace(lines: list[bytes]) -> list[bytes] | None:
                nonlocal is_replaced
                is_replaced = lines == seen
                return new if is_replaced else None

            await _await_mutation(_call(self._lines.change, replace))
            return is_replaced

        return _Snapshot([json.loads(line) for line in seen[first:]], first == 0, replace_suffix)

    async def add_items(self, items: list[TResponseInputItem]) -> None:
        """Append items to the history atomically."""
        new = [line_of(item) for item in items]
        if new:
            await _await_mutation(_call(self._lines.change, lambda lines: lines + new))

    async def pop_item(self) -> TResponseInputItem | None:
        """Remove and return the newest item, or return None if the history is empty."""
        popped: list[bytes] = []

        def pop(lines: list[bytes]) -> list[bytes] | None:
            popped[:] = lines[-1:]
            return lines[:-1] if lines else None

        await _await_mutation(_call(self._lines.change, pop))
        return json.loads(popped[0]) if popped else None

    async def clear_session(self) -> None:
        """Delete the history, with all of its versions."""
        await _await_mutation(_call(self._lines.delete))

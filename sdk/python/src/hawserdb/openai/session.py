# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Sessions of the OpenAI Agents SDK."""

from __future__ import annotations

import json
from typing import Any

from agents.items import TResponseInputItem
from agents.memory import SessionSettings
from agents.memory.session import _await_mutation
from agents.memory.session_settings import coerce_session_settings

from .._jsonl import Lines, line_of, name_of
from ..aio import _call
from ..client import Hawser, client_of
from ..errors import Invalid


class HawserSession:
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
        lines = await _call(self._lines.read) or []
        if limit is not None:
            lines = lines[-limit:] if limit > 0 else []
        return [json.loads(line) for line in lines]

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

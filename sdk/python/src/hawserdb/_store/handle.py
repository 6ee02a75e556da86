# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The part of an agent's handle that effects, streams and multi-agent saves use.

``Agent`` implements it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Protocol

from .._transport.connection import Connection


class Handle(Protocol):
    """Identifies an agent, and holds the conditions of its next write."""

    name: str
    _claim_headers: Mapping[str, str]

    @property
    def _db(self) -> Connection: ...

    def _fence(self) -> dict[str, str]:
        """Return the fencing header, if this process owns the agent."""

    def _condition_part(self) -> dict[str, Any]:
        """Return the conditions of the agent's part of a multi-agent save."""

    def _at(
        self,
        head: int,
        seen: str,
        state: bytes = b"",
        schema: str = "",
        labels: Mapping[str, str] | None = None,
    ) -> None:
        """Record the version on which the next save builds."""

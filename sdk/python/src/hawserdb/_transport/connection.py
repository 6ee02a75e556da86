# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The part of a client that the layers below the client use. ``Hawser`` implements it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Protocol

from .clock import ClusterClock
from .exchange import Answer
from .http import Transport


class Connection(Protocol):
    """Sends requests within one namespace of a cluster."""

    namespace: str
    _transport: Transport
    _clock: ClusterClock
    _stream_ttl_ms: int
    # The fence that "hawser agent run" has passed to this process, by agent.
    _given: dict[str | None, str | None]

    @property
    def instance(self) -> str:
        """The name that identifies this process to others."""

    def call(
        self, /, method: str, path: str, *, query: Mapping[str, Any] | None = None, **kwargs: Any
    ) -> Answer:
        """Call a route of the HTTP API."""

    async def _request(
        self, /, method: str, path: str, *, query: Mapping[str, Any] | None = None, **kwargs: Any
    ) -> Answer:
        """Call a route at which the node may hold the request."""

    def _pages(
        self, path: str, key: str, query: Mapping[str, Any], limit: int | None
    ) -> Iterator[Any]:
        """Yield the items of a list."""

    def _name_of(self, agent: str) -> str:
        """Return the name of an agent without its namespace."""

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Ownership of a thread."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Iterator
from types import TracebackType

from ..._client.aio import AsyncOwned, _held
from ..._leases.hold import Hold, held
from ..._store.agent import Owned
from .._checkpoints.thread import CheckpointLog
from .takeover import current_takeover, end_runs_under


class Ownership:
    """A sync and async context manager that claims a thread, and yields the thread's agent."""

    def __init__(self, log: CheckpointLog, ttl: float, timeout: float | None) -> None:
        self._log, self._timeout = log, timeout
        self._db = log.agent._db
        self._hold = Hold(self._db, "claims", log.agent.name, ttl, {"priority": 0})
        self._block: contextlib.AbstractContextManager[Owned] | None = None
        self._async_block: contextlib.AbstractAsyncContextManager[AsyncOwned] | None = None

    @contextlib.contextmanager
    def _write(self) -> Iterator[None]:
        """Make the log write as the owner during a block."""
        self._log.write_as(Owned(self._db, self._hold))
        try:
            yield
        finally:
            end_runs_under(self._log, self._hold)
            self._log.write_as(self._db.agent(self._hold.name))

    @contextlib.contextmanager
    def _own(self) -> Iterator[Owned]:
        takeover = current_takeover(self._log)
        if takeover:
            # Waiting for the claim that the caller holds would deadlock.
            yield takeover.grant.own
            return
        with held(self._hold, self._timeout), self._write():
            yield Owned(self._db, self._hold)

    @contextlib.asynccontextmanager
    async def _aown(self) -> AsyncIterator[AsyncOwned]:
        takeover = current_takeover(self._log)
        if takeover:
            yield AsyncOwned(takeover.grant.own)
            return
        async with _held(self._hold, self._timeout):
            with self._write():
                yield AsyncOwned(Owned(self._db, self._hold))

    def __enter__(self) -> Owned:
        self._block = self._own()
        return self._block.__enter__()

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> bool | None:
        assert self._block  # noqa: S101
        return self._block.__exit__(kind, error, trace)

    async def __aenter__(self) -> AsyncOwned:
        self._async_block = self._aown()
        return await self._async_block.__aenter__()

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> bool | None:
        assert self._async_block  # noqa: S101
        return await self._async_block.__aexit__(kind, error, trace)

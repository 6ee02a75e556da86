# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Handles to started runs."""

from __future__ import annotations

import contextvars
import datetime
from dataclasses import dataclass
from typing import Any, Generic, Self, TypeVar, cast

from .._client.aio import AsyncAgent, AsyncStreamReader
from .._client.client import Hawser
from .._store.streams import URL_TTL, StreamReader, StreamURL
from . import aio, control, inspection
from ._journal.journal import agent_of
from .inspection import RunStatus

R = TypeVar("R")

run_client: contextvars.ContextVar[Hawser | None] = contextvars.ContextVar(
    "hawserdb client of the run", default=None
)
"""The client of the current run. Handles that are restored from a step's result use it."""


@dataclass(frozen=True)
class _Handle:
    id: str

    @classmethod
    def _of(cls, run_id: str, hawser: Hawser | None) -> Self:
        handle = cls(run_id)
        if hawser:
            object.__setattr__(handle, "_given", hawser)
        return handle

    @property
    def _hawser(self) -> Hawser | None:
        return getattr(self, "_given", None) or run_client.get()


class RunHandle(_Handle, Generic[R]):
    """A started run, as :meth:`durable.WorkflowFunction.start` returns it.

    ``id`` is the id of the run.
    """

    def result(self, *, timeout: float | None = None) -> R:
        """Wait until the run is done, and return its result.

        See :func:`durable.result` for parameters and errors.
        """
        return cast("R", inspection.result(self.id, timeout=timeout, hawser=self._hawser))

    def status(self) -> RunStatus:
        """Return the status of the run. See :func:`durable.status` for errors."""
        return inspection.status(self.id, hawser=self._hawser)

    def answer(self, value: Any, *, question: str = "") -> None:
        """Answer one question of the run. See :func:`durable.answer` for parameters and errors."""
        control.answer(self.id, value, question=question, hawser=self._hawser)

    def send(self, value: Any) -> None:
        """Send a message to the run. See :func:`durable.send` for parameters and errors."""
        control.send(self.id, value, hawser=self._hawser)

    def cancel(self, *, reason: str = "") -> None:
        """End the run permanently. See :func:`durable.cancel` for parameters and errors."""
        control.cancel(self.id, reason=reason, hawser=self._hawser)

    def follow_stream(self, *, after: str | None = None) -> StreamReader:
        """Read the run's output stream.

        See :meth:`Agent.follow_stream` for parameters, result and errors.
        """
        return agent_of(self.id, self._hawser).follow_stream(after=after)

    def sign_stream(self, *, ttl: float | datetime.timedelta = URL_TTL) -> StreamURL:
        """Create a URL that reads the run's output stream.

        See :meth:`Agent.sign_stream` for parameters, result and errors.
        """
        return agent_of(self.id, self._hawser).sign_stream(ttl=ttl)


class AsyncRunHandle(_Handle, Generic[R]):
    """A :class:`durable.RunHandle` whose methods are awaited.

    :meth:`durable.WorkflowFunction.start_async` returns it.
    """

    async def result(self, *, timeout: float | None = None) -> R:
        """Wait until the run is done, and return its result.

        See :func:`durable.result` for parameters and errors.
        """
        return cast("R", await aio.result_async(self.id, timeout=timeout, hawser=self._hawser))

    async def status(self) -> RunStatus:
        """Return the status of the run. See :func:`durable.status` for errors."""
        return await aio.status_async(self.id, hawser=self._hawser)

    async def answer(self, value: Any, *, question: str = "") -> None:
        """Answer one question of the run. See :func:`durable.answer` for parameters and errors."""
        await aio.answer_async(self.id, value, question=question, hawser=self._hawser)

    async def send(self, value: Any) -> None:
        """Send a message to the run. See :func:`durable.send` for parameters and errors."""
        await aio.send_async(self.id, value, hawser=self._hawser)

    async def cancel(self, *, reason: str = "") -> None:
        """End the run permanently. See :func:`durable.cancel` for parameters and errors."""
        await aio.cancel_async(self.id, reason=reason, hawser=self._hawser)

    def follow_stream(self, *, after: str | None = None) -> AsyncStreamReader:
        """Read the run's output stream, with ``async for``.

        See :meth:`Agent.follow_stream` for parameters and errors.
        """
        return AsyncAgent(agent_of(self.id, self._hawser)).follow_stream(after=after)

    async def sign_stream(self, *, ttl: float | datetime.timedelta = URL_TTL) -> StreamURL:
        """Create a URL that reads the run's output stream.

        See :meth:`Agent.sign_stream` for parameters, result and errors.
        """
        return await AsyncAgent(agent_of(self.id, self._hawser)).sign_stream(ttl=ttl)


def handle_as_none(_name: str, value: Any) -> Any:
    """Replace a run handle by None, in a stored run of format 1 or 2.

    Those formats have no handles: they record None as the result of ``start``.
    """
    return None if isinstance(value, _Handle) else value

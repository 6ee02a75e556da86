# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Async versions of the functions that read and change runs. They wrap the blocking versions."""

from __future__ import annotations

import functools
from collections.abc import AsyncIterator, Iterable
from typing import Any

from .._client.aio import AsyncHawser, _call, _poll
from .._client.client import Hawser
from . import control, inspection
from ._concurrency.futures import await_thread
from .inspection import RunStatus

AnyHawser = Hawser | AsyncHawser | None


def sync_client(hawser: AnyHawser) -> Hawser | None:
    """Return the blocking form of a client."""
    return hawser.sync if isinstance(hawser, AsyncHawser) else hawser


async def status_async(id: str, *, hawser: AnyHawser = None) -> RunStatus:  # noqa: A002
    """Return the status of a run. See :func:`durable.status` for parameters and errors."""
    return await _call(functools.partial(inspection.status, id, hawser=sync_client(hawser)))


async def list_async(
    prefix: str = "",
    *,
    ended: bool = False,
    tags: Iterable[str] | None = None,
    hawser: AnyHawser = None,
) -> AsyncIterator[RunStatus]:
    """List runs, with ``async for``. See :func:`durable.list` for parameters."""
    runs = inspection.list(prefix, ended=ended, tags=tags, hawser=sync_client(hawser))
    while run := await _call(lambda: next(runs, None)):
        yield run


async def result_async(id: str, *, timeout: float | None = None, hawser: AnyHawser = None) -> Any:  # noqa: A002
    """Wait until a run is done, and return its result.

    See :func:`durable.result` for parameters and errors.
    """
    return await _poll(
        inspection.await_result(id, timeout, sync_client(hawser), waits_for_again=False)
    )


async def answer_async(
    id: str,  # noqa: A002
    value: Any,
    *,
    question: str = "",
    hawser: AnyHawser = None,
) -> None:
    """Answer one question of a run. See :func:`durable.answer` for parameters and errors."""
    await await_thread(
        lambda _: control.answer(id, value, question=question, hawser=sync_client(hawser))
    )


async def send_async(id: str, value: Any, *, hawser: AnyHawser = None) -> None:  # noqa: A002
    """Send a message to a run. See :func:`durable.send` for parameters and errors."""
    await _call(functools.partial(control.send, id, value, hawser=sync_client(hawser)))


async def retry_async(id: str, *, hawser: AnyHawser = None) -> None:  # noqa: A002
    """Continue a failed run. See :func:`durable.retry` for parameters and errors."""
    await await_thread(lambda _: control.retry(id, hawser=sync_client(hawser)))


async def cancel_async(id: str, *, reason: str = "", hawser: AnyHawser = None) -> None:  # noqa: A002
    """End a run permanently. See :func:`durable.cancel` for parameters and errors."""
    await await_thread(lambda _: control.cancel(id, reason=reason, hawser=sync_client(hawser)))


async def retry_all_async(prefix: str, *, hawser: AnyHawser = None) -> list[str]:
    """Continue all failed runs below a prefix.

    See :func:`durable.retry_all` for parameters and result.
    """
    return await await_thread(lambda _: control.retry_all(prefix, hawser=sync_client(hawser)))


async def cancel_all_async(prefix: str, *, reason: str = "", hawser: AnyHawser = None) -> list[str]:
    """Cancel all runs below a prefix.

    See :func:`durable.cancel_all` for parameters, result and errors.
    """
    return await await_thread(
        lambda _: control.cancel_all(prefix, reason=reason, hawser=sync_client(hawser))
    )

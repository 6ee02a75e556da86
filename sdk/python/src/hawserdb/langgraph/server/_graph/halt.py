# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stops a run before its next node, from within any subgraph.

The tasks that enclose the stopped subgraph save nothing, so a later attempt can continue them. The
other tasks of the root graph's step finish. The root graph then ends as after a drain.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, NoReturn

from langgraph.errors import GraphDrained

from ..compat import guard_tasks
from .loop import Writes


class _Unwind(BaseException):
    """Leaves the nodes that enclose a stopped subgraph. It passes ``except Exception``."""


@dataclass
class _RunningTask:
    is_stopped: bool = False


_enclosing = contextvars.ContextVar[tuple[_RunningTask, ...]]("enclosing_tasks", default=())


class Halt:
    """The stop of one attempt. Once ``reason`` is set, no task of the attempt starts."""

    def __init__(self) -> None:
        self.reason: Exception | None = None

    def activate(self) -> None:
        """Apply this object to the graphs that the current context calls."""
        guard_tasks(_guard)
        _current.set(self)

    def stop_graph(self, reason: Exception) -> NoReturn:
        """Stop the attempt, and leave the calling graph."""
        self.reason = self.reason or reason
        _unwind()


_current = contextvars.ContextVar[Halt | None]("halt", default=None)


def without_unwinding(_: str, writes: Writes) -> Writes:
    """Drop the writes of a stopped task, which LangGraph would save as a failure."""
    return [] if any(isinstance(value, _Unwind) for _, value in writes) else writes


def _unwind() -> NoReturn:
    tasks = _enclosing.get()
    for task in tasks:
        task.is_stopped = True
    raise _Unwind if tasks else GraphDrained


@contextlib.contextmanager
def _guard(task: Any) -> Iterator[None]:
    """Execute a task in a block. Discard a stopped task's outcome, whatever its node has caught."""
    halt = _current.get()
    if halt and halt.reason:
        _unwind()
    running = _RunningTask()
    token = _enclosing.set((*_enclosing.get(), running))
    try:
        yield
    except BaseException as error:
        if not running.is_stopped or isinstance(error, asyncio.CancelledError):
            raise
    finally:
        _enclosing.reset(token)
    if running.is_stopped:
        task.writes.clear()
        _unwind()

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Determines why LangGraph reads a checkpoint.

LangGraph does not notify a checkpointer when a run starts or ends, so this module searches the call stack for
LangGraph's functions. If it finds no run, the saver cannot refuse that run before its first checkpoint.
"""

from __future__ import annotations

import contextvars
import inspect
from collections.abc import Callable
from types import FrameType
from typing import Any, TypeVar

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.callbacks.manager import BaseRunManager

from ..aio import _call
from ..hold import Hold

T = TypeVar("T")
DEPTH = 12  # stack frames that are searched; subclasses and wrappers of the saver add some

_awaiting: contextvars.ContextVar[tuple[FrameType, ...]] = contextvars.ContextVar("hawserdb callers", default=())


def _callers() -> tuple[FrameType, ...]:
    frames, frame = list[FrameType](), inspect.currentframe()
    while frame and (frame := frame.f_back) and len(frames) < DEPTH:
        frames.append(frame)
    return _awaiting.get() or tuple(frames)


def _find(module: str, *functions: str) -> FrameType | None:
    return next((f for f in _callers() if f.f_code.co_name in functions and f.f_globals.get("__name__") == module), None)


def starting_run() -> BaseRunManager | None:
    """Return the callbacks of the run that reads its first checkpoint by this call, or None for any other read."""
    frame = _find("langgraph.pregel._loop", "__enter__", "__aenter__")
    loop = frame and frame.f_locals.get("self")
    return None if hasattr(loop, "checkpoint") else getattr(loop, "manager", None)


def is_walking() -> bool:
    """Report whether LangGraph walks over the parents of a checkpoint to rebuild delta channels."""
    return bool(_find("langgraph.checkpoint.base", "get_delta_channel_history", "aget_delta_channel_history"))


async def read(function: Callable[..., T], *args: Any) -> T:
    """Await a read on another thread, and pass the current call stack to that thread."""
    token = _awaiting.set(_callers())
    try:
        return await _call(function, *args)
    finally:
        _awaiting.reset(token)


class _Release(BaseCallbackHandler):
    """Releases a lock when a run ends, including by an error, an interrupt or a cancellation."""

    def __init__(self, hold: Hold) -> None:
        self._hold = hold

    def on_chain_end(self, *_: Any, **__: Any) -> None:
        """Release the lock."""
        self._hold.release()

    on_chain_error = on_chain_end


def hold_until_end(run: BaseRunManager, hold: Hold) -> bool:
    """Arrange to release a lock when a run ends. Return False if the run already has a lock."""
    is_first = not any(isinstance(handler, _Release) for handler in run.handlers)
    if is_first:
        run.handlers = [*run.handlers, _Release(hold)]
    return is_first

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Determines why LangGraph reads a checkpoint.

LangGraph does not notify a checkpointer when a run starts or ends, so this module searches the call stack for
LangGraph's functions. If it finds no run, the saver cannot refuse that run before its first checkpoint, and no
other process can take it over.
"""

from __future__ import annotations

import contextvars
import functools
import inspect
import linecache
from collections.abc import Callable, Container
from types import FrameType
from typing import Any, TypeVar

from langchain_core.callbacks.manager import BaseRunManager

from .._release import Release
from ..aio import _call

T = TypeVar("T")
DEPTH = 12  # stack frames that are searched; subclasses and wrappers of the saver add some
RELEASE = Release("LangGraph", "langgraph", "1.3.5")
PARTS = {
    "langgraph.pregel._loop.SyncPregelLoop.__enter__": "self",
    "langgraph.pregel._loop.AsyncPregelLoop.__aenter__": "self",
    "langgraph.pregel.main.Pregel.stream": "self",
    "langgraph.pregel.main.Pregel.astream": "self",
}

_awaiting: contextvars.ContextVar[tuple[FrameType, ...]] = contextvars.ContextVar("hawserdb callers", default=())


@functools.cache
def check_release() -> None:
    """Raise ImportError if LangGraph lacks the functions that this module searches for, because takeover would silently fail."""
    RELEASE.check(PARTS)


def _callers() -> tuple[FrameType, ...]:
    frames, frame = list[FrameType](), inspect.currentframe()
    while frame and (frame := frame.f_back) and len(frames) < DEPTH:
        frames.append(frame)
    return _awaiting.get() or tuple(frames)


def _find(module: str, *functions: str) -> FrameType | None:
    return next((f for f in _callers() if f.f_code.co_name in functions and f.f_globals.get("__name__") == module), None)


class Loop:
    """The parts of LangGraph's loop that the saver reads. ``frame`` belongs to the generator of ``stream`` or ``astream``."""

    def __init__(self, loop: Any, frame: FrameType | None) -> None:
        self._loop, self._frame = loop, frame
        names = frame.f_locals if frame else {}
        self._queue: Any = getattr(names.get("stream"), "_queue", ())
        self.manager: BaseRunManager = loop.manager
        self.input: object = getattr(loop, "input", None)
        self.name: str | None = getattr(names.get("self"), "name", None)
        """The name of the graph."""
        self.triggers: Container[str] = getattr(loop, "trigger_to_nodes", ())
        """The channels whose updates start nodes."""

    @property
    def is_done(self) -> bool:
        """Whether the graph has no work left."""
        return getattr(self._loop, "status", "") == "done"

    def unread_position(self) -> object:
        """Return None unless the stream waits for its reader. Otherwise return a value that changes when the stream is read."""
        frame = self._frame
        if not frame or frame.f_back:  # only a running generator has a caller
            return None
        line = frame.f_lineno
        if not linecache.getline(frame.f_code.co_filename, line).lstrip().startswith("yield"):  # it is suspended at an await
            return None
        try:
            first = id(self._queue[0])
        except IndexError:
            first = 0
        return line, getattr(self._loop, "step", 0), first


def starting_run() -> Loop | None:
    """Return the loop of the run that reads its first checkpoint by this call, or None for any other read."""
    frame = _find("langgraph.pregel._loop", "__enter__", "__aenter__")
    loop = frame and frame.f_locals.get("self")
    if hasattr(loop, "checkpoint") or not getattr(loop, "manager", None):
        return None
    return Loop(loop, _find("langgraph.pregel.main", "stream", "astream"))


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

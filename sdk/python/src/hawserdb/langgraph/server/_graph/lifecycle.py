# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Derives the stream mode ``lifecycle`` from the events of tasks.

That mode reports the start and the end of each subgraph.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from starlette.exceptions import HTTPException

from .._common.wire import Json, listed
from .._storage.events import Part

LIFECYCLE = "lifecycle"
# The root graph's events in these modes change if subgraphs are streamed.
ALTERED = {"messages", "messages-tuple", "events"}


class _StartedTask(NamedTuple):
    id: str
    name: str
    tool_call_id: str | None


def check_lifecycle(options: Json) -> None:
    """Raise 422 if the mode ``lifecycle`` would alter another mode of a run.

    The mode needs the events of subgraphs.
    """
    modes = set(listed(options.get("stream_mode", [])))
    if LIFECYCLE in modes and modes & ALTERED and not options.get("stream_subgraphs"):
        raise HTTPException(
            422,
            f"stream_mode lifecycle together with {min(modes & ALTERED)} needs stream_subgraphs",
        )


def _tool_call_id(task_input: object) -> str | None:
    """Return the id of the only tool call that a task executes, or None."""
    calls = listed(task_input.get("tool_call") if isinstance(task_input, dict) else task_input)
    is_call = len(calls) == 1 and isinstance(calls[0], dict) and "args" in calls[0]
    return calls[0].get("id") if is_call else None


def _ending(result: Json) -> Json:
    if result.get("interrupts"):
        return {"event": "interrupted"}
    if error := result.get("error"):
        return {"event": "failed", "error": {"error": type(error).__name__, "message": str(error)}}
    return {"event": "completed"}


class Lifecycle:
    """Tracks the subgraphs of one attempt.

    A subgraph starts with its first task, and ends with the task that has called it.
    """

    def __init__(self) -> None:
        self._running: dict[str, _StartedTask] = {}  # by id
        # The calling task of each subgraph, by namespace.
        self._open: dict[tuple[str, ...], _StartedTask] = {}

    def on_task(self, namespace: Sequence[str], task: Json) -> Iterator[Part]:
        """Yield the events that follow from the start or the result of a task."""
        namespace = tuple(namespace)
        if "result" in task:
            self._running.pop(task["id"], None)
            for ended in [each for each, caller in self._open.items() if caller.id == task["id"]]:
                yield self._event(ended, _ending(task))
                del self._open[ended]
            return
        is_new_subgraph = bool(namespace) and namespace not in self._open
        caller = self._caller_of(namespace) if is_new_subgraph else None
        if caller:
            self._open[namespace] = caller
            yield self._event(namespace, {"event": "started"})
        self._running[task["id"]] = _StartedTask(
            task["id"], task["name"], _tool_call_id(task.get("input"))
        )

    def _caller_of(self, namespace: tuple[str, ...]) -> _StartedTask | None:
        """Return the task that has called a subgraph.

        With ``checkpointer=True``, the namespace has only that task's name.
        """
        # A repeated call adds a number.
        segment = next((each for each in reversed(namespace) if not each.isdecimal()), "")
        name, _, task_id = segment.partition(":")
        with_name = (task for task in reversed(self._running.values()) if task.name == name)
        return self._running.get(task_id) or next(with_name, None)

    def on_failure(self, error: Exception) -> Iterator[Part]:
        """Yield the ends of the subgraphs that the failure of the run has stopped."""
        for namespace in reversed(self._open):
            yield self._event(namespace, _ending({"error": error}))

    def _event(self, namespace: tuple[str, ...], data: Json) -> Part:
        data = {**data, "namespace": namespace}
        if call_id := self._open[namespace].tool_call_id:
            data["tool_call_id"] = call_id
        return Part(LIFECYCLE, data, namespace)

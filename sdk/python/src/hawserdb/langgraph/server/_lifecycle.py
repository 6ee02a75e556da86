# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Derives the stream mode ``lifecycle``, which reports the start and the end of each subgraph, from the events of tasks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from starlette.exceptions import HTTPException

from ._events import Part
from ._wire import Json, listed

LIFECYCLE = "lifecycle"
ALTERED = {"messages", "messages-tuple", "events"}  # the root graph's events in these modes change if subgraphs are streamed


def check_lifecycle(options: Json) -> None:
    """Raise 422 if the mode ``lifecycle``, which needs the events of subgraphs, would alter another mode of a run."""
    modes = set(listed(options.get("stream_mode", [])))
    if LIFECYCLE in modes and modes & ALTERED and not options.get("stream_subgraphs"):
        raise HTTPException(422, f"stream_mode lifecycle together with {min(modes & ALTERED)} needs stream_subgraphs")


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
    """Tracks the subgraphs of one attempt. A subgraph starts with its first task, and ends with the task that has called it."""

    def __init__(self) -> None:
        self._tool_calls: dict[str, str] = {}  # by the id of the running task
        self._open: dict[tuple[str, ...], str] = {}  # the id of the calling task, by namespace

    def on_task(self, namespace: Sequence[str], task: Json) -> Iterator[Part]:
        """Yield the events that follow from the start or the result of a task."""
        if "result" in task:
            for ended in [each for each, task_id in self._open.items() if task_id == task["id"]]:
                yield self._event(ended, _ending(task))
                del self._open[ended]
            self._tool_calls.pop(task["id"], None)
            return
        if call_id := _tool_call_id(task.get("input")):
            self._tool_calls[task["id"]] = call_id
        task_ids = [segment.partition(":")[2] for segment in namespace if ":" in segment]  # a repeated call adds a number
        if task_ids and (started := tuple(namespace)) not in self._open:
            self._open[started] = task_ids[-1]
            yield self._event(started, {"event": "started"})

    def on_failure(self, error: Exception) -> Iterator[Part]:
        """Yield the ends of the subgraphs that the failure of the run has stopped."""
        for namespace in reversed(self._open):
            yield self._event(namespace, _ending({"error": error}))

    def _event(self, namespace: tuple[str, ...], data: Json) -> Part:
        call_id = self._tool_calls.get(self._open[namespace])
        return Part(LIFECYCLE, {**data, "namespace": namespace, **({"tool_call_id": call_id} if call_id else {})}, namespace)

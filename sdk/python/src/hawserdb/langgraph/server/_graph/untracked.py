# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps a takeover from silently losing an ``UntrackedValue``.

Each checkpoint and each finished task of a graph with such values has a mark. The mark contains the
counters, such as those of LangChain's call limits, and only the names of other values, which may be
secrets. A takeover restores the counters and the values that the run's request contains, and fails
the run if it would lack another value. Later runs ignore the marks, as LangGraph begins each run
without untracked values.
"""

from __future__ import annotations

import contextlib
import copy
from collections.abc import Callable, Iterable, Iterator
from typing import Any, TypedDict

from langgraph.checkpoint.base import WRITES_IDX_MAP, CheckpointTuple
from langgraph.checkpoint.serde.types import TASKS
from langgraph.types import Send

from ...compat import NULL_TASK
from .._common.wire import Json
from .._schema.run import RunRequest
from ..compat import NO_WRITES, UNTRACKED_CACHES
from .loop import GraphSteps, Writes

MARK = "hawser_untracked"  # the key in a checkpoint
MAX_COUNT = 2**63  # a checkpoint cannot contain larger integers


class UntrackedMark(TypedDict):
    """The stored description of the untracked values at a checkpoint, or of those of a task."""

    run_id: str
    """The id of the run that has saved the mark."""
    attempt: int
    """The number of the attempt that has saved the mark."""
    counters: Json
    """The values that consist only of numbers, by the name of their channel."""
    given: list[str]
    """The channels whose values equal those in the run's request."""
    lost: list[str]
    """The channels whose values a takeover cannot restore."""


class UntrackedValueLost(BaseException):
    """A takeover lacks a value.

    This is no Exception, so that a node that calls the graph does not catch it.
    """

    def __init__(self, names: Iterable[str]) -> None:
        super().__init__(
            "the run has lost its process, "
            f"and with it the untracked values {', '.join(sorted(names))}; "
            "send new input, or run without input to continue without them"
        )


def _is_number(value: object) -> bool:
    return (
        value is None
        or type(value) in (bool, float)
        or (type(value) is int and abs(value) < MAX_COUNT)
    )


def _is_counter(value: object) -> bool:
    if type(value) is dict:
        return all(type(key) is str and _is_number(item) for key, item in value.items())
    return _is_number(value)


def _is_same(value: Any, given: object) -> bool:
    """Report whether a value equals a JSON value, and has the same types.

    This calls no comparison of the project's objects.
    """
    has_same_type = type(value) is type(given)
    if not has_same_type:
        return False
    if isinstance(given, dict):
        return list(value) == list(given) and all(
            _is_same(value[key], item) for key, item in given.items()
        )
    if isinstance(given, list):
        return len(value) == len(given) and all(map(_is_same, value, given, strict=True))
    return bool(value == given)


def _present(steps: GraphSteps) -> Writes:
    """Return a graph's untracked values between two steps, and its pending ``Send`` objects."""
    sends = steps.values([TASKS]).get(TASKS, ())
    return [*steps.values(steps.untracked).items(), *((TASKS, send) for send in sends)]


class Untracked:
    """The marks of one attempt of a run."""

    def __init__(self, run_id: str, attempt: int, request: RunRequest) -> None:
        self._run_id = run_id
        self._attempt = attempt
        given = request["command"].get("update") if request["command"] else request.get("input")
        # A node can change the original in place.
        self._given: Json = copy.deepcopy(given) if isinstance(given, dict) else {}
        # The metadata and the mark of each checkpoint, by the metadata's id.
        self._unsaved: dict[int, tuple[Json, UntrackedMark]] = {}

    def follow(self, steps: GraphSteps) -> None:
        """Mark the checkpoints and the tasks of a graph."""

        @contextlib.contextmanager
        def mark_checkpoint(metadata: Json) -> Iterator[None]:
            if mark := self._mark(steps, _present(steps)):
                self._unsaved[id(metadata)] = metadata, mark
            yield

        def mark_task(task_id: str, writes: Writes) -> Writes:
            counts_as_finished = any(
                name not in WRITES_IDX_MAP and name not in steps.untracked for name, _ in writes
            )
            # A takeover repeats an unfinished task. It does not repeat the update of a command,
            # which belongs to the null task.
            if task_id != NULL_TASK and not counts_as_finished:
                return writes
            mark = self._mark(steps, writes)
            return [*writes, (NO_WRITES, mark)] if mark else writes

        if steps.untracked:
            steps.on_checkpoint(mark_checkpoint)
            steps.on_writes(mark_task)

    def would_lose(self, steps: GraphSteps) -> bool:
        """Report whether a takeover would fail if a graph stopped before its next step."""
        mark = self._mark(steps, _present(steps))
        return bool(mark and mark["lost"])

    def marked(self, checkpoint: Any, metadata: object) -> Any:
        """Return a checkpoint with its mark, if it has one."""
        found = self._unsaved.pop(id(metadata), None)
        return {**checkpoint, MARK: found[1]} if found else checkpoint

    def restore(self, steps: GraphSteps, saved: CheckpointTuple) -> CheckpointTuple:
        """Prepare a graph to continue from a checkpoint.

        Return that checkpoint with the untracked writes of its tasks.
        """
        own = self._if_inherited(dict(saved.checkpoint).get(MARK))
        writes = list(saved.pending_writes or ())
        lost = set(own["lost"] if own else ())
        for task_id, channel, value in saved.pending_writes or ():
            mark = self._if_inherited(value) if channel == NO_WRITES else None
            if mark:
                writes += [
                    (task_id, name, kept)
                    for name, kept in self._kept(mark).items()
                    if name in steps.untracked
                ]
                lost.update(mark["lost"])
        missing = lost & steps.untracked

        def prepare(plan_step: Callable[[], bool]) -> bool:
            if missing & steps.outputs:
                raise UntrackedValueLost(missing)
            steps.set_values(self._kept(own) if own else {})
            has_step = plan_step()
            if missing and has_step:
                raise UntrackedValueLost(missing)
            return has_step

        if own or missing:
            steps.on_continue(saved.checkpoint["id"], prepare)
        return saved._replace(pending_writes=writes)

    def _mark(self, steps: GraphSteps, writes: Writes) -> UntrackedMark | None:
        values = {name: value for name, value in writes if name in steps.untracked}
        counters = {name: copy.copy(value) for name, value in values.items() if _is_counter(value)}
        given = [
            name
            for name in values
            if name in self._given and _is_same(values[name], self._given[name])
        ]
        arguments = [
            value.arg for name, value in writes if name == TASKS and isinstance(value, Send)
        ]
        sent = {
            name
            for each in arguments
            if isinstance(each, dict)
            for name in steps.untracked.intersection(each)
        }
        if not values and not sent:
            return None
        lost = sorted((sent | (values.keys() - {*counters, *given})) - UNTRACKED_CACHES)
        return {
            "run_id": self._run_id,
            "attempt": self._attempt,
            "counters": counters,
            "given": given,
            "lost": lost,
        }

    def _kept(self, mark: UntrackedMark) -> Json:
        """Return the values that a takeover restores from a mark."""
        return {
            **{name: copy.deepcopy(self._given[name]) for name in mark["given"]},
            **mark["counters"],
        }

    def _if_inherited(self, stored: Any) -> UntrackedMark | None:
        """Return a mark if an earlier attempt of this run has saved it."""
        mark: UntrackedMark | None = stored
        if mark and mark["run_id"] == self._run_id and mark["attempt"] != self._attempt:
            return mark
        return None

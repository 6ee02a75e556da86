# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps a takeover from silently losing an ``UntrackedValue``.

Each checkpoint and each finished task of a graph with such values has a mark. The mark contains the counters, such as those
of LangChain's call limits, and only the names of other values, which may be secrets. A takeover restores the counters, and fails
the run if it would lack another value. Later runs ignore the marks, as LangGraph begins each run without untracked values.
"""

from __future__ import annotations

import contextlib
import copy
from collections.abc import Iterable, Iterator
from typing import Any

from langgraph.checkpoint.base import WRITES_IDX_MAP, CheckpointTuple
from langgraph.checkpoint.serde.types import TASKS
from langgraph.types import Send

from ._loop import Steps, Writes
from ._wire import Json
from .compat import NO_WRITES, UNTRACKED_CACHES

MARK = "hawser_untracked"  # the key in a checkpoint
MAX_COUNT = 2**63  # a checkpoint cannot contain larger integers


class UntrackedValueLost(BaseException):
    """A takeover lacks a value. This is no Exception, so that a node that calls the graph does not catch it."""

    def __init__(self, names: Iterable[str]) -> None:
        super().__init__(
            f"the run has lost its process, and with it the untracked values {', '.join(sorted(names))}; "
            "send new input, or run without input to continue without them"
        )


def _is_number(value: object) -> bool:
    return value is None or type(value) in (bool, float) or (type(value) is int and abs(value) < MAX_COUNT)


def _is_counter(value: object) -> bool:
    if type(value) is dict:
        return all(type(key) is str and _is_number(item) for key, item in value.items())
    return _is_number(value)


class Untracked:
    """The marks of one attempt of a run."""

    def __init__(self, run_id: str, attempt: int) -> None:
        self._run_id, self._attempt = run_id, attempt
        self._unsaved: dict[int, tuple[Json, Json]] = {}  # the metadata and the mark of each checkpoint, by the metadata's id

    def follow(self, steps: Steps) -> None:
        """Mark the checkpoints and the tasks of a graph."""

        @contextlib.contextmanager
        def mark_checkpoint(metadata: Json) -> Iterator[None]:
            sends = steps.values([TASKS]).get(TASKS, ())
            if mark := self._mark(steps, [*steps.values(steps.untracked).items(), *((TASKS, send) for send in sends)]):
                self._unsaved[id(metadata)] = metadata, mark
            yield

        def mark_task(_: str, writes: Writes) -> Writes:
            counts_as_finished = any(name not in WRITES_IDX_MAP and name not in steps.untracked for name, _ in writes)
            return [*writes, (NO_WRITES, mark)] if counts_as_finished and (mark := self._mark(steps, writes)) else writes

        if steps.untracked:
            steps.on_checkpoint(mark_checkpoint)
            steps.on_writes(mark_task)

    def marked(self, checkpoint: Any, metadata: object) -> Any:
        """Return a checkpoint with its mark, if it has one."""
        found = self._unsaved.pop(id(metadata), None)
        return {**checkpoint, MARK: found[1]} if found else checkpoint

    def restore(self, steps: Steps, saved: CheckpointTuple) -> CheckpointTuple:
        """Prepare a graph to continue from a checkpoint, and return that checkpoint with the untracked writes of its tasks."""
        own = self._if_inherited(dict(saved.checkpoint).get(MARK))
        writes, lost = list(saved.pending_writes or ()), set(own.get("lost", ()))
        for task_id, channel, value in saved.pending_writes or ():
            if channel == NO_WRITES and (mark := self._if_inherited(value)):
                writes += [(task_id, name, counter) for name, counter in mark["counters"].items() if name in steps.untracked]
                lost.update(mark["lost"])

        def prepare() -> None:
            if missing := (lost & steps.untracked) - UNTRACKED_CACHES:
                raise UntrackedValueLost(missing)
            steps.set_values(own.get("counters", {}))

        if own or lost:
            steps.on_continue(saved.checkpoint["id"], prepare)
        return saved._replace(pending_writes=writes)

    def _mark(self, steps: Steps, writes: Writes) -> Json | None:
        values = {name: value for name, value in writes if name in steps.untracked}
        counters = {name: copy.copy(value) for name, value in values.items() if _is_counter(value)}
        arguments = [value.arg for name, value in writes if name == TASKS and isinstance(value, Send)]
        sent = {name for each in arguments if isinstance(each, dict) for name in steps.untracked.intersection(each)}
        if not values and not sent:
            return None
        lost = sorted(sent | (values.keys() - counters.keys()))
        return {"run_id": self._run_id, "attempt": self._attempt, "counters": counters, "lost": lost}

    def _if_inherited(self, mark: Any) -> Json:
        """Return a mark if an earlier attempt of this run has saved it, or else an empty dict."""
        return mark if mark and mark["run_id"] == self._run_id and mark["attempt"] != self._attempt else {}

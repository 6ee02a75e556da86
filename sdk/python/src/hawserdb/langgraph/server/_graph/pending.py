# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Derives the pending work of a checkpoint without its graph.

LangGraph asks the graph for the next tasks, so a graph without a pending node reports no work. The
channels that start the nodes of a ``StateGraph`` contain the names of those nodes.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from langgraph.checkpoint.base import Checkpoint
from langgraph.checkpoint.serde.types import ERROR, INTERRUPT, RESUME, TASKS
from langgraph.constants import END, START
from langgraph.types import Interrupt, Send

from ...compat import ERROR_PREFIX, NULL_TASK
from ..compat import (
    BRANCH,
    DEFAULT_HANDLER,
    HANDLER,
    JOIN,
    OWN_HANDLER,
    PULL,
    PUSH,
    interrupt_id,
    task_id_of,
    task_path_str,
)

DECODED = (ERROR, INTERRUPT, RESUME, TASKS)  # the writes whose values this module needs
# Finds the node in the path of its own task, or in the path of a @task function that it has called.
NODE_IN_PATH = re.compile(rf"(?:~{PUSH}, )*~{PULL}, ([^,]+)")


class SavedWrite(NamedTuple):
    """A pending write. ``value`` is None unless the channel is in ``DECODED``."""

    task_id: str
    path: str
    channel: str
    value: Any


@dataclass
class TaskProgress:
    """The saved outcome of a task."""

    is_finished: bool = False
    error: Any = None
    interrupts: tuple[Interrupt, ...] = ()
    """The task's last questions, including those of its subgraphs. They can have answers."""
    answers: int = 0
    """The number of answers that the task itself has saved."""


@dataclass(frozen=True)
class PendingTask:
    """A task of the step that follows a checkpoint."""

    id: str
    name: str
    path: tuple[str | int, ...]
    namespace: str
    """The namespace of the task's questions, and of its first subgraph."""
    progress: TaskProgress
    saved_ids: frozenset[str]
    """The ids under which the task has saved writes. An id depends on the joins into the node."""

    def question_id(self, answers: int) -> str:
        """Return the id of the question that the task itself asks after a number of answers."""
        return interrupt_id(self.namespace, answers)


def is_trigger(channel: str) -> bool:
    """Report whether a channel starts a node of a ``StateGraph``."""
    return channel.startswith((BRANCH, JOIN))


def node_of(trigger: str) -> str:
    """Return the name of the node that a channel starts. Such a name contains no colon."""
    return trigger.rpartition(":")[2]


def sources_of(join: str) -> list[str]:
    """Return the names of the nodes for which a join waits."""
    return join.split(":")[1].split("+")


class PendingStep:
    """The work after a checkpoint, which needs only the values of triggers, START and TASKS."""

    def __init__(
        self,
        namespace: str,
        checkpoint: Checkpoint,
        metadata: Mapping[str, Any],
        writes: Sequence[SavedWrite],
    ) -> None:
        self.namespace = namespace
        self.checkpoint = checkpoint
        self.metadata = metadata
        self.writes = writes
        self.progress = _progress_of(writes)
        """The progress by task id. It includes the calls of ``@task`` functions."""
        self.triggers = dict(_triggers_of(checkpoint))
        """The channels that will start a node, and whether they do so in this step."""
        ids_by_path: dict[str, set[str]] = {}
        for write in self.writes:
            ids_by_path.setdefault(write.path, set()).add(write.task_id)
        self.tasks = [
            self._task(name, path, ids_by_path.get(task_path_str(path), set()))
            for name, path in self._paths()
        ]
        self.handlers = [handler for task in self.tasks for handler in self._asking_handler(task)]
        """The tasks of the error handlers that have asked a question, and have no result."""

    @property
    def unfinished(self) -> list[PendingTask]:
        """The tasks without a result, including ``handlers``."""
        return [task for task in (*self.tasks, *self.handlers) if not task.progress.is_finished]

    def _task_id(self, below: str, name: str, *causes: str) -> str:
        step = str(self.metadata.get("step", -1) + 1)
        return task_id_of(self.checkpoint["id"], below, step, name, *causes)

    def _asking_handler(self, failed: PendingTask) -> Iterator[PendingTask]:
        if failed.progress.error is None or failed.progress.is_finished:
            return
        path = (*failed.path, HANDLER, False)
        for name in (OWN_HANDLER + failed.name, DEFAULT_HANDLER):
            below = f"{failed.namespace}|{name}"
            task_id = self._task_id(below, name, PUSH, HANDLER, failed.id)
            progress = self.progress.get(task_id)
            if progress and progress.interrupts and not progress.is_finished:
                namespace = f"{below}:{task_id}"
                yield PendingTask(task_id, name, path, namespace, progress, frozenset([task_id]))

    def _paths(self) -> Iterator[tuple[str, tuple[str | int, ...]]]:
        values = self.checkpoint["channel_values"]
        for index, send in enumerate(values.get(TASKS) or ()):
            if isinstance(send, Send) and send.node != END:
                yield send.node, (PUSH, index, False)
        names = {node_of(trigger) for trigger, is_ready in self.triggers.items() if is_ready}
        if START in values:  # only its writes name the node of an @entrypoint
            matches = (NODE_IN_PATH.match(write.path) for write in self.writes)
            names |= {match[1] for match in matches if match} - {START}
        for name in sorted(names):
            yield name, (PULL, name)

    def _task(self, name: str, path: tuple[str | int, ...], saved_ids: set[str]) -> PendingTask:
        below = f"{self.namespace}|{name}" if self.namespace else name
        causes = [str(path[1])]
        if path[0] == PULL:
            triggers = filter(is_trigger, self.checkpoint["channel_versions"])
            causes = sorted({BRANCH + name, *(each for each in triggers if node_of(each) == name)})
        task_id = self._task_id(below, name, str(path[0]), *causes)
        if saved_ids and task_id not in saved_ids:  # a checkpoint omits a join without a write
            task_id = min(saved_ids)
        progress = self.progress.get(task_id, TaskProgress())
        return PendingTask(
            task_id, name, path, f"{below}:{task_id}", progress, frozenset(saved_ids)
        )


def _progress_of(writes: Sequence[SavedWrite]) -> dict[str, TaskProgress]:
    found: dict[str, TaskProgress] = {}
    for task_id, _, channel, value in writes:
        if task_id == NULL_TASK:
            continue
        progress = found.setdefault(task_id, TaskProgress())
        if channel == INTERRUPT:
            progress.interrupts = tuple(value) if isinstance(value, Sequence) else (value,)
        elif channel == RESUME:
            progress.answers = len(value) if isinstance(value, list) else 1
        elif channel == ERROR:
            progress.error = value
        elif not channel.startswith(ERROR_PREFIX):
            progress.is_finished = True
    return found


def _triggers_of(checkpoint: Checkpoint) -> Iterator[tuple[str, bool]]:
    """Yield each channel that will start a node, and whether it does so in the next step.

    Old threads keep the channel of a removed node in all later checkpoints. A channel
    therefore does not count if it precedes the last input, or a step that would have cleared it.
    """
    versions: Any = checkpoint["channel_versions"]
    by_nodes = (each for name, each in checkpoint["versions_seen"].items() if name != INTERRUPT)
    seen = [version for each in by_nodes for version in each.values()]
    for channel, value in checkpoint["channel_values"].items():
        if not is_trigger(channel) or (START in versions and versions[channel] < versions[START]):
            continue
        content, is_due = value if is_deferred(value) else (value, True)
        if channel.startswith(JOIN):
            if content:
                arrived = "+".join(content).split("+")  # a name can contain the separator
                yield channel, is_due and sorted(arrived) == sorted(sources_of(channel))
        elif is_deferred(value) or all(version < versions[channel] for version in seen):
            yield channel, is_due


def is_deferred(value: object) -> bool:
    """Report whether a trigger's value is that of a deferred node: its content, and a flag."""
    return isinstance(value, (list, tuple)) and len(value) == 2 and isinstance(value[1], bool)

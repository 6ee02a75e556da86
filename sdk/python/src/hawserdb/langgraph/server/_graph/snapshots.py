# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Takes the tasks and the questions of a state from its checkpoint.

The graph that reads a state can differ from the graph that has saved it: after a deploy, or if a
factory builds a smaller graph for reads.
"""

from __future__ import annotations

from langgraph.types import PregelTask, StateSnapshot

from .pending import PendingStep, PendingTask
from .steps_saver import StepsSaver


def with_saved_tasks(saver: StepsSaver, state: StateSnapshot, *, is_newest: bool) -> StateSnapshot:
    """Return a state with the tasks that its graph lacks. This blocks.

    A newest state also loses its closed questions.
    """
    where = state.config["configurable"]
    if not where.get("checkpoint_id"):
        return state
    step = saver.step_at(where["thread_id"], where.get("checkpoint_ns", ""), where["checkpoint_id"])
    if not step or not step.tasks:
        return state
    closed = saver.closed_questions(where["thread_id"], step) if is_newest else set()
    tasks = []
    for task in _all_tasks(state, step):
        inner = task.state
        if isinstance(inner, StateSnapshot):
            inner = with_saved_tasks(saver, inner, is_newest=is_newest)
        still_open = (each for each in task.interrupts if getattr(each, "id", "") not in closed)
        tasks.append(task._replace(interrupts=tuple(still_open), state=inner))
    known = {task.path for task in state.tasks} | {handler.path for handler in step.handlers}
    return state._replace(
        next=(*state.next, *(task.name for task in step.unfinished if task.path not in known)),
        tasks=tuple(tasks),
        interrupts=tuple(each for task in tasks for each in task.interrupts),
    )


def _all_tasks(state: StateSnapshot, step: PendingStep) -> list[PregelTask]:
    by_path = {task.path: task for task in state.tasks}
    for saved in step.tasks:
        known = by_path.get(saved.path)
        if not known or (saved.saved_ids and known.id not in saved.saved_ids):
            by_path[saved.path] = _task_of(saved)
    return [*by_path.values(), *map(_task_of, step.handlers)]


def _task_of(saved: PendingTask) -> PregelTask:
    progress = saved.progress
    if progress.is_finished:
        return PregelTask(saved.id, saved.name, saved.path, result={})
    return PregelTask(saved.id, saved.name, saved.path, progress.error, progress.interrupts)

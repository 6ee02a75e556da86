# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Passes a run's answers to the tasks that LangGraph cannot address by an interrupt's id.

It also notices an answer that no task uses.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from langgraph.checkpoint.base import PendingWrite
from langgraph.checkpoint.serde.types import ERROR, INTERRUPT, RESUME

from ...compat import NULL_TASK


class AnswerOffer(NamedTuple):
    """An answer for the tasks of a checkpoint.

    ``task_id`` is the task that must use the answer, or is empty.
    """

    checkpoint_id: str
    answer: object
    task_id: str = ""
    has_siblings: bool = False
    """Whether other tasks run in the same step, which must not receive the answer."""

    question: str = ""
    """The id under which the client knows the question."""
    is_for_subgraph: bool = False
    """Whether a subgraph without checkpoints has asked, so that the task itself has not."""

    def write(self) -> PendingWrite:
        """Return the pending write that contains the answer.

        Only a write of the null task also reaches subgraphs.
        """
        if self.has_siblings:
            return self.task_id, RESUME, [self.answer]
        return NULL_TASK, RESUME, self.answer

    def reaches(self, task_id: str, checkpoints: Collection[str]) -> bool:
        """Report whether the answer is for a task, given the checkpoints that enclose it."""
        if self.is_for_subgraph and task_id == self.task_id:
            return False
        return task_id == self.task_id if self.has_siblings else self.checkpoint_id in checkpoints


def ids_in(interrupts: object) -> set[str]:
    """Return the ids in the value of a write to the channel of interrupts."""
    items = interrupts if isinstance(interrupts, Sequence) else [interrupts]
    return {getattr(each, "id", "") for each in items}


@dataclass
class Delivery:
    """The answers of one attempt.

    Answers count by their questions. Their values can be equal, and nodes can edit them.
    """

    by_id: Mapping[str, object] = field(default_factory=dict)
    """The run's answers, by the id of their interrupt."""
    offers: list[AnswerOffer] = field(default_factory=list)
    """The answers that the saver passes to LangGraph as pending writes."""
    awaited: set[str] = field(default_factory=set)
    """The ids of the questions whose tasks must run in this attempt."""
    received: set[str] = field(default_factory=set)
    """The ids of the questions whose answers a task has received, also in an earlier attempt."""
    on_receipt: Callable[[], object] = lambda: None
    """Is called on the thread of a task that has added to ``received``."""
    _askers: dict[str, list[str]] = field(default_factory=dict)
    """The ids of the tasks with a question in the innermost graph that has started.

    A node precedes the ``@task`` functions that it calls.
    """

    def receive(self, question: str, task_id: str, checkpoints: Collection[str]) -> None:
        """Record that ``interrupt`` has returned an answer in a task.

        ``checkpoints`` has the ids of the checkpoints of the graphs that enclose the task.
        """
        offers = (offer for offer in self.offers if offer.reaches(task_id, checkpoints))
        questions = {question} if question in self.by_id else {offer.question for offer in offers}
        if not questions <= self.received:
            self.received.update(questions)
            self.on_receipt()

    def pending_writes(
        self, checkpoint_id: str, stored: Sequence[PendingWrite]
    ) -> list[PendingWrite]:
        """Return the writes with which a graph starts.

        A stored answer without an id would answer a later question too.
        """
        askers: dict[str, list[str]] = {}
        for task_id, channel, value in stored:
            if channel == INTERRUPT:
                for question in ids_in(value) & self.awaited:
                    askers.setdefault(question, []).append(task_id)
        self._askers |= askers
        kept = [write for write in stored if write[:2] != (NULL_TASK, RESUME)]
        return [
            *kept,
            *(offer.write() for offer in self.offers if offer.checkpoint_id == checkpoint_id),
        ]

    def is_ignored_by(
        self, task_id: str, writes: Sequence[tuple[str, Any]], next_id: Callable[[int], str | None]
    ) -> bool:
        """Report whether an ended task has not used its answer.

        ``next_id`` returns the id of its question after a number of answers.
        """
        if task_id == NULL_TASK:
            return False
        answers: list[object] = max(
            (value for channel, value in writes if channel == RESUME), key=len, default=[]
        )
        if any(channel == ERROR for channel, _ in writes):
            return False
        # A node can stop at the question of one function before another one has used its answer.
        is_finished = all(channel != INTERRUPT for channel, _ in writes)
        expected = [offer.question for offer in self.offers if offer.task_id == task_id]
        expected += [
            question
            for question, askers in self._askers.copy().items()
            if task_id == askers[-1] or (is_finished and task_id in askers)
        ]
        unasked = self.by_id.keys() & {next_id(len(answers))}
        is_ignored = not self.received.issuperset([*expected, *unasked])
        asked = (ids_in(value) for channel, value in writes if channel == INTERRUPT)
        return is_ignored or any(not ids.isdisjoint(self.by_id) for ids in asked)

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Passes a run's answers to the tasks that LangGraph cannot address by an interrupt's id.

It also notices an answer that no task uses.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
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

    def write(self) -> PendingWrite:
        """Return the pending write that contains the answer.

        Only a write of the null task also reaches subgraphs.
        """
        if self.has_siblings:
            return self.task_id, RESUME, [self.answer]
        return NULL_TASK, RESUME, self.answer


def _ids_in(interrupts: object) -> set[str]:
    items = interrupts if isinstance(interrupts, Sequence) else [interrupts]
    return {getattr(each, "id", "") for each in items}


@dataclass
class Delivery:
    """The answers of one attempt.

    Only evidence sets ``is_unused``, because some tasks use an answer without saving it.
    """

    by_id: Mapping[str, object] = field(default_factory=dict)
    """The run's answers, by the id of their interrupt."""
    offers: list[AnswerOffer] = field(default_factory=list)
    """The answers that the saver passes to LangGraph as pending writes."""
    awaited: set[str] = field(default_factory=set)
    """The ids of the questions whose tasks must run in this attempt."""
    is_unused: bool = False
    """Whether a task has ended without using its answer."""
    _askers: dict[str, str] = field(default_factory=dict)
    """The id of the innermost task that has started, by the id of its question."""
    _used: list[object] = field(default_factory=list)
    """The last answer that each ended task has saved."""

    def pending_writes(
        self, checkpoint_id: str, stored: Sequence[PendingWrite]
    ) -> list[PendingWrite]:
        """Return the writes with which a graph starts.

        A stored answer without an id would answer a later question too.
        """
        for task_id, channel, value in stored:
            if channel == INTERRUPT:
                self._askers.update(dict.fromkeys(_ids_in(value) & self.awaited, task_id))
        kept = [write for write in stored if write[:2] != (NULL_TASK, RESUME)]
        return [
            *kept,
            *(offer.write() for offer in self.offers if offer.checkpoint_id == checkpoint_id),
        ]

    def on_writes(
        self, task_id: str, writes: Sequence[tuple[str, Any]], next_id: Callable[[int], str | None]
    ) -> None:
        """Examine the outcome of a task.

        ``next_id`` returns the id of its question after a number of answers.
        """
        if task_id == NULL_TASK:
            return
        answers: list[object] = max(
            (value for channel, value in writes if channel == RESUME), key=len, default=[]
        )
        self._used += answers[-1:]
        if any(channel == ERROR for channel, _ in writes):
            return
        expected = [offer.answer for offer in self.offers if offer.task_id == task_id]
        expected += [
            self.by_id[question]
            for question in self.awaited
            if self._askers.get(question) == task_id
        ]
        still_open = {next_id(len(answers))}.union(
            *(_ids_in(value) for channel, value in writes if channel == INTERRUPT)
        )
        is_ignored = any(answer not in self._used for answer in expected)
        is_asked_again = not still_open.isdisjoint(self.by_id)
        if is_ignored or is_asked_again:
            self.is_unused = True

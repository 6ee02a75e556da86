# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the pending steps and the closed questions of a thread, without its graph."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Sequence

from langgraph.checkpoint.serde.types import INTERRUPT, TASKS
from langgraph.constants import START

from ..._checkpoints.decode import decode_checkpoint, decode_value
from ...place import Place
from ...record import Record
from ...saver import HawserSaver
from .delivery import AnswerOffer, ids_in
from .pending import DECODED, PendingStep, SavedWrite, is_trigger


class StepsSaver(HawserSaver):
    """A saver that describes the work after its checkpoints. The methods block."""

    def step_at(
        self, thread_id: str, namespace: str = "", checkpoint_id: str | None = None
    ) -> PendingStep | None:
        """Return the step after a checkpoint, by default the newest one.

        This sends no request for a named checkpoint that the process has just read or saved.
        """
        log = self._log(Place(thread_id, namespace))
        record = (log.find(checkpoint_id) if checkpoint_id else None) or log.read(checkpoint_id)
        return self._step(namespace, record) if record and record.checkpoint else None

    def steps_through_edits(
        self, thread_id: str, namespace: str, checkpoint_id: str | None
    ) -> Sequence[PendingStep]:
        """Return the steps of a checkpoint and its ancestors, up to the first that is no edit."""
        log = self._log(Place(thread_id, namespace))
        record = log.find(checkpoint_id) if checkpoint_id else log.read(None)
        steps = []
        while record and record.checkpoint:
            steps.append(self._step(namespace, record))
            if steps[-1].metadata.get("source") not in ("update", "fork"):
                break
            record = log.find(record.parent)
        return steps

    def _step(self, namespace: str, record: Record) -> PendingStep:
        needed = {
            name: value
            for name, value in record.channels.items()
            if is_trigger(name) or name in (START, TASKS)
        }
        checkpoint = decode_checkpoint(self.serde, dataclasses.replace(record, channels=needed))
        writes = []
        for write in record.writes:
            value = decode_value(self.serde, write.value) if write.channel in DECODED else None
            writes.append(SavedWrite(write.task, write.path, write.channel, value))
        return PendingStep(namespace, checkpoint, decode_value(self.serde, record.metadata), writes)

    def closed_questions(self, thread_id: str, step: PendingStep) -> set[str]:
        """Return the ids of the questions of unfinished tasks that can receive no answer.

        A task keeps its last question until it ends, although the task or one of its subgraphs has
        saved the answer. LangGraph would continue with that answer, and ignore another one.
        """
        shown = {key for task in step.unfinished for key in ids_in(task.progress.interrupts)}
        closed = _answered_in(step)
        unknown = shown - closed - _open(step)
        inner = list(self._subgraph_steps(thread_id, step)) if unknown else []
        for each in inner:
            closed |= _answered_in(each)
            unknown -= _open(each)
        for each in inner:
            if unknown - closed and not _is_fresh_edit(each):
                closed |= unknown & self._earlier_questions(thread_id, each, step.checkpoint["id"])
        return closed & shown

    def unsaved_offers(self, thread_id: str, questions: set[str]) -> list[AnswerOffer]:
        """Return offers without answers for the questions of subgraphs that save no checkpoints.

        Such a subgraph asks under a new id each time. Only an answer without an id reaches it, so
        no other question may be open in its step.
        """
        root = self.step_at(thread_id)
        if not root or questions <= _open(root):
            return []
        innermost: dict[str, PendingStep] = {}
        steps = [root, *self._subgraph_steps(thread_id, root)]
        for step in sorted(steps, key=lambda each: len(each.metadata.get("parents", ()))):
            innermost |= dict.fromkeys(questions.intersection(_asked(step)), step)
        return [
            AnswerOffer(
                step.checkpoint["id"], None, task.id, question=question, is_for_subgraph=True
            )
            for question, step in innermost.items()
            if _asked(step) == [question] and len(step.unfinished) == 1
            for task in step.unfinished
            if question not in map(task.question_id, range(task.progress.answers + 1))
        ]

    def _subgraph_steps(self, thread_id: str, since: PendingStep) -> Iterator[PendingStep]:
        """Yield the newest step of each subgraph that has saved a checkpoint after another one."""
        root = self.agent(thread_id).name
        for agent in self.hawser.agents(root):
            labels = agent.version.labels if agent.version else {}
            if agent.name != root and labels.get("checkpoint", "") > since.checkpoint["id"]:
                log = self._logs[agent.name]
                if record := log.read(None):
                    yield self._step(log.place.ns, record)

    def _earlier_questions(self, thread_id: str, newest: PendingStep, since: str) -> set[str]:
        """Return the ids of the questions that a subgraph has passed since a checkpoint."""
        found: set[str] = set()
        where = {"thread_id": thread_id, "checkpoint_ns": newest.namespace}
        for saved in self.list({"configurable": where}):
            if saved.config["configurable"]["checkpoint_id"] < since:
                break
            for _, channel, value in saved.pending_writes or ():
                if channel == INTERRUPT:
                    found |= ids_in(value)
        return found.difference(*(ids_in(each.interrupts) for each in newest.progress.values()))


def _asked(step: PendingStep) -> list[str]:
    """Return the id of each question of a step, once for each unfinished task that shows it."""
    unfinished = (each for each in step.progress.values() if not each.is_finished)
    return [key for each in unfinished for key in ids_in(each.interrupts)]


def _open(step: PendingStep) -> set[str]:
    """Return the ids of the questions that the tasks of a step would ask next themselves."""
    return {task.question_id(task.progress.answers) for task in step.unfinished}


def _answered_in(step: PendingStep) -> set[str]:
    """Return the ids of the questions after which a task of a step has finished or failed."""
    finished = (each for each in step.progress.values() if each.is_finished)
    found = {key for each in finished for key in ids_in(each.interrupts)}
    for task in step.unfinished:
        if task.progress.error is not None:
            found.update(map(task.question_id, range(task.progress.answers)))
    return found


def _is_fresh_edit(step: PendingStep) -> bool:
    """Report whether a subgraph was edited, and still accepts the answer to its last question."""
    has_continued = any(each.is_finished or each.answers for each in step.progress.values())
    return step.metadata.get("source") == "update" and not has_continued

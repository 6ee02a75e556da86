# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Writes a workflow's questions to people, and their answers, into the run's output stream.

Each such *announcement* is written under its own step key. If it is written again after a crash,
the server therefore discards the first copy. RunState.announced records, for each question, the
last announcement that the server has confirmed.
"""

from __future__ import annotations

import contextlib
from typing import Any

from ..._base.errors import Invalid, TooLarge
from ..._engine.journal import is_answered, name_of_question
from ..._store.stream_writer import Output, encode_chunk
from .._journal.journal import ANNOUNCED
from .execution import Execution
from .stream import stream_of

UNCONFIRMED, QUESTION, ANSWER = "unconfirmed", "question", "answer"
# If the full announcement of a question cannot be streamed, a short version is sent instead, with
# the question's text cut to this number of characters.
MAX_TEXT = 4000


def check_data(execution: Execution, question: str, data: Any) -> None:
    """Raise an error if the stream could not carry the data of a new question.

    The run stores no data, so a reader could not get it elsewhere.
    """
    journal = execution.journal
    if data is None or not journal.streams_questions or question in journal.questions:
        return
    try:
        _encode_short(QUESTION, question, data=data)
    except (Invalid, TooLarge) as error:
        raise type(error)(
            f"run {execution.id!r} cannot stream the data of a question, so it has not asked; "
            f"pass a smaller JSON value, such as a reference ({error.detail})"
        ) from None


def reached(execution: Execution, question: str, data: Any, choices: list[Any]) -> None:
    """Prepare the stream event that announces a question which the workflow has just asked.

    If the question is already answered, queue the events for the question and the answer now, so
    that they precede the output of the next step.
    """
    journal, question_id = execution.journal, _id_of(question)
    with journal.changing:
        if _progress(execution, question_id) == UNCONFIRMED:
            execution.output.unannounced[question_id] = _encode(
                QUESTION, question, choices=choices, data=data
            )
        if is_answered(journal, question):
            _announce(execution, question)


def settle(execution: Execution) -> None:
    """Queue the remaining announcements at the end of an execution, and retract obsolete ones."""
    journal = execution.journal
    if not (execution.output.unannounced or ANNOUNCED in journal.about):
        return
    questions = {_id_of(question): question for question in journal.questions}

    def is_withdrawn(question_id: str) -> bool:
        if question_id not in questions:
            return True
        # A process may have announced this question and then crashed. If the question has been
        # answered and the current code did not ask it, that announcement is obsolete.
        is_unconfirmed = _progress(execution, question_id) == UNCONFIRMED
        return is_unconfirmed and is_answered(journal, questions[question_id])

    withdrawn = set(filter(is_withdrawn, journal.about.get(ANNOUNCED, {})))
    if changed := sorted(withdrawn | execution.output.unannounced.keys()):
        for question_id in changed:
            journal.note_announced(question_id, UNCONFIRMED)
        journal.save()  # store the questions first, because a reader may answer one at once
    stream = stream_of(journal)
    with journal.changing:
        for question_id in withdrawn:
            Output(stream.writer, f"({ANSWER} {question_id})").reset()
            output = Output(stream.writer, f"({QUESTION} {question_id})")
            output.reset()
            stream.announcing.append((output, question_id, ""))
        for question in questions.values():
            _announce(execution, question)


def _id_of(question: str) -> str:
    return name_of_question(question).removeprefix("? ")


def _progress(execution: Execution, question_id: str) -> str:
    """Return the type of the last stored or queued announcement of a question."""
    journal = execution.journal
    queued = [kind for _, other, kind in stream_of(journal).announcing if other == question_id]
    if queued:
        return queued[-1]
    return journal.about.get(ANNOUNCED, {}).get(question_id, UNCONFIRMED)


def _announce(execution: Execution, question: str) -> None:
    """Queue the stream events for a question and its answer, unless they are queued or stored.

    Call this function with the journal's lock held.
    """
    journal, question_id, stream = execution.journal, _id_of(question), stream_of(execution.journal)

    def queue(kind: str, chunk: bytes) -> None:
        output = Output(stream.writer, f"({kind} {question_id})")
        output.add(chunk)
        stream.announcing.append((output, question_id, kind))

    if chunk := execution.output.unannounced.pop(question_id, None):
        queue(QUESTION, chunk)
    if is_answered(journal, question) and _progress(execution, question_id) == QUESTION:
        answer = journal.questions[question]["answer"]
        queue(ANSWER, _encode(ANSWER, question, answer=answer))


def _encode(kind: str, question: str, **fields: Any) -> bytes:
    """Encode a stream event for a question or answer, or else a shorter one that says so.

    A model or a person supplies the values, so they must not fail the run. Its status has the whole
    question with its choices.
    """
    with contextlib.suppress(Invalid, TooLarge):
        return encode_chunk({"type": kind, "id": _id_of(question), "question": question, **fields})
    if fields.get("data") is not None:
        with contextlib.suppress(Invalid, TooLarge):
            return _encode_short(kind, question, data=fields["data"])
    return _encode_short(kind, question)


def _encode_short(kind: str, question: str, **fields: Any) -> bytes:
    head = {"type": kind, "id": _id_of(question), "question": question[:MAX_TEXT]}
    return encode_chunk({**head, **fields, "incomplete": True})

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decides which question an answer belongs to.

Only the questions of a thread's newest state can be answered.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any

from langchain_core.messages import BaseMessage, convert_to_messages
from langgraph.types import PregelTask, StateSnapshot
from starlette.exceptions import HTTPException

from .._common.wire import Json, listed
from .._graph.delivery import AnswerOffer, Delivery
from .._graph.saver import SavedAnswers, ServerSaver, is_by_id
from .._schema.run import RunCommand, RunRequest, is_answer
from .._schema.thread import EntryNotes, StoredThread
from ..compat import subgraph_of
from .state import BREAKPOINT, StateReader, checkpoint_id_of, questions

MAX_EDITS = 100  # consecutive edits of a subgraph's state through which an answer still arrives


class UnusedAnswer(Exception):
    """No question has received the answer of a run."""


def answers_by_id(command: RunCommand) -> Json:
    """Return the answers of a command that names interrupts, or an empty dict."""
    return command["resume"] if is_by_id(command.get("resume")) else {}


def _ids(state: StateSnapshot) -> list[str]:
    return [each.id for each in questions(state)]


async def _moved_subgraph(
    reader: StateReader, graph: Any, state: StateSnapshot, question: str
) -> StateSnapshot | None:
    """Return the state of a subgraph that has left the question which its parent still shows.

    Such a subgraph has been edited, or has continued.
    """
    task = _task_with(state, question)
    subgraph = subgraph_of(graph, task.name)[0] if task else None
    if not task or not task.state or not subgraph:
        return None
    inner = await reader.state(task.state)
    if question in _ids(inner):
        return await _moved_subgraph(reader, subgraph, inner, question)
    is_this_call = checkpoint_id_of(state) in (inner.metadata or {}).get("parents", {}).values()
    has_stopped = bool(inner.next) and not any(
        each.error or each.interrupts for each in inner.tasks
    )
    return inner if is_this_call and (_is_edit(inner) or has_stopped) else None


def _task_with(state: StateSnapshot, question: str) -> PregelTask | None:
    return next(
        (task for task in state.tasks if any(each.id == question for each in task.interrupts)), None
    )


def _is_edit(state: StateSnapshot) -> bool:
    return (state.metadata or {}).get("source") == "update"


async def _state_before_edits(
    reader: StateReader, state: StateSnapshot, question: str
) -> StateSnapshot | None:
    """Return the state in which a question was open when the edits of a state began."""
    for _ in range(MAX_EDITS):
        if not _is_edit(state) or not state.parent_config:
            break
        state = await reader.state(state.parent_config)
        if _task_with(state, question):
            return state
    return None


async def _saved_answers(reader: StateReader, checkpoint_id: str) -> Sequence[SavedAnswers]:
    saver: ServerSaver = reader.graph.checkpointer
    return await asyncio.to_thread(saver.answers_since, reader.thread_id, checkpoint_id)


async def _offers(
    reader: StateReader, before: StateSnapshot, edited: StateSnapshot, asker: PregelTask
) -> list[AnswerOffer]:
    """Return the offers for the task that replaces ``asker`` after an edit.

    That task begins again, so only its first question can receive the answer.
    """
    below = f"{before.config['configurable']['checkpoint_ns']}|{asker.name}"
    subgraphs = (f"{below}:{asker.id}|", f"{below}|")
    for saved in await _saved_answers(reader, checkpoint_id_of(before)):
        is_within_asker = f"{saved.namespace}|".startswith(subgraphs)
        if saved.task_id == asker.id or is_within_asker:  # this is not its first question
            return []
    tasks = [task for task in edited.tasks if task.path == asker.path]
    return [
        AnswerOffer(checkpoint_id_of(edited), None, task.id, len(edited.tasks) > 1)
        for task in tasks
    ]


async def open_questions(
    reader: StateReader, state: StateSnapshot
) -> dict[str, list[AnswerOffer] | None]:
    """Return the ids of the open questions in the newest state.

    The value is None if LangGraph delivers an answer by that id. An edit of a subgraph gives the
    asking task a new id. The value then has an offer without an answer for that task, or is empty
    if no task would ask that question next.
    """
    found: dict[str, list[AnswerOffer] | None] = {}
    for question in _ids(state):
        inner = await _moved_subgraph(reader, reader.graph, state, question)
        if not inner:
            found[question] = None
            continue
        before = await _state_before_edits(reader, inner, question)
        asker = _task_with(before, question) if before else None
        if before and asker:
            found[question] = await _offers(reader, before, inner, asker)
        elif not inner.next:  # the node has asked after its subgraph had ended
            found[question] = None
    return found


def drop_repeated_input(request: RunRequest, state: StateSnapshot) -> None:
    """Remove the input beside an answer, in which CopilotKit repeats the state.

    Raise 422 if it ends with a new user message.
    """
    given = request.pop("input", None)
    has_messages = isinstance(state.values, dict) and "messages" in state.values
    if not isinstance(given, dict) or not has_messages:
        return
    known = _messages(state.values["messages"])
    for last in _messages(listed(given.get("messages"))[-1:]):
        if last.type == "human" and not any(_is_same_message(last, each) for each in known):
            raise HTTPException(
                422,
                "an answer ignores input, which has a new message; "
                "put that message into command.update",
            )


def _is_same_message(a: BaseMessage, b: BaseMessage) -> bool:
    return a.text == b.text or (bool(a.id) and a.id == b.id)


def _messages(value: object) -> list[BaseMessage]:
    """Return the messages in a value of a state, or an empty list if it has another form."""
    try:
        return convert_to_messages(listed(value))
    except ValueError, TypeError, KeyError, NotImplementedError:
        return []


def bind(
    request: RunRequest, thread: StoredThread, state: StateSnapshot, ids: list[str]
) -> list[str]:
    """Address the answer of a request to the open questions in ``ids``.

    Return the ids of the answered questions, or ``BREAKPOINT`` if the answer passes a breakpoint.
    """
    command, named = request["command"], request["checkpoint"].get("checkpoint_id")
    if given := answers_by_id(command):
        ids = [key for key in ids if key in given]
        required = len(given) if request.get("strict_resume") else 1
        if len(ids) < required:
            raise HTTPException(
                409,
                f"the interrupt is unknown or already has an answer; {_advice(thread)}",
            )
        # Drop the answers to closed questions. LangGraph would give such an answer to the node's
        # next question.
        command["resume"] = {key: given[key] for key in ids}
    elif named and named != checkpoint_id_of(state):
        raise HTTPException(
            409,
            "the answer is for an earlier checkpoint; "
            "to be asked again, run from there without input",
        )
    elif len(ids) > 1:
        raise HTTPException(
            422,
            "the thread has several interrupts, so command.resume must map their ids to answers",
        )
    elif ids:
        command["resume"] = {ids[0]: command["resume"]}
    elif not _waits_at_breakpoint(thread, state):
        raise HTTPException(409, f"the thread does not wait for an answer; {_advice(thread)}")
    if used_questions(thread, state).intersection(ids):
        raise HTTPException(
            409,
            "the interrupt has an answer whose run has failed; "
            "retry it without input, or send new input",
        )
    request["checkpoint"] = {}
    return ids or [BREAKPOINT]


def _advice(thread: StoredThread) -> str:
    """Return the remedy for a refused answer."""
    if not thread.get("answered") or thread["open"]:
        return "read the thread's state again"
    if "ignored_answer" in thread:
        return "its last run has not finished, so send new input"
    return "its last run has not finished, so retry it without input, or send new input"


def passes_breakpoint(request: RunRequest) -> bool:
    """Report whether a request continues from its checkpoint.

    LangGraph then passes a breakpoint at that checkpoint.
    """
    if request["command"]:
        return not request["command"].get("goto")
    return request.get("input") is None


async def returns_to_breakpoint(
    saver: ServerSaver, thread: StoredThread, request: RunRequest
) -> bool:
    """Report whether a request continues from an earlier breakpoint, or from an edit of one."""
    named = request["checkpoint"].get("checkpoint_id")
    breakpoints = thread.get("breakpoints", [])
    if not named or not breakpoints:
        return False
    if is_answer(request["command"]) or not passes_breakpoint(request):
        return False
    where = {"thread_id": thread["thread_id"]}
    newest = await saver.aget_tuple({"configurable": where})
    if not newest or newest.checkpoint["id"] == named:
        return False
    for _ in range(MAX_EDITS):
        if named in breakpoints:
            return True
        saved = await saver.aget_tuple({"configurable": {**where, "checkpoint_id": named}})
        if not saved or saved.metadata.get("source") != "update" or not saved.parent_config:
            break
        named = saved.parent_config["configurable"]["checkpoint_id"]
    return False


async def passes_ignored_answer(
    saver: ServerSaver, thread: StoredThread, request: RunRequest
) -> bool:
    """Report whether a request would run the nodes that were stopped after an ignored answer.

    If the questions are still open, a request may answer them again. An edit does not end the stop,
    because frontends edit states for unrelated reasons.
    """
    ignored, command = thread.get("ignored_answer"), request["command"]
    is_new_input = not command and request.get("input") is not None
    if not ignored or is_new_input or answers_by_id(command).keys() >= set(ignored["questions"]):
        return False
    thread_id = thread["thread_id"]
    newest = await asyncio.to_thread(saver.step_at, thread_id)
    if not newest or not newest.tasks:
        return False
    for start in {None, request["checkpoint"].get("checkpoint_id")}:
        steps = await asyncio.to_thread(saver.steps_through_edits, thread_id, "", start)
        if all(step.checkpoint["id"] != ignored["checkpoint_id"] for step in steps):
            return False
    return True


def _waits_at_breakpoint(thread: StoredThread, state: StateSnapshot) -> bool:
    """Report whether a thread without an open question accepts an answer."""
    # After a failed answer, a second one would repeat it, unless the state was edited in between.
    has_failed_answer = any(key != BREAKPOINT for key in thread.get("answered", ()))
    if has_failed_answer and not _is_edit(state):
        return False
    return thread["status"] == "interrupted" and bool(state.next)


def used_questions(thread: StoredThread, state: StateSnapshot) -> set[str]:
    """Return the questions whose nodes have failed after an answer.

    LangGraph keeps that answer, and would ignore another.
    """
    of_failed_tasks = {each.id for task in state.tasks if task.error for each in task.interrupts}
    return of_failed_tasks.intersection(thread.get("answered", ()))


async def count_answers(reader: StateReader) -> int:
    """Return the number of answers that the tasks of the pending step have saved."""
    saved = await _saved_answers(reader, checkpoint_id_of(await reader.state()))
    return sum(len(each.answers) for each in saved)


async def plan_delivery(
    reader: StateReader, command: RunCommand, entry: EntryNotes, *, continues: bool
) -> Delivery:
    """Return the delivery of a run's answers.

    Raise UnusedAnswer if their questions have closed while the run was waiting.
    """
    state = await reader.state()
    by_id = answers_by_id(command)
    found = await open_questions(reader, state)
    delivery = Delivery(by_id)
    if not continues:  # otherwise an earlier attempt may have delivered the answers
        is_at_breakpoint = bool(state.next) and not found
        is_awaited = by_id.keys() <= found.keys() if by_id else is_at_breakpoint
        if not is_awaited:
            raise UnusedAnswer(
                "the question was closed before the run began; read the thread's state again"
            )
    if any(found.get(question) == [] for question in by_id):
        raise UnusedAnswer(
            "after the edit of its subgraph, no node would ask this question next; "
            "run without input to continue, or send new input"
        )
    # LangGraph delivers these answers by their ids. Offers deliver the others.
    delivery.awaited = {key for key in by_id if key in found and found[key] is None}
    offers = [
        offer._replace(question=key)
        for key in by_id
        for offer in found.get(key) or ()
        if not continues or not await _was_taken(reader, offer)
    ]
    saver: ServerSaver = reader.graph.checkpointer
    if delivery.awaited:
        offers += await asyncio.to_thread(saver.unsaved_offers, reader.thread_id, delivery.awaited)
    delivery.offers = [offer._replace(answer=by_id[offer.question]) for offer in offers]
    if continues and not by_id:
        is_stored = await asyncio.to_thread(saver.has_answer_without_id, reader.thread_id)
        if is_stored and await count_answers(reader) <= entry.get("earlier_answers", 0):
            delivery.offers.append(AnswerOffer(checkpoint_id_of(state), command["resume"]))
    return delivery


async def _was_taken(reader: StateReader, offer: AnswerOffer) -> bool:
    """Report whether a task has saved the answer that was offered after an edit."""
    saved = await _saved_answers(reader, offer.checkpoint_id)
    return any(offer.reaches(each.task_id, each.checkpoints) for each in saved)

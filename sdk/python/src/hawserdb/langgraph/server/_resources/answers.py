# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decides which question an answer belongs to. Only the questions of a thread's newest state can be answered."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any

from langchain_core.messages import BaseMessage, convert_to_messages
from langgraph.types import PregelTask, StateSnapshot
from starlette.exceptions import HTTPException

from .._common.wire import Json, listed
from .._graph.delivery import Delivery, Offer
from .._graph.saver import SavedAnswers, ServerSaver, is_by_id
from ..compat import subgraph_of
from .state import BREAKPOINT, Reader, checkpoint_id_of, questions

MAX_EDITS = 100  # consecutive edits of a subgraph's state through which an answer still arrives


class UnusedAnswer(Exception):
    """No question has received the answer of a run."""


def answers_by_id(command: Json) -> Json:
    """Return the answers of a command that names interrupts, or an empty dict."""
    return command["resume"] if is_by_id(command.get("resume")) else {}


def _ids(state: StateSnapshot) -> list[str]:
    return [each.id for each in questions(state)]


async def _moved_subgraph(
    reader: Reader, graph: Any, state: StateSnapshot, question: str
) -> StateSnapshot | None:
    """Return the state of a subgraph that has been edited or has continued, although its parent still shows its question."""
    task = _task_with(state, question)
    subgraph = subgraph_of(graph, task.name)[0] if task else None
    if not task or not subgraph:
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
    reader: Reader, state: StateSnapshot, question: str
) -> StateSnapshot | None:
    """Return the state in which a question was open when the edits of a state began."""
    for _ in range(MAX_EDITS):
        if not _is_edit(state) or not state.parent_config:
            break
        state = await reader.state(state.parent_config)
        if _task_with(state, question):
            return state
    return None


async def _saved_answers(reader: Reader, checkpoint_id: str) -> Sequence[SavedAnswers]:
    saver: ServerSaver = reader.graph.checkpointer
    return await asyncio.to_thread(saver.answers_since, reader.thread_id, checkpoint_id)


async def _offers(
    reader: Reader, before: StateSnapshot, edited: StateSnapshot, asker: PregelTask
) -> list[Offer]:
    """Return the offers for the task that replaces ``asker``. That task begins again, so only its first question qualifies."""
    below = f"{before.config['configurable']['checkpoint_ns']}|{asker.name}"
    for saved in await _saved_answers(reader, checkpoint_id_of(before)):
        if saved.task_id == asker.id or f"{saved.namespace}|".startswith(
            (f"{below}:{asker.id}|", f"{below}|")
        ):
            return []
    tasks = [task for task in edited.tasks if task.path == asker.path]
    return [Offer(checkpoint_id_of(edited), None, task.id, len(edited.tasks) > 1) for task in tasks]


async def open_questions(reader: Reader, state: StateSnapshot) -> dict[str, list[Offer] | None]:
    """Return the ids of the open questions in the newest state.

    The value is None if LangGraph delivers an answer by that id. An edit of a subgraph gives the asking task a new id.
    The value then has an offer without an answer for that task, or is empty if no task would ask that question next.
    """
    found: dict[str, list[Offer] | None] = {}
    for question in _ids(state):
        if not (inner := await _moved_subgraph(reader, reader.graph, state, question)):
            found[question] = None
        elif (before := await _state_before_edits(reader, inner, question)) and (
            asker := _task_with(before, question)
        ):
            found[question] = await _offers(reader, before, inner, asker)
        elif not inner.next:  # the node has asked after its subgraph had ended
            found[question] = None
    return found


def drop_repeated_input(request: Json, state: StateSnapshot) -> None:
    """Remove the input beside an answer, in which CopilotKit repeats the state. Raise 422 if it ends with a new user message."""
    given = request.pop("input", None)
    if (
        not isinstance(given, dict)
        or not isinstance(state.values, dict)
        or "messages" not in state.values
    ):
        return
    known = _messages(state.values["messages"])
    for last in _messages(listed(given.get("messages"))[-1:]):
        if last.type == "human" and not any(
            last.text == each.text or (last.id and last.id == each.id) for each in known
        ):
            raise HTTPException(
                422,
                "an answer ignores input, which has a new message; put that message into command.update",
            )


def _messages(value: object) -> list[BaseMessage]:
    """Return the messages in a value of a state, or an empty list if the value has another form."""
    try:
        return convert_to_messages(listed(value))
    except (ValueError, TypeError, KeyError, NotImplementedError):
        return []


def bind(request: Json, thread: Json, state: StateSnapshot, ids: list[str]) -> list[str]:
    """Address the answer of a request to the open questions in ``ids``, and return the ids of the answered questions."""
    command, named = request["command"], request["checkpoint"].get("checkpoint_id")
    if given := answers_by_id(command):
        ids = [key for key in ids if key in given]
        if len(ids) < (len(given) if request.get("strict_resume") else 1):
            raise HTTPException(
                409,
                "the interrupt is unknown or already has an answer; read the thread's state again",
            )
        command["resume"] = {
            key: given[key] for key in ids
        }  # LangGraph would give a node's first answer to its next question
    elif named and named != checkpoint_id_of(state):
        raise HTTPException(
            409,
            "the answer is for an earlier checkpoint; to be asked again, run from there without input",
        )
    elif len(ids) > 1:
        raise HTTPException(
            422,
            "the thread has several interrupts, so command.resume must map their ids to answers",
        )
    elif ids:
        command["resume"] = {ids[0]: command["resume"]}
    elif (
        thread["status"] != "interrupted" or not state.next or _follows_failed_answer(thread, state)
    ):
        raise HTTPException(409, "the thread does not wait for an answer; read its state again")
    if used_questions(thread, state).intersection(ids):
        raise HTTPException(
            409,
            "the interrupt has an answer whose run has failed; retry it without input, or send new input",
        )
    request["checkpoint"] = {}
    return ids or [BREAKPOINT]


def passes_breakpoint(request: Json) -> bool:
    """Report whether a request continues from its checkpoint. LangGraph then passes a breakpoint at that checkpoint."""
    return (
        not request["command"].get("goto") if request["command"] else request.get("input") is None
    )


async def returns_to_breakpoint(saver: ServerSaver, thread: Json, request: Json) -> bool:
    """Report whether a request continues from an earlier checkpoint at which a run has stopped, or from an edit of it."""
    named, stops = request["checkpoint"].get("checkpoint_id"), thread.get("breakpoints", ())
    if not (named and stops and passes_breakpoint(request)) or "resume" in request["command"]:
        return False
    where = {"thread_id": thread["thread_id"]}
    newest = await saver.aget_tuple({"configurable": where})
    if not newest or newest.checkpoint["id"] == named:
        return False
    for _ in range(MAX_EDITS):
        if named in stops:
            return True
        saved = await saver.aget_tuple({"configurable": {**where, "checkpoint_id": named}})
        if not saved or saved.metadata.get("source") != "update" or not saved.parent_config:
            break
        named = saved.parent_config["configurable"]["checkpoint_id"]
    return False


def _follows_failed_answer(thread: Json, state: StateSnapshot) -> bool:
    """Report whether an answer without a question would repeat an answer whose run has not succeeded."""
    return any(key != BREAKPOINT for key in thread.get("answered", ())) and not _is_edit(state)


def used_questions(thread: Json, state: StateSnapshot) -> set[str]:
    """Return the questions whose nodes have failed after an answer. LangGraph keeps that answer, and would ignore another."""
    return {each.id for task in state.tasks if task.error for each in task.interrupts}.intersection(
        thread.get("answered", ())
    )


async def plan_delivery(reader: Reader, command: Json, *, continues: bool) -> Delivery:
    """Return the delivery of a run's answers. Raise UnusedAnswer if their questions have closed while the run was waiting."""
    state, by_id = await reader.state(), answers_by_id(command)
    found = await open_questions(reader, state)
    # Otherwise an earlier attempt may have delivered the answers, or an offer delivers them.
    delivery = Delivery(
        by_id, awaited=set() if continues else {key for key in by_id if found.get(key) is None}
    )
    is_awaited = by_id.keys() <= found.keys() if by_id else bool(state.next) and not found
    if not continues and not is_awaited:
        raise UnusedAnswer(
            "the question was closed before the run began; read the thread's state again"
        )
    for question, answer in by_id.items():
        delivery.is_unused |= found.get(question) == []
        delivery.offers += [offer._replace(answer=answer) for offer in found.get(question) or ()]
    if continues:
        saver: ServerSaver = reader.graph.checkpointer
        if not by_id and await asyncio.to_thread(saver.has_answer_without_id, reader.thread_id):
            delivery.offers.append(Offer(checkpoint_id_of(state), command["resume"]))
        for offer in tuple(delivery.offers):
            if any(
                offer.answer in saved.answers
                for saved in await _saved_answers(reader, offer.checkpoint_id)
            ):
                delivery.offers.remove(offer)
    return delivery

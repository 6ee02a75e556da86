# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import functools
from typing import Annotated, Any, TypedDict

import pytest
from graphs import told
from langchain_core.messages import AIMessage, HumanMessage, RemoveMessage
from langgraph.channels.delta import DeltaChannel
from langgraph.channels.transcript import TranscriptChannel
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.graph import START, StateGraph, add_messages

from hawserdb import testing
from hawserdb.langgraph import HawserSaver

WHERE: Any = {"configurable": {"thread_id": "talk"}}


class Talk(TypedDict):
    messages: Annotated[list[Any], TranscriptChannel(list)]


def add_all(messages: Any, writes: Any) -> Any:
    return functools.reduce(add_messages, writes, messages)


class Deltas(TypedDict):
    messages: Annotated[list[Any], DeltaChannel(add_all)]


def talk(saver: BaseCheckpointSaver[Any], other: BaseCheckpointSaver[Any]) -> list[Any]:
    """Talk, edit a message, resume from an old checkpoint, and append from two runs at once.

    Return the observable results.
    """

    def answer(state: Talk) -> Any:
        number = len(state["messages"])
        if state["messages"][-1].content == "wait":
            graph_of(other).invoke(said("meanwhile"), WHERE, durability="sync")
        return {
            "messages": [
                AIMessage(f"answer {number}", id=f"a{number}-{state['messages'][-1].content}")
            ]
        }

    def graph_of(saver: BaseCheckpointSaver[Any]) -> Any:
        builder = StateGraph(Talk)
        builder.add_node("answer", answer)
        builder.add_edge(START, "answer")
        return builder.compile(checkpointer=saver)

    def said(text: str) -> Any:
        return {"messages": [HumanMessage(text, id=text)]}

    graph = graph_of(saver)
    for turn in range(3):
        graph.invoke(said(f"turn {turn}"), WHERE, durability="sync")
    past = next(
        state for state in graph.get_state_history(WHERE) if len(state.values["messages"]) == 3
    )
    graph.update_state(WHERE, {"messages": [RemoveMessage("turn 1")]})
    graph.invoke(said("after a change"), WHERE, durability="sync")
    graph.invoke(None, past.config, durability="sync")
    graph.update_state(past.config, None, as_node="__copy__")
    graph.invoke(said("wait"), WHERE, durability="sync")
    return told(graph, "talk")


@pytest.mark.parametrize("secret", [False, True])
def test_transcripts_tell_what_the_saver_in_memory_tells(
    hawser: testing.Server, secret: bool
) -> None:
    more: Any = (
        {"serde": EncryptedSerializer.from_pycryptodome_aes(key=b"0123456789abcdef")}
        if secret
        else {}
    )
    prefix = f"transcripts-{secret}"
    mine = talk(
        HawserSaver(hawser, prefix=prefix, **more), HawserSaver(hawser, prefix=prefix, **more)
    )
    memory = InMemorySaver()
    assert mine == talk(memory, memory)


def test_a_thread_continues_after_its_transcript_has_become_a_delta_channel(
    hawser: testing.Server,
) -> None:
    for turn, state in enumerate([Talk, *[Deltas] * 6], 1):
        builder = StateGraph(state).add_node("answer", lambda _: {"messages": [AIMessage("yes")]})
        saver = HawserSaver(hawser, prefix="transcript-to-delta")  # with an empty cache
        graph = builder.add_edge(START, "answer").compile(checkpointer=saver)
        assert len(graph.invoke({"messages": [HumanMessage("hi")]}, WHERE)["messages"]) == 2 * turn

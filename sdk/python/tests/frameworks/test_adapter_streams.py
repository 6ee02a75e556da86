# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""With stream=True, each adapter streams its model's text as plain strings.

That also holds through retries and replays.
"""

import asyncio
import secrets
import signal

import agents
import pydantic_ai
import pytest
import streaming
from agents.testing import ScriptedModel, assistant_message
from continuing import finish
from forking import new_process
from graphs import at
from langchain.agents import create_agent
from langgraph.graph import START, StateGraph
from langgraph.types import Command, Send, interrupt
from pydantic_ai.models.function import FunctionModel
from streamed import fill_streams, read, shown, trace
from streaming import Scripted, chat

from hawserdb import durable
from hawserdb.langchain import HawserMiddleware
from hawserdb.langgraph import HawserSaver
from hawserdb.openai import run_agent, run_agent_streamed
from hawserdb.pydantic_ai import HawserDurability

QUESTION = {"messages": ["Write!"]}


def broken_then_whole():
    return [["a ", ConnectionError("the stream broke")], ["a ", "po\nem"]]


def openai_agent(answers):
    agents.set_tracing_disabled(True)

    class Model(ScriptedModel):
        async def stream_response(self, *args, **kwargs):
            pieces = answers.pop(0)
            scripted = ScriptedModel([[assistant_message("".join(map(str, pieces)))]])
            async for event in scripted.stream_response(*args, **kwargs):
                for piece in pieces if event.type == "response.output_text.delta" else [None]:
                    if isinstance(piece, Exception):
                        raise piece
                    yield event.model_copy(update={"delta": piece}) if piece else event

    return agents.Agent(name="writer", model=Model([]))


def pydantic_agent(answers, **options):
    async def write(messages, info):
        for piece in answers.pop(0):
            if isinstance(piece, Exception):
                raise piece
            yield piece

    return pydantic_ai.Agent(FunctionModel(stream_function=write), **options)


async def with_openai(run, answers):
    return (await run_agent(run, openai_agent(answers), "Write!", stream=True)).final_output


async def with_openai_events(run, answers):
    result = run_agent_streamed(run, openai_agent(answers), "Write!", stream=True)
    async for _ in result.stream_events():
        pass
    return result.final_output


async def with_pydantic_ai(run, answers):
    return (
        await pydantic_agent(answers).run(
            "Write!", capabilities=[HawserDurability(run, stream=True)]
        )
    ).output


async def with_pydantic_ai_events(run, answers):
    async with pydantic_agent(answers, capabilities=[HawserDurability(stream=True)]).run_stream(
        "Write!"
    ) as result:
        return await result.get_output()


def langchain_agent(run, answers):
    return create_agent(
        Scripted.model_construct(answers=answers), middleware=[HawserMiddleware(run, stream=True)]
    )


async def with_langchain(run, answers):
    return (await langchain_agent(run, answers).ainvoke(QUESTION))["messages"][-1].content


def run_twice(hawser, ask):
    """Return the result and the events of a run that is replayed after its agent has answered."""

    @durable.workflow
    async def work(run):
        return [await ask(run), await run.ask("Good?")][0]

    work.start(name := secrets.token_hex(8), hawser=hawser)
    return finish(hawser, work, ("Good?", "yes"), run=name), read(hawser.agent(f"runs/{name}"))


@pytest.mark.parametrize(
    "ask",
    [with_openai, with_openai_events, with_pydantic_ai, with_pydantic_ai_events, with_langchain],
)
def test_a_retry_resets_and_a_replay_streams_nothing(hawser, ask):
    answers = broken_then_whole()
    result, events = run_twice(hawser, lambda run: ask(run, answers))
    assert (result, trace(events)) == ("a po\nem", ["a ", "<reset>", "a ", "po\nem", "<end>"])


@pytest.mark.parametrize(
    "ask",
    [with_openai, with_openai_events, with_pydantic_ai, with_pydantic_ai_events, with_langchain],
)
def test_a_full_stream_does_not_stop_the_agent(hawser, monkeypatch, ask):
    fill_streams(monkeypatch).set()
    answers = [["a ", "poem"]]
    result, events = run_twice(hawser, lambda run: ask(run, answers))
    assert (result, shown(events)) == ("a poem", "")


def test_a_sync_langchain_agent_streams(hawser):
    answers = broken_then_whole()

    @durable.workflow
    def work(run):
        langchain_agent(run, answers).invoke(QUESTION)
        run.ask("Good?")

    work.start("sync-stream", hawser=hawser)
    finish(hawser, work, ("Good?", "yes"), run="sync-stream")
    assert trace(read(hawser.agent("runs/sync-stream"))) == [
        "a ",
        "<reset>",
        "a ",
        "po\nem",
        "<end>",
    ]


def test_a_response_that_pydantic_ai_rejects_is_reset(hawser):
    agent = pydantic_agent([["bad"], ["good"]], capabilities=[HawserDurability(stream=True)])

    @agent.output_validator
    def check(text: str) -> str:
        if text == "bad":
            raise pydantic_ai.ModelRetry("Again.")
        return text

    async def ask(_):
        return (await agent.run("Write!")).output

    result, events = run_twice(hawser, ask)
    assert (result, trace(events)) == ("good", ["bad", "<reset>", "good", "<end>"])


@pytest.fixture
def saver(hawser):
    return HawserSaver(hawser, prefix=f"streams-{secrets.token_hex(4)}", stream=True)


def events_of(saver, commits):
    return read(saver.hawser.agent(saver._prefix + "/t"), "commit", commits)


@pytest.mark.parametrize(
    ("is_async", "durability"), [(False, "sync"), (True, "async"), (False, "exit")]
)
def test_a_graph_streams_its_nodes_and_resets_a_retry(saver, is_async, durability):
    graph = chat(saver, Scripted(answers=[["Plan. "], *broken_then_whole()]), is_async)
    if is_async:
        asyncio.run(graph.ainvoke(QUESTION, at(), durability=durability))
    else:
        graph.invoke(QUESTION, at(), durability=durability)
    events = events_of(saver, 2)
    assert trace(event for event in events if event.type != "commit") == [
        "Plan. ",
        "a ",
        "<reset>",
        "a ",
        "po\nem",
    ]
    assert [event.step for event in events if event.type == "commit"] == [
        "plan 1",
        "answer 2 / write 1",
    ]


def test_a_full_stream_does_not_stop_a_graph(saver, monkeypatch):
    fill_streams(monkeypatch).set()
    state = chat(saver, Scripted(answers=[["Plan. "], ["a ", "poem"]])).invoke(
        QUESTION, at(), durability="sync"
    )
    assert state["messages"][-1].content == "a poem"


def test_a_thread_that_is_taken_over_shows_its_text_once(hawser, saver):
    process = new_process(streaming.crash, hawser.url, saver._prefix)
    process.start()
    process.join(180)
    assert process.exitcode == -signal.SIGKILL
    graph = chat(saver, Scripted(answers=[["a poem"], [" Next. "], ["More."]]))
    with saver.resume(graph):
        assert trace(events_of(saver, 2)) == [
            "Plan. ",
            "<commit>",
            "a po",
            "<reset>",
            "a poem",
            "<commit>",
        ]
    graph.invoke(QUESTION, at())
    assert shown(events_of(saver, 4)) == "Plan. a poem Next. More."


def test_a_graph_without_messages_shows_its_parallel_tasks(saver):
    def write(state):
        Scripted(answers=[["secret"]], tags=["nostream"]).invoke("Think!")
        Scripted(answers=[[state["name"], "."]], disable_streaming=True).invoke("Write!")
        if state["name"] == "b":
            interrupt("Good?")

    builder = StateGraph(dict).add_node("write", write)
    graph = builder.add_conditional_edges(
        START, lambda _: [Send("write", {"name": name}) for name in "ab"]
    ).compile(saver)
    graph.invoke(QUESTION, at())
    graph.invoke(Command(resume="yes"), at())
    events = events_of(saver, 2)
    assert trace(event for event in events if event.step == "write 1.0") == ["a.", "<commit>"]
    assert trace(event for event in events if event.step == "write 1.1") == [
        "b.",
        "<reset>",
        "b.",
        "<commit>",
    ]

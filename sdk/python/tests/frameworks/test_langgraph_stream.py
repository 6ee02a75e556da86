# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A thread's stream equals the thread, in the situations that the model test does not generate."""

import asyncio
import contextlib
import operator
import os
import secrets
import signal
from typing import Annotated, TypedDict

import pytest
from forking import new_process
from graphs import at
from langchain_core.messages import AIMessage, RemoveMessage
from langgraph.channels.delta import DeltaChannel
from langgraph.channels.topic import Topic
from langgraph.channels.transcript import TranscriptChannel
from langgraph.func import entrypoint, task
from langgraph.graph import START, MessagesState, StateGraph, add_messages
from langgraph.types import Command, interrupt
from streamed import LIMIT, read, trace
from streaming import Scripted
from wait import until

from hawserdb import Hawser, Unavailable
from hawserdb.langgraph import HawserSaver
from hawserdb.langgraph._checkpoints.shown import Shown
from hawserdb.langgraph._streams.reconcile import Reconciler
from model.node import Node

QUESTION = {"messages": [("user", "Write!")]}


@pytest.fixture
def saver(hawser):
    return HawserSaver(hawser, prefix=f"stream-{secrets.token_hex(4)}", stream=True)


def another(saver):
    """Return a saver that shares no memory with ``saver``, as in another process."""
    return HawserSaver(saver.hawser, prefix=saver._prefix, stream=True)


def chain(saver, *nodes, channel=add_messages):
    state = TypedDict("state", {"messages": Annotated[list, channel], "text": str})  # noqa: UP013
    return (
        StateGraph(state)
        .add_sequence([(f"node {i}", node) for i, node in enumerate(nodes)])
        .add_edge(START, "node 0")
        .compile(saver, name="chain")
    )


def says(*texts, **options):
    model = Scripted(answers=[[text] for text in texts], **options)
    return lambda _: {"messages": [model.invoke("Write!")]}


def events(saver, thread="t", offset="-1"):
    page = saver.hawser.call("GET", "streams/" + saver.agent(thread).name, query={"offset": offset})
    return page.json() and page.json() + events(saver, thread, page.headers["Stream-Next-Offset"])


def chunks(saver):
    return [event["value"] for event in events(saver) if event["type"] == "chunk"]


def page(saver, thread="t", earlier=()):
    """Return the text of each step. A step without a commit ends with three dots."""
    steps = {}
    for event in (*earlier, *events(saver, thread)):
        if event["type"] == "reset":
            steps.pop(event["step"], None)
        elif event["type"] != "expired":
            rest = event["value"] + "..." if event["type"] == "chunk" else ""
            steps[event["step"]] = steps.get(event["step"], "").removesuffix("...") + rest
    return list(steps.values())


def answers(graph):
    return [message for message in graph.get_state(at()).values["messages"] if message.type == "ai"]


def regenerate(graph):
    graph.invoke(
        None,
        next(state.config for state in graph.get_state_history(at()) if state.next == ("node 0",)),
    )


def add_batches(messages, batches):
    for batch in batches:
        messages = add_messages(messages, batch)
    return messages


@pytest.mark.parametrize("durability", ["async", "exit"])
@pytest.mark.parametrize(
    "channel", [add_messages, DeltaChannel(add_batches, snapshot_frequency=3), TranscriptChannel]
)
def test_follows_the_edits_of_another_process(saver, channel, durability):
    graph = chain(saver, says("one", "two", "two", "four", "five"), channel=channel)
    for _ in range(3):
        graph.invoke(QUESTION, at(), durability=durability)
    assert chunks(saver) == page(saver) == ["one", "two", "two"]
    other, (first, second, _) = chain(another(saver), says(), channel=channel), answers(graph)
    other.update_state(at(), {"messages": [AIMessage("ONE", id=first.id)]})
    assert page(saver) == ["ONE", "two", "two"]
    asyncio.run(other.aupdate_state(at(), {"messages": [RemoveMessage(second.id)]}))
    assert page(saver) == ["ONE", "two"]
    graph.invoke(QUESTION, at())
    regenerate(graph)
    assert page(saver) == ["ONE", "two", "five"]


def test_shows_messages_of_any_form_and_size(saver):
    blocks = [{"type": "reasoning", "reasoning": "hm"}, {"type": "text", "text": "c"}]
    messages = [
        {"role": "assistant", "content": "a"},
        ("ai", "b"),
        AIMessage(blocks),
        AIMessage(""),
        {},
        AIMessage("🪢" * 99_999),
    ]
    messages.append({"role": "assistant", "content": "", "tool_calls": ["malformed"]})
    chain(saver, lambda _: {"messages": messages}, channel=operator.add).invoke(QUESTION, at())
    assert page(saver) == ["a", "b", "c", "🪢" * 99_999]


@pytest.mark.parametrize(
    "channel", [add_messages, operator.iadd, DeltaChannel(add_batches), TranscriptChannel]
)
def test_follows_a_thread_whose_input_has_no_messages(saver, channel):
    chain(saver, lambda state: says("blocked")(state) and None, channel=channel).invoke(
        {"text": "Write!"}, at()
    )
    assert page(saver) == []
    builder = chain(None, lambda _: {"messages": [AIMessage("a", id="1")]}, channel=channel).builder
    graph = (
        builder.add_node("ask", lambda _: interrupt("Sure?")).add_edge(START, "ask").compile(saver)
    )
    graph.invoke({"text": "Write!"}, at())
    assert page(saver) == [answer.text for answer in answers(graph)] == ["a"]


def test_a_channel_that_becomes_empty_does_not_fail_the_run(saver):
    graph = chain(
        saver, lambda _: {"messages": [AIMessage("a")]}, lambda _: None, channel=Topic(object)
    )
    graph.invoke(QUESTION, at(), durability="sync")
    assert (chunks(saver), page(saver)) == (["a"], [])


def test_a_new_process_reads_a_long_stream_and_repeats_nothing(saver):
    chain(
        saver, lambda _: {"messages": [Scripted(answers=[["a"] * 1200]).invoke("Write!")]}
    ).invoke(QUESTION, at())
    chain(another(saver), says("b")).invoke(QUESTION, at())
    assert chunks(saver) == ["a"] * 1200 + ["b"]


def test_commits_an_answer_before_the_next_node_runs(saver):
    seen = []
    graph = chain(
        saver, says("a"), lambda _: {"messages": [("ai", "b")]}, lambda _: seen.extend(page(saver))
    )
    graph.invoke(QUESTION, at(), durability="sync")
    assert seen == ["a", "b"]


def test_never_sends_hidden_text_that_a_later_node_redacts(saver):
    failures = [ConnectionError()]

    def redact(state):
        if failures:
            raise failures.pop()
        return {
            "messages": [
                AIMessage(
                    state["messages"][-1].text.replace("secret", "***"), id=state["messages"][-1].id
                )
            ]
        }

    graph = chain(saver, says("a secret", "harmless", tags=["nostream"]), redact)
    with pytest.raises(ConnectionError):
        graph.invoke(QUESTION, at(), durability="sync")
    chain(another(saver), says(), redact).invoke(None, at())
    graph.invoke(QUESTION, at())
    assert chunks(saver) == page(saver) == ["a ***", "harmless"]


def test_keeps_the_preview_of_a_subgraph_that_waits(saver):
    graph = chain(saver, chain(None, says("I will pay."), lambda _: {"text": interrupt("Sure?")}))
    graph.invoke(QUESTION, at())
    assert (page(saver), saver.agent("t").show().version.labels["status"]) == (
        ["I will pay...."],
        "waiting",
    )
    graph.invoke(Command(resume="yes"), at())
    assert chunks(saver) == page(saver) == ["I will pay."]


def test_shows_the_answer_beside_a_question_until_a_deploy_removes_its_node(saver):
    def deploy(name):
        builder = StateGraph(MessagesState).add_node(
            "ask", lambda _: [interrupt("Sure?"), interrupt("Really?")]
        )
        builder.add_node(name, lambda _: {"messages": [("ai", "a")]})
        return builder.add_edge(START, "ask").add_edge(START, name).compile(saver)

    deploy("old").invoke(QUESTION, at())
    assert page(saver) == ["a"]
    deploy("new").invoke(Command(resume="yes"), at())
    assert page(saver) == answers(deploy("new")) == []


def die_after_the_last_save(url, prefix):
    def advance(self, *_):
        if self._log.status.stopped_at(self._log.newest):
            os.kill(os.getpid(), signal.SIGKILL)

    Reconciler.advance = advance
    chain(
        HawserSaver(Hawser(url), prefix=prefix, stream=True), lambda _: {"messages": [("ai", "a")]}
    ).invoke(QUESTION, at())


def test_a_takeover_sends_the_answer_of_the_last_checkpoint(hawser, saver):
    process = new_process(die_after_the_last_save, hawser.url, saver._prefix)
    process.start()
    process.join(180)
    assert (process.exitcode, page(saver)) == (-signal.SIGKILL, [])
    with saver.resume(chain(saver, says())):
        assert trace(read(saver.agent("t"), "commit")) == ["a", "<commit>"]
    assert saver.agent("t").show().version.labels["status"] == "done"


def test_more_async_runs_than_threads(saver):
    async def answer(_):
        return {"messages": [await Scripted(answers=[["a", "b"]]).ainvoke("Write!")]}

    async def main():
        await asyncio.gather(*(graph.ainvoke(QUESTION, at(str(i))) for i in range(100)))

    graph = chain(saver, answer)
    asyncio.run(main())
    assert [page(saver, i) for i in range(100)] == [["ab"]] * 100


def test_a_cancelled_run_leaves_no_preview(saver):
    async def main():
        async def stall(_):
            await Scripted(answers=[["unsaved"]]).ainvoke("Write!")
            run.cancel()
            await asyncio.Event().wait()

        run = asyncio.create_task(
            chain(saver, says("saved"), stall).ainvoke(QUESTION, at(), durability="sync")
        )
        await asyncio.wait([run])

    asyncio.run(main())
    assert (page(saver), saver.agent("t").show().version.labels["status"]) == (
        ["saved"],
        "cancelled",
    )


def test_the_next_run_repairs_a_rollback_a_copy_and_a_deletion(saver):
    graph = chain(saver, says(*"abcda"))
    graph.invoke(QUESTION, at())
    version = saver.agent("t").show().head
    graph.invoke(QUESTION, at())
    saver.agent("t").rollback(version)
    graph.invoke(QUESTION, at())
    saver.copy_thread("t", "team/7")
    graph.invoke(QUESTION, at("team/7"))
    assert (page(saver), page(saver, "team/7")) == (["a", "c"], ["a", "c", "d"])
    another(saver).delete_thread("t")
    chain(saver, lambda _: {"messages": [("ai", "a")]}).invoke(QUESTION, at())
    assert page(saver) == ["a"]


@pytest.fixture
def node(tmp_path):
    with contextlib.closing(Node(tmp_path)) as node, Hawser(node.url) as hawser:
        yield node, HawserSaver(hawser, stream=True)


@pytest.mark.parametrize("is_new_process", [False, True])
def test_does_not_send_expired_answers_again(node, is_new_process):
    node, saver = node
    graph = chain(saver, says("trimmed", "a", "b"))
    for _ in range(3):
        graph.invoke(QUESTION, at())
    earlier = events(saver)
    node.advance(2 * 86400)

    def is_trimmed():
        stream = saver.hawser.call("GET", "streams/langgraph/t", query={"offset": "-1"})
        return len(stream.json()) <= 1

    until(is_trimmed, LIMIT, period=0.1)
    for text in "cd":
        chain(another(saver) if is_new_process else saver, says(text)).invoke(QUESTION, at())
    chain(another(saver), says()).update_state(
        at(), {"messages": [RemoveMessage(answers(graph)[0].id)]}
    )
    assert chunks(saver) == page(saver) == ["c", "d"]
    graph.update_state(at(), {"messages": [AIMessage("A", id=answers(graph)[0].id)]})
    assert page(saver) == page(saver, earlier=earlier) == ["A", "b", "c", "d"]


def test_a_stream_that_is_unavailable_does_not_fail_a_save(saver, monkeypatch, caplog):
    def fail(*_):
        raise Unavailable("no leader")

    graph = chain(saver, lambda _: {"messages": [("ai", "a")]})
    with monkeypatch.context() as patch:
        patch.setattr(Shown, "read", fail)
        graph.invoke(QUESTION, at())
    assert "may differ from the thread" in caplog.text
    graph.invoke(QUESTION, at())
    assert page(saver) == ["a", "a"]


def test_a_graph_without_messages_resets_the_tasks_of_another_branch(saver):
    model = Scripted(answers=[["a"], ["b"], ["c"]])
    graph = (
        StateGraph(dict)
        .add_node("node 0", lambda _: {"text": model.invoke("Write!").text})
        .add_edge(START, "node 0")
        .compile(saver)
    )
    graph.invoke({}, at())
    graph.invoke({}, at())
    regenerate(graph)
    assert page(saver) == ["a", "c"]


def test_the_functional_api_shows_each_task_once(saver):
    @task
    def write(text):
        return Scripted(answers=[[text]]).invoke("Write!").text

    @entrypoint(checkpointer=saver)
    def main(_):
        return write("a").result() + write(interrupt("Next?")).result()

    main.invoke(1, at())
    assert page(saver) == ["a"]
    main.invoke(Command(resume="b"), at())
    assert chunks(saver) == page(saver) == ["a", "b"]

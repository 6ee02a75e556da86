# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""One program for each extra. Usage: ``python extra_programs.py EXTRA``.

Each program imports its own libraries, because only one extra is installed.
"""

from __future__ import annotations

import asyncio
import datetime
import json
import pathlib
import sys
from collections.abc import Awaitable, Callable
from typing import Any

from starter import ServerProcess

from hawserdb import Hawser, durable


def check_replay(converse: Callable[[durable.AsyncRun], Awaitable[str]]) -> None:
    """Check that a run returns the answer "first", also when it is replayed after a failure."""
    answers = []

    @durable.workflow
    async def work(run: durable.AsyncRun) -> None:
        answers.append(await converse(run))
        if len(answers) == 1:
            raise ConnectionError("the workflow is retried after this error")

    work.run("run")
    assert answers == ["first", "first"], answers


def with_a2a() -> None:
    from a2a.server.context import ServerCallContext
    from a2a.types.a2a_pb2 import Task

    from hawserdb.a2a import HawserTaskStore

    task, context = Task(id="task", context_id="chat"), ServerCallContext()
    asyncio.run(HawserTaskStore().save(task, context))
    assert asyncio.run(HawserTaskStore().get("task", context)) == task


def with_adk() -> None:
    from google.adk.events import Event, EventActions

    from hawserdb.adk import HawserSessionService

    service, ids = HawserSessionService(), {"app_name": "a", "user_id": "u", "session_id": "s"}
    session = asyncio.run(service.create_session(**ids))
    event = Event(author="user", actions=EventActions(state_delta={"city": "Oslo"}))
    asyncio.run(service.append_event(session, event))
    assert asyncio.run(HawserSessionService().get_session(**ids)).state == {"city": "Oslo"}


def with_claude() -> None:
    from hawserdb.claude import HawserSessionStore

    key, entries = {"project_key": "p", "session_id": "s"}, [{"type": "user", "uuid": "1"}]
    asyncio.run(HawserSessionStore().append(key, entries))
    assert asyncio.run(HawserSessionStore().load(key)) == entries


def with_cron() -> None:
    from hawserdb._base.cron import Cron

    midnight = datetime.datetime(2030, 1, 1, tzinfo=datetime.UTC)
    assert Cron("0 9 * * *", midnight.tzinfo).after(midnight) == midnight.replace(hour=9)


def with_langchain() -> None:
    from langchain.agents import create_agent
    from langchain_core.language_models.fake_chat_models import GenericFakeChatModel

    from hawserdb.langchain import HawserMiddleware

    model = GenericFakeChatModel(messages=iter(["first", "second"]))

    async def converse(run: durable.AsyncRun) -> str:
        agent = create_agent(model, middleware=[HawserMiddleware(run)])
        return (await agent.ainvoke({"messages": ["Hi"]}))["messages"][-1].content

    check_replay(converse)


def approval() -> Any:
    """Return a graph that asks a question, and adds the answer to its messages."""
    from langgraph.graph import MessagesState, StateGraph
    from langgraph.types import interrupt

    builder = StateGraph(MessagesState).add_node("ask", lambda _: {"messages": [interrupt("Pay?")]})
    return builder.set_entry_point("ask")


def with_langgraph() -> None:
    from langgraph.types import Command

    from hawserdb.langgraph import HawserSaver

    config = {"configurable": {"thread_id": "thread"}}
    approval().compile(HawserSaver()).invoke({"messages": ["Hi"]}, config)
    state = approval().compile(HawserSaver()).invoke(Command(resume="yes"), config)
    assert [message.content for message in state["messages"]] == ["Hi", "yes"]


def with_langgraph_server() -> None:
    from langgraph_sdk import get_sync_client

    config = {"graphs": {"agent": f"{__file__}:approval"}}
    pathlib.Path("langgraph.json").write_text(json.dumps(config))
    with ServerProcess(pathlib.Path("server.log")) as server:
        client = get_sync_client(url=server.await_url(), api_key=None)
        thread = client.threads.create()["thread_id"]
        client.runs.wait(thread, "agent", input={"messages": ["Hi"]})
        state = client.runs.wait(thread, "agent", command={"resume": "yes"})
    assert [message["content"] for message in state["messages"]] == ["Hi", "yes"]


def with_openai() -> None:
    import agents
    from agents.testing import ScriptedModel, assistant_message

    from hawserdb.openai import run_agent

    agents.set_tracing_disabled(True)
    model = ScriptedModel([[assistant_message("first")], [assistant_message("second")]])

    async def converse(run: durable.AsyncRun) -> str:
        return (await run_agent(run, agents.Agent(name="clerk", model=model), "Hi")).final_output

    check_replay(converse)


def with_opentelemetry() -> None:
    from opentelemetry import trace

    class Provider(trace.TracerProvider):
        def get_tracer(self, *args: Any, **kwargs: Any) -> trace.Tracer:
            return trace.NoOpTracer()

    answers = iter(["first", "second"])
    trace.set_tracer_provider(Provider())
    request = trace.SpanContext(0xC0FFEE, 1, is_remote=True, trace_flags=trace.TraceFlags(1))
    with trace.use_span(trace.NonRecordingSpan(request)):
        check_replay(lambda run: run.step("answer", lambda: next(answers)))
    assert f"{request.trace_id:032x}" in str(Hawser().agent("runs/run").load())


def with_pydantic_ai() -> None:
    from pydantic_ai import Agent, ModelResponse, TextPart
    from pydantic_ai.models.function import FunctionModel

    from hawserdb.pydantic_ai import HawserDurability

    answers = iter(["first", "second"])
    agent = Agent(FunctionModel(lambda *_: ModelResponse([TextPart(next(answers))])))

    async def converse(run: durable.AsyncRun) -> str:
        return (await agent.run("Hi", capabilities=[HawserDurability(run)])).output

    check_replay(converse)


if __name__ == "__main__":
    globals()["with_" + sys.argv[1].replace("-", "_")]()

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The commands erase, undelete and restore everything that a real adapter has written."""

from __future__ import annotations

import asyncio
import dataclasses
import operator
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Annotated, Any, TypedDict

import pytest
from a2a.server.context import ServerCallContext
from a2a.types.a2a_pb2 import Message, Part, Task, TaskPushNotificationConfig, TaskState
from contract import MARKER, Operator
from google.adk.events import Event, EventActions
from langgraph.graph import START, StateGraph
from pydantic_ai import Agent, Conversation
from scripted_agents import workflow_of

from hawserdb import Hawser, durable, testing
from hawserdb.a2a import HawserPushNotificationConfigStore, HawserTaskStore
from hawserdb.adk import HawserSessionService
from hawserdb.claude import HawserSessionStore
from hawserdb.durable.run import Stopped
from hawserdb.langgraph import HawserSaver
from hawserdb.openai import HawserSession
from hawserdb.pydantic_ai import HawserConversationStore


@dataclasses.dataclass
class Written:
    """A conversation with the marker, and the adapter's calls that read and delete all of it."""

    name: str
    read: Callable[[], Awaitable[object]]
    delete: Callable[[], Awaitable[object]]
    status: str = ""


class Log(TypedDict):
    log: Annotated[list[str], operator.add]


async def langgraph(hawser: Hawser, prefix: str) -> Written:
    def graph_of(node: Any, checkpointer: Any) -> Any:
        return StateGraph(Log).add_node("node", node).add_edge(START, "node").compile(checkpointer)

    saver = HawserSaver(hawser, prefix=prefix)
    config: Any = {"configurable": {"thread_id": "t"}}
    await graph_of(graph_of(lambda state: state, True), saver).ainvoke({"log": [MARKER]}, config)

    async def read() -> object:
        configs: Any = [
            {"configurable": {"thread_id": "t", "checkpoint_ns": ns}} for ns in ("", "node")
        ]
        found = [await saver.aget_tuple(config) for config in configs]
        return [one and one.checkpoint for one in found]

    return Written(f"{prefix}/t", read, lambda: saver.adelete_thread("t"), "done")


async def openai(hawser: Hawser, prefix: str) -> Written:
    session = HawserSession("s", hawser, prefix=prefix)
    await session.add_items([{"role": "user", "content": MARKER}])
    return Written(f"{prefix}/s", session.get_items, session.clear_session)


async def claude(hawser: Hawser, prefix: str) -> Written:
    store = HawserSessionStore(hawser, prefix=prefix)
    session: Any = {"project_key": "p", "session_id": "s"}
    keys: Any = [session, {**session, "subpath": "subagents/agent-1"}]
    entry: Any = {"type": "user", "uuid": "1", "message": {"role": "user", "content": MARKER}}
    for key in keys:
        await store.append(key, [entry])

    async def read() -> object:
        return [await store.load(key) for key in keys], len(await store.list_sessions("p"))

    return Written(f"{prefix}/p/s", read, lambda: store.delete(session))


async def adk(hawser: Hawser, prefix: str) -> Written:
    service = HawserSessionService(hawser, prefix=prefix)
    key: Any = {"app_name": "app", "user_id": "anna", "session_id": "s"}
    session = await service.create_session(**key, state={"user:note": MARKER})
    actions = EventActions(state_delta={"note": MARKER})
    await service.append_event(session, Event(author="anna", actions=actions))

    async def read() -> object:
        found = await service.get_session(**key)
        return found and (found.state, found.events)

    return Written(f"{prefix}/app/anna/s", read, lambda: service.delete_session(**key))


async def pydantic_ai(hawser: Hawser, prefix: str) -> Written:
    store = HawserConversationStore(hawser, prefix=prefix)
    await store.save(
        await Agent("test").run(MARKER, conversation=Conversation(conversation_id="c"))
    )

    async def read() -> object:
        records = await store.list_conversations()
        return [(await store.load(record.conversation_id)).messages for record in records]

    return Written(f"{prefix}/c", read, lambda: store.delete("c"))


async def a2a(hawser: Hawser, prefix: str) -> Written:
    caller = ServerCallContext()
    tasks = HawserTaskStore(hawser, prefix=prefix)
    configs = HawserPushNotificationConfigStore(hawser, prefix=f"{prefix}-push")
    task = Task(id="t", context_id="c", history=[Message(parts=[Part(text=MARKER)])])
    task.status.state = TaskState.TASK_STATE_INPUT_REQUIRED
    await tasks.save(task, caller)
    config = TaskPushNotificationConfig(id="hook", url=f"https://example.com/{MARKER}")
    await configs.set_info("t", config, caller)

    async def read() -> object:
        return await tasks.get("t", caller), await configs.get_info("t", caller)

    async def delete() -> None:
        await tasks.delete("t", caller)
        await configs.delete_info("t", caller)

    [stored] = hawser.agents(prefix)
    return Written(stored.name, read, delete, "waiting")


async def durable_agent(hawser: Hawser, framework: str) -> Written:
    def diagnose(context: object) -> str:
        return MARKER

    workflow = workflow_of(framework, dict, [[diagnose]], given=lambda: (None, MARKER))

    def run_until_it_asks() -> None:
        workflow.start("r", hawser=hawser)
        with pytest.raises(Stopped), hawser.agent("runs/r").claim(ttl=60) as own:
            workflow._continue(own)

    async def read() -> object:
        state = hawser.agent("runs/r").load(default={})
        return state and (state, list(durable.status("r", hawser=hawser).questions))

    await asyncio.to_thread(run_until_it_asks)
    return Written(
        "runs/r", read, lambda: asyncio.to_thread(hawser.agent("runs/r").delete), "waiting"
    )


ADAPTERS = {  # by kind, with the default prefix
    "langgraph": (langgraph, "langgraph"),
    "openai": (openai, "sessions"),
    "claude": (claude, "claude"),
    "adk": (adk, "adk"),
    "pydantic-ai": (pydantic_ai, "conversations"),
    "a2a": (a2a, "a2a"),
}
CASES = [
    *(
        (kind, write, prefix)
        for kind, (write, own) in ADAPTERS.items()
        for prefix in (own, "acme/eu")
    ),
    # Durable runs have no custom prefix.
    *(
        ("durable", durable_agent, framework)
        for framework in ("openai", "pydantic_ai", "langchain")
    ),
]


@pytest.mark.parametrize(("kind", "write", "variant"), CASES)
def test_contract(
    kind: str, write: Callable[[Hawser, str], Awaitable[Written]], variant: str, tmp_path: Path
) -> None:
    async def check(hawser: testing.Server) -> None:
        written = await write(hawser, variant)
        commands = Operator(hawser.url, str(tmp_path), written.name)
        whole = await written.read()
        assert MARKER in repr(whole)
        commands.check_listed(kind, written.status)

        async def check_recovery(recover: Callable[[], None]) -> None:
            assert MARKER not in repr(await written.read())
            recover()
            assert await written.read() == whole

        await written.delete()
        await check_recovery(commands.undelete)
        commands.delete()
        await check_recovery(commands.undelete)
        commands.erase()
        await check_recovery(commands.restore)

    with testing.server() as hawser:
        asyncio.run(check(hawser))

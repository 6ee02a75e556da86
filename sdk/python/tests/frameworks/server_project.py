# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The graphs and handlers that the tests of the LangGraph server deploy.

Files in the working directory control them.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import itertools
import os
import pathlib
import signal
import threading
import time

from langchain_core.language_models import BaseChatModel
from langchain_core.language_models.chat_models import agenerate_from_stream
from langchain_core.messages import AIMessage, AIMessageChunk
from langchain_core.outputs import ChatGeneration, ChatGenerationChunk, ChatResult
from langgraph.graph import MessagesState, StateGraph
from langgraph.runtime import Runtime
from langgraph.types import interrupt
from langgraph_sdk import Auth, get_client
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.routing import Route

from hawserdb import OwnershipLost
from hawserdb.langgraph.server._graph.saver import ServerSaver
from hawserdb.langgraph.server._resources.admission import Admission
from hawserdb.langgraph.server._worker.worker import RunAttempt


def crash_point(name):
    """Kill the first process that arrives after a test has created the file kill-NAME."""
    try:
        pathlib.Path(f"kill-{name}").unlink()
    except FileNotFoundError:
        return
    os.kill(os.getpid(), signal.SIGKILL)


def add_crash_point(name):
    method = getattr(RunAttempt, name)

    async def call(*args):
        result = await method(*args)
        if result or args[0]._thread["open"]:
            crash_point(name)
        while pathlib.Path(f"pause-{name}-{args[0]._thread_id}").exists():
            await asyncio.sleep(0.02)
        return result

    setattr(RunAttempt, name, call)


for step in ("_load", "_begin", "_call_graph", "_end"):
    add_crash_point(step)


async def make(attempt, isolation, make=RunAttempt.make):
    """Create the file postponed when a run has to wait for the last attempt of another run."""
    await make(attempt, isolation)
    if isolation._suspect.locked() and hasattr(attempt, "_run") and not hasattr(attempt, "_own"):
        pathlib.Path("postponed").touch()


RunAttempt.make = make


async def append(admission, run, entry, append=Admission._append):
    """Hold a checked request while the file that its metadata names exists."""
    if name := run["metadata"].get("held_by"):
        pathlib.Path(f"{name}.{os.getpid()}").touch()
        while pathlib.Path(name).exists():
            await asyncio.sleep(0.02)
    await append(admission, run, entry)


Admission._append = append


def copy_thread(*args, copy=ServerSaver.copy_thread):
    copy(*args)
    crash_point("copy")


ServerSaver.copy_thread = copy_thread


class Echo(BaseChatModel):
    """Repeats the last message.

    For the message hold-NAME, it waits after its first token while that file exists.
    """

    @property
    def _llm_type(self):
        return "echo"

    def _generate(self, *_, **__):
        raise NotImplementedError

    async def _agenerate(self, messages, *_, **__):
        return await agenerate_from_stream(self._astream(messages))

    async def _astream(self, messages, *_, **__):
        text = messages[-1].text
        yield ChatGenerationChunk(message=AIMessageChunk("re: "))
        crash_point("token")
        if text.startswith("hold-"):
            pathlib.Path(f"{text}.{os.getpid()}").touch()
            try:
                while pathlib.Path(text).exists():
                    await asyncio.sleep(0.02)
            except asyncio.CancelledError:
                pathlib.Path(f"cancelled-{text}").touch()
                raise
        if text == "fail":
            raise ValueError("the model is broken")
        if text.endswith("poison"):
            os.kill(os.getpid(), signal.SIGKILL)
        yield ChatGenerationChunk(message=AIMessageChunk(text, chunk_position="last"))


@dataclasses.dataclass
class Context:
    tone: str = "plain"


class State(MessagesState):
    tone: str
    user: str
    answers: list
    pid: int
    url: str


async def reply(state: State):
    return {"messages": [await Echo().ainvoke(state["messages"])]}


async def sign(_: State, runtime: Runtime[Context]):
    user = runtime.server_info.user
    return {"tone": runtime.context.tone, "user": user and user.identity, "pid": os.getpid()}


async def send(_: State):
    return {}


async def ask(_: State):
    first = interrupt("first?")
    crash_point("answer")
    with contextlib.suppress(FileNotFoundError):
        pathlib.Path(f"fail-{first}").unlink()
        raise ValueError("the tool is broken")
    return {"answers": [first, interrupt("second?")]}


async def ask_once(state: State):
    crash_point(f"before-{len(state.get('answers', []))}")
    return {"answers": [*state.get("answers", []), interrupt("sure?")]}


barrier = threading.Barrier(40)


def meet(_: State):
    barrier.wait(100)


async def overflow(_: State, runtime: Runtime[Context]):
    for _ in range(10_000):
        runtime.stream_writer(os.urandom(4000).hex())


def block(state: State):
    pathlib.Path(f"{state['messages'][-1].text}.{os.getpid()}").touch()
    while pathlib.Path(state["messages"][-1].text).exists():
        time.sleep(0.02)
    return {"tone": "too late"}


def call_subgraph(state: State):
    try:
        sequence(block).compile().invoke(state)
    finally:
        pathlib.Path(f"done-{state['messages'][-1].text}").touch()


def remember(state: State, runtime: Runtime[Context]):
    block(state)
    text = state["messages"][-1].text
    runtime.stream_writer(f"{os.getpid()} " * 10_000)
    with contextlib.suppress(OwnershipLost):
        runtime.store.put((text,), str(os.getpid()), {})
    pathlib.Path(f"done-{text}.{os.getpid()}").touch()


def confirm(_: State):
    interrupt("sure?")


async def catch_everything(state: State):
    """Calls a subgraph and the server, and falls back after any exception."""
    try:
        values = await chat.compile().ainvoke(state)
        if url := state.get("url"):
            await get_client(url=url, api_key=None).threads.count()
        return {"messages": values["messages"]}
    except BaseException as error:
        pathlib.Path(f"caught-{state['messages'][-1].text}").write_text(repr(error))
        return {"messages": [("ai", "nothing")]}


def sequence(*nodes):
    builder = StateGraph(State, Context).add_sequence(nodes)
    return builder.set_entry_point(next(iter(builder.nodes)))


chat = sequence(reply, sign, send)
blocking = sequence(call_subgraph)
crowd = sequence(meet)
flood = sequence(overflow, reply)
memory = sequence(remember)
pair = sequence(confirm).add_node("other", confirm).set_entry_point("other")
twins = sequence(reply).add_node("other", reply).set_entry_point("other")
approval = sequence(ask)
research = sequence(catch_everything, sign)
edited = sequence(("inner", sequence(send, ("first", ask_once), ("second", ask_once)).compile()))
nested = sequence(("inner", chat.compile(checkpointer=True)))


class Delegate(BaseChatModel):
    """Calls a tool of Deep Agents for the message "start TEXT" or "check TASK"."""

    @property
    def _llm_type(self):
        return "delegate"

    def bind_tools(self, *_, **__):
        return self

    def _generate(self, messages, *_, **__):
        # Includes notifications.
        unanswered = itertools.takewhile(
            lambda message: message.type == "human", reversed(messages)
        )
        verb, _, text = next(
            (each.text for each in unanswered if each.text.startswith(("start ", "check "))), ""
        ).partition(" ")
        args = {
            "start": {"description": text, "subagent_type": "helper"},
            "check": {"task_id": text},
        }.get(verb)
        calls = (
            [{"name": f"{verb}_async_task", "args": args, "id": f"call-{len(messages)}"}]
            if args
            else []
        )
        return ChatResult(generations=[ChatGeneration(message=AIMessage("ok", tool_calls=calls))])


def factory(config):
    return {"chat": chat}[config["configurable"]["kind"]]


def deep():
    from deepagents import create_deep_agent

    return create_deep_agent(
        Delegate(), subagents=[{"name": "helper", "description": "Helps.", "graph_id": "chat"}]
    )


auth = Auth()


@auth.authenticate
async def authenticate(authorization):
    assert authorization
    return {"identity": authorization, "token": "the-secret"}


def check_denial(ctx):
    """The user deny:PERMISSION acts as ada, without that permission."""
    assert ctx.user.identity != f"deny:{ctx.resource}.{ctx.action}"
    return "ada" if ctx.user.identity.startswith("deny:") else ctx.user.identity


@auth.on
async def own_records(ctx, value):
    owner = {"owner": check_denial(ctx)}
    value.setdefault("metadata", {}).update(owner)
    return owner


@auth.on.store
async def own_items(ctx, value):
    value["namespace"] = (check_denial(ctx), *value["namespace"])


app = Starlette(routes=[Route("/me", lambda request: JSONResponse(request.user.identity))])

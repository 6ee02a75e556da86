# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The project whose data folder record.py records. The recording contains a copy of this file."""

import asyncio
import pathlib

from langchain_core.messages import AIMessage
from langgraph.graph import MessagesState, StateGraph
from langgraph.runtime import Runtime
from langgraph.types import interrupt
from langgraph_sdk import Auth


def note(*words):
    with pathlib.Path("calls.txt").open("a") as file:
        print(*words, file=file)


async def research(state: MessagesState):
    note("research", state["messages"][-1].text)


async def reply(state: MessagesState):
    """Repeat the last message.

    Wait while a file of that name exists, and fail for the message "fail".
    """
    text = state["messages"][-1].text
    note("reply", text)
    while pathlib.Path(text).exists():
        await asyncio.sleep(0.02)
    if text == "fail":
        raise ValueError("the model is broken")
    return {"messages": [AIMessage(f"re: {text}")]}


async def pay(state: MessagesState):
    order = state["messages"][-1].text
    answer = interrupt(f"Pay for {order}?")
    note("pay", order, answer)
    return {"messages": [AIMessage(f"paid: {answer}")]}


async def remember(state: MessagesState, runtime: Runtime):
    """Store the last message below the user's name, and reply with all of that user's memories."""
    namespace = (runtime.server_info.user.identity, "memories")
    text = state["messages"][-1].text
    await runtime.store.aput(namespace, text, {"text": text})
    memories = await runtime.store.asearch(namespace)
    return {"messages": [AIMessage(", ".join(sorted(item.key for item in memories)))]}


async def remember_without_prefix(state: MessagesState, runtime: Runtime):
    text = state["messages"][-1].text
    await runtime.store.aput(("notes",), text, {"text": text})


def sequence(*nodes):
    builder = StateGraph(MessagesState).add_sequence(nodes)
    return builder.set_entry_point(next(iter(builder.nodes)))


chat = sequence(("inner", sequence(research, reply).compile()))
approval = sequence(research, pay)
nested_approval = sequence(("inner", approval.compile()))
memory = sequence(remember)
notes = sequence(remember_without_prefix)

auth = Auth()


@auth.authenticate
async def authenticate(authorization):
    return {"identity": authorization, "organisation": f"{authorization} ltd"}


@auth.on
async def own_records(ctx, value):
    owner = {"owner": ctx.user.identity, "organisation": ctx.user["organisation"]}
    value.setdefault("metadata", {}).update(owner)
    return owner


@auth.on.store
async def own_items(ctx, value):
    value["namespace"] = (ctx.user.identity, *value["namespace"])

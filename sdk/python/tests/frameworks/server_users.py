# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A project whose handlers follow common templates, and whose users have non-JSON fields."""

from __future__ import annotations

import contextlib
import uuid

from langgraph.graph import MessagesState, StateGraph
from langgraph_sdk import Auth, get_client
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.routing import Route


class ObjectId:
    def __init__(self, text):
        self._text = text

    def __str__(self):
        return self._text


auth = Auth()


@auth.authenticate
async def authenticate(authorization):
    """The header is "NAME" or "NAME FIELD". The handlers identify the owner by that field."""
    assert authorization
    name, _, field = authorization.partition(" ")
    return {
        "identity": name,
        "by": field or "identity",
        "object": ObjectId(name),
        "uuid": uuid.uuid5(uuid.NAMESPACE_DNS, name),
    }


def owner_of(ctx):
    assert isinstance(ctx.user["uuid"], uuid.UUID)
    return ctx.user["object"] if ctx.user["by"] == "raw" else str(ctx.user.get(ctx.user["by"]))


@auth.on.threads.create
@auth.on.threads.create_run
@auth.on.threads.update
@auth.on.threads.search
async def mark(ctx, value):
    """Returns no filter, so it lets a user act on any thread."""
    if ctx.action.startswith("create"):
        value["metadata"]["owner"] = owner_of(ctx)


@auth.on
async def only_own(ctx, value):
    value.setdefault("metadata", {})["owner"] = owner_of(ctx)
    return {"owner": owner_of(ctx)}


@auth.on.store
async def own_items(ctx, value):
    assert "forbidden" not in value["namespace"]
    assert value["namespace"][:1] != ("limits",)
    value["namespace"] = ("users", owner_of(ctx), *value["namespace"])


class State(MessagesState):
    namespace: list
    found: dict


def use_store(state, runtime):
    store, namespace = runtime.store, tuple(state["namespace"])
    store.put(namespace, "gone", {})
    store.delete(namespace, "gone")
    store.put(namespace, state["messages"][-1].text, {"n": 1})
    found = {
        "get": store.get(namespace, state["messages"][-1].text).namespace,
        "search": sorted([*item.namespace, item.key] for item in store.search(namespace[:1])),
        "list": store.list_namespaces(prefix=namespace[:1], max_depth=len(namespace)),
    }
    return {"found": found}


async def block_the_loop(state, runtime):
    return use_store(state, runtime)


async def search(state, runtime):
    return {"found": {"keys": [item.key for item in await runtime.store.asearch(())]}}


def one_node(node):
    return StateGraph(State).add_node("node", node).set_entry_point("node")


sync_memory, blocking_memory, async_memory = (
    one_node(use_store),
    one_node(block_the_loop),
    one_node(search),
)
echo = one_node(lambda state: {"messages": [("ai", "noted")]})


@contextlib.asynccontextmanager
async def lifespan(_):
    client = get_client()
    await client.store.put_item(["settings"], "a", {"n": 1})
    yield {"warm": await client.runs.wait(None, "async_memory", input={"messages": []})}


async def create_thread(request):
    client = get_client(
        headers={"Authorization": name} if (name := request.query_params.get("as")) else None
    )
    thread = await client.threads.create()
    return JSONResponse(
        {"owner": thread["metadata"]["owner"], "warm": request.state.warm["found"]["keys"]}
    )


async def link(request):
    return JSONResponse(request.url_for("create_thread").path)


app = Starlette(routes=[Route("/new", create_thread), Route("/link", link)], lifespan=lifespan)

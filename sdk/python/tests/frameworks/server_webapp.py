# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Projects with their own applications, and graphs that read request headers."""

from __future__ import annotations

import contextlib
import hashlib
import uuid

from fastapi import APIRouter, FastAPI, Request, WebSocket
from langgraph.config import get_store
from langgraph.graph import StateGraph
from langgraph.pregel.remote import RemoteGraph
from langgraph.store.memory import InMemoryStore
from langgraph_sdk import Auth, get_client
from server_project import State, reply, sequence
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.middleware.base import BaseHTTPMiddleware
from starlette.middleware.cors import CORSMiddleware
from starlette.responses import JSONResponse
from starlette.routing import Mount, Route

WATCHED = ("x-tenant", "x-api-key", "x-org", "x-hidden", "team-name", "authorization")


def digest(text):
    return hashlib.sha256(text.encode()).hexdigest()


def note_headers(_: State, config):
    """Return digests, so that a test can search the stored data for the headers' values."""
    return {
        "answers": {
            name: digest(config["configurable"][name])
            for name in WATCHED
            if name in config["configurable"]
        }
    }


headers = sequence(reply, ("inner", sequence(note_headers).compile(checkpointer=True)))


async def call_remotely(state: State, config):
    configurable = {**config["configurable"], "thread_id": str(uuid.uuid4())}
    return await RemoteGraph("headers", client=get_client()).ainvoke(
        state, {**config, "configurable": configurable}
    )


remote = sequence(call_remotely)


def tenant_graph(config):
    return sequence((config["configurable"]["x-tenant"], note_headers))


auth = Auth()


@auth.authenticate
async def authenticate(authorization, headers):
    authorization = authorization or headers.get(b"badge", b"").decode()
    assert authorization
    return {"identity": authorization.partition(":")[0], "permissions": ["read"]}


@auth.on.threads.create_run
async def set_organisation(ctx, value):
    if ctx.user.identity == "bob":
        value["kwargs"]["config"]["configurable"]["x-org"] = "the org of bob"


@auth.on.store
async def own_items(ctx, value):
    value["namespace"] = (ctx.user.identity, *value["namespace"])


@contextlib.asynccontextmanager
async def lifespan(_):
    await get_store().aput(("site",), "started", {"ok": True})
    yield {"pool": "open"}


api, router = FastAPI(lifespan=lifespan), APIRouter()
api.add_middleware(
    CORSMiddleware, allow_origins=["https://app.example"], allow_methods=["*"], allow_headers=["*"]
)


@api.middleware("http")
async def log_in(request, call_next):
    if session := request.headers.get("session"):
        request.scope["headers"] += [
            (b"authorization", session.encode()),
            (b"x-org", b"from the middleware"),
        ]
    if "blocked" in request.headers:
        return JSONResponse("blocked", 429)
    response = await call_next(request)
    response.headers.append("seen", "once")
    return response


@api.exception_handler(LookupError)
async def on_missing(_, error):
    return JSONResponse(str(error), 418)


@api.exception_handler(404)
async def on_unknown(*_):
    return JSONResponse("no such page", 404)


@router.get("/info")
async def info():
    return "replaced"


@router.get("/missing")
async def missing():
    raise LookupError("no tea")


@router.get("/me")
async def me(request: Request):
    link = request.url_for("files", path="/a").path
    return {
        "user": request.user.identity,
        "scopes": request.auth.scopes,
        "pool": request.state.pool,
        "link": link,
    }


@router.post("/notes/{key}")
def add_note(key: str, note: dict):
    get_store().put(("notes",), key, note)


@router.get("/own-store")
async def own_store():
    store = InMemoryStore()
    builder = (
        StateGraph(dict)
        .add_node("check", lambda _: {"is_own": get_store() is store})
        .set_entry_point("check")
    )
    return await builder.compile(store=store).ainvoke({})


@router.get("/nested")
async def nested():
    return await get_client().http.get("/me")


@router.websocket("/talk")
async def talk(socket: WebSocket):
    await socket.accept()
    values = await get_client().runs.wait(
        None, "chat", input={"messages": [("user", await socket.receive_text())]}
    )
    await socket.send_json(
        [socket.user.identity, values["messages"][-1]["content"], values["user"]]
    )
    await socket.close()


api.include_router(router)
api.mount(
    "/files",
    Starlette(routes=[Route("/{name}", lambda request: JSONResponse(request.path_params["name"]))]),
    name="files",
)


async def name_the_user(request, call_next):
    response = await call_next(request)
    response.headers["user"] = request.user.identity if request.scope.get("user") else "none"
    return response


async def on_webhook(request):
    thread = await get_client().threads.create(metadata=await request.json())
    return JSONResponse(
        {"thread_id": thread["thread_id"], "link": request.url_for("on_webhook").path}
    )


async def on_badge(request):
    """Call the server with credentials in a header of the project's choice."""
    response = await get_client(headers={"badge": request.query_params["badge"]}).http.client.post(
        "/threads"
    )
    return JSONResponse(response.status_code)


site = Starlette(
    routes=[
        Route("/badge", on_badge),
        Route("/threads/export", lambda _: JSONResponse("an export")),
        Route("/threads/{thread}/runs/latest", lambda _: JSONResponse("a run")),
        Route("/assistants/templates/{name}", lambda _: JSONResponse("a template")),
        Mount("/runs", routes=[Route("/{job}/stream", lambda _: JSONResponse("a job"))]),
        Route("/webhook", on_webhook, methods=["POST"]),
        Mount("/", routes=[Route("/{page:path}", lambda _: JSONResponse("a page"))]),
    ],
    middleware=[Middleware(BaseHTTPMiddleware, name_the_user)],
)

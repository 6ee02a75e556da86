# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Renders the files of a plan's project: its graph, handlers, own routes and langgraph.json."""

from __future__ import annotations

import json

from model.plans import Plan
from model.server.source import Module

# What authenticate returns for the header "NAME TOKEN", and the expression with which a handler
# identifies the owner.
USERS = {
    "": ("name", "ctx.user.identity"),
    "dict": ('{"identity": name, "permissions": ["chat"], "token": token}', 'ctx.user["identity"]'),
    "object": ("SimpleNamespace(identity=name, email=f'{token}@example.com')", "ctx.user.identity"),
    "organisation": (
        '{"identity": name, "organisation": ObjectId(f"firm of {name}")}',
        'str(ctx.user["organisation"])',
    ),
}
OWN = """
async def own(ctx, value):
    value.setdefault("metadata", {})["owner"] = OWNER
    return {"owner": OWNER}
"""
RESOURCES = "@auth.on.threads\n@auth.on.assistants\n@auth.on.crons"
HANDLERS = {
    "": RESOURCES + OWN,
    "general": "@auth.on" + OWN,
    "members": RESOURCES
    + """
async def members(ctx, value):
    value.setdefault("metadata", {})["members"] = [OWNER, "operator"]
    return {"members": {"$contains": OWNER}}
""",
    # These handlers let any user start a run on any thread.
    "actions": """@auth.on.threads.create
@auth.on.threads.create_run
async def mark(ctx, value):
    value.setdefault("metadata", {})["owner"] = OWNER


@auth.on.threads.read
@auth.on.threads.update
@auth.on.threads.delete
@auth.on.threads.search
async def select(ctx, value):
    return {"owner": OWNER}


@auth.on.assistants
@auth.on.crons"""
    + OWN,
    "none": "",
}
STORE_HANDLERS = {
    "check": 'assert tuple(value["namespace"] or ())[:1] == (ctx.user.identity,)',
    "always": 'value["namespace"] = (ctx.user.identity, *(value["namespace"] or ()))',
    "prefix": """namespace = tuple(value["namespace"] or ())
    if namespace[:1] != (ctx.user.identity,):
        value["namespace"] = (ctx.user.identity, *namespace)""",
}
# Both users belong to one tenant, whose id equals that of the first user.
TENANT = '    value["namespace"] = ("ann", *value["namespace"])\n'
AUTH = """from types import SimpleNamespace

from langgraph_sdk import Auth
from model.server.kit import ObjectId

auth = Auth()


@auth.authenticate
async def authenticate(authorization):
    if not authorization:
        raise Auth.exceptions.HTTPException(status_code=401)
    name, token = authorization.split()
    return {user}
"""
ROUTES = """from contextlib import asynccontextmanager

from langgraph_sdk import get_client
from starlette.applications import Starlette
from starlette.middleware.base import BaseHTTPMiddleware
from starlette.responses import JSONResponse
from starlette.routing import Route

started = []


@asynccontextmanager
async def lifespan(app):
    try:
        started.extend(each["graph_id"] for each in await get_client().assistants.search(metadata={"created_by": "system"}))
    except Exception as error:
        started.append(repr(error))
    yield


async def graphs(request):
    return JSONResponse(sorted(started))


async def threads(request):
    return JSONResponse(await get_client().threads.search(limit=100))


app = Starlette(routes=[Route("/own/graphs", graphs), Route("/own/threads", threads)], lifespan=lifespan)
app.add_middleware(BaseHTTPMiddleware, lambda request, call_next: call_next(request))
"""  # noqa: E501


def sources(plan: Plan) -> dict[str, str]:
    """Return the text of each file."""
    files = {"app.py": Module(plan).render(plan["graph"]), "auth.py": _auth(plan)}
    graphs = {"chat": "./app.py:graph", "echo": "model.server.kit:echo"}
    if "operator" in plan:
        graphs["delegating"] = "model.server.kit:delegating"
        graphs["configuring"] = "model.server.kit:configuring"
    config: dict[str, object] = {"graphs": graphs}
    config["auth"] = {"path": "./auth.py:auth"}
    if "routes" in plan or "lifespan" in plan:
        files["routes.py"] = ROUTES
        config["http"] = {"app": "./routes.py:app"}
    if "index" in plan:
        files["embeddings.py"] = "from model.server.kit import embed\n"
        config["store"] = {"index": {"dims": 2, "embed": "./embeddings.py:embed"}}
    return {**files, "langgraph.json": json.dumps(config)}


def _auth(plan: Plan) -> str:
    user, owner = USERS[plan.get("identity", "")]
    parts = [AUTH.format(user=user), HANDLERS[plan.get("handlers", "")].replace("OWNER", owner)]
    if "store_handler" in plan:
        parts.append(
            "@auth.on.store\nasync def items(ctx, value):\n"
            f"    {STORE_HANDLERS[plan['store_handler']]}\n"
        )
        if "tenant" in plan:
            parts[-1] += TENANT
    return "\n\n".join(filter(None, parts))

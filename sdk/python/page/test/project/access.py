# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Authentication, and an application with a route on the page's path."""

from langgraph_sdk import Auth
from starlette.applications import Starlette
from starlette.responses import PlainTextResponse
from starlette.routing import Route

auth = Auth()
app = Starlette(routes=[Route("/try", lambda _: PlainTextResponse("the project's own route"))])


@auth.authenticate
async def authenticate(headers):
    if headers.get(b"authorization") == b"Bearer secret-of-ann":
        return "ann"
    if headers.get(b"x-api-key") == b"secret-of-bob":
        return "bob"
    raise Auth.exceptions.HTTPException(401, "unknown key")


@auth.on
async def own_records(ctx, value):
    if ctx.resource == "assistants" and ctx.user.identity == "ann":
        return {"created_by": "system"}
    owner = {"owner": ctx.user.identity}
    value.setdefault("metadata", {}).update(owner)
    return owner

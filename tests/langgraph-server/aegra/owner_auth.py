# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Aegra's example of ``Auth``, with the rules that Aegra has built in.

Users see only their own threads and items.
"""

from __future__ import annotations

from typing import Any

import jwt_mock_auth_example as example
from langgraph_sdk import Auth

auth = Auth()
auth.on.assistants.create(example.allow_assistant_create)
auth.on.assistants.delete(example.restrict_assistant_deletion)


@auth.authenticate
async def authenticate(authorization: str | None) -> Any:
    """Call the example, which expects headers as strings. LangGraph's SDK specifies bytes."""
    return await example.authenticate({"authorization": authorization or ""})


@auth.on
async def share(ctx: Auth.types.AuthContext, value: Any) -> None:
    """Leave assistants and crons shared, which a project with ``aegra.json`` must declare."""


@auth.on.threads
async def own_threads(ctx: Auth.types.AuthContext, value: Any) -> dict[str, str]:
    if ctx.action == "create":
        await example.allow_thread_create(ctx, value)
        value["metadata"]["owner"] = ctx.user.identity
    return {"owner": ctx.user.identity}


@auth.on.store
async def own_items(ctx: Auth.types.AuthContext, value: Any) -> None:
    value["namespace"] = (ctx.user.identity, *(value["namespace"] or ()))

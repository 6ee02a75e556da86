# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A project whose handler marks the owner of each record, except for the user "backend"."""

from __future__ import annotations

from langgraph.graph import MessagesState, StateGraph
from langgraph_sdk import Auth, get_client

auth = Auth()


@auth.authenticate
async def authenticate(authorization):
    return authorization or "backend"


@auth.on
async def own(ctx, value):
    if ctx.user.identity == "backend":
        return None
    value.setdefault("metadata", {})["owner"] = ctx.user.identity
    return {"owner": ctx.user.identity}


async def create_records(_):
    """Reply with the names of the new agents."""
    client = get_client()
    thread = await client.threads.create()
    run = await client.runs.create(None, "chat", after_seconds=10**7)
    cron = await client.crons.create("chat", schedule="7 3 29 2 *")
    assistant = await client.assistants.create("chat")
    return {
        "messages": [
            f"server/threads/{thread['thread_id']}",
            f"server/threads/{run['thread_id']}",
            f"server/crons/{cron['cron_id']}",
            f"server/assistants/{assistant['assistant_id']}",
        ]
    }


creating = StateGraph(MessagesState).add_node(create_records).set_entry_point("create_records")

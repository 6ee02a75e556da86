# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the LangGraph server, durable runs and session stores, and archives them in activity.hawser.

pip install "./sdk/python[langgraph-server,openai,claude,adk,pydantic-ai]"
export HAWSER_BINARY=bin/hawser PYTHONPATH=sdk/python/tests
python gateway/console/test/recorded/activity.py
"""

import asyncio
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from urllib.parse import urlsplit

from google.adk.events import Event
from google.genai import types
from langgraph_sdk import get_sync_client
from pydantic_ai import Agent, Conversation
from starter import ServerProcess

from hawserdb import Hawser, testing
from hawserdb.adk import HawserSessionService
from hawserdb.claude import HawserSessionStore
from hawserdb.openai import HawserSession
from hawserdb.pydantic_ai import HawserConversationStore

HERE = Path(__file__).resolve().parent
HTTP_OFFSET = 60  # from a node's port for commands to its HTTP port


def environment(instance: str) -> dict[str, str]:
    """Return the variables of a recorded process."""
    return {**os.environ, "HAWSER_INSTANCE": instance, "PYTHONDONTWRITEBYTECODE": "1"}


def durable_runs() -> None:
    """Run an order whose first process is killed, a run that fails, and two runs that wait."""
    command = [sys.executable, "-c", "import shop; shop.main()"]
    for instance in ("worker-1", "worker-2"):
        subprocess.run(command, cwd=HERE, env=environment(instance), check=False)


def server_threads(config: Path) -> None:
    """Leave threads that are finished, interrupted, failed and empty."""
    project = {
        "graphs": {"support": f"{HERE}/support.py:graph"},
        "auth": {"path": f"{HERE}/support.py:auth"},
    }
    config.write_text(json.dumps(project))
    log, env = config.with_name("server.log"), environment("server-1")
    with ServerProcess(log, "--config", str(config), cwd=HERE, env=env) as server:
        url = server.await_url()
        for number, (user, *texts) in enumerate(
            [
                ("anna", "Where is my order?", "Can it come on Friday?"),
                ("ben", "Please refund order 17."),
                ("anna", "Send me the invoice."),
                ("carla",),
            ],
            start=1,
        ):
            client = get_sync_client(url=url, headers={"Authorization": user})
            thread = f"00000000-0000-4000-8000-00000000000{number}"
            client.threads.create(thread_id=thread)
            for text in texts:
                message = {"messages": [{"role": "user", "content": text}]}
                client.runs.wait(thread, "support", input=message, raise_error=False)
        server.terminate()
        server.wait()


async def sessions(hawser: Hawser) -> None:
    """Store one conversation with each Python adapter."""
    await HawserSession("s-1", hawser).add_items([{"role": "user", "content": "Hello, OpenAI"}])

    claude, key = HawserSessionStore(hawser), {"project_key": "shop", "session_id": "s-2"}
    entry = {"type": "user", "uuid": "1", "message": {"role": "user", "content": "Hello, Claude"}}
    await claude.append(key, [entry])
    await claude.append({**key, "subpath": "subagents/agent-1"}, [{**entry, "uuid": "2"}])

    adk = HawserSessionService(hawser)
    session = await adk.create_session(
        app_name="shop", user_id="dora", session_id="s-3", state={"user:plan": "free"}
    )
    content = types.Content(role="user", parts=[types.Part(text="Hello, ADK")])
    await adk.append_event(session, Event(author="user", content=content))

    conversation = Conversation(conversation_id="s-4")
    result = await Agent("test", system_prompt="Be brief.").run(
        "Hello, Pydantic AI", conversation=conversation
    )
    await HawserConversationStore(hawser).save(result, scope="emil")


def main() -> None:
    """Record the archive."""
    with testing.server() as node, tempfile.TemporaryDirectory() as folder:
        os.environ["HAWSER_URL"] = node.url
        asyncio.run(sessions(node))
        durable_runs()
        server_threads(Path(folder) / "langgraph.json")
        endpoint = f"127.0.0.1:{(urlsplit(node.url).port or 0) - HTTP_OFFSET}"
        save = ["snapshot", "save", str(HERE / "activity.hawser"), "--force"]
        subprocess.run([os.environ["HAWSER_BINARY"], *save, "--endpoints", endpoint], check=True)


main()

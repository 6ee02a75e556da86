# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the LangGraph server, durable runs and session stores, and archives them in activity.hawser.

pip install "./sdk/python[langgraph-server,openai,claude,adk,pydantic-ai]"
HAWSER_BINARY=bin/hawser python gateway/console/test/recorded/activity.py
"""

import asyncio
import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import httpx
from google.adk.events import Event
from google.genai import types
from langgraph_sdk import get_sync_client
from pydantic_ai import Agent, Conversation

from hawserdb import Hawser, testing
from hawserdb.adk import HawserSessionService
from hawserdb.claude import HawserSessionStore
from hawserdb.openai import HawserSession
from hawserdb.pydantic_ai import HawserConversationStore

HERE = Path(__file__).resolve().parent
HTTP_OFFSET = 60  # from a node's port for commands to its HTTP port
SERVER = "http://127.0.0.1:2024"


@contextlib.contextmanager
def process(instance: str, *args: str) -> Iterator[subprocess.Popen[bytes]]:
    """Run Python beside the recorded programs."""
    env = {**os.environ, "HAWSER_INSTANCE": instance, "PYTHONDONTWRITEBYTECODE": "1"}
    with subprocess.Popen([sys.executable, *args], cwd=HERE, env=env) as child:
        try:
            yield child
        finally:
            child.terminate()


def durable_runs() -> None:
    """Run an order whose first process is killed, a run that fails, and two runs that wait."""
    for instance in ("worker-1", "worker-2"):
        with process(instance, "-c", "import shop; shop.main()") as worker:
            worker.wait()


def server_threads(config: Path) -> None:
    """Leave threads that are finished, interrupted, failed and empty."""
    project = {
        "graphs": {"support": f"{HERE}/support.py:graph"},
        "auth": {"path": f"{HERE}/support.py:auth"},
    }
    config.write_text(json.dumps(project))
    with process("server-1", "-m", "hawserdb.langgraph", "serve", "--config", str(config)) as server:
        while server.poll() is None:
            with contextlib.suppress(httpx.TransportError):
                httpx.get(f"{SERVER}/ok")
                break
            time.sleep(0.5)
        for number, (user, *texts) in enumerate(
            [
                ("anna", "Where is my order?", "Can it come on Friday?"),
                ("ben", "Please refund order 17."),
                ("anna", "Send me the invoice."),
                ("carla",),
            ],
            start=1,
        ):
            client = get_sync_client(url=SERVER, headers={"Authorization": user})
            thread = f"00000000-0000-4000-8000-00000000000{number}"
            client.threads.create(thread_id=thread)
            for text in texts:
                message = {"messages": [{"role": "user", "content": text}]}
                client.runs.wait(thread, "support", input=message, raise_error=False)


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

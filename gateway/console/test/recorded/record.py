# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs real graphs with scripted models, and writes every version that they save to threads.json.gz.

npm ci && npm run prepack -w hawserdb -w @hawserdb/langgraph
pip install ./sdk/python deepagents
HAWSER_BINARY=bin/hawser python gateway/console/test/recorded/record.py
"""

import contextlib
import gzip
import json
import os
import subprocess
import time
from importlib.metadata import version
from pathlib import Path
from typing import Annotated, Any, TypedDict
from urllib.parse import quote
from urllib.request import urlopen

from deepagents import create_deep_agent
from langchain_core.language_models.fake_chat_models import GenericFakeChatModel
from langchain_core.messages import AIMessage, HumanMessage, RemoveMessage
from langchain_core.tools import tool
from langgraph.channels.delta import DeltaChannel
from langgraph.func import entrypoint, task
from langgraph.graph import START, StateGraph, add_messages
from langgraph.types import Command, Overwrite

from hawserdb import Hawser, NotFound, testing
from hawserdb.langgraph import HawserSaver

HERE = Path(__file__).resolve().parent


class Scripted(GenericFakeChatModel):
    """A model that returns prepared messages."""

    def bind_tools(self, *_args: Any, **_kwargs: Any) -> "Scripted":
        """Ignore the tools."""
        return self


def say(text: str, tokens: int, **calls: dict[str, Any]) -> AIMessage:
    """Return a reply that has used `tokens` input tokens, and a tenth as many output tokens."""
    usage = {"input_tokens": tokens, "output_tokens": tokens // 10, "total_tokens": tokens + tokens // 10}
    tool_calls = [{"name": name, "args": args, "id": f"{name}-{tokens}"} for name, args in calls.items()]
    return AIMessage(text, tool_calls=tool_calls, usage_metadata=usage)


@tool
def search(query: str) -> str:
    """Search the catalogues of suppliers."""
    time.sleep(0.3)
    return f"{query}: Nord 412 EUR, Süd 388 EUR"


@tool
def send_email(to: str, subject: str) -> str:
    """Send an email."""
    return f"Sent {subject!r} to {to}"


def at(thread: str) -> Any:
    """Return the config of a thread."""
    return {"configurable": {"thread_id": thread}}


def fork(saver: HawserSaver, source: str, step: int, target: str) -> None:
    """Fork a thread or a subgraph before a step, as the console does."""
    versions = saver.hawser.call("GET", f"versions/{source}", query={"label": f"step={step - 1}"}).json()["versions"]
    body = {"from": {"agent": source, "version": versions[-1]["version"]}}
    with contextlib.suppress(NotFound):  # the fork of a thread may have copied an earlier version of this subgraph
        saver.hawser.call("DELETE", f"state/{target}")
    saver.hawser.call("POST", f"fork/{target}", body=json.dumps(body).encode())


def deep_agents(saver: HawserSaver) -> None:
    """Run a Deep Agent that delegates, writes a file and needs an approval. Fork it twice, and leave another thread waiting."""
    email = {"to": "orders@sued.example", "subject": "Order of 200 m of mooring line"}

    research = [say("", 300, search={"query": "mooring line"}), say("Süd is cheapest, at 388 EUR.", 400)]

    def agent(*replies: AIMessage, found: list[AIMessage] = research) -> Any:
        model = Scripted(messages=iter(found))
        researcher = {"name": "researcher", "description": "Finds prices.", "system_prompt": "Find prices.", "model": model}
        return create_deep_agent(
            Scripted(messages=iter(replies)),
            tools=[search, send_email],
            subagents=[researcher],
            interrupt_on={"send_email": True},
            checkpointer=saver,
        )

    buyer = agent(
        say(
            "I will compare the prices first.",
            1000,
            write_file={"file_path": "/plan.md", "content": "Compare, then order."},
            task={"subagent_type": "researcher", "description": "Find the cheapest mooring line."},
        ),
        say("", 1200, send_email=email),
        say("I ordered the line from Süd for 388 EUR.", 1500),
    )
    buyer.invoke({"messages": [{"role": "user", "content": "Order 200 m of mooring line."}]}, at("order"))
    buyer.invoke(Command(resume={"decisions": [{"type": "approve"}]}), at("order"))
    agent(say("", 900, send_email=email)).invoke({"messages": [("user", "Order it again.")]}, at("reorder"))

    fork(saver, "langgraph/order", 5, "langgraph/thrifty")
    agent(say("Both offers are too expensive.", 1100)).invoke(None, at("thrifty"))

    [subagent] = [
        one["agent"] for one in saver.hawser.call("GET", "agents", query={"prefix": "langgraph/order"}).json()["agents"][1:]
    ]
    fork(saver, "langgraph/order", 4, "langgraph/second-opinion")
    fork(saver, subagent, 5, subagent.replace("/order/", "/second-opinion/"))
    agent(say("I suggest Nord.", 1300), found=[say("Nord delivers sooner.", 500)]).invoke(None, at("second-opinion"))


def join(old: list[Any], writes: list[Any]) -> Any:
    """Apply the writes of a delta channel of messages."""
    for write in writes:
        old = add_messages(old, write)
    return old


class Plan(TypedDict, total=False):
    """The state of a graph with a plain channel and two delta channels."""

    plan: str
    messages: Annotated[list[Any], DeltaChannel(join, snapshot_frequency=3)]
    notes: Annotated[list[str], DeltaChannel(lambda old, writes: [*old, *(n for w in writes for n in w)], snapshot_frequency=50)]


def graphs(saver: HawserSaver) -> None:
    """Run a graph with nested subgraphs that fails, and a workflow of the functional API."""

    def pay(_: Plan) -> Plan:
        raise TimeoutError("the bank does not respond")

    class Quote(TypedDict):
        plan: str

    inner = StateGraph(Quote).add_node("discount", lambda _: {"plan": "buy nylon at 10 % off"}).add_edge(START, "discount")
    outer = StateGraph(Quote).add_node("haggle", inner.compile()).add_edge(START, "haggle")
    steps = [
        ("planner", lambda _: {"plan": "buy nylon", "messages": [AIMessage("Draft", id="a")], "notes": ["first"]}),
        ("noise", lambda _: {"messages": [AIMessage("Noise", id="b")]}),
        ("editor", lambda _: {"messages": [AIMessage("Final", id="a"), RemoveMessage("b")], "notes": Overwrite(["only"])}),
        ("quote", outer.compile()),
        ("pay", pay),
    ]
    graph = StateGraph(Plan).add_sequence(steps).add_edge(START, "planner").compile(checkpointer=saver)
    with contextlib.suppress(TimeoutError):
        graph.invoke({"plan": "none yet", "messages": [HumanMessage("Which rope?")]}, at("payment"), durability="sync")

    @task
    def double(n: int) -> int:
        return 2 * n

    @entrypoint(checkpointer=saver)
    def doubling(n: int) -> int:
        return double(n).result()

    doubling.invoke(21, at("functional"))


def main() -> None:
    """Record the threads."""
    with testing.server() as server:
        saver = HawserSaver(Hawser(server.url))
        deep_agents(saver)
        graphs(saver)
        subprocess.run(
            ["node", "--input-type=module"],
            input=(HERE / "record.mjs").read_bytes(),
            cwd=HERE.parents[3] / "sdk/typescript-langgraph",
            env={**os.environ, "RECORD_URL": server.url},
            check=True,
        )

        def get(route: str, name: str, query: str) -> bytes:
            with urlopen(f"{server.url}/v1/{route}{quote(name)}?{query}") as response:
                return response.read()

        names = [agent["agent"] for agent in json.loads(get("agents", "", "prefix=langgraph"))["agents"]]
        versions = [v for name in names for v in json.loads(get("versions/", name, "limit=1000"))["versions"]]
        saves = [
            {
                "agent": v["agent"],
                "labels": v["labels"],
                "origin": v.get("origin"),
                "state": get("state/", v["agent"], f"version={v['version']}").decode("latin-1"),
            }
            for v in sorted(versions, key=lambda v: (v["revision"], v["version"]))
        ]
    recording = {"releases": {name: version(name) for name in ("deepagents", "langgraph")}, "saves": saves}
    (HERE / "threads.json.gz").write_bytes(gzip.compress(json.dumps(recording, ensure_ascii=False).encode(), mtime=0))


main()

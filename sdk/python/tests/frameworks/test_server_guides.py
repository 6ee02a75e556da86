# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The example and the manual's programs for the LangGraph server."""

from __future__ import annotations

import json
import pathlib
import subprocess
import sys
import textwrap
import uuid

from langgraph.checkpoint.sqlite import SqliteSaver
from langgraph.graph import MessagesState, StateGraph
from langgraph.types import interrupt
from pages import blocks
from server_processes import Deployment, say, texts, turns

from hawserdb.langgraph import HawserStore

EXAMPLE = pathlib.Path(__file__).resolve().parents[2] / "examples/langgraph_server"


def run_page(page, **urls):
    """Run the first program of a page, with URLs in place of its quoted addresses."""
    program = blocks(page, "python")[0].replace('"http://localhost:2024"', repr(urls["new"]))
    program = program.replace('"https://old.example.com"', repr(urls.get("old")))
    assert program.count("url=") == sum(repr(url) in program for url in urls.values())
    return subprocess.check_output([sys.executable, "-c", program], text=True, timeout=120)


def test_the_example_survives_a_kill(hawser, tmp_path):
    with Deployment(tmp_path, hawser) as deployment:
        deployment.env["API_KEYS"] = '{"key": "ada"}'
        first = deployment.start("--config", EXAMPLE / "langgraph.json")
        assert first.http.post("/threads").status_code == 401
        parts = deployment.client(first, Authorization="Bearer key").runs.stream(
            None, "counter", input={"count": 0}
        )
        run = next(parts).data
        next(part for part in parts if part.data["count"])
        parts.close()
        first.kill()
        second = deployment.client(
            deployment.start("--config", EXAMPLE / "langgraph.json"), Authorization="Bearer key"
        )
        assert second.runs.join(run["thread_id"], run["run_id"]) == {"count": 20}


def test_the_example_keeps_items_of_users_with_email_addresses(hawser, tmp_path):
    names = ["ada", "ada@example.com", "ada@example%2Ecom"]
    users = {f"key-{n}": name for n, name in enumerate(names)}
    with Deployment(tmp_path, hawser) as deployment:
        deployment.env["API_KEYS"] = json.dumps(users)
        server = deployment.start("--config", EXAMPLE / "langgraph.json")
        stores = {
            name: deployment.client(server, Authorization=f"Bearer {key}").store
            for key, name in users.items()
        }
        for name, store in stores.items():
            store.put_item(["notes"], "name", {"name": name})
        for name, store in stores.items():
            items = store.search_items(["notes"])["items"]
            assert [item["value"] for item in items] == [{"name": name}]


def test_the_programs_of_the_guides(hawser, tmp_path_factory):
    config = {"graphs": {"agent": "server_project:chat"}}
    with (
        Deployment(tmp_path_factory.mktemp("old"), hawser, **config) as a,
        Deployment(tmp_path_factory.mktemp("new"), hawser, **config) as b,
    ):
        old, new = a.start(), b.start()
        assert run_page("langgraph-server.md", new=old.url) == "re: Hello"
        [thread] = old.sdk.threads.search()
        for _ in range(2):
            run_page("frameworks/langgraph-server-migration.md", old=old.url, new=new.url)
        assert [(each["metadata"], each["status"]) for each in new.sdk.threads.search()] == [
            (thread["metadata"], "idle")
        ]
        assert texts(new.sdk.runs.wait(thread["thread_id"], "agent", input=say("again"))) == turns(
            "Hello", "again"
        )


def test_a_copied_thread_keeps_its_history_and_its_question(hawser, tmp_path):
    thread, file = str(uuid.uuid4()), str(tmp_path / "old.sqlite")
    with SqliteSaver.from_conn_string(file) as saver:
        graph = (
            StateGraph(MessagesState)
            .add_node("ask", lambda _: interrupt("first?"))
            .set_entry_point("ask")
            .compile(saver)
        )
        graph.invoke(say("hi"), config := {"configurable": {"thread_id": thread}})
        ids = [
            state.config["configurable"]["checkpoint_id"]
            for state in graph.get_state_history(config)
        ]
    with Deployment(tmp_path, hawser) as deployment:
        subprocess.run(
            [sys.executable, "-m", "hawserdb.langgraph", "copy", file],
            env=deployment.env,
            check=True,
            timeout=120,
        )
        sdk = deployment.start().sdk
        assert sdk.threads.create(thread_id=thread, graph_id="approval")["status"] == "interrupted"
        assert [
            state["checkpoint"]["checkpoint_id"] for state in sdk.threads.get_history(thread)
        ] == ids
        resumed = sdk.runs.wait(thread, "approval", command={"resume": "yes"})
        assert resumed["__interrupt__"][0]["value"] == "second?"


def test_the_upgrade_copies_old_items_and_keeps_newer_ones(hawser, tmp_path):
    [program] = [
        textwrap.dedent(block)
        for block in blocks("reference/old-data.md", "python")
        if "HawserStore" in block
    ]
    with Deployment(tmp_path, hawser) as deployment:
        store = HawserStore(deployment.hawser)
        for key in ("city", "name"):
            store.put(("memories", "ada"), key, {"from": "0.4.0"})
        store.put(("ada", "memories", "ada"), "city", {"from": "0.5.0"})
        subprocess.run([sys.executable, "-c", program], env=deployment.env, check=True, timeout=120)
        assert {item.key: item.value["from"] for item in store.search(("ada",))} == {
            "city": "0.5.0",
            "name": "0.4.0",
        }

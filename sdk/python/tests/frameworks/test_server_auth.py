# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The project's Auth handlers guard every route of the LangGraph server."""

from __future__ import annotations

import contextlib
import itertools
import subprocess
import sys

import pytest
from server_processes import Deployment, say, texts, turns

from hawserdb import NotFound, VersionGone
from hawserdb.langgraph.server._access.auth import AuthFilter
from hawserdb.langgraph.server._api.routes import ROUTES
from hawserdb.langgraph.server._storage.search import contains

RUN = {"assistant_id": "chat", "input": say("hi")}
CRON = {**RUN, "schedule": "7 3 29 2 *"}
ITEM = {"namespace": ["notes"], "key": "a"}
T, A, C = "/threads/{thread_id}", "/assistants/{assistant_id}", "/runs/crons/{cron_id}"
R = T + "/runs/{run_id}"
# The routes of each permission, with valid options.
ROWS = {
    "": {"GET /info": {}},
    "threads.create": {"POST /threads": {}},
    "threads.create_run": {
        **{f"POST {start}/runs{end}": RUN for start in ("", T) for end in ("", "/wait", "/stream")},
        "POST /runs/batch": [RUN],
        f"POST {T}/commands": {"id": 1, "method": "run.start", "params": RUN},
    },
    "threads.read": {
        **{
            f"GET {T}{end}": {}
            for end in ("", "/stream", "/runs", "/state", "/state/{checkpoint_id}", "/history")
        },
        **{f"GET {R}{end}": {} for end in ("", "/join", "/stream")},
        **{f"POST {T}/{end}": {} for end in ("copy", "history", "state/checkpoint")},
        "GET /runs/{stateless_id}/stream": {},
        f"POST {T}/stream/events": {"channels": ["values"]},
    },
    "threads.search": {"POST /threads/search": {}, "POST /threads/count": {}},
    "threads.update": {
        f"PATCH {T}": {},
        f"PATCH {T}/state": {},
        f"POST {T}/state": {"values": {"tone": "dry"}},
        f"POST {R}/cancel": {},
        "POST /runs/cancel?thread_id={thread_id}": {"status": "all"},
    },
    "threads.delete": {
        f"DELETE {T}": {},
        f"DELETE {R}": {},
        "POST /threads/prune?thread_ids={thread_id}": {},
    },
    "assistants.create": {"POST /assistants": {"graph_id": "chat"}},
    "assistants.read": {
        **{
            f"GET {A}{end}": {}
            for end in ("", "/graph", "/schemas", "/subgraphs", "/subgraphs/{namespace}")
        },
        f"POST {A}/versions": {},
    },
    "assistants.search": {"POST /assistants/search": {}, "POST /assistants/count": {}},
    "assistants.update": {f"PATCH {A}": {}, f"POST {A}/latest": {"version": 1}},
    "assistants.delete": {f"DELETE {A}": {}},
    "crons.create": {"POST /runs/crons": CRON, f"POST {T}/runs/crons": CRON},
    "crons.read": {f"GET {C}": {}},
    "crons.search": {"POST /runs/crons/search": {}, "POST /runs/crons/count": {}},
    "crons.update": {f"PATCH {C}": {}},
    "crons.delete": {f"DELETE {C}": {}},
    "store.put": {"PUT /store/items": {**ITEM, "value": {}}},
    "store.get": {"GET /store/items?namespace=notes&key=a": {}},
    "store.search": {"POST /store/items/search": {}},
    "store.list_namespaces": {"POST /store/namespaces": {}},
    "store.delete": {"DELETE /store/items": ITEM},
}
CASES = {
    route: (permission, body)
    for permission, routes in ROWS.items()
    for route, body in routes.items()
}
NOTHING = ([], 0, None, {"items": []}, {"namespaces": []}, {"pruned_count": 0})
LIST_ROUTES = """
from hawserdb.langgraph.server import create_app
for route in create_app().routes:
    print(*route.methods - {"HEAD"}, route.path)
"""


@pytest.fixture(scope="module")
def server(hawser, tmp_path_factory):
    config = {"auth": {"path": "server_project:auth"}, "http": {"app": "server_project:app"}}
    with Deployment(tmp_path_factory.mktemp("auth"), hawser, **config) as deployment:
        yield deployment.start("--ttl", "30")


@pytest.fixture(scope="module")
def ada(server):
    return server.deployment.client(server, Authorization="ada")


@pytest.fixture(scope="module")
def shared_ids(ada):
    return {**create_records(ada), "stateless_id": ada.runs.create(None, **RUN)["run_id"]}


def create_records(ada):
    thread = ada.threads.create()["thread_id"]
    ada.runs.wait(thread, **RUN)
    ada.store.put_item(["notes"], "a", {})
    return {
        **ada.threads.get_state(thread)["checkpoint"],
        "run_id": ada.runs.list(thread)[0]["run_id"],
        "assistant_id": ada.assistants.create("nested")["assistant_id"],
        "cron_id": ada.crons.create(**CRON)["cron_id"],
        "namespace": "inner",
    }


def test_every_route_has_a_row(server):
    expected = {
        route.partition("?")[0].replace("stateless_id", "run_id"): permission
        for route, (permission, _) in CASES.items()
    }
    assert {f"{row.method} {row.path}": row.permission for row in ROUTES} == expected
    served = subprocess.check_output(
        [sys.executable, "-c", LIST_ROUTES], cwd=server.deployment.folder, env=server.deployment.env
    )
    assert set(served.decode().splitlines()) == {"GET /ok", *expected}


@pytest.mark.parametrize("route", CASES)
def test_a_route_is_guarded(server, ada, shared_ids, route):
    only_reads = CASES[route][0].endswith(("read", "search", "create")) and "store" not in route
    ids = shared_ids if only_reads else create_records(ada)
    (permission, body), (method, path) = CASES[route], route.format(**ids).split()

    def status(user):
        with server.http.stream(
            method, path, json=body, headers={"Authorization": user}
        ) as response:
            return response.status_code

    def result(user):
        return (
            server.http.request(method, path, json=body, headers={"Authorization": user})
            .raise_for_status()
            .json()
        )

    assert status("") == 401
    assert not permission or status(f"deny:{permission}") == 403
    if permission.endswith(("search", "get", "list_namespaces")) or "prune" in route:
        assert result("bob") in NOTHING
        assert result("ada") not in NOTHING
    elif "{" in route:
        # run.start tries to create the thread.
        assert status("bob") == (409 if "commands" in route else 404)
    assert status("ada") in (200, 204)


def test_an_id_in_a_body_opens_no_record_of_another_user(server, ada, shared_ids):
    def post(path, **body):
        return server.http.post(path, json=body, headers={"Authorization": "eve"})

    ids, thread = shared_ids, shared_ids["thread_id"]
    assert post("/threads", thread_id=thread, if_exists="do_nothing").status_code == 409
    response = post(
        "/assistants", graph_id="chat", assistant_id=ids["assistant_id"], if_exists="do_nothing"
    )
    assert response.status_code == 404
    assert post("/runs", assistant_id=ids["assistant_id"]).status_code == 404
    assert post("/threads/search", ids=[thread]).json() == []
    config = {"configurable": {"thread_id": thread, "langgraph_auth_user": {"identity": "ada"}}}
    values = post(
        "/runs/wait",
        assistant_id="chat",
        input=say("mine"),
        config=config,
        checkpoint={"thread_id": thread},
    ).json()
    assert (values["user"], texts(values)) == ("eve", turns("mine"))
    assert texts(ada.threads.get(thread)["values"]) == turns("hi")


def test_the_secrets_of_a_user_are_not_shown_or_kept(server, ada):
    thread, hawser = ada.threads.create()["thread_id"], server.deployment.hawser
    parts = list(
        ada.runs.stream(
            thread, **RUN, stream_mode=["debug", "events", "checkpoints", "tasks", "messages-tuple"]
        )
    )
    stored = [
        hawser.agent(each.name).load(as_=bytes) for each in hawser.agents() if thread in each.name
    ]
    assert "the-secret" not in str(
        [parts, stored, ada.threads.get_history(thread), ada.crons.create(**CRON)]
    )


def test_the_routes_of_the_project_are_authenticated(server):
    assert server.http.get("/ok").is_success
    assert server.http.get("/me").status_code == 401
    assert server.http.get("/me", headers={"Authorization": "ada"}).json() == "ada"


def test_a_background_subagent_of_deep_agents_runs_as_the_user(ada):
    thread = ada.threads.create()["thread_id"]
    [task] = ada.runs.wait(thread, "deep", input=say("start ropes"))["async_tasks"].values()
    assert ada.runs.join(task["thread_id"], task["run_id"])["user"] == "ada"
    parts = list(
        ada.runs.stream(thread, "deep", input=say(f"check {task['task_id']}"), stream_mode="tools")
    )
    assert [(part.data["event"], part.data["name"]) for part in parts[1:]] == [
        (f"on_tool_{end}", "check_async_task") for end in ("start", "end")
    ]
    assert "re: ropes" in str(parts[-1].data["output"])


def test_an_unknown_method_needs_a_user(server):
    assert server.http.get("/threads").status_code == 401
    assert server.http.get("/threads", headers={"Authorization": "ada"}).status_code == 404


def test_the_secrets_of_a_config_are_not_kept(server, ada):
    thread, hawser = ada.threads.create()["thread_id"], server.deployment.hawser
    ada.runs.wait(
        thread,
        **RUN,
        config={
            "configurable": {"__key": "the-secret", "tokens": {"mail": "the-secret"}, "tone": "dry"}
        },
    )
    record = hawser.agent(f"server/threads/{thread}")
    assert record.load()["config"]["configurable"] == {"tone": "dry"}
    assert "the-secret" not in str([record.load(version=each.number) for each in record.versions()])


def test_a_reused_id_shows_nothing_of_its_other_owner(server, ada):
    thread, carl = (
        ada.threads.create()["thread_id"],
        server.deployment.client(server, Authorization="carl"),
    )
    large = server.deployment.hawser.agent(f"server/large/{thread}/values")
    ada.runs.wait(thread, "nested", input=say("earlier " * 3000))
    old_stream, old_head = ada.threads.join_stream(thread, last_event_id="-"), large.show().head
    next(old_stream)
    ada.threads.delete(thread)
    assert not carl.threads.create(thread_id=thread)["values"]
    carl.runs.wait(thread, "nested", input=say("later " * 3000))
    with contextlib.closing(carl.threads.join_stream(thread, last_event_id="-")) as stream:
        parts = list(
            itertools.takewhile(lambda part: part.data.get("status") != "run_done", stream)
        )
    assert texts(parts[-1].data) == turns("later " * 3000)
    assert "earlier " not in str([parts, carl.threads.get_history(thread, limit=100)])
    assert len(carl.runs.list(thread)) == 1
    assert "later " not in str(list(old_stream))
    # A slow reader may still have an event that names this version.
    with pytest.raises((NotFound, VersionGone)):
        large.load(version=old_head, as_=bytes)


@pytest.mark.parametrize(("stored", "other"), [(True, 1), (0, False), ([{"a": True}], [{"a": 1}])])
def test_a_filter_distinguishes_booleans_from_numbers(stored, other):
    metadata = {"one": stored, "many": [stored]}
    for value in (stored, other):
        assert AuthFilter.of({"one": value}).allows({"metadata": metadata}) == (value is stored)
        assert AuthFilter.of({"many": {"$contains": [value]}}).allows({"metadata": metadata}) == (
            value is stored
        )
        assert contains(metadata, {"one": value}) == (value is stored)

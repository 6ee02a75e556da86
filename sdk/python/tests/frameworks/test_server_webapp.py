# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""``http.app`` is the project's own application.

Request headers reach graphs without being stored.
"""

from __future__ import annotations

import hashlib
import json
import uuid

import httpx
import pytest
from server_processes import TIMEOUT, Deployment, say
from starlette.applications import Starlette
from starlette.datastructures import Headers
from starlette.routing import Mount, Route
from websockets.exceptions import InvalidStatus
from websockets.sync.client import connect

from hawserdb.langgraph.server._api.own_app import replaces
from hawserdb.langgraph.server._api.routes import ROUTES
from hawserdb.langgraph.server._project.headers import select_headers

GRAPHS = {
    "chat": "server_project:chat",
    **{name: f"server_webapp:{name}" for name in ("headers", "remote", "tenant_graph")},
}
CONFIG = {"graphs": GRAPHS, "auth": {"path": "server_webapp:auth"}}
ADA = {"Authorization": "ada"}
MODES = [
    "values",
    "updates",
    "messages",
    "messages-tuple",
    "tasks",
    "checkpoints",
    "debug",
    "events",
]


@pytest.fixture(scope="module")
def api(hawser, tmp_path_factory):
    """A FastAPI application with the default settings."""
    with Deployment(
        tmp_path_factory.mktemp("api"), hawser, **CONFIG, http={"app": "server_webapp:api"}
    ) as deployment:
        yield deployment.start("--ttl", "30")


@pytest.fixture(scope="module")
def site(hawser, tmp_path_factory):
    """A Starlette application with the other settings."""
    http = {
        "app": "server_webapp:site",
        "middleware_order": "auth_first",
        "enable_custom_route_auth": False,
        "mount_prefix": "/api",
        "disable_store": True,
        "configurable_headers": {
            "includes": ["Authorization", "team-*", "x-*"],
            "excludes": ["x-hid*"],
        },
    }
    with Deployment(tmp_path_factory.mktemp("site"), hawser, **CONFIG, http=http) as deployment:
        yield deployment.start("--ttl", "30")


def digests(headers):
    return {name: hashlib.sha256(text.encode()).hexdigest() for name, text in headers.items()}


def stored(hawser):
    """Return every version of every agent, by name."""
    agents = [hawser.agent(info.name) for info in hawser.agents() if info.version]
    return {
        agent.name: b"".join(
            agent.load(version=each.number, as_=bytes) for each in agent.versions()
        )
        for agent in agents
    }


def test_the_middleware_wraps_all_routes_and_precedes_authentication(api):
    for path in ("/ok", "/me", "/files/a", f"/threads/{uuid.uuid4()}"):
        assert api.http.get(path, headers=ADA).headers.get_list("seen") == ["once"]
        assert api.http.get(path, headers={"blocked": "yes"}).status_code == 429
    assert api.http.post("/threads", headers={"session": "ada"}).status_code == 200
    assert api.http.get("/me", headers={"session": "eve"}).json()["user"] == "eve"


@pytest.mark.parametrize("path", ["/me", "/files/a", "/info", "/docs", "/unknown"])
def test_own_routes_are_authenticated_by_default(api, path):
    assert api.http.get(path).status_code == 401


def test_a_route_has_its_user_state_and_links(api):
    expected = {"user": "ada", "scopes": ["read"], "pool": "open", "link": "/files/a"}
    direct = api.http.get("/me", headers=ADA).json()
    nested = api.http.get("/nested", headers=ADA).json()
    assert direct == nested == expected
    assert api.http.get("/files/a", headers=ADA).json() == "a"


def test_exception_handlers_apply_to_own_routes(api):
    assert api.http.get("/missing", headers=ADA).status_code == 418
    assert api.http.get("/unknown", headers=ADA).json() == "no such page"
    assert "not found" in api.http.get(f"/threads/{uuid.uuid4()}", headers=ADA).json()["detail"]


def test_only_an_exact_route_replaces_a_route_of_the_server(api):
    assert api.http.get("/info", headers=ADA).json() == "replaced"
    assert "replaces the route GET /info" in api.log.read_text()
    paths = (
        "/{page:path}",
        "/{a}/{b}",
        "/threads/{id}/{what}",
        "/threads/{rest:path}",
        "/threads/{id}/state",
    )
    app = Starlette(
        routes=[
            *(Route(path, print, methods=["GET"]) for path in paths),
            Mount("/assistants", print),
            Mount("/", print),
        ]
    )
    assert [(row.method, row.path) for row in ROUTES if replaces(app, row.method, row.path)] == [
        ("GET", "/threads/{thread_id}/state")
    ]


def test_a_route_that_the_server_has_added_does_not_hide_a_mount(site):
    assert site.http.get("/api/runs/7/stream").json() == "a job"
    # The site's pages hide nothing.
    assert site.http.patch(f"/api/threads/{uuid.uuid4()}/state").status_code == 401


def test_a_word_in_the_place_of_an_id_reaches_the_projects_route(site):
    thread = f"/api/threads/{uuid.uuid4()}"
    assert site.http.get("/api/threads/export").json() == "an export"
    assert site.http.get(f"{thread}/runs/latest").json() == "a run"
    assert site.http.get("/api/assistants/templates/graph").json() == "a template"
    assert site.http.get(thread).status_code == 401


def test_the_log_names_the_routes_that_hide_a_mount(site):
    [warning] = [line for line in site.log.read_text().splitlines() if "also matches" in line]
    assert "POST /runs/wait" in warning
    assert "/threads" not in warning


def test_get_store_acts_as_the_user_in_a_route_and_as_the_server_in_the_lifespan(api):
    api.http.post("/notes/a", json={"text": "hi"}, headers=ADA).raise_for_status()
    ada, bob = (api.deployment.client(api, Authorization=name).store for name in ("ada", "bob"))
    assert ada.get_item(["notes"], "a")["value"] == {"text": "hi"}
    assert bob.get_item(["notes"], "a") is None
    stored = api.deployment.client(api, Authorization="site").store.search_items([])
    assert stored["items"][0]["key"] == "started"


def test_a_graph_that_a_route_calls_keeps_its_own_store(api):
    assert api.http.get("/own-store", headers=ADA).json() == {"is_own": True}


def test_a_websocket_route_is_authenticated_and_calls_the_server(api):
    url = api.url.replace("http", "ws")
    with connect(f"{url}/talk", additional_headers=ADA, open_timeout=TIMEOUT) as socket:
        socket.send("hi")
        assert json.loads(socket.recv(TIMEOUT)) == ["ada", "re: hi", "ada"]
    refused = [
        ("/talk", {}, 401),
        ("/talk", {**ADA, "Origin": "https://other.example"}, 403),
        (f"/threads/{uuid.uuid4()}/stream/events", ADA, 422),
    ]
    for path, headers, status in refused:
        with pytest.raises(InvalidStatus, match=str(status)):
            connect(url + path, additional_headers=headers, open_timeout=TIMEOUT)


def test_the_cors_middleware_names_the_allowed_sites(api):
    response = api.http.post("/threads", headers={**ADA, "Origin": "https://app.example"})
    assert response.headers.get_list("access-control-allow-origin") == ["https://app.example"]
    assert "Content-Location" in response.headers["access-control-expose-headers"]
    foreign = api.http.post("/threads", headers={**ADA, "Origin": "https://other.example"})
    assert foreign.status_code == 403


def test_the_size_limit_applies_before_the_middleware(api):
    largest, headers = b"{}".ljust(16 << 20), {**ADA, "blocked": "yes"}
    at_limit = api.http.post("/threads", content=iter([largest]), headers=headers)
    assert at_limit.status_code == 429
    too_large = api.http.post("/threads", content=iter([largest, b" "]), headers=headers)
    assert too_large.status_code == 413


def test_a_public_route_calls_the_server(site):
    result = site.http.post("/api/webhook", json={"from": "outside"}).json()
    assert result["link"] == "/api/webhook"
    path = f"/api/threads/{result['thread_id']}"
    assert site.http.get(path).status_code == 401
    assert site.http.get(path, headers=ADA).json()["metadata"] == {"from": "outside"}
    assert site.http.get("/api/any/page").json() == "a page"


def test_a_client_with_any_header_of_the_project_is_authenticated(site):
    assert [
        site.http.get("/api/badge", params={"badge": badge}).json() for badge in ("ada", "")
    ] == [200, 401]


def test_auth_first_gives_the_middleware_the_user(site):
    assert site.http.post("/api/threads", headers=ADA).headers["user"] == "ada"
    assert "user" not in site.http.post("/api/threads").headers
    assert site.http.get("/api/ok").headers["user"] == "none"


def test_the_prefix_and_disabled_routes(site):
    assert [
        site.http.get(path, headers=ADA).status_code
        for path in ("/ok", "/info", "/apiinfo", "/api/info")
    ] == [
        200,
        404,
        404,
        200,
    ]
    # From the site's pages.
    assert site.http.post("/api/store/items/search", headers=ADA).status_code == 405
    groups = {row.path: row.group for row in ROUTES}
    assert set(groups.values()) == {"assistants", "threads", "runs", "store", "meta"}
    assert groups["/threads/{thread_id}/commands"] == groups["/runs/crons"] == "runs"


@pytest.mark.parametrize(
    ("includes", "excludes", "expected"),
    [
        (None, None, ["x-a"]),
        (None, ["*"], []),
        ([], None, []),
        (["*"], ["x-a"], ["x-api-key", "cookie"]),
        (["X-API-*"], None, ["x-api-key"]),
    ],
)
def test_the_selection_of_headers(includes, excludes, expected):
    selected = list(
        select_headers(Headers({"X-A": "1", "x-api-key": "2", "cookie": "3"}), includes, excludes)
    )
    assert selected == expected


def test_a_header_cannot_set_or_hide_a_key_of_the_server(api):
    assert select_headers(
        Headers({"thread_id": "a", "thread_tags": "b", "team_id": "c"}), ["*"], None
    ) == {"team_id": "c"}
    # As RemoteGraph forwards headers.
    configurable = {"thread_id": "a", "__hawser_unstored": ["thread_id"]}
    body = {"assistant_id": "chat", "input": say("hi"), "config": {"configurable": configurable}}
    result = api.http.post("/runs/wait", json=body, headers=ADA).json()
    assert result["messages"][-1]["content"] == "re: hi"


def test_the_configuration_selects_the_headers(site):
    sent = {"authorization": "ada", "team-name": "ropes", "x-tenant": "a"}
    body = {"assistant_id": "headers", "input": say("hi")}
    assert site.http.post("/api/runs/wait", json=body, headers={**sent, "x-hidden": "b"}).json()[
        "answers"
    ] == digests(sent)


def test_a_header_overrides_the_body_and_a_handler_overrides_the_header(api):
    def seen(**headers):
        body = {
            "assistant_id": "headers",
            "input": say("hi"),
            "config": {"configurable": {"x-org": "from the body"}},
        }
        return api.http.post("/runs/wait", json=body, headers=headers).json()["answers"]

    assert seen(**ADA, **{"x-api-key": "key"}) == digests({"x-org": "from the body"})
    assert seen(session="ada") == digests({"x-org": "from the middleware"})
    assert seen(session="bob") == digests({"x-org": "the org of bob"})


def test_a_factory_receives_the_headers_of_runs_and_reads(api):
    sdk = api.deployment.client(api, **ADA, **{"x-tenant": "acme"})
    thread = sdk.threads.create()["thread_id"]
    sdk.runs.wait(thread, "tenant_graph", input=say("hi"), interrupt_before="*")
    assert sdk.threads.get_state(thread)["next"] == ["acme"]


@pytest.mark.parametrize("graph", ["headers", "remote"])
def test_only_the_request_of_an_open_run_stores_a_header(api, graph):
    secret = uuid.uuid4().hex
    sdk = api.deployment.client(api, **ADA, **{"x-tenant": secret})
    thread = sdk.threads.create()["thread_id"]
    parts = list(
        sdk.runs.stream(thread, graph, input=say("hi"), stream_mode=MODES, stream_subgraphs=True)
    )
    assert sdk.threads.get(thread)["values"]["answers"] == digests({"x-tenant": secret})
    sdk.threads.update_state(thread, {"tone": "dry"})
    cron = sdk.crons.create(graph, schedule="7 3 29 2 *")
    assert [
        each
        for each in (*parts, cron, *sdk.threads.get_history(thread), *sdk.runs.list(thread))
        if secret in str(each)
    ] == []
    hawser = api.deployment.hawser
    holders = [name for name, data in stored(hawser).items() if secret.encode() in data]
    for name in holders:  # retention removes the earlier version in the background
        assert name.startswith("server/runs/")
        assert secret.encode() not in hawser.agent(name).load(as_=bytes)


def test_a_stream_behind_middleware_stays_incomplete_at_a_shutdown(api):
    front, hold = api.deployment.start("--no-worker"), api.deployment.hold()
    with front.http.stream(
        "POST", "/runs/stream", json={"assistant_id": "chat", "input": say(hold.text)}, headers=ADA
    ) as response:
        hold.await_workers()
        front.terminate()
        # After a complete response, no client would reconnect.
        with pytest.raises(httpx.RemoteProtocolError):
            response.read()
    hold.release()


@pytest.mark.full
def test_a_run_keeps_its_headers_through_a_kill_and_its_stream_has_a_gap(hawser, tmp_path):
    with Deployment(tmp_path, hawser, **CONFIG) as deployment:
        worker, hold = deployment.start(), deployment.hold()
        sdk = deployment.client(worker, **ADA, **{"x-tenant": "acme"})
        run = sdk.runs.create(None, "headers", input=say(hold.text), stream_mode="updates")
        hold.await_workers()
        worker.kill()
        worker.wait()
        hold.release()
        _, gap, *_, last = deployment.client(deployment.start(), **ADA).runs.join_stream(
            run["thread_id"], run["run_id"]
        )
        assert gap.event == "gap"
        assert last.data["inner"]["answers"] == digests({"x-tenant": "acme"})

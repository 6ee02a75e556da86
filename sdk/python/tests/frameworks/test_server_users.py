# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Every access to the LangGraph server's data has a caller, and asks the handler of that data."""

from __future__ import annotations

import asyncio
import dataclasses
import enum
import uuid

import pytest
from langgraph.store.memory import InMemoryStore
from langgraph_sdk import Auth
from langgraph_sdk.errors import NotFoundError
from server_processes import Deployment, say
from server_users import ObjectId, sync_memory
from starlette.exceptions import HTTPException
from wait import until

from hawserdb.langgraph import HawserStore
from hawserdb.langgraph.server._access.auth import AuthFilter, Caller
from hawserdb.langgraph.server._access.user import (
    ChangedField,
    authenticated_user,
    stored_copy,
    user_for_graphs,
    user_for_handlers,
)
from hawserdb.langgraph.server._access.user_store import UserStore
from hawserdb.langgraph.server._common.wire import plain
from hawserdb.langgraph.server._storage.records import due_order

GRAPHS = {
    name: f"server_users:{name}"
    for name in ("echo", "sync_memory", "blocking_memory", "async_memory")
}


@pytest.fixture(scope="module")
def server(hawser, tmp_path_factory):
    config = {
        "graphs": GRAPHS,
        "auth": {"path": "server_users:auth"},
        "http": {"app": "server_users:app"},
    }
    with Deployment(tmp_path_factory.mktemp("users"), hawser, **config) as deployment:
        yield deployment.start("--ttl", "30")


def client(server, header):
    return server.deployment.client(server, Authorization=header)


def test_handlers_get_the_original_values(server):
    ada, bob = client(server, "ada object"), client(server, "bob object")
    thread = ada.threads.create()
    assert thread["metadata"] == {"owner": "ada"}
    assert ada.runs.wait(thread["thread_id"], "echo", input=say("hi"))["messages"]
    with pytest.raises(NotFoundError):
        bob.threads.get(thread["thread_id"])


@pytest.mark.parametrize(
    ("path", "body"), [("/threads", {}), ("/assistants/search", {}), ("/store/namespaces", {})]
)
def test_a_value_without_a_json_form_is_refused_by_its_name(server, path, body):
    response = server.http.post(path, json=body, headers={"Authorization": "ada raw"})
    assert response.status_code == 500
    assert ("'namespace'" if "store" in path else "'owner'") in response.json()["detail"]


@pytest.mark.parametrize("value", [ObjectId("a"), float("nan"), {"$contains": [ObjectId("a")]}])
def test_a_filter_never_matches_by_a_lost_value(value):
    with pytest.raises(HTTPException, match="'org' in the filter"):
        AuthFilter.of({"org": value})


def test_the_handler_of_a_run_cannot_read_a_changed_field(server):
    request = {"input": {"messages": []}, "raise_error": False}
    failed = client(server, "ada object").runs.wait(None, "async_memory", **request)
    assert "'object'" in failed["__error__"]["message"]
    assert client(server, "ada uuid").runs.wait(None, "async_memory", **request)["found"] == {
        "keys": []
    }


@pytest.mark.parametrize(("field", "runs"), [("object", 0), ("uuid", 1)])
def test_a_cron_acts_as_its_stored_user(server, field, runs):
    sdk = client(server, f"cy {field}")
    created = sdk.crons.create(
        "echo", schedule="7 3 29 2 *", input=say("a"), on_run_completed="keep"
    )
    cron, timer = (
        server.deployment.hawser.agent(f"server/{kind}/{created['cron_id']}")
        for kind in ("crons", "due/crons")
    )
    future = timer.load()
    cron.save({**cron.load(), "next_run_date": "2016-02-29T03:07:00+00:00"})
    timer.save({"at": 1}, tags=["due"], order=due_order(1))
    until(lambda: timer.load() == future)
    assert sdk.threads.count(metadata=created["metadata"]) == runs
    warning = "in the handler for threads.create_run, the user's field 'object'"
    assert runs or warning in server.log.read_text()


class Role(enum.Enum):
    ADMIN = "admin"


@dataclasses.dataclass(slots=True)
class Account:
    identity: ObjectId
    teams: tuple
    role: Role
    connection: object

    @property
    def team(self):
        return self.teams[0]

    def __iter__(self):
        return iter(["plan"])

    def __getitem__(self, name):
        return {"plan": "free"}[name]

    def is_admin(self):
        return self.role is Role.ADMIN


def test_a_stored_user_has_each_field_unchanged_or_unreadable():
    user = authenticated_user(Account(ObjectId("ada"), ("red",), Role.ADMIN, object()))
    assert (user.is_admin(), user.team, user.role) == (True, "red", Role.ADMIN)
    assert (user.get("team"), user["plan"]) == ("red", "free")
    copy = plain(stored_copy(user))
    for_handlers, for_graphs = user_for_handlers(copy), user_for_graphs(copy)
    assert (for_handlers.teams, for_handlers["team"], for_handlers.get("other")) == (
        ("red",),
        "red",
        None,
    )
    for name in ("identity", "role", "connection"):
        for read in (
            for_handlers.get,
            for_handlers.__getitem__,
            lambda name: getattr(for_handlers, name, None),
        ):
            with pytest.raises(ChangedField, match=name):
                read(name)
    assert (for_graphs.identity, dict(for_graphs.items())["role"]) == ("ada", "admin")
    with pytest.raises(ChangedField, match="connection"):
        for_graphs.get("connection")


def test_a_null_that_release_0_4_0_has_stored_counts_as_changed():
    user = user_for_handlers({"identity": "ada", "org": None, "plan": "free"})
    assert user.plan == "free"
    with pytest.raises(ChangedField, match="org"):
        user.get("org")


@pytest.mark.parametrize("graph", ["sync_memory", "blocking_memory"])
def test_a_graph_sees_only_the_items_of_its_user_as_in_a_plain_store(server, graph):
    for name in (f"{graph}-ada", f"{graph}-bob"):
        sdk, reference = client(server, name), sync_memory.compile(store=InMemoryStore())
        for namespace in (["notes", "work"], ["notes"]):
            request = {**say(name), "namespace": namespace}
            assert sdk.runs.wait(None, graph, input=request)["found"] == plain(
                reference.invoke(request)["found"]
            )
        assert sdk.runs.wait(None, "async_memory", input=say("hi"))["found"] == {
            "keys": [name, name]
        }
        assert sdk.store.get_item(["notes"], name)["namespace"] == ["users", name, "notes"]


def test_a_prefix_is_not_added_twice(server):
    namespace = ["users", "dee", "notes"]
    HawserStore(server.deployment.hawser).put(tuple(namespace), "old", {})
    request = {**say("new"), "namespace": namespace}
    result = client(server, "dee").runs.wait(None, "sync_memory", input=request)
    assert result["found"]["get"] == namespace
    result = client(server, "eve").runs.wait(None, "sync_memory", input=request)
    assert result["found"]["get"] == namespace
    assert sorted(
        client(server, "dee").runs.wait(None, "async_memory", input=say("hi"))["found"]["keys"]
    ) == ["new", "old"]
    assert client(server, "eve").runs.wait(None, "async_memory", input=say("hi"))["found"][
        "keys"
    ] == ["new"]


def test_a_denial_of_the_store_fails_the_run(server):
    result = client(server, "ada").runs.wait(
        None, "sync_memory", input={**say("a"), "namespace": ["forbidden"]}, raise_error=False
    )
    assert result["__error__"]["error"] == "PermissionError"


def test_a_user_whose_name_is_the_wildcard_lists_no_namespaces_of_others(server):
    client(server, "ada").store.put_item(["private"], "a", {})
    response = server.http.post("/store/namespaces", json={}, headers={"Authorization": "*"})
    assert response.status_code == 403
    assert "contains *" in response.json()["detail"]


@pytest.mark.parametrize("prefix", [None, ("notes",), ("*",)])
def test_a_graph_of_such_a_user_lists_no_namespaces_either(prefix):
    auth, store = Auth(), InMemoryStore()
    auth.on(adds_a_prefix)
    store.put(("ada", "notes"), "a", {})

    async def list_namespaces():
        view = UserStore(store, Caller(auth, authenticated_user("*")))
        return await view.alist_namespaces(prefix=prefix)

    with pytest.raises(PermissionError, match=r"contains \*"):
        asyncio.run(list_namespaces())


async def filters(ctx, value):
    value["metadata"]["owner"] = ctx.user.identity
    return {"owner": ctx.user.identity}


async def denies_by_default(ctx, value):
    raise Auth.exceptions.HTTPException(403)


async def adds_a_prefix(ctx, value):
    if ctx.resource == "store":
        value["namespace"] = (ctx.user.identity, *value["namespace"])
    return {"owner": ctx.user.identity}


async def checks_the_namespace(ctx, value):
    return value.get("namespace") == ("ada",)


async def denies_the_store(ctx, value):
    return ctx.resource != "store"


@pytest.mark.parametrize(
    ("handler", "stored"),
    [
        (filters, [("notes",)]),
        (denies_by_default, [("notes",)]),
        (adds_a_prefix, [("ada", "notes")]),
        (checks_the_namespace, []),
        (denies_the_store, []),
    ],
)
def test_a_general_handler_restricts_a_graph_only_by_a_decision_about_the_request(handler, stored):
    auth, store = Auth(), InMemoryStore()
    auth.on(handler)

    async def put():
        view = UserStore(store, Caller(auth, authenticated_user("ada")))
        return await asyncio.gather(view.aput(("notes",), "a", {}), return_exceptions=True)

    [error] = asyncio.run(put())
    assert isinstance(error, PermissionError) == (not stored)
    assert store.list_namespaces() == stored


def test_a_filter_for_an_action_on_all_resources_does_not_lock_a_graph_out():
    auth, store = Auth(), InMemoryStore()
    auth.on(actions=["search", "delete"])(filters)
    store.put(("notes",), "a", {})

    async def search_and_delete():
        view = UserStore(store, Caller(auth, authenticated_user("ada")))
        found = await view.asearch(("notes",))
        await view.adelete(("notes",), "a")
        return found

    assert [item.key for item in asyncio.run(search_and_delete())] == ["a"]
    assert store.search(("notes",)) == []


def test_no_response_has_the_state_of_an_unreadable_thread(server):
    ada, thread = client(server, "ada"), str(uuid.uuid4())
    ada.runs.wait(thread, "echo", input=say("the-secret"), if_not_exists="create")
    run = {"assistant_id": "echo", "input": say("hi"), "if_not_exists": "create"}
    requests = [
        ("POST", f"/threads/{thread}/runs/wait", run, 404),
        ("POST", f"/threads/{thread}/runs/stream", run, 404),
        ("POST", "/threads", {"thread_id": thread, "if_exists": "do_nothing"}, 409),
        ("POST", "/threads/search", {"ids": [thread]}, 200),
        ("POST", "/threads/search", {"ids": [thread], "extract": {"all": "values"}}, 200),
        ("PATCH", f"/threads/{thread}", {}, 200),
    ]
    for method, path, body, status in requests:
        response = server.http.request(method, path, json=body, headers={"Authorization": "bob"})
        assert (response.status_code, "the-secret" in response.text) == (status, False)
    assert len(ada.runs.list(thread)) == 1
    assert "the-secret" in str(ada.threads.search(ids=[thread]))


def test_the_client_of_a_route_acts_as_the_user_and_that_of_the_lifespan_as_the_server(server):
    for name in ("ada", "bob"):
        assert server.http.get("/new", headers={"Authorization": name}).json() == {
            "owner": name,
            "warm": ["a"],
        }
    created = server.http.get("/new?as=service", headers={"Authorization": "ada"}).json()
    assert created["owner"] == "service"


def test_a_route_builds_a_link_to_another_route(server):
    assert server.http.get("/link", headers={"Authorization": "ada"}).json() == "/new"


def test_the_namespace_of_a_result_names_its_item(server):
    store = client(server, "fay").store
    store.put_item(["notes"], "a", {})
    [item] = store.search_items(["notes"])["items"]
    assert store.get_item(item["namespace"], "a")
    store.delete_item(item["namespace"], "a")
    assert store.search_items([])["items"] == []


def test_an_item_below_a_repeated_prefix_stays_reachable(server):
    """Releases up to 0.5.0 have added the prefix again for clients."""
    sdk, namespace = client(server, "gil"), ["users", "gil", "notes"]
    for key in "abc":
        HawserStore(server.deployment.hawser).put(("users", "gil", *namespace), key, {"n": 0})
    assert sdk.store.get_item(namespace, "a")["value"] == {"n": 0}
    assert sdk.store.list_namespaces(namespace)["namespaces"] == [["users", "gil", *namespace]]
    sdk.runs.wait(None, "sync_memory", input={**say("b"), "namespace": namespace})
    sdk.store.delete_item(namespace, "c")
    pages = [sdk.store.search_items(namespace, limit=1, offset=n)["items"] for n in range(3)]
    found = [(item["key"], item["value"]["n"]) for page in pages for item in page]
    assert sorted(found) == [("a", 0), ("b", 1)]


def test_the_full_name_of_a_namespace_does_not_avoid_the_handlers_rules(server):
    for namespace in (["limits"], ["users", "hal", "limits"]):
        item = {"namespace": namespace, "key": "a", "value": {}}
        response = server.http.put("/store/items", json=item, headers={"Authorization": "hal"})
        assert response.status_code == 403

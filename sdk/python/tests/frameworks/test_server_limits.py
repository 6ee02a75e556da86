# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The LangGraph server within an operator's limits: its role, retention policies, and storage."""

from __future__ import annotations

import contextlib
import json

import pytest
from server_processes import Deployment, say, texts, turns
from wait import until

from hawserdb import Hawser, HawserError
from hawserdb.langgraph import HawserStore
from hawserdb.langgraph.server._storage.retention import POLICIES
from hawserdb.langgraph.server._worker.sweeper import BATCH
from model.node import Node

HOUR = 3600


@pytest.fixture
def node(tmp_path):
    with contextlib.closing(Node(tmp_path / "node")) as node:
        yield node


@pytest.fixture
def deployment(node, tmp_path):
    with Deployment(tmp_path, node) as deployment:
        yield deployment


def agents_of(db, thread):
    """Return the live agents of a thread, except its timer."""
    names = (each.name for each in db.agents() if each.version)
    return [name for name in names if thread in name and not name.startswith("server/due/")]


def is_full(db):
    try:
        db.agent("probe").save({}, overwrite=True)
    except HawserError as error:
        return error.code == "storage_full"
    return False


def fill(node, db, limit):
    if limit == "disk":
        node.flags = ["--min-free-disk", str(10**15)]
        node.restart()
    else:
        node.cli("limits", "set", "--namespace", db.namespace, f"--{limit}", "1")
    until(lambda: is_full(db))


def chat(sdk, **options):
    thread = sdk.threads.create(**options)["thread_id"]
    sdk.runs.wait(thread, "nested", input=say("a"))
    return thread


@pytest.mark.parametrize("limit", ["versions", pytest.param("disk", marks=pytest.mark.full)])
def test_full_storage_accepts_every_deletion(node, deployment, limit):
    sdk, db, hold = deployment.start("--ttl", "600").sdk, deployment.hawser, deployment.hold()
    running, pruned, shortened = (chat(sdk) for _ in range(3))
    expiring = chat(sdk, ttl=90)
    # These timers are due first, and cannot be postponed.
    kept = [sdk.threads.create(ttl={"ttl": 60, "strategy": "keep_latest"}) for _ in range(BATCH)]
    assistant = sdk.assistants.create("chat")["assistant_id"]
    cron = sdk.crons.create("chat", schedule="7 3 29 2 *")["cron_id"]
    sdk.crons.create_for_thread(pruned, "chat", schedule="7 3 29 2 *")
    sdk.runs.create(running, "chat", input=say(hold.text))
    hold.await_workers()
    state = sdk.threads.get_state(pruned)
    fill(node, db, limit)

    sdk.threads.delete(running)
    hold.release()
    sdk.threads.prune([pruned])
    sdk.threads.prune([shortened], strategy="keep_latest")
    sdk.runs.delete(shortened, sdk.runs.list(shortened)[0]["run_id"])
    sdk.crons.delete(cron)
    sdk.assistants.delete(assistant)
    assert agents_of(db, running) == agents_of(db, pruned) == sdk.crons.search() == []
    assert len(sdk.threads.get_history(shortened)) == 1
    node.advance(2 * HOUR)
    until(lambda: not agents_of(db, expiring))
    assert sdk.threads.count() == len(kept) + 1

    if limit != "disk":  # a shortage of disk space empties the trash
        db.agent(f"server/threads/{pruned}").undelete()
        assert (sdk.threads.get_state(pruned), sdk.crons.count()) == (state, 1)


def test_a_full_store_deletes_its_expired_items(node, deployment):
    store = HawserStore(deployment.hawser)
    store.put(("a",), "kept", {})
    for namespace in "ab":
        store.put((namespace,), "expired", {}, ttl=1)
    node.advance(HOUR)
    fill(node, deployment.hawser, "versions")
    assert HawserStore(deployment.hawser).sweep_ttl() == 2
    assert list(deployment.hawser.agent("langgraph-store/a").load()) == ["kept"]
    assert agents_of(deployment.hawser, "langgraph-store") == ["langgraph-store/a"]


def test_a_start_in_a_full_namespace_sets_only_the_missing_policies(node, deployment):
    db = deployment.hawser
    db.set_retention("server/runs", keep_last=5)
    db.set_retention("", keep_last=9)
    fill(node, db, "versions")
    log = deployment.start().log.read_text()
    policies = db.call("GET", "retention").json()["policies"]
    kept = {each["prefix"]: each["rules"]["keep_last"] for each in policies}
    assert (kept["server/runs"], kept["server/work"]) == (5, 1)
    assert "server/work, which overrides" in log
    assert "server/runs" not in log


def token_for(db, role):
    answer = db._transport.call(
        "POST", "access/tokens", body=json.dumps({"identity": role}).encode()
    )
    return answer.json()["token"]


def test_the_role_write_suffices(node, deployment):
    db = deployment.hawser
    for prefix in POLICIES.keys() - {"server/due", "server/runs"}:
        db.set_retention(prefix, **POLICIES[prefix])
    deployment.env["HAWSER_TOKEN"] = token_for(db, "write")
    admin = Hawser(node.url, namespace=db.namespace, token=token_for(db, "admin"))
    deployment.enter_context(admin)
    node.cli("access", "grant", "admin", "admin")
    node.cli("access", "grant", "write", "write", "--namespace", db.namespace)
    admin._transport.call("PUT", "access/enforced", body=b'{"enforced": true}')
    refused = deployment.spawn()
    assert refused.wait(120) != 0
    assert "hawser retention set server/runs --keep-last 1" in refused.log.read_text()
    admin.set_retention("server/runs", keep_last=1)
    server = deployment.start("--ttl", "600")
    assert "cannot set retention for server/due without" in server.log.read_text()

    sdk, thread = server.sdk, server.sdk.threads.create()["thread_id"]
    sdk.runs.create(thread, "chat", input=say((hold := deployment.hold()).text))
    hold.await_workers()
    result = sdk.runs.wait(thread, "chat", input=say("a"), multitask_strategy="rollback")
    assert texts(result) == turns("a")
    sdk.threads.update_state(thread, say("b"))
    sdk.threads.prune([sdk.threads.copy(thread)["thread_id"]], strategy="keep_latest")
    sdk.store.put_item(["notes"], "a", {}, ttl=60)
    sdk.runs.create(thread, "chat", input=say((hold := deployment.hold()).text))
    hold.await_workers()
    sdk.threads.delete(thread)
    assert agents_of(admin, thread) == []

    expiring, scheduled = chat(sdk, ttl=60), chat(sdk)
    sdk.crons.create_for_thread(scheduled, "chat", schedule="0 * * * *", input=say("c"))
    admin._transport.call("POST", "clock/advance", body=json.dumps({"by_ms": 2000 * HOUR}).encode())
    until(lambda: not agents_of(admin, expiring) and len(sdk.runs.list(scheduled)) > 1)

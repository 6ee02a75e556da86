# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The LangGraph server after an operator restores, rolls back, undeletes or erases its records."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import datetime
import os
import uuid

import pytest
from langgraph_sdk.errors import NotFoundError, UnprocessableEntityError
from server_processes import GRAPHS, Deployment, command, say, subscribe, texts, turns
from wait import until

from hawserdb.langgraph import HawserSaver
from model.node import Node

HOUR = 3600


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with contextlib.closing(Node(tmp_path_factory.mktemp("node"))) as node:
        yield node


@pytest.fixture(scope="module")
def server(node, tmp_path_factory):
    graphs = {**GRAPHS, "twins": "server_project:twins"}
    with Deployment(tmp_path_factory.mktemp("restores"), node, graphs=graphs) as deployment:
        yield deployment.start("--ttl", "30")


@pytest.fixture
def sdk(server):
    return server.sdk


@pytest.fixture
def db(server):
    return server.deployment.hawser


@pytest.fixture
def cli(node, db):
    return lambda *args: node.cli(*map(str, args), "--namespace", db.namespace)


@pytest.fixture
def thread(sdk):
    return sdk.threads.create()["thread_id"]


def found(sdk, **query):
    return [
        each["thread_id"] for each in sdk.threads.search(**query, select=["thread_id"], limit=100)
    ]


def names(db, key):
    return [each.name for each in db.agents() if key in each.name and each.version]


def await_idle(db, thread):
    until(lambda: not any(db.agent(name).show().owner for name in names(db, thread)))


def version_of(db, name):
    return db.agent(name).show().version.number


def save_silently(db, name, state):
    """Save a record as the tools of release 0.4.0 restore it.

    The save has the agent's present tags, and no message.
    """
    db.agent(name).save(state, overwrite=True, labels={"hawser.archive": "test"})


@pytest.mark.parametrize("tool", ["rollback", "0.4.0"])
def test_a_record_that_lists_an_ended_run_takes_the_next_message(
    server, sdk, db, cli, thread, tool
):
    hold, name = server.deployment.hold(), f"server/threads/{thread}"
    run = sdk.runs.create(thread, "chat", input=say(hold.text))["run_id"]
    hold.await_workers()
    number, busy = version_of(db, name), db.agent(name).load()
    hold.release()
    sdk.runs.join(thread, run)
    sdk.runs.wait(thread, "chat", input=say("b"))
    if tool == "rollback":
        cli("state", "rollback", name, number)
        until(lambda: thread in found(sdk, status="idle"))
    else:
        save_silently(db, name, busy)
    assert texts(sdk.runs.wait(thread, "chat", input=say("c"))) == turns(hold.text, "b", "c")
    assert sdk.threads.get(thread)["status"] == "idle"
    # The stream has the events of two attempts.
    assert [each["attempt"] for each in db.agent(name).load()["ended"]][-1] > 2


def test_a_subscriber_receives_the_run_after_a_rollback(server, sdk, db, cli, thread):
    first = version_of(db, f"server/threads/{thread}")
    sdk.runs.wait(thread, "chat", input=say("a"))
    cli("state", "rollback", f"server/threads/{thread}", first)
    sdk.threads.get(thread)
    hold = server.deployment.hold()
    command(
        server, thread, "run.start", assistant_id="chat", input=say(hold.text)
    ).raise_for_status()
    events = subscribe(server, thread)
    next(events)
    hold.release()
    assert texts([each for each in events if each["method"] == "values"][-1]["data"]) == turns(
        "a", hold.text
    )


def save_cancellation(db, cli, state):
    """Save the error of a cancelled task.

    LangGraph does that in a callback, which may come too late for the run.
    """
    config = {"configurable": state["checkpoint"]}
    cli("agent", "unclaim", f"langgraph/{state['checkpoint']['thread_id']}")
    HawserSaver(db).put_writes(
        config, [("__error__", asyncio.CancelledError())], state["tasks"][0]["id"]
    )


@pytest.mark.parametrize(
    ("end", "status"), [("rollback", "interrupted"), ("cancel", "idle"), ("failure", "error")]
)
def test_parallel_nodes_that_were_stopped_have_not_failed(
    server, sdk, db, cli, thread, end, status
):
    hold, name = server.deployment.hold(), f"server/threads/{thread}"
    first = version_of(db, name)
    run = sdk.runs.create(thread, "twins", input=say("fail" if end == "failure" else hold.text))[
        "run_id"
    ]
    if end != "failure":
        hold.await_workers()
    if end == "cancel":
        sdk.runs.cancel(thread, run)
    if end != "rollback":
        until(lambda: sdk.runs.get(thread, run)["status"] not in ("pending", "running"))
        await_idle(db, thread)
    if end == "cancel":
        save_cancellation(db, cli, sdk.threads.get_state(thread))
    cli("state", "rollback", name, first, "--force")
    until(lambda: "restored_at" in db.agent(name).load())
    await_idle(db, thread)
    if end != "rollback":
        assert any(task["error"] for task in sdk.threads.get_state(thread)["tasks"])
    assert thread in found(sdk, status=status)
    assert sdk.threads.get(thread)["status"] == status
    hold.release()
    assert texts(sdk.runs.wait(thread, "chat", input=say("b")))[-2:] == turns("b")


def test_the_status_follows_a_rollback_of_the_checkpoints(sdk, db, cli, thread):
    name = f"langgraph/{thread}"
    sdk.runs.wait(thread, "approval", input=say("hi"))
    await_idle(db, thread)
    asking = version_of(db, name)
    for answer in ("a", "b"):
        sdk.runs.wait(thread, "approval", command={"resume": answer})
    await_idle(db, thread)
    finished, updated = version_of(db, name), sdk.threads.get(thread)["updated_at"]
    cli("state", "rollback", name, asking, "--force")
    until(lambda: thread in found(sdk, status="interrupted"))
    cli("state", "rollback", name, finished, "--force")
    assert (sdk.threads.get(thread)["status"], sdk.threads.get(thread)["updated_at"]) == (
        "idle",
        updated,
    )
    assert thread in found(sdk, status="idle")


def test_an_undeleted_thread_stays_and_its_runs_stay_cancelled(node, server, sdk, db, cli):
    thread, hold = sdk.threads.create(ttl=60)["thread_id"], server.deployment.hold()
    run = sdk.runs.create(thread, "chat", input=say(hold.text))["run_id"]
    hold.await_workers()
    sdk.threads.delete(thread)
    hold.release()
    node.advance(2 * HOUR)
    until(lambda: not names(db, thread))
    cli("agent", "undelete", f"server/threads/{thread}")
    assert thread in found(sdk)
    until(lambda: sdk.runs.get(thread, run)["status"] == "interrupted")
    assert texts(sdk.runs.wait(thread, "chat", input=say("b")))[-2:] == turns("b")
    node.advance(2 * HOUR)
    until(lambda: not names(db, thread))  # the time to live applies again


def test_a_record_without_its_other_agents_takes_a_message(sdk, db, thread):
    record = db.agent(f"server/threads/{thread}").load()
    sdk.runs.wait(thread, "chat", input=say("a"))
    sdk.threads.delete(thread)
    save_silently(db, f"server/threads/{thread}", record)
    assert texts(sdk.runs.wait(thread, "chat", input=say("b"))) == turns("b")


def test_an_old_record_gets_its_whole_time_to_live(node, sdk, db):
    thread, control = (sdk.threads.create(ttl=60)["thread_id"] for _ in range(2))
    name = f"server/threads/{thread}"
    record = db.agent(name).load()
    save_silently(db, name, {**record, "updated_at": "2020-01-01T00:00:00+00:00"})
    node.advance(1.5 * HOUR)
    until(lambda: not names(db, control) and "restored_at" in db.agent(name).load())
    until(lambda: db.agent(f"server/due/threads/{thread}").load()["at"] > node.now() + 0.9 * HOUR)
    assert sdk.threads.get(thread)["status"] == "idle"


def test_an_undeleted_cron_runs_and_marks_the_threads_that_it_keeps(node, sdk, db):
    cron = sdk.crons.create("chat", schedule="0 * * * *", input=say("hi"), on_run_completed="keep")[
        "cron_id"
    ]
    sdk.crons.delete(cron)
    node.advance(HOUR)
    until(lambda: not names(db, cron))
    earlier = found(sdk, metadata={"cron_id": cron})
    db.agent(f"server/crons/{cron}").undelete()
    node.advance(HOUR)
    until(lambda: len(found(sdk, metadata={"cron_id": cron}, status="idle")) > len(earlier))
    sdk.crons.delete(cron)


def test_a_cron_that_was_due_during_an_outage_does_not_start_after_its_end(node, sdk, thread):
    due = datetime.datetime.fromtimestamp(node.now() + 2 * HOUR, datetime.UTC)
    end = (due + datetime.timedelta(minutes=10)).replace(tzinfo=None)
    sdk.crons.create_for_thread(
        thread, "chat", schedule=f"{due.minute} {due.hour} * * *", input=say("hi"), end_time=end
    )
    assert sdk.crons.search(thread_id=thread)[0]["next_run_date"]
    node.advance(3 * HOUR)
    until(lambda: not sdk.crons.search(thread_id=thread)[0]["next_run_date"])
    assert sdk.runs.list(thread) == []


def test_thread_tags_reach_the_checkpoints_and_an_open_run(sdk, db, thread):
    def tagged():
        return {each.name for each in db.agents(tags=[tag])}

    config = {
        "configurable": {
            "thread_tags": [tag := f"user={uuid.uuid4()}", f"thread:{(other := uuid.uuid4())}"]
        }
    }
    sdk.runs.wait(thread, "chat", input=say("a"), config=config)
    run = sdk.runs.create(thread, "chat", input=say("b"), config=config, after_seconds=1000 * HOUR)[
        "run_id"
    ]
    assert tagged() == {f"langgraph/{thread}", f"server/runs/{thread}/{run}"}
    assert not list(db.agents("server", tags=[f"thread:{other}"]))
    for tags in ("user=anna", [7], [""], ["x" * 200], [str(number) for number in range(20)]):
        with pytest.raises(UnprocessableEntityError, match="thread_tags"):
            sdk.runs.create(
                thread, "chat", input=say("c"), config={"configurable": {"thread_tags": tags}}
            )


@pytest.mark.parametrize("size", [1, 300_000])
def test_a_request_in_flight_stores_no_run_in_an_erased_thread(server, sdk, db, cli, thread, size):
    text, hold = os.urandom(size).hex(), server.deployment.hold()
    run = sdk.runs.create(thread, "chat", input=say(text), after_seconds=1000 * HOUR)["run_id"]
    assert sdk.runs.get(thread, run)["kwargs"]["input"] == say(text)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        request = pool.submit(
            sdk.runs.create, thread, "chat", input=say(text), metadata={"held_by": hold.text}
        )
        try:
            hold.await_workers()
            cli("agent", "delete", f"server/threads/{thread}", "--purge")
        finally:
            hold.release()
        with pytest.raises(NotFoundError):
            request.result()
    with contextlib.suppress(RuntimeError):  # the trash may be empty
        cli("agent", "undelete", "--prefix", f"server/runs/{thread}", "--yes")
    assert names(db, thread) == []


def test_a_running_graph_stores_no_large_event_in_an_erased_thread(server, sdk, db, cli, thread):
    hold = server.deployment.hold()
    sdk.runs.create(thread, "memory", input=say(hold.text), stream_mode="custom")
    [pid] = hold.await_workers()
    cli("agent", "delete", f"server/threads/{thread}", "--purge")
    hold.release()
    until((server.deployment.folder / f"done-{hold.text}.{pid}").exists)
    sdk.runs.wait(None, "chat", input=say("a"))  # takes longer than the last step of the erased run
    assert names(db, thread) == []


def test_a_thread_that_the_process_has_cached_can_be_deleted_after_a_restore(node, sdk, db, thread):
    sdk.runs.wait(thread, "nested", input=say("a"))
    sdk.threads.get_state(thread)
    node.restore(node.backup())
    node.cli("retention", "resume")
    sdk.threads.delete(thread)
    assert names(db, thread) == [f"server/due/threads/{thread}"]  # the sweeper removes the timer


def test_nothing_expires_during_the_pause_after_a_restore(node, sdk, db):
    thread, control = sdk.threads.create(ttl=60)["thread_id"], sdk.threads.create()["thread_id"]
    sdk.store.put_item(["paused"], "a", {}, ttl=60)
    sdk.crons.create_for_thread(control, "chat", schedule="0 * * * *", input=say("hi"))
    node.restore(node.backup())
    for _ in range(2):  # the sweeper handles the timers in order, and crons are not paused
        runs = len(sdk.runs.list(control))
        node.advance(2 * HOUR)
        until(lambda runs=runs: len(sdk.runs.list(control)) > runs)
    assert thread in found(sdk)
    assert sdk.store.get_item(["paused"], "a", refresh_ttl=False)
    assert len(sdk.store.search_items(["paused"], refresh_ttl=False)["items"]) == 1
    node.cli("retention", "resume")
    until(lambda: not names(db, thread))
    assert sdk.store.get_item(["paused"], "a") is None


@pytest.mark.parametrize("by", ["cancel", "next run"])
def test_a_rollback_does_not_return_to_an_older_state_across_a_gap(server, sdk, db, thread, by):
    name, hold = f"langgraph/{thread}", server.deployment.hold()
    sdk.runs.wait(thread, "chat", input=say("a"))
    kept = version_of(db, name)
    sdk.runs.wait(thread, "chat", input=say("b"))
    removed = range(kept + 1, version_of(db, name) + 1)
    run = sdk.runs.create(thread, "chat", input=say(hold.text))["run_id"]
    hold.await_workers()
    db.agent(name).pin(kept)
    db.set_retention(name, keep_last=1)
    until(lambda: all(e.state != "live" for e in db.agent(name).versions() if e.number in removed))
    if by == "cancel":
        sdk.runs.cancel(thread, run, action="rollback", wait=True)
    else:
        with pytest.raises(Exception, match="RollbackFailed"):
            sdk.runs.wait(thread, "chat", input=say("c"), multitask_strategy="rollback")
    assert sdk.runs.get(thread, run)["status"] == "error"
    assert texts(sdk.threads.get_state(thread)["values"]) == [*turns("a", "b"), hold.text]

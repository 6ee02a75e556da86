# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs of the LangGraph server survive killed, paused and stopped processes."""

from __future__ import annotations

import signal

import httpx
import pytest
from server_processes import TIMEOUT, Deployment, command, say, subscribe, texts, turns
from wait import until

from hawserdb.langgraph.server._storage.records import due_order


@pytest.fixture(scope="module")
def front(hawser, tmp_path_factory):
    with Deployment(tmp_path_factory.mktemp("faults"), hawser) as deployment:
        process = deployment.start("--no-worker")
        process.workers = []
        yield process


@pytest.fixture
def workers(front):
    """Two live workers, by pid."""
    front.workers = [each for each in front.workers if each.poll() is None]
    front.workers += [
        front.deployment.start("--grace", str(TIMEOUT)) for _ in range(2 - len(front.workers))
    ]
    return {each.pid: each for each in front.workers}


@pytest.fixture
def thread(front):
    return front.sdk.threads.create()["thread_id"]


def await_kill(workers):
    until(lambda: any(each.poll() == -signal.SIGKILL for each in workers.values()))


@pytest.mark.parametrize("point", ["_call_graph", "_load", "_begin", "token", "_end"])
def test_a_run_continues_with_its_request_after_a_kill(front, workers, thread, point):
    (front.deployment.folder / f"kill-{point}").touch()
    *_, last = front.sdk.runs.stream(
        thread, "chat", input=say("hi"), context={"tone": "dry"}, interrupt_before=["send"]
    )
    await_kill(workers)
    assert (texts(last.data), last.data["tone"]) == (turns("hi"), "dry")
    assert front.sdk.threads.get_state(thread)["next"] == ["send"]
    assert front.sdk.threads.get(thread)["status"] == "interrupted"
    assert [run["status"] for run in front.sdk.runs.list(thread)] == ["success"]


@pytest.mark.parametrize("point", ["answer", "_begin", "_call_graph"])
def test_one_yes_answers_one_question(front, workers, thread, point):
    front.sdk.runs.wait(thread, "approval", input=say("hi"))
    (front.deployment.folder / f"kill-{point}").touch()
    [question] = front.sdk.runs.wait(thread, "approval", command={"resume": "yes"})["__interrupt__"]
    await_kill(workers)
    assert question["value"] == "second?"
    assert front.sdk.runs.wait(thread, "approval", command={"resume": "no"})["answers"] == [
        "yes",
        "no",
    ]


def test_a_paused_worker_writes_nothing(front, workers, thread):
    hold, hawser = front.deployment.hold(), front.deployment.hawser
    command(
        front, thread, "run.start", assistant_id="chat", input=say(hold.text)
    ).raise_for_status()
    events = subscribe(front, thread)
    partial = next(event["data"]["id"] for event in events if event["method"] == "messages")
    paused = workers[hold.await_workers()[0]]
    paused.send_signal(signal.SIGSTOP)
    hold.await_workers(2)
    hold.release()
    retraction, *_, last = (event["data"] for event in events if event["method"] == "values")
    assert retraction["messages"][-1] == {"type": "ai", "id": partial, "content": ""}
    assert texts(last) == turns(hold.text)
    work = hawser.agent(f"server/work/{thread}")
    until(lambda: not hawser.agent(work.name).receive(timeout=0))

    def written():
        with work.follow_stream(after="now") as reader:
            return reader.position, {
                each.name: each.head for each in hawser.agents() if thread in each.name
            }

    before = written()
    paused.send_signal(signal.SIGCONT)
    paused.http.get("/ok").raise_for_status()
    paused.terminate()
    assert paused.wait(120) == 0
    assert written() == before


def test_the_reader_at_a_paused_worker_gets_the_events_of_the_next_worker(front, workers, thread):
    hold = front.deployment.hold()
    run = front.sdk.runs.create(thread, "chat", input=say(hold.text), stream_mode="messages-tuple")
    paused = workers[hold.await_workers()[0]]
    events = paused.sdk.runs.join_stream(thread, run["run_id"])
    first = [next(events), next(events)]
    paused.send_signal(signal.SIGSTOP)
    hold.await_workers(2)
    paused.send_signal(signal.SIGCONT)
    second = [next(events), next(events)]
    hold.release()
    seen = [*first, *second, *events]
    assert [part.event for part in seen[:4]] == ["metadata", "messages", "gap", "messages"]
    assert hold.text in [part.data[0]["content"] for part in seen if part.event == "messages"]


@pytest.mark.parametrize("graph", ["chat", "research"])
def test_sigterm_finishes_the_step_of_the_root_graph_and_hands_over_the_run(
    front, workers, thread, graph
):
    hold = front.deployment.hold()
    run = front.sdk.runs.create(thread, graph, input=say(hold.text))["run_id"]
    stopped = workers[hold.await_workers()[0]]
    stopped.terminate()
    until(lambda: "Shutting down" in stopped.log.read_text())
    hold.release()
    values = front.sdk.runs.join(thread, run)
    assert stopped.wait(120) == 0
    assert texts(values) == turns(hold.text)
    assert hold.await_workers() == [stopped.pid] != [values["pid"]]


@pytest.mark.parametrize(
    ("point", "is_root"),
    [("before-0", False), ("before-1", False), ("before-0", True), ("before-1", True)],
)
def test_an_answer_after_an_edit_arrives_once_through_a_kill(
    front, workers, thread, point, is_root
):
    front.sdk.runs.wait(thread, "edited", input=say("hi"))
    checkpoint = None if is_root else front.sdk.threads.get_state(thread)["tasks"][0]["checkpoint"]
    front.sdk.threads.update_state(thread, {"tone": "dry"}, checkpoint=checkpoint)
    (front.deployment.folder / f"kill-{point}").touch()
    resumed = front.sdk.runs.wait(thread, "edited", command={"resume": "yes"})
    assert len(resumed["__interrupt__"]) == 1
    await_kill(workers)
    assert front.sdk.runs.wait(thread, "edited", command={"resume": "no"})["answers"] == [
        "yes",
        "no",
    ]


def test_the_end_of_the_grace_period_reaches_no_node_and_is_no_crash(hawser, tmp_path):
    with Deployment(tmp_path, hawser) as deployment:
        server, holds = deployment.start("--grace", "0"), [deployment.hold(), deployment.hold()]
        graphs = zip(("research", "blocking"), holds, strict=True)
        runs = [server.sdk.runs.create(None, graph, input=say(hold.text)) for graph, hold in graphs]
        for hold in holds:
            hold.await_workers()
        server.terminate()
        assert server.wait(TIMEOUT) == 0
        assert [
            file.name
            for start in ("caught", "cancelled", "done")
            for file in tmp_path.glob(f"{start}-*")
        ] == []
        for run in runs:
            [entry] = deployment.hawser.agent(f"server/threads/{run['thread_id']}").load()["open"]
            assert entry["attempt"] in entry["excused"]


def test_a_node_can_call_its_server_during_a_shutdown(hawser, tmp_path):
    with Deployment(tmp_path, hawser) as deployment:
        server, hold = deployment.start("--grace", str(TIMEOUT)), deployment.hold()
        server.sdk.runs.create(None, "research", input={**say(hold.text), "url": server.url})
        hold.await_workers()
        server.terminate()
        until(lambda: "Shutting down" in server.log.read_text())
        assert server.http.get("/ok").status_code == 503
        hold.release()
        assert server.wait(TIMEOUT) == 0
        assert not list(tmp_path.glob("caught-*"))


def test_queued_runs_keep_their_order_after_a_kill(front, workers, thread):
    hold = front.deployment.hold()
    runs = [
        front.sdk.runs.create(thread, "nested", input=say(text))["run_id"]
        for text in (hold.text, "b", "c")
    ]
    workers[hold.await_workers()[0]].kill()
    hold.await_workers(2)
    hold.release()
    assert texts(front.sdk.runs.join(thread, runs[-1])) == turns(hold.text, "b", "c")


def test_a_run_that_kills_its_workers_fails(front, workers, thread):
    front.workers += [front.deployment.start() for _ in range(2)]
    *_, last = front.sdk.runs.stream(thread, "chat", input=say("poison"))
    assert last.data["error"] == "RunCrashed"
    assert sum(each.poll() is None for each in front.workers) == 1


def test_a_run_that_kills_its_workers_fails_no_other_run(hawser, tmp_path):
    with Deployment(tmp_path, hawser) as deployment:
        sdk, healthy, poison = (
            deployment.start("--no-worker").sdk,
            deployment.hold(),
            deployment.hold("poison"),
        )
        runs = [sdk.runs.create(None, "chat", input=say(hold.text)) for hold in (healthy, poison)]
        for count in (1, 2):
            worker = deployment.start()
            healthy.await_workers(count)
            poison.await_workers(count)
            worker.kill()
            worker.wait()
        worker = deployment.start()
        until(
            lambda: (
                (tmp_path / "postponed").exists()
                or all(worker.pid in hold.await_workers() for hold in (healthy, poison))
            )
        )
        until(lambda: worker.pid in (*healthy.await_workers(), *poison.await_workers()))
        if worker.pid not in poison.await_workers():
            healthy.release()
        poison.release()
        worker.wait(TIMEOUT)
        (tmp_path / healthy.text).unlink(missing_ok=True)
        deployment.start()
        for run in runs:
            sdk.runs.join(run["thread_id"], run["run_id"])
        assert [sdk.runs.get(run["thread_id"], run["run_id"])["status"] for run in runs] == [
            "success",
            "error",
        ]


def test_a_stream_survives_a_restart_on_the_default_folder(tmp_path):
    with Deployment(tmp_path, None) as deployment:
        server, hold = deployment.start(), deployment.hold()
        parts = server.sdk.runs.stream(None, "chat", input=say(hold.text))
        next(parts)
        hold.await_workers()
        server.kill()
        server.wait()
        hold.release()
        restarted = deployment.start("--port", server.url.rpartition(":")[2])
        assert texts(list(parts)[-1].data) == turns(hold.text)
        warning = "was interrupted, and continues from its last checkpoint"
        assert warning in restarted.log.read_text()
        assert warning not in server.log.read_text()
        assert (tmp_path / "langgraph.hawser").is_dir()


def test_a_run_times_out(hawser, tmp_path):
    with Deployment(tmp_path, hawser) as deployment:
        sdk = deployment.start("--run-timeout", "0.5").sdk
        first, *_, last = sdk.runs.stream(None, "chat", input=say(deployment.hold().text))
        assert last.data["error"] == "TimeoutError"
        assert sdk.runs.get(first.data["thread_id"], first.data["run_id"])["status"] == "timeout"


@pytest.mark.parametrize("graph", ["memory", "blocking"])
def test_the_sync_node_of_a_paused_worker_writes_nothing(front, workers, thread, graph):
    hold, hawser = front.deployment.hold(), front.deployment.hawser
    run = front.sdk.runs.create(thread, graph, input=say(hold.text), stream_mode="custom")["run_id"]
    paused = workers[hold.await_workers()[0]]
    paused.send_signal(signal.SIGSTOP)
    hold.await_workers(2)
    hold.release()
    parts = list(front.sdk.runs.join_stream(thread, run))
    [done] = front.deployment.folder.glob(f"done-{hold.text}*")
    done.unlink()

    def written():
        prefixes = (f"langgraph/{thread}", f"server/large/{thread}", f"langgraph-store/{hold.text}")
        return {each.name: each.head for prefix in prefixes for each in hawser.agents(prefix)}

    assert len(before := written()) > 1
    paused.send_signal(signal.SIGCONT)
    until(lambda: list(front.deployment.folder.glob(f"done-{hold.text}*")))
    assert written() == before
    # A write that was already in flight.
    hawser.agent(f"server/large/{thread}/custom").save(b'"stale"', overwrite=True)
    assert list(front.sdk.runs.join_stream(thread, run)) == parts


def test_deploys_during_a_long_node_are_no_crashes(hawser, tmp_path):
    with Deployment(tmp_path, hawser) as deployment:
        server, hold = deployment.start(), deployment.hold()
        run = server.sdk.runs.create(None, "chat", input=say(hold.text))
        record = deployment.hawser.agent(f"server/threads/{run['thread_id']}")
        for count in (1, 2, 3):
            hold.await_workers(count)
            server.terminate()
            until(
                lambda: (entry := record.load()["open"][0])["attempt"] in entry.get("excused", ())
            )
            server.kill()
            server = deployment.start()
        hold.release()
        assert texts(server.sdk.runs.join(run["thread_id"], run["run_id"])) == turns(hold.text)


def test_a_kill_during_a_copy_leaves_no_thread(front, workers, thread):
    hawser = front.deployment.hawser
    front.sdk.threads.update(thread, metadata={"origin": thread})
    front.sdk.runs.wait(thread, "nested", input=say("hi"))
    before = {each.name for each in hawser.agents() if each.version}
    (front.deployment.folder / "kill-copy").touch()
    with pytest.raises(httpx.TransportError):
        front.workers[0].http.post(f"/threads/{thread}/copy")
    await_kill(workers)
    assert front.sdk.threads.count(metadata={"origin": thread}) == 1
    for name in {each.name for each in hawser.agents("server/due") if each.version} - before:
        hawser.agent(name).save({"at": 1}, tags=["due"], order=due_order(1), overwrite=True)
    until(lambda: {each.name for each in hawser.agents() if each.version} <= before)

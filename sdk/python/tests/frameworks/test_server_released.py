# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The server continues the data folder that each release has recorded.

See server_recording/record.py.
"""

import json
import tarfile
from typing import Any, NamedTuple

import pytest
from langgraph_sdk.errors import NotFoundError
from released import RECORDINGS
from server_processes import Deployment, say, texts, turns
from server_recording.record import ARCHIVE, CONFIG, DATA, calls, stop_node
from wait import until

from hawserdb import Hawser
from hawserdb.langgraph import HawserStore
from hawserdb.langgraph.server._project.defaults import common_id

COMMITS = sorted({"0c0f2053", *(file.parent.name for file in RECORDINGS.glob(f"*/{ARCHIVE}"))})


class Recording(NamedTuple):
    commit: str
    folder: Any
    ids: dict[str, str]
    responses: dict[str, Any]
    reads: dict[str, Any]  # today's responses, before any test has changed a record
    ada: Any
    bob: Any


@pytest.fixture(scope="module", params=COMMITS)
def old(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("released")
    with tarfile.open(RECORDINGS / request.param / ARCHIVE) as archive:
        archive.extractall(folder, filter="tar")
    answers = json.loads((folder / "answers.json").read_text())
    with Deployment(folder, None, **CONFIG) as deployment:
        deployment.callback(stop_node, folder)
        # A busy machine must not cause a takeover, which would repeat a call.
        server = deployment.start("--ttl", "60")
        ada, bob = (deployment.client(server, authorization=name) for name in ("ada", "bob"))
        reads = {
            path: server.http.get(path, headers={"authorization": "ada"}).json()
            for path in answers["responses"]
        }
        yield Recording(
            request.param, folder, answers["ids"], answers["responses"], reads, ada, bob
        )


def without_new_keys(now, recorded):
    """Return a response without the keys that the recorded response lacks."""
    if isinstance(now, dict) and isinstance(recorded, dict):
        return {
            key: without_new_keys(value, recorded[key])
            for key, value in now.items()
            if key in recorded
        }
    if isinstance(now, list) and isinstance(recorded, list) and len(now) == len(recorded):
        return [without_new_keys(*pair) for pair in zip(now, recorded, strict=True)]
    return now


def test_reads_return_what_the_release_returned(old):
    for path, recorded in old.responses.items():
        assert without_new_keys(old.reads[path], recorded) == recorded, path


def test_searches_find_only_the_threads_of_their_user(old):
    names = (
        "finished",
        "failed",
        "question",
        "nested question",
        "breakpoint",
        "memory",
        "notes",
        "busy",
        "cron thread",
    )
    assert {each["thread_id"] for each in old.ada.threads.search(limit=100)} == {
        old.ids[name] for name in names
    }
    assert [each["thread_id"] for each in old.bob.threads.search()] == [old.ids["other user"]]
    for user, name in ((old.bob, "finished"), (old.ada, "deleted")):
        with pytest.raises(NotFoundError):
            user.threads.get_state(old.ids[name])


def test_an_open_run_continues_at_its_node_and_the_queued_run_follows(old):
    assert texts(old.ada.runs.join(old.ids["busy"], old.ids["queued run"])) == turns(
        "held", "queued"
    )
    assert old.ada.runs.get(old.ids["busy"], old.ids["open run"])["status"] == "success"
    made = [call for call in calls(old.folder) if call.endswith(("held", "queued"))]
    assert made == ["research held", "reply held", "reply held", "research queued", "reply queued"]


@pytest.mark.parametrize(
    ("name", "graph", "order"),
    [("question", "approval", "a book"), ("nested question", "nested_approval", "a lamp")],
)
def test_a_question_takes_its_answer(old, name, graph, order):
    assert texts(old.ada.runs.wait(old.ids[name], graph, command={"resume": "yes"})) == [
        order,
        "paid: yes",
    ]
    assert [call for call in calls(old.folder) if order in call] == [
        f"research {order}",
        f"pay {order} yes",
    ]


def test_a_default_assistant_keeps_its_id(old):
    [run] = old.responses[f"/threads/{old.ids['failed']}/runs"]
    assistant_id = run["assistant_id"]
    assert texts(old.ada.runs.wait(None, assistant_id, input=say("by id"))) == turns("by id")
    thread = old.ada.threads.create()["thread_id"]
    started = old.ada.runs.create(thread, "chat", input=say("by name"))
    old.ada.runs.join(thread, started["run_id"])
    old.ada.threads.delete(thread)
    assert started["assistant_id"] == assistant_id


def test_the_common_id_of_a_default_assistant_means_its_old_id(old):
    [run] = old.responses[f"/threads/{old.ids['failed']}/runs"]
    found = old.ada.threads.search(metadata={"assistant_id": common_id("chat")})
    assert old.ids["failed"] in [each["thread_id"] for each in found]
    started = old.ada.runs.create(None, common_id("chat"), input=say("by the common id"))
    assert started["assistant_id"] == run["assistant_id"]
    has_own_id = old.commit in ("0c0f2053", "aa4609b9")  # later releases store the common id
    assert (run["assistant_id"] != common_id("chat")) == has_own_id


def test_a_breakpoint_takes_its_approval(old):
    assert texts(old.ada.runs.wait(old.ids["breakpoint"], "chat")) == turns("later")


def test_threads_take_the_next_message(old):
    assert texts(
        old.ada.runs.wait(old.ids["finished"], old.ids["assistant"], input=say("three"))
    ) == turns("one", "two", "three")
    assert texts(old.ada.runs.wait(old.ids["failed"], "chat", input=say("again"))) == [
        "fail",
        *turns("again"),
    ]


def test_a_graph_finds_the_memories_of_its_user(old):
    replies = texts(old.bob.runs.wait(old.ids["other user"], "memory", input=say("milk")))
    assert replies[-1] == "coffee, milk"


def test_a_cron_runs_as_its_user(old):
    until(
        lambda: (
            "cron, tea"
            in texts(
                old.ada.threads.get_state(old.ids["cron thread"])["values"] or {"messages": []}
            )
        )
    )


def test_an_operator_reads_the_items_that_a_graph_stored(old):
    # The graphs of 0.4.0 did not ask the store's handler, which adds the user's prefix.
    namespace = ("notes",) if old.commit == "0c0f2053" else ("ada", "notes")
    with Hawser(f"file:{old.folder / DATA}") as hawser:
        assert HawserStore(hawser).get(namespace, "a note").value == {"text": "a note"}

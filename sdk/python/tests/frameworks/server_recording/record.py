# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Records a data folder of the imported package's LangGraph server.

Usage: ``python -m server_recording.record FOLDER``.

The server is killed while a run is open. It writes server.tar.xz, which contains:

    project.py        the graphs and handlers
    langgraph.hawser  the data folder
    calls.txt         the calls that the nodes have made
    answers.json      the ids of the records by name, and the responses to reads
"""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import sys
import tarfile
import tempfile

from server_processes import Deployment, say
from wait import until

ARCHIVE = "server.tar.xz"
DATA = "langgraph.hawser"
FILES = ("project.py", DATA, "calls.txt", "answers.json")
CONFIG = {
    "graphs": {
        name: f"./project.py:{name}"
        for name in ("chat", "approval", "nested_approval", "memory", "notes")
    },
    "auth": {"path": "./project.py:auth"},
}


def calls(folder):
    return (folder / "calls.txt").read_text().splitlines()


def stop_node(folder):
    """Stop the node of a project's data folder, and wait until it has exited."""

    def has_exited():
        try:
            return (
                pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"
            )
        except FileNotFoundError, ProcessLookupError:
            return True

    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        pid = json.loads((folder / DATA / "address").read_text())["pid"]
        os.kill(pid, signal.SIGTERM)
        until(has_exited)


def fill(ada, bob):
    """Create the records that do not change by themselves, and return their ids by name."""

    def thread(user, graph, *texts, **options):
        thread_id = user.threads.create()["thread_id"]
        for text in texts:
            user.runs.wait(thread_id, graph, input=say(text), raise_error=False, **options)
        return thread_id

    ids = {
        "finished": thread(ada, "chat", "one", "two"),
        "failed": thread(ada, "chat", "fail"),
        "question": thread(ada, "approval", "a book"),
        "nested question": thread(ada, "nested_approval", "a lamp"),
        "breakpoint": thread(ada, "chat", "later", interrupt_before=["inner"]),
        "memory": thread(ada, "memory", "tea"),
        "notes": thread(ada, "notes", "a note"),
        "deleted": thread(ada, "chat", "forget"),
        "other user": thread(bob, "memory", "coffee"),
    }
    ada.threads.delete(ids["deleted"])
    ada.store.put_item(("settings",), "theme", {"colour": "dark"})
    ids["assistant"] = ada.assistants.create("chat", name="first")["assistant_id"]
    ada.assistants.update(ids["assistant"], name="second")
    ids["disabled cron"] = ada.crons.create(
        "chat", schedule="0 9 * * 1", input=say("weekly"), enabled=False
    )["cron_id"]
    return ids


def read(server, ids):
    """Return the responses to reads as the user ada, by path."""
    threads = ("finished", "failed", "question", "nested question", "breakpoint", "memory")
    paths = [
        f"/threads/{ids[name]}{part}"
        for name in threads
        for part in ("", "/state", "/history", "/runs")
    ]
    paths += [f"/assistants/{ids['assistant']}", f"/runs/crons/{ids['disabled cron']}"]
    paths += [
        "/store/items?namespace=settings&key=theme",
        "/store/items?namespace=memories&key=tea",
    ]
    return {
        path: server.http.get(path, headers={"authorization": "ada"}).raise_for_status().json()
        for path in paths
    }


def start_work(ada, folder):
    """Start a run that stays open, a run behind it, and a cron for every minute.

    Return their ids by name.
    """
    (folder / "held").touch()
    thread, cron_thread = (ada.threads.create()["thread_id"] for _ in range(2))
    ids = {"busy": thread, "cron thread": cron_thread}
    ids["open run"] = ada.runs.create(thread, "chat", input=say("held"))["run_id"]
    ids["queued run"] = ada.runs.create(thread, "chat", input=say("queued"))["run_id"]
    until(lambda: "reply held" in calls(folder))
    ids["cron"] = ada.crons.create_for_thread(
        cron_thread, "memory", schedule="* * * * *", input=say("cron")
    )["cron_id"]
    return ids


def record(folder):
    shutil.copy(pathlib.Path(__file__).with_name("project.py"), folder)
    with Deployment(folder, None, **CONFIG) as deployment:
        server = deployment.start()
        ada, bob = (deployment.client(server, authorization=name) for name in ("ada", "bob"))
        ids = fill(ada, bob)
        responses = read(server, ids)
        ids |= start_work(ada, folder)
    (folder / "answers.json").write_text(json.dumps({"ids": ids, "responses": responses}, indent=1))


def anonymous(member):
    return (
        member.replace(uid=0, gid=0, uname="", gname="", deep=False)
        if "node.log" not in member.name
        else None
    )


def main(target):
    if target.exists():
        sys.exit(f"{target} exists, and a recording is never replaced")
    with tempfile.TemporaryDirectory() as scratch:
        folder = pathlib.Path(scratch)
        try:
            record(folder)
        finally:
            stop_node(folder)
        with tarfile.open(target, "w:xz") as archive:
            for name in FILES:
                archive.add(folder / name, name, filter=anonymous)


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]) / ARCHIVE)

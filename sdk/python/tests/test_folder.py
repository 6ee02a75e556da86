# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Clients with a file: URL. The tests of the hawser command cover the node's side."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import pathlib
import re
import select
import shutil
import signal
import socket
import subprocess
import sys

import pytest
from wait import until

import hawserdb
from hawserdb import AsyncHawser, Hawser, HawserError, Invalid, dev
from hawserdb._workers.queue import Claimer

NAME = "my ágents, 100% #1"
URL = f"file:{NAME}"


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """The folder of URL. Its node is killed after the test."""
    monkeypatch.setenv("HAWSER_BINARY", os.path.abspath(shutil.which(dev.binary())))  # noqa: PTH100
    monkeypatch.setenv("PYTHONPATH", str(pathlib.Path(hawserdb.__file__).absolute().parents[1]))
    monkeypatch.setenv("HAWSER_URL", URL)
    monkeypatch.chdir(tmp_path)
    yield tmp_path / NAME
    for found in tmp_path.glob("*/address"):
        with contextlib.suppress(OSError):
            kill_node(found.parent)


def address(folder):
    return json.loads((folder / "address").read_text())


def is_listening(node):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", int(node["hold"].split(":")[1]))) == 0


def has_node(folder):
    try:
        return is_listening(address(folder))
    except FileNotFoundError:  # a start removes the old address before it publishes the new one
        return False


def has_exited(pid):
    """Report whether all threads of a process have ended, which closes all its sockets."""
    found = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, check=False)
    state = found.stdout.strip()
    return not state or (state.startswith(b"Z") and b"l" not in state)


def kill_node(folder):
    node = address(folder)
    if is_listening(node):
        os.kill(node["pid"], signal.SIGKILL)
        until(lambda: has_exited(node["pid"]))
    return node


def start_with_idle_time(idle):
    subprocess.run(
        [dev.binary(), "__folder", "attach", "--idle", idle, URL], check=True, capture_output=True
    )


@contextlib.contextmanager
def program(code):
    command = [sys.executable, "-uc", "import hawserdb, os, sys\n" + code]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True
    ) as process:
        try:
            yield process
        finally:
            process.kill()


def test_the_guide_runs(folder):
    guide = (pathlib.Path(__file__).parents[3] / "docs/folder.md").read_text()
    code = re.search(r"```python\n(.*?)```", guide, re.DOTALL)[1]
    outputs = [subprocess.check_output([sys.executable, "-c", code], text=True) for _ in range(2)]
    assert outputs == ["{'runs': 1}\n", "{'runs': 2}\n"]


def test_ignores_cluster_settings_and_a_later_working_directory(folder, monkeypatch):
    for name in (
        "HAWSER_TOKEN_FILE",
        "HAWSER_TLS_CLIENT_CERT",
        "HAWSER_TIMEOUT",
        "HAWSER_OUTPUT",
        "HTTP_PROXY",
        "HTTPS_PROXY",
    ):
        monkeypatch.setenv(name, "missing")
    db = Hawser(token="for-the-cluster")
    monkeypatch.chdir("/")
    db.agent("a").save(1)
    kill_node(folder)
    assert db.agent("a").load() == 1
    assert asyncio.run(AsyncHawser(folder.as_uri()).agent("a").load()) == 1


def test_claims_and_watches_follow_a_restart(folder):
    db = Hawser()
    with db.watch(kinds=["VERSION_SAVED"]) as events, db.agent("a").claim(ttl=60) as own:
        own.save(1)
        kill_node(folder)
        own.save(2)
        assert [next(events).name, next(events).name] == ["a", "a"]


def test_sends_nothing_to_the_program_that_took_the_old_port(folder):
    db = Hawser()
    db.agent("a").save(1)
    old = kill_node(folder)
    with socket.create_server(("127.0.0.1", int(old["url"].split(":")[2]))) as other:
        assert db.agent("a").load() == 1
        other.setblocking(False)
        with pytest.raises(BlockingIOError):
            other.accept()


def test_the_renewer_restarts_the_node_while_the_interpreter_is_blocked(folder):
    code = """
import ctypes
with hawserdb.Hawser().agent("a").claim(ttl=12) as own:
    os.chdir("/")
    print("blocks")
    ctypes.PyDLL(None).read(0, ctypes.create_string_buffer(1), 1)  # keeps the GIL
    print(own.save(1).number)
"""
    with program(code) as owner:
        assert owner.stdout.readline() == "blocks\n"
        kill_node(folder)
        until(lambda: has_node(folder))
        assert owner.communicate("x")[0] == "1\n"


def test_a_standby_takes_over_from_the_process_that_started_the_node(folder):
    code = """
def step(turn):
    if turn.state["count"] == 3:
        print("waits")
        sys.stdin.read()
    turn.state["count"] += 1
hawserdb.Hawser().run("a", step, start={"count": 0}, ttl=3)
"""

    def finish(turn):
        raise hawserdb.Done

    with program(code) as owner:
        assert owner.stdout.readline() == "waits\n"
        node = address(folder)
        os.killpg(owner.pid, signal.SIGKILL)
        assert owner.stdout.read() == ""
    assert Hawser().run("a", finish, start={"count": 0}) == {"count": 3}
    assert address(folder) == node


def test_a_sleeping_fork_keeps_the_node_running(folder):
    code = """
db = hawserdb.Hawser()
print("imported")
input()
db.agent("a").save(1)
if os.fork():
    os._exit(0)
input()
print(db.agent("a").load())
"""
    with program(code) as parent:
        parent.stdout.readline()
        start_with_idle_time("1s")
        print(file=parent.stdin, flush=True)
        parent.wait()
        node = address(folder)
        select.select([], [], [], 2)  # nothing may happen for longer than the idle time
        assert address(folder) == node
        print(file=parent.stdin, flush=True)
        assert parent.stdout.read() == "1\n"


def test_close_lets_the_node_exit(folder):
    start_with_idle_time("3s")
    with Hawser() as db:
        db.agent("a").save(1)
    until(lambda: not (folder / "address").exists())
    assert db.agent("a").load() == 1


def test_only_a_new_client_recreates_a_deleted_folder(folder):
    db = Hawser()
    db.agent("a").save(1)
    folder.rename("moved")
    with pytest.raises(Invalid, match="was moved or deleted"):
        db.agent("a").load()
    assert list(Hawser().agents()) == []


def test_a_durable_worker_uses_the_folder(folder):
    pathlib.Path("jobs.py").write_text(
        "from hawserdb import durable\n@durable.workflow\ndef double(run, n):\n"
        "    return run.step('double', lambda: 2 * n)\n"
    )
    with subprocess.Popen([sys.executable, "-m", "hawserdb.durable", "work", "jobs"]) as worker:
        try:
            code = "import jobs; print(jobs.double.start('r', 21).result())"
            printed = subprocess.check_output([sys.executable, "-c", code], text=True, timeout=120)
            assert printed == "42\n"
        finally:
            worker.kill()


@pytest.mark.parametrize(
    ("binary", "message"),
    [
        (None, "contains other files"),
        ("/nonexistent/hawser", "cannot run the hawser program"),
        ("false", "install the hawser program"),
        ("", "the hawser program is not installed"),
    ],
)
def test_errors_end_an_agent_and_name_the_cause(folder, monkeypatch, binary, message):
    folder.mkdir()
    (folder / "notes.txt").touch()
    if binary is not None:
        monkeypatch.setenv("HAWSER_BINARY", binary)
    if binary == "":
        monkeypatch.setenv("PATH", str(folder))
        monkeypatch.setattr("hawserdb._base.program._installed", lambda: None)
    for call in (lambda: Hawser().agent("a").load(), lambda: Hawser().run("a", print, start={})):
        with pytest.raises(HawserError, match=message) as raised:
            call()
        assert raised.value.code == "invalid"


def test_close_does_not_start_a_node_to_end_its_session(folder):
    with Hawser() as db:
        db.agent("a").send("one", create=True)
        killed = kill_node(folder)
    assert address(folder) == killed


def test_a_worker_that_stops_after_close_does_not_recreate_the_folder(folder):
    with Hawser() as db:
        db.agent("a").save(1)
        claimer = Claimer(db, "jobs", 60)
    folder.rename("moved")
    assert claimer._undelivered(["0" * 32]) == []
    assert not folder.exists()

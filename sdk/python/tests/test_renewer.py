# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Claims and locks of real processes whose interpreter is blocked."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import ssl
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import aged
import pytest
from wait import until

from hawserdb import Busy, Hawser, testing
from hawserdb._leases.lease import COVERED, Slot
from hawserdb.dev import binary

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the tests find processes in /proc")

TTL = 3
PRELUDE = f"""
import asyncio, contextlib, ctypes, multiprocessing, os, pathlib, signal, sys
from hawserdb import AsyncHawser, Hawser, OwnershipLost
hawser, name, ttl = Hawser(), sys.argv[1], {TTL}

def block():
    "Hold the interpreter lock until the test writes a byte."
    print("blocks", flush=True)
    while ctypes.PyDLL(None).read(0, ctypes.create_string_buffer(1), 1) < 0:
        pass

def tell(hold):
    try:
        hold.check()
        print("owns", flush=True)
    except OwnershipLost as lost:
        print("lost:", lost.detail, flush=True)

def hold(before=lambda lock: None):
    with hawser.lock(name, ttl=ttl) as lock:
        before(lock)
        block()
        tell(lock)
"""


class Program(subprocess.Popen[str]):
    """A program in a process group of its own."""

    def said(self) -> str:
        assert self.stdout
        return self.stdout.readline().strip()

    def wake(self) -> str:
        """End the block, and return the next line."""
        assert self.stdin
        self.stdin.write("x")
        self.stdin.flush()
        return self.said()

    def renewers(self) -> list[int]:
        found = []
        for folder in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                is_child = (
                    int((folder / "stat").read_text().rpartition(")")[2].split()[1]) == self.pid
                )
                if is_child and b"renewer_main" in (folder / "cmdline").read_bytes():
                    found.append(int(folder.name))
        return found


Start = Callable[..., Program]


@pytest.fixture
def start(hawser: testing.Server, tmp_path: Path) -> Iterator[Start]:
    """Starts programs, and returns when they have printed their first line."""
    paths = os.pathsep.join(os.path.abspath(path) for path in sys.path)  # noqa: PTH100
    with contextlib.ExitStack() as running:

        def end(program: Program) -> None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(program.pid, signal.SIGKILL)

        def begin(
            name: str, code: str, first: str = "blocks", before: str = "", **variables: str
        ) -> Program:
            program = Program(
                [
                    sys.executable,
                    "-W",
                    "error::ResourceWarning",
                    "-c",
                    before + PRELUDE + code,
                    name,
                ],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                cwd=tmp_path,
                env={**os.environ, "HAWSER_URL": hawser.url, "PYTHONPATH": paths, **variables},
                start_new_session=True,
            )
            running.callback(end, running.enter_context(program))
            assert program.said() == first
            return program

        yield begin


def runs(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def stays_taken(hawser: Hawser, name: str) -> None:
    """Fail if a lock becomes free within more than a TTL."""
    with pytest.raises(Busy), hawser.lock(name, timeout=1.5 * TTL):
        pass


def waiters(hawser: Hawser, name: str) -> int:
    return len(hawser.call("GET", "locks/" + name).json()["waiters"])


MANY = """
with contextlib.ExitStack() as all:
    clients = [hawser, Hawser(token="hwt_secret"), Hawser(os.environ["NOBODY"] + "," + os.environ["HAWSER_URL"])]
    locks = [all.enter_context(clients[i % 3].lock(f"{name}/{i}", ttl=ttl)) for i in range(60)]
    own = all.enter_context(hawser.agent(name).claim(ttl=ttl))
    block()
    assert min(lock.left for lock in locks) > 0
    print("saved", own.save(1).number, flush=True)
"""  # noqa: E501

ASYNC = """
async def main():
    async with AsyncHawser().lock(name, ttl=ttl) as lock:
        block()
        await asyncio.sleep(0.01)
        tell(lock)
asyncio.run(main())
"""

REPLACED = """
import time
from hawserdb._leases.renewer import renewer
def replace(lock):
    first = renewer._running[0]
    os.kill(first.pid, signal.SIGKILL)
    while not renewer._running or renewer._running[0] is first:
        time.sleep(0.01)
hold(replace)
"""


def test_a_blocked_process_keeps_what_it_owns(
    hawser: testing.Server, start: Start, nobody: str
) -> None:
    many = start("keep/many", MANY, NOBODY=nobody)
    [renewer] = many.renewers()  # one renewer serves all holds and clients
    assert b"hwt_secret" not in Path(f"/proc/{renewer}/cmdline").read_bytes()
    pool = start("keep/child", "multiprocessing.get_context('fork').Process(target=hold).start()")
    others = {
        "async": start("keep/async", ASYNC),
        "replaced": start("keep/replaced", REPLACED),
        "interrupted": start(
            "keep/interrupted", "signal.signal(signal.SIGINT, lambda *_: None); hold()"
        ),
        "unlimited": start(
            "keep/unlimited", "hold(lambda lock: (lock.progress(1), lock.progress(None)))"
        ),
    }
    os.killpg(others["interrupted"].pid, signal.SIGINT)  # Ctrl-C, which the program survives
    with hawser.lock("keep/queue"):
        queued = start("keep/queue", QUEUED, "waits")
        until(lambda: waiters(hawser, "keep/queue") == 1)
        assert queued.wake() == "blocks"
        stays_taken(hawser, "keep/many/59")
        assert waiters(hawser, "keep/queue") == 1
    assert queued.wake() == "owns"
    assert {name: program.wake() for name, program in others.items()} == dict.fromkeys(
        others, "owns"
    )
    assert pool.wake() == "owns"
    assert many.wake() == f"saved {aged.version(1)}"
    for program in (many, pool):
        assert program.communicate() == ("", None)
        assert program.returncode == 0
    assert not Path(f"/proc/{renewer}").exists()  # not even a zombie


PATCHES = {
    "gevent": "from gevent import monkey; monkey.patch_all()\n",
    # It logs errors about a late patch.
    "eventlet": "import eventlet, logging; logging.disable(); eventlet.monkey_patch()\n",
}

GREEN = """
import subprocess, threading, time
from hawserdb._leases.renewer import renewer
spawn = renewer._spawn
renewer._spawn = lambda: (time.sleep(0.3), spawn())  # the main greenlet gets its lock during this start
def other():
    with hawser.lock(name + "/other", ttl=ttl):
        time.sleep(600)
threading.Thread(target=other, daemon=True).start()  # a greenlet, which runs while the renewer starts
subprocess.run(["true"], check=True)
"""  # noqa: E501


def test_the_renewer_works_under_monkey_patching(hawser: testing.Server, start: Start) -> None:
    # Eventlet is deprecated, and gevent warns about a late patch.
    quiet = {"PYTHONWARNINGS": "ignore"}
    programs = {}
    for library, patch in PATCHES.items():
        programs[f"{library}/early"] = start(
            f"{library}/early", GREEN + "hold()", before=patch, **quiet
        )
        # Its patch breaks every existing threading.Condition.
        client = "hawser = Hawser()" if library == "eventlet" else ""
        programs[f"{library}/late"] = start(
            f"{library}/late", patch + client + GREEN + "hold()", **quiet
        )
    programs["gevent/replaced"] = start(
        "gevent/replaced", REPLACED, before=PATCHES["gevent"], **quiet
    )
    assert {name: len(program.renewers()) for name, program in programs.items()} == dict.fromkeys(
        programs, 1
    )
    stays_taken(hawser, "gevent/replaced")
    assert {name: program.wake() for name, program in programs.items()} == dict.fromkeys(
        programs, "owns"
    )


QUEUED = """
import threading
def wait():
    with hawser.lock(name, ttl=ttl) as lock:
        tell(lock)
threading.Thread(target=wait).start()
print("waits", flush=True)
os.read(0, 1)
block()
"""

FORKS = """
def fork(lock):
    if ctypes.PyDLL(None).fork() == 0:  # as a library does, without Python's handlers
        ctypes.PyDLL(None).pause()
hold(fork)
"""

CHILD_PROGRESS = """
def fork(lock):
    lock.progress(1)
    child = os.fork()
    if child == 0:
        lock.progress(None)
        os._exit(lock.left != 0)
    assert os.waitpid(child, 0)[1] == 0
import warnings; warnings.simplefilter("ignore", DeprecationWarning)
hold(fork)
"""

EXECS = """
hold(lambda _: os.execv(sys.executable, [sys.executable, "-c", "print('blocks', flush=True); input()"]))
"""  # noqa: E501


def test_a_process_that_does_not_work_loses_what_it_owns(
    hawser: testing.Server, start: Start
) -> None:
    codes = {
        "killed": FORKS,
        "execs": EXECS,
        "stopped": "hold()",
        "group": "hold()",
        "hung": "hold(lambda lock: lock.progress(1))",
        "hung-parent": CHILD_PROGRESS,
        "alone": "hold()",
        "off": "os.environ['HAWSER_RENEWER'] = 'off'; hold()",
        "frozen": "sys.frozen = True; hold()",
        "missing": "sys.executable = '/nowhere/python'; hold()",
    }
    programs = {name: start(f"lose/{name}", code) for name, code in codes.items()}
    [orphan], [victim] = programs["killed"].renewers(), programs["alone"].renewers()
    programs["killed"].kill()
    programs["stopped"].send_signal(signal.SIGSTOP)
    os.killpg(programs["group"].pid, signal.SIGSTOP)  # as Ctrl-Z does
    os.kill(victim, signal.SIGKILL)
    reasons = {
        "stopped": "no renewal was confirmed",
        "group": "no renewal was confirmed",
        "hung": "shows no progress",
        "hung-parent": "shows no progress",
        "alone": "no renewal was confirmed",
        "off": "$HAWSER_RENEWER is off",
        "frozen": "frozen or embedded",
        "missing": "failed to start",
    }
    for name, program in programs.items():
        with hawser.lock(f"lose/{name}", timeout=120):
            if name in reasons:  # the first check after the block must report the reason
                program.send_signal(signal.SIGCONT)
                assert reasons[name] in program.wake()
    until(lambda: not runs(orphan))


LATE = """
print("waits", flush=True)
with hawser.lock(name, ttl=ttl):
    print(pathlib.Path("holder").read_text(), flush=True)
"""


def test_a_grant_that_is_over_opens_no_block(
    hawser: testing.Server, start: Start, tmp_path: Path
) -> None:
    """A waiter is suspended before its grant arrives.

    It reads the grant when the next process has the lock.
    """
    with hawser.lock("late"):
        late = start("late", LATE, "waits")
        until(lambda: waiters(hawser, "late") == 1)
        late.send_signal(signal.SIGSTOP)
    with hawser.lock("late"):
        (tmp_path / "holder").write_text("the test")
        late.send_signal(signal.SIGCONT)
        until(lambda: late.poll() is not None or waiters(hawser, "late") == 1)
        (tmp_path / "holder").write_text("nobody")
    assert late.said() == "nobody"


SECURE = """
hawser = Hawser(os.environ["NODE"], token_file="token", tls_ca="ca.pem", tls_client_cert="ci.pem", tls_client_key="ci-key.pem")
with hawser.lock(name, ttl=ttl) as lock:
    lock._report = lambda: {"steps": 7, "waiting": bool(lock.waits_for)}
    lock.waits_for = "a message"
    print("waits", flush=True)
    os.read(0, 1)
    lock.waits_for = ""
    lock.progress(None)
    block()
    tell(lock)
"""  # noqa: E501


def test_the_renewer_proves_who_calls_and_reports(start: Start, tmp_path: Path) -> None:
    """An HTTPS node records the renewals of a blocked process whose token changes.

    Then it ends the lease.
    """
    for words in (["create-ca"], ["create-node", "n1"], ["create-client", "ci"]):
        subprocess.run([binary(), "cert", *words], cwd=tmp_path, check=True, capture_output=True)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=tmp_path / "ca.pem")
    context.load_cert_chain(tmp_path / "n1.pem", tmp_path / "n1-key.pem")
    context.verify_mode = ssl.CERT_REQUIRED
    seen: list[tuple[str, Any]] = []

    class Node(BaseHTTPRequestHandler):
        def answer(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
            token = self.headers["Authorization"]
            seen.extend(
                (token, (report["steps"], report["waiting"])) for report in body.get("reports", ())
            )
            lost = [
                {"lease": lease, "reason": "handover"}
                for lease in body.get("leases", ())
                if token == "Bearer hwt_two"
            ]
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps({"granted": True, "fence": "1", "lost": lost}).encode())

        do_PUT = do_POST = do_DELETE = answer  # noqa: N815

        def log_message(self, *_: object) -> None:
            """Suppress the access log."""

    (tmp_path / "token").write_text("hwt_one")
    with ThreadingHTTPServer(("127.0.0.1", 0), Node) as node:
        node.socket = context.wrap_socket(node.socket, server_side=True)
        threading.Thread(target=node.serve_forever, args=(0.01,)).start()
        try:
            program = start("secure", SECURE, "waits", NODE=f"https://127.0.0.1:{node.server_port}")
            until(lambda: ("Bearer hwt_one", (7, True)) in seen)
            assert program.wake() == "blocks"
            until(lambda: seen.count(("Bearer hwt_one", (7, False))) > 1)
            (tmp_path / "token").write_text("hwt_two")
            until(lambda: ("Bearer hwt_two", (7, False)) in seen)
            until(lambda: len(os.listdir(f"/proc/{program.renewers()[0]}/task")) == 1)  # noqa: PTH208  # the renewer has received the response
            assert "the cluster ended the lease" in program.wake()
        finally:
            node.shutdown()


def test_a_late_write_does_not_count_for_the_next_lease() -> None:
    words = memoryview(bytearray(24)).cast("q")
    previous, following = Slot(words, 0, 1), Slot(words, 0, 2)
    previous[COVERED] = 1234.5
    assert (previous[COVERED], following[COVERED]) == (1234.5, 0)

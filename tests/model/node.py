# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""One real node with a test clock, which a test can kill, pause, back up and restore."""

from __future__ import annotations

import ctypes
import http.client
import json
import math
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import aged

from hawserdb import dev

HOST = "127.0.0.1"
TIMEOUT = 120  # seconds for a start, a call or a command, on a busy machine
PORTS = range(10000, 20000, 4)  # below the ephemeral ports, and below those of hawserdb.testing
PR_SET_PDEATHSIG = 1


class Node:
    """A running node whose data, log and archives are in ``folder``. Call :meth:`close` to end it.

    The node is the process that ``hawser dev --test-clock`` starts. It also ends when this process
    dies. ``is_aged`` overrides TEST_AGED.
    """

    def __init__(self, folder: str | os.PathLike[str], *, is_aged: bool | None = None) -> None:
        self.folder = pathlib.Path(folder).absolute()
        self.folder.mkdir(parents=True, exist_ok=True)
        self.log = self.folder / "node.log"
        self.flags: list[str] = []
        """Further flags of ``hawser server``, which apply from the next start."""
        self._data = self.folder / "node-data"
        self._offset_ms = 0  # by which the cluster's time is ahead of the host's clock
        self._archives = 0
        self._process: subprocess.Popen[bytes] | None = None
        # Linux sends the parent-death signal when the *thread* that started the child ends.
        self._starter = ThreadPoolExecutor(1, "node-starter")
        self._port, self._reservation = reserve_ports()
        self.url = f"http://{HOST}:{self._port}"
        self.endpoint = f"{HOST}:{self._port + 1}"
        """The address for Go clients and the command line."""
        if is_aged is None:
            is_aged = aged.is_on()
        try:
            self._start()
            if is_aged:
                age(self.endpoint)
        except BaseException:
            self.close()
            raise

    def now(self) -> float:
        """Return the cluster's time in Unix seconds.

        While the node is down or paused, compute it from the offset.
        """
        if self._process is None or self._is_paused:
            return time.time() + self._offset_ms / 1000
        return self._advance(0)

    def advance(self, seconds: float) -> float:
        """Move the cluster's time forward, rounded up to a millisecond, and return the new time."""
        if self._process is None or self._is_paused:
            raise RuntimeError("cannot advance the clock of a node that is down or paused")
        if seconds < 0:
            raise ValueError(f"cannot advance the clock by {seconds} s")
        by_ms = math.ceil(seconds * 1000)
        self._offset_ms += by_ms
        try:
            return self._advance(by_ms)
        except RuntimeError:
            self._offset_ms -= by_ms
            raise

    def kill(self) -> None:
        """Kill the node with SIGKILL, if it is running."""
        if self._process is not None:
            with self._process as process:  # closes the pipe, and waits
                process.kill()
            self._process = None

    def restart(self) -> None:
        """Start the node again with its data and its addresses. Kill it first if it is running."""
        self.kill()
        self._start()

    def pause(self) -> None:
        """Stop the node with SIGSTOP, if it is running."""
        if self._process is not None:
            self._process.send_signal(signal.SIGSTOP)
            os.waitid(os.P_PID, self._process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            self._is_paused = True

    def resume(self) -> None:
        """Continue a paused node."""
        if self._process is not None:
            self._process.send_signal(signal.SIGCONT)
            self._is_paused = False

    def backup(self) -> pathlib.Path:
        """Save an archive of all namespaces, and return its path."""
        self._archives += 1
        archive = self.folder / f"backup-{self._archives}.hawser"
        self.cli("snapshot", "save", archive, "--all-namespaces")
        return archive

    def replace(self, *flags: str) -> None:
        """Lose the cluster, and start an empty one with the same addresses and time."""
        self.kill()
        shutil.rmtree(self._data)
        self._start(*flags)
        self._advance(self._offset_ms)

    def restore(self, archive: str | os.PathLike[str]) -> None:
        """Lose the cluster, and restore ``archive`` into a node with the same addresses and time.

        The new cluster continues the archive's cluster, so running clients switch to it.
        """
        self.replace("--await-archive")
        self.cli("snapshot", "restore", archive, "--continues", "archive")

    def cli(self, *args: str | os.PathLike[str]) -> str:
        """Run a command of ``hawser`` against the node, and return its output.

        Raise RuntimeError if it fails.
        """
        return _cli(self.endpoint, *args)

    def run(self, *args: str | os.PathLike[str]) -> subprocess.CompletedProcess[str]:
        """Run a command of ``hawser`` that may fail."""
        return _run(self.endpoint, *args)

    def findings(self) -> list[dict[str, Any]]:
        """Return the findings of ``hawser doctor``, whatever their severity."""
        return json.loads(_cli(self.endpoint, "doctor", "-o", "json", may_fail=True))["findings"]

    def close(self) -> None:
        """Kill the node, and release its ports. The folder stays."""
        self.kill()
        self._starter.shutdown()
        self._reservation.close()

    def _start(self, *flags: str) -> None:
        """Start the node, and wait until it leads."""
        command = [dev.binary(), "server", "--test-clock", "--stop-with-stdin", "--name", "n1"]
        command += ["--bootstrap-expect", "1", "--data-dir", str(self._data)]
        command += ["--min-free-disk", "-1", "--cache-size", "32MiB", *self.flags, *flags]
        for offset, name in enumerate(["http", "client", "peer", "gossip"]):
            command += [f"--{name}-addr", f"{HOST}:{self._port + offset}"]
        with self.log.open("ab") as log:
            options = {
                "env": _environment(),
                "stdin": subprocess.PIPE,
                "stdout": log,
                "stderr": log,
            }
            self._process = self._starter.submit(
                subprocess.Popen, command, preexec_fn=_die_with_parent(), **options
            ).result()
        self._is_paused, deadline = False, time.monotonic() + TIMEOUT
        while True:
            try:
                self._advance(0)
            except (OSError, RuntimeError) as error:
                if self._process.poll() is not None or time.monotonic() > deadline:
                    raise RuntimeError(
                        "the node did not start; its log ends with:\n"
                        f"{self.log.read_text()[-2000:]}"
                    ) from error
                time.sleep(0.01)
            else:
                return

    def _advance(self, by_ms: int) -> float:
        connection = http.client.HTTPConnection(HOST, self._port, timeout=TIMEOUT)
        try:
            connection.request(
                "POST",
                "/v1/clock/advance",
                json.dumps({"by_ms": by_ms}),
                {"Content-Type": "application/json"},
            )
            response = connection.getresponse()
            body = response.read()
        finally:
            connection.close()
        if response.status != http.HTTPStatus.OK:
            raise RuntimeError(
                f"advance the clock by {by_ms} ms: status {response.status}: {body.decode()}"
            )
        return json.loads(body)["time_ms"] / 1000


def age(endpoint: str) -> None:
    """Give the new cluster at ``endpoint`` the past of an old cluster."""
    _cli(endpoint, "snapshot", "restore", aged.ARCHIVE)
    _cli(endpoint, "retention", "resume")


def _run(endpoint: str, *args: str | os.PathLike[str]) -> subprocess.CompletedProcess[str]:
    environment = _environment() | {
        "HAWSER_ENDPOINTS": endpoint,
        "HAWSER_TIMEOUT": f"{TIMEOUT // 2}s",
    }
    return subprocess.run(
        [dev.binary(), *args],
        env=environment,
        input="",
        capture_output=True,
        text=True,
        timeout=TIMEOUT,
        check=False,
    )


def _cli(endpoint: str, *args: str | os.PathLike[str], may_fail: bool = False) -> str:
    done = _run(endpoint, *args)
    if done.returncode and not (may_fail and done.stdout):
        raise RuntimeError(
            f"hawser {' '.join(map(str, args))} exited with {done.returncode}: "
            f"{done.stderr.strip()}"
        )
    return done.stdout


def _environment() -> dict[str, str]:
    """Return this process's environment without the variables that configure Hawser."""
    return {name: value for name, value in os.environ.items() if not name.startswith("HAWSER_")}


def reserve_ports() -> tuple[int, socket.socket]:
    """Return the first of four free ports, and a socket that reserves them until it is closed.

    The socket is bound to the UDP port with the first number, which a node does not use. No other
    caller can therefore take the ports, even while their node is down.
    """
    for port in random.SystemRandom().sample(PORTS, 200):
        reservation = socket.socket(type=socket.SOCK_DGRAM)
        try:
            reservation.bind((HOST, port))
            for offset, kind in [
                *((i, socket.SOCK_STREAM) for i in range(4)),
                (3, socket.SOCK_DGRAM),
            ]:
                with socket.socket(type=kind) as probe:
                    probe.bind((HOST, port + offset))
        except OSError:
            reservation.close()
        else:
            return port, reservation
    raise RuntimeError(f"found no four free ports from {PORTS.start} to {PORTS.stop}")


def _die_with_parent():
    """Return a function that makes Linux kill the calling child when its parent dies.

    That also ends a paused child.

    On other systems the node only stops when its standard input closes.
    """
    if sys.platform != "linux":
        return None
    prctl = ctypes.CDLL(None).prctl
    return lambda: prctl(PR_SET_PDEATHSIG, int(signal.SIGKILL))

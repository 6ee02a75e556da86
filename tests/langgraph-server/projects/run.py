# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves public LangGraph projects unchanged: ``run.py CACHE [NAME...]``.

Each conversation takes place three times: undisturbed, with a kill -9, and with a SIGTERM. All
three must have one result. The projects come from GitHub, or from the git repositories
``$PROJECTS_GIT/NAME``.
"""

# ruff: noqa: T201

from __future__ import annotations

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import traceback
import urllib.error
import urllib.request
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

from catalog import PROJECTS, USER, Case
from installation import Installation
from mock_apis import Json, MockApis
from starter import ServerProcess
from wait import until

from hawserdb import testing

HERE = Path(__file__).resolve().parent
TIMEOUT = 600  # seconds
# Seconds; on a busy machine, a live process could lose a shorter claim, and repeat a call.
TTL = "15"
PERIOD = 1.0  # seconds between two checks


def kill_group(process: subprocess.Popen[bytes]) -> None:
    """Kill a server. With ``uv run``, it is a child of the process."""
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)


class Scenario(contextlib.ExitStack):
    """One case, with a mock, a namespace, and one server process at a time."""

    process: ServerProcess
    url: str

    def __init__(self, installation: Installation, case: Case, node_url: str) -> None:
        super().__init__()
        self.case = case
        self.log = installation.source / case.folder / "hawser-server.log"
        self._command = [*installation.serve_command(), "--ttl", TTL]
        self.mock = self.enter_context(MockApis(case.tools, case.values))
        threading.Thread(target=self.mock.serve_forever, daemon=True).start()
        self.callback(self.mock.shutdown)
        self.callback(self.mock.release)
        self._env = {
            **installation.variables,
            "UV_OFFLINE": "1",
            "HOME": self.enter_context(tempfile.TemporaryDirectory()),
            "PYTHONPATH": str(HERE / "stubs"),
            "HAWSER_URL": node_url,
            "HAWSER_NAMESPACE": f"project-{uuid.uuid4().hex[:8]}",
            **self.mock.environment(),
            **case.env,
        }

    def spawn(self, *flags: str) -> None:
        process = ServerProcess(
            self.log,
            *flags,
            command=self._command,
            cwd=self.log.parent,
            env=self._env,
            start_new_session=True,
        )
        self.process = self.enter_context(process)
        self.callback(kill_group, process)

    def start(self) -> None:
        self.spawn(*self.case.flags)
        self.until(lambda: "Console:" in self.log.read_text())
        self.url = re.findall(r"URL: +(\S+)", self.log.read_text())[0]

    def until(self, condition: Callable[[], object]) -> None:
        until(condition, TIMEOUT, period=PERIOD, check=self.process.check_running)

    def call(self, path: str, body: Json | None = None, status: int = 200) -> Any:
        headers = {"content-type": "application/json", "authorization": "Bearer ada"}
        request = urllib.request.Request(
            self.url + path, None if body is None else json.dumps(body).encode(), headers
        )
        try:
            response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                request, timeout=TIMEOUT
            )
        except urllib.error.HTTPError as error:
            response = error
        with response:
            text = response.read().decode()
        assert response.status == status, f"{path} has returned {response.status}: {text}"
        return json.loads(text) if status == 200 else text

    def kill(self) -> None:
        kill_group(self.process)
        self.process.wait()
        self.mock.release()
        self.start()

    def terminate(self) -> None:
        self.process.send_signal(signal.SIGTERM)
        self.until(lambda: "Shutting down" in self.log.read_text())
        self.mock.release()
        assert self.process.wait(TIMEOUT) == 0, "the server has failed after SIGTERM"
        self.start()

    def converse(self, fault: Callable[[], None] | None = None, at_call: int = 0) -> Json:
        """Make the runs of the case on a new thread, with a fault during one call of the model.

        Return the result.
        """
        user, thread = uuid.uuid4().hex, f"/threads/{self.call('/threads', {})['thread_id']}"
        self.mock.hold(at_call)
        for options in json.loads(json.dumps(self.case.runs).replace(USER, user)):
            request = {
                "assistant_id": self.case.graph,
                "stream_mode": ["values", "messages-tuple"],
                **options,
            }
            run = f"{thread}/runs/{self.call(f'{thread}/runs', request)['run_id']}"
            self.until(lambda: self.mock.is_holding.is_set() or self._has_ended(run))  # noqa: B023
            if fault and self.mock.is_holding.is_set():
                fault()
                fault = None
                self.until(lambda: self._has_ended(run))  # noqa: B023
            assert self.call(run)["status"] == "success", self.call(f"{run}/join")
        assert not fault, "the conversation has ended before the fault"
        return self._result(thread, user)

    def _has_ended(self, run: str) -> bool:
        return self.call(run)["status"] not in ("pending", "running")

    def _result(self, thread: str, user: str) -> Json:
        """Check a finished thread, and return those parts of its state that have no random ids."""
        values = self.call(f"{thread}/state")["values"]
        [listed] = self.call("/threads/search", {"ids": [thread.rpartition("/")[2]]})
        assert (listed["status"], listed["values"]) == ("idle", values), listed
        assert self.call(f"{thread}/history", {"limit": 100})[0]["values"] == values
        assert all(text in json.dumps(values) for text in self.case.expected), values
        if prefix := [part.replace(USER, user) for part in self.case.memory]:
            assert self.call("/store/items/search", {"namespace_prefix": prefix})["items"], (
                f"{prefix} has no item"
            )
        messages = values.get("messages", ())
        assert not any(message.get("status") == "error" for message in messages), messages
        calls = [[call["name"] for call in message.get("tool_calls", ())] for message in messages]
        texts = re.sub(
            r"[0-9a-f-]{32,36}",
            "ID",
            json.dumps([(message["type"], message["content"]) for message in messages]),
        )
        return {"keys": sorted(values), "tools": calls, "texts": texts}

    def play(self) -> str:
        """Check the case, and return a summary."""
        if self.case.flags:
            self.spawn()
            assert self.process.wait(TIMEOUT) == 1
            obstacles = [
                line for line in self.log.read_text().splitlines() if line.startswith("- ")
            ]
            assert len(obstacles) == len(self.case.flags), obstacles
            assert all(flag in "".join(obstacles) for flag in self.case.flags), obstacles
        self.start()
        for assistant in self.call("/assistants/search", {"limit": 100}):
            self.call(f"/assistants/{assistant['assistant_id']}/schemas")
            assert self.call(f"/assistants/{assistant['assistant_id']}/graph")["nodes"]
        for path, status in self.case.routes.items():
            self.call(path, status=status)
        expected, calls = self.converse(), self.mock.calls
        middle = calls // 2 + 1
        assert (result := self.converse(self.kill, middle)) == expected, (
            f"after kill -9: {result}, instead of {expected}"
        )
        repeated = self.mock.calls - calls
        assert (result := self.converse(self.terminate, middle)) == expected, (
            f"after SIGTERM: {result}, instead of {expected}"
        )
        assert self.mock.calls == calls, (
            f"SIGTERM has changed the model's calls from {calls} to {self.mock.calls}"
        )
        return f"model calls: {calls}, repeated after kill -9: {repeated}"


def serve(installation: Installation, node_url: str) -> bool:
    """Play the cases of an installed project, and report whether all have passed."""
    project, has_passed = installation.project, True
    setup = f"{installation.tool}, LangGraph {installation.release_of('langgraph')}"
    for case in project.cases:
        title = f"{Path(project.name, case.folder)}, graph {case.graph}, {setup}"
        with Scenario(installation, case, node_url) as scenario:
            try:
                print(f"ok    {title}: {scenario.play()}", flush=True)
            except AssertionError, OSError, subprocess.SubprocessError:
                print(
                    f"FAIL  {title}\n{traceback.format_exc()}\n{scenario.log.read_text()[-5000:]}",
                    flush=True,
                )
                has_passed = False
    return has_passed


def main() -> None:
    cache, names = Path(sys.argv[1]).resolve(), set(sys.argv[2:])
    if unknown := names - {project.name for project in PROJECTS}:
        sys.exit(
            f"unknown projects: {', '.join(unknown)}; "
            f"the projects are {', '.join(project.name for project in PROJECTS)}"
        )
    projects = [project for project in PROJECTS if project.name in names or not names]
    installations = [Installation(project, cache) for project in projects]
    for installation in installations:
        installation.install()
    with testing.server() as node:
        results = [serve(installation, node.url) for installation in installations]
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()

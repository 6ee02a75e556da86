# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""An operator who types the manual's commands, and checks the cluster and the agent afterwards."""

from __future__ import annotations

import json
import os
import re
import shlex
import signal
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from build import CHECKOUT

NAMESPACE = "agents"
# No step needs more than a few minutes on an idle host.
COMMAND_TIMEOUT, SETTLE_TIMEOUT = 1200, 300
RESTRICTED = {
    "runAsNonRoot": True,
    "seccompProfile": {"type": "RuntimeDefault"},
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
}
"""The security context that the test's namespace requires of a container."""

Save = tuple[str, int, str]
"""The agent, the version number and the SHA-256 of the state."""


def manual(heading: str) -> list[str]:
    """Return the shell blocks below a heading of the Kubernetes pages."""
    pages = "\n".join(
        (CHECKOUT / "docs" / page).read_text()
        for page in ("kubernetes.md", "kubernetes-operations.md", "langgraph-production.md")
    )
    (section,) = re.findall(
        rf"^## {re.escape(heading)}\n(.*?)(?=^## |\Z)", pages, re.MULTILINE | re.DOTALL
    )
    blocks = re.findall(r"^```sh\n(.*?)^```", section, re.MULTILINE | re.DOTALL)
    assert blocks, f"the section {heading!r} has no commands"
    return blocks


def eventually(check: Callable[[], object]) -> None:
    """Repeat `check` until its assertions hold, for at most SETTLE_TIMEOUT seconds."""
    deadline = time.monotonic() + SETTLE_TIMEOUT
    while True:
        try:
            check()
        except AssertionError:
            if time.monotonic() > deadline:
                raise
            time.sleep(2)
        else:
            return


class Shell:
    """Runs commands in one directory, against one Kubernetes cluster."""

    def __init__(self, directory: Path, env: Mapping[str, str]) -> None:
        self.directory, self.env = directory, env

    def attempt(self, script: str, **variables: str) -> subprocess.CompletedProcess[str]:
        """Run `script` until its first failing command."""
        command, env, pipe = (
            ["bash", "-eu", "-c", script],
            {**self.env, **variables},
            subprocess.PIPE,
        )
        with subprocess.Popen(
            command,
            cwd=self.directory,
            env=env,
            stdin=subprocess.DEVNULL,
            stdout=pipe,
            stderr=pipe,
            text=True,
            start_new_session=True,
        ) as process:
            try:
                stdout, stderr = process.communicate(timeout=COMMAND_TIMEOUT)
            except BaseException:
                os.killpg(process.pid, signal.SIGKILL)
                raise
        return subprocess.CompletedProcess(script, process.returncode, stdout, stderr)

    def run(self, script: str, **variables: str) -> str:
        """Run `script`, assert that it succeeds, and return its stdout."""
        done = self.attempt(script, **variables)
        assert done.returncode == 0, (
            f"exit code {done.returncode}:\n{script}\n{done.stdout}{done.stderr}"
        )
        return done.stdout

    def refused(self, script: str) -> str:
        """Run `script`, assert that it fails, and return all its output."""
        done = self.attempt(script)
        assert done.returncode != 0, f"succeeded:\n{script}\n{done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def type(self, *blocks: str, **variables: str) -> str:
        """Run blocks of the manual, print them with their output, and return that output."""
        script = "".join(blocks)
        print(f"{time.strftime('%X')} $ {script}", end="")
        output = self.run("exec 2>&1\n" + script, **variables)
        print(output)
        return output

    def json(self, command: str) -> Any:
        """Run `command` with "-o json", and return the decoded output."""
        return json.loads(self.run(command + " -o json"))


class Release:
    """A release of the chart."""

    def __init__(self, shell: Shell, name: str) -> None:
        self.shell, self.name = shell, name

    def pods(self) -> dict[str, Any]:
        """Return the pods of the nodes by name."""
        listed = self.shell.json(
            "kubectl get pods -l "
            f"app.kubernetes.io/name=hawser,app.kubernetes.io/instance={self.name}"
        )
        return {pod["metadata"]["name"]: pod for pod in listed["items"]}

    def processes(self) -> dict[str, str]:
        """Return the container id of each node, which changes with every restart."""
        return {
            name: pod["status"]["containerStatuses"][0]["containerID"]
            for name, pod in self.pods().items()
        }

    def ask(self, command: str, pod: str = "") -> Any:
        """Run a hawser command in a pod, by default the first, and return its JSON output."""
        return self.shell.json(f"kubectl exec {pod or self.name + '-0'} -- hawser {command}")

    def check_health(self, size: int) -> None:
        """Assert that each of `size` voters sees all voters at their current addresses.

        The doctor must agree.
        """
        pods = self.pods()
        assert sorted(pods) == [f"{self.name}-{i}" for i in range(size)]
        for name, pod in pods.items():
            assert [c["ready"] for c in pod["status"].get("containerStatuses", [])] == [True], (
                f"{name} is not ready"
            )
        expected = [
            (name, "voter", "alive", pod["status"]["podIP"] + ":7422")
            for name, pod in sorted(pods.items())
        ]
        for name in pods:
            status = self.ask(
                f"cluster status --endpoints {name}.{self.name}-nodes.{NAMESPACE}.svc:7420", name
            )
            seen = sorted(
                (m["name"], m["role"], m["liveness"], m["gossip_address"])
                for m in status["members"]
            )
            assert seen == expected, f"{name} sees {seen}, not {expected}"
        for name in {min(pods), max(pods)}:
            report = self.ask("doctor --patience 10s", name)
            assert [node["answers"] for node in report["nodes"]] == [True] * size, report

    def await_health(self, size: int) -> None:
        """Wait until `check_health` passes."""
        eventually(lambda: self.check_health(size))


class Saver:
    """The Deployment "crew" of the manual, which runs saver.py."""

    def __init__(self, shell: Shell) -> None:
        self.shell = shell
        self.announced_losses: set[Save] = set()

    def python(self, program: str) -> str:
        """Run a Python program in the agent's pod, and return its stdout."""
        return self.shell.run(f"kubectl exec deployment/crew -- python -c {shlex.quote(program)}")

    def steps(self) -> list[dict[str, Any]]:
        """Return the outcome of every step of the current pod."""
        return [
            json.loads(line) for line in self.shell.run("kubectl logs deployment/crew").splitlines()
        ]

    def acknowledged(self) -> set[Save]:
        """Return the saves that the cluster has acknowledged."""
        return {tuple(step["saved"]) for step in self.steps() if "saved" in step}

    def await_progress(self) -> None:
        """Wait until both agents have saved again."""
        before: set[Save] = set()
        eventually(lambda: before.update(self.acknowledged()))

        def check() -> None:
            assert len({agent for agent, _, _ in self.acknowledged() - before}) == 2, self.steps()[
                -4:
            ]

        eventually(check)

    def lost(self) -> set[Save]:
        """Return the acknowledged saves that the cluster lacks."""
        acknowledged = self.acknowledged()
        stored = json.loads(self.python("import saver; saver.print_versions()"))
        return acknowledged - {tuple(version) for version in stored}

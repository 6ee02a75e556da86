# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The pods of the LangGraph server's example, and of their users."""

from __future__ import annotations

import json
import shlex

from build import REGISTRY
from harness import RESTRICTED, Shell, eventually


class Servers:
    """The Deployment "langgraph-app" of the manual."""

    def __init__(self, shell: Shell) -> None:
        self.shell = shell

    def restarts(self) -> dict[str, int]:
        """Return the number of restarts of each pod."""
        pods = self.shell.json("kubectl get pods -l app=langgraph-app")["items"]
        return {
            pod["metadata"]["name"]: pod["status"]["containerStatuses"][0]["restartCount"]
            for pod in pods
        }

    def replace(self, *blocks: str) -> list[str]:
        """Type commands that replace all pods, and return the whole log of each old pod."""
        old = self.restarts()
        follow = [f"kubectl logs --follow {pod} >{pod}.log 2>&1 &\n" for pod in old]
        self.shell.type(*follow, *blocks, "wait\n")

        def check_deleted() -> None:
            assert old.keys().isdisjoint(self.restarts())

        eventually(check_deleted)
        return [(self.shell.directory / f"{pod}.log").read_text() for pod in old]

    def logs(self) -> list[str]:
        """Return the log of each current pod."""
        return [self.shell.run(f"kubectl logs {pod}") for pod in self.restarts()]


class Users:
    """The pod that runs users.py."""

    def __init__(self, shell: Shell) -> None:
        self.shell = shell

    def _phase(self) -> str:
        return str(self.shell.json("kubectl get pod users")["status"]["phase"])

    def _log(self) -> str:
        return self.shell.run("kubectl logs users")

    def start(self) -> None:
        """Start the pod, and wait until the users chat and a question waits."""
        container = {
            "name": "users",
            "securityContext": RESTRICTED,
            "envFrom": [{"secretRef": {"name": "langgraph-app-env"}}],
        }
        overrides = shlex.quote(json.dumps({"spec": {"containers": [container]}}))
        self.shell.run(
            f"kubectl run users --image {REGISTRY}/langgraph-app:1 --restart Never "
            f"--override-type strategic --overrides {overrides} --command -- python /users.py"
        )

        def check_started() -> None:
            assert "ready" in self._log().splitlines() or self._phase() == "Failed"

        eventually(check_started)
        assert self._phase() != "Failed", self._log()

    def finish(self) -> str:
        """Assert that no user has seen an error or a wrong result, and return their summary."""
        # This fails if the pod has failed, which is reported below.
        self.shell.attempt("kubectl exec users -- python -c 'import os; os.kill(1, 15)'")

        def check_ended() -> None:
            assert self._phase() in ("Succeeded", "Failed"), self._log()

        eventually(check_ended)
        assert self._phase() == "Succeeded", self._log()
        return self._log().splitlines()[-1]

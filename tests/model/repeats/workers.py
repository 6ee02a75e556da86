# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Starts and kills the worker of the programs, and the LangGraph server."""

from __future__ import annotations

import contextlib
import gc
import os
import pathlib
from socket import gethostname

from leases import end_lease

from hawserdb import NotFound
from model.graphs.server import Server
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.repeats.grammar import Event, has
from model.server import leases
from model.server.deployment import Deployment
from model.server.users import User
from model.stage import Stage

STOPPING = ("kill", "stop", "lose", "restore_all")  # the events that kill the processes


def _work(settings: Event) -> None:
    from model.repeats import programs

    gc.freeze()  # a collection would copy the memory of the parent
    leases.obey_marks(pathlib.Path(settings["folder"]))
    os.environ["HAWSER_URL"] = settings["url"]
    programs.main(has_accounts=settings["has_accounts"])


class Workers:
    """Forks all processes of a plan at once. Each waits for its settings."""

    def __init__(self, plan: Plan, stage: Stage) -> None:
        self._plan, self._stage = plan, stage
        starts = 1 + sum(event["kind"] in STOPPING for event in plan["events"])
        self._deployment = Deployment(stage, starts if has(plan, "thread") else 0, [])
        self._spares = [Server(f"worker{number}", stage.folder, _work) for number in range(starts)]
        self._deployment.servers.update({each.pid: each for each in self._spares})
        self.running: list[Server] = []
        self.user = User("ann", self._deployment, is_isolated=False)

    def settings(self, pid: int) -> Event:
        """Hold a process's first message until the process is started."""
        inbox = self._deployment.servers[pid].inbox
        self._stage.hold(lambda: inbox)
        return inbox.pop()

    def start(self) -> None:
        if self.running:
            return
        stage, worker = self._stage, self._spares.pop(0)
        settings = {
            "folder": str(stage.folder),
            "url": stage.node.url,
            "has_accounts": has(self._plan, "transfer"),
        }
        with stage.lock:
            worker.inbox.append(settings)
            stage.lock.notify_all()
        self.running.append(worker)
        if has(self._plan, "thread"):
            self.running.append(self._deployment.start())

    def kill(self) -> None:
        """Kill the processes. Their leases stay until ``end_leases``."""
        self._deployment.ports.clear()
        while self.running:
            self.running.pop().kill()

    def end_leases(self) -> Violation | None:
        """End the leases of killed processes, whose last requests may still receive claims."""
        hawser = self._stage.hawser
        claims = hawser.call("GET", "claims").json()["holdings"]
        live = tuple(f"{gethostname()}-{each.pid}-" for each in self.running)
        holders = [holder for claim in claims for holder in claim["holders"]]
        dead = {each["lease"] for each in holders if not each["instance"].startswith(live)}
        for lease in dead:
            with contextlib.suppress(NotFound):  # the lease has just ended
                end_lease(hawser, lease)
        return (
            Violation(Invariant.PROGRESS, "claim", "a dead process has a claim") if dead else None
        )

    def close(self) -> None:
        self._deployment.close()

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The processes of the old and the new version, and the world's responses to their calls."""

from __future__ import annotations

from typing import Any

from model.graphs.grammar import Part
from model.graphs.server import Server
from model.plans import Invalid, Plan
from model.server.deployment import Deployment
from model.server.deploys.grammar import graphs_of
from model.stage import Stage

TIMEOUT = 3600  # seconds; only an advance of the clock ends a run's wait for other code


class Calls:
    """The calls of a run. ``at`` selects the call of its fault, among those with a new name."""

    def __init__(self, at: int | None = None) -> None:
        self._at, self._names = at, set[str]()
        self.made: list[str] = []
        self.held: Part | None = None
        self.is_released = False

    def add(self, call: Part) -> bool:
        """Record a call, and report whether it is the call of the fault."""
        self.made.append(f"{call['name']} as {call['config']['caller']} with {call['input']}")
        if call["may_hold"] and call["name"] not in self._names:
            if len(self._names) == self._at:
                self.held = call
            self._names.add(call["name"])
        return self.held is call


class Fleet:
    """Starts and stops processes."""

    def __init__(self, plan: Plan, stage: Stage) -> None:
        self._plan, self._stage = plan, stage
        deploys = [event.get("fault", event) for event in plan["events"]]
        size = 1 + sum(len(each.get("fleet", ())) for each in deploys)
        flags = ["--deploy-timeout", str(TIMEOUT), "--grace", str(TIMEOUT)]
        self.deployment = Deployment(stage, size, flags)
        self.running: dict[str, Server] = {}  # by version
        self.actual, self.expected = Calls(), Calls()

    def handle(self, message: Part) -> Any:
        """Respond to a message for the world. At the fault's call, the reference halts."""
        server = self.deployment.servers.get(message["pid"])
        if not server:
            return {"number": 0, "failure": "halt" if self.expected.add(message) else ""}
        if message["type"] == "next":
            self._stage.hold(lambda: server.inbox)
            return server.inbox.pop()
        self._stage.note(f"    {server.name} calls {message['name']}")
        calls = self.actual
        if calls.add(message):
            self._stage.hold(lambda: calls.is_released)
        return {"number": 0, "failure": ""}

    def release(self) -> None:
        with self._stage.lock:
            self.actual.is_released = True
            self._stage.lock.notify_all()

    def deploy(self, versions: list[str]) -> None:
        """Make one process of each of the versions run, and stop the other processes."""
        if not versions:
            raise Invalid
        self._stage.note(f"deploy {versions}")
        for version in versions:
            if version not in self.running:
                self.running[version] = self.deployment.start(f"{version}.json")
        for version in self.running.keys() - versions:
            self.deployment.crash(self.running.pop(version), "kill")

    def replace(self, version: str, fault: Part) -> None:
        """Deploy while the process of a version is held, and then kill or drain that process."""
        holder = self.running.pop(version)
        self.deploy(fault["fleet"])
        self.deployment.crash(holder, fault["kind"])
        self.release()
        if fault["kind"] == "drain":
            self.deployment.join(holder)

    def route_to(self, graph: str) -> bool:
        """Send requests only to the processes with a graph. Report whether there is one."""
        versions = [each for each in self.running if graph not in graphs_of(self._plan, each)]
        is_served = len(versions) < len(self.running)
        self.deployment.avoided = {self.running[each] for each in versions if is_served}
        return is_served

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Holds a run at chosen calls, and meanwhile fails the process that executes the run."""

from __future__ import annotations

import itertools
from collections.abc import Iterator

from model.graphs.grammar import Part
from model.graphs.runs import Key, key_of
from model.graphs.server import Server
from model.plans import Invalid
from model.server.grammar import CRASHES
from model.server.remote import Remote
from model.server.turns import Turn
from model.stage import Stage


class Faults:
    """The faults of the first of ``turns``.

    The world's handler and the main thread share the fields under the stage's lock.
    """

    def __init__(self, stage: Stage, remote: Remote, turns: list[Turn]) -> None:
        self._stage, self._remote, self._deployment = stage, remote, remote.user.deployment
        self._turns, self.turn = turns, turns[0]
        calls = sorted(
            self.turn.expected.calls, key=lambda call: (call["checkpoint"], call["task"])
        )
        keys = [key_of(call) for call in calls]
        keys = [key for key in keys if keys.count(key) == 1]
        self._faults = self.turn.request.get("faults", []) if keys else []
        for last, fault in itertools.pairwise([{"kind": "drain"}, *self._faults]):
            if "at" not in fault and last["kind"] == "drain":  # the run is not held at that moment
                raise Invalid
        self._targets: list[Key] = []
        for fault in self._faults:
            keys = keys[fault.get("at", 0) % len(keys) :]
            self._targets.append(keys[0])
        self.target: Key | None = None  # the world holds this call
        self._holders: dict[str, Server] = {}  # that wait in the target, by their claim's fence
        self._aim_at_next()

    def hold(self, server: Server, call: Part) -> None:
        """Keep a call waiting while it is the target."""
        if key_of(call) == self.target and not server.is_draining:
            self._holders[call["fence"]] = server
            self._stage.hold(lambda: key_of(call) != self.target or server.is_draining)

    def inject(self) -> Iterator[Part]:
        """Inject each fault of a process when the run reaches its call.

        Yield the other faults, while the run is held.
        """
        for fault in self._faults:
            kind, server = fault["kind"], None
            if "at" in fault:
                server = self._await_holder("the run does not continue")
                if not server:
                    break
            self._stage.note(f"  {kind} during {self.target[0]}")
            self._stage.count(f"fault {kind}")
            if kind in CRASHES:
                self._crash(server, kind)
                continue
            if kind == "expire":
                self._expire(server)
            elif kind == "wake":
                self._deployment.wake()
            else:
                yield fault
            self._aim_at_next()
        self._targets.clear()
        self._aim_at_next()

    def has_run_ended(self) -> bool:
        return all(entry["run_id"] != self.turn.run_id for entry in self._remote.record()["open"])

    def _await_holder(self, what: str, other_than: Server | None = None) -> Server | None:
        """Wait until the run's present attempt is held, and return its process.

        Return None if the run ends instead. The calls of earlier attempts do not count.
        """
        holder = None

        def is_decided() -> bool:
            nonlocal holder
            server = self._holders.get(self._remote.fence()) if self._holders else None
            if server in self._deployment.ports and server is not other_than:
                holder = server
            return bool(holder) or self.has_run_ended()

        self._deployment.until(what, is_decided)
        return holder

    def _aim_at_next(self) -> None:
        with self._stage.lock:
            target = self._targets.pop(0) if self._targets else None
            if target != self.target:
                self.target, self._holders = target, {}
            self._stage.lock.notify_all()

    def _crash(self, server: Server, kind: str) -> None:
        self._deployment.crash(server, kind)
        if kind == "overdue":  # the call stays held beyond the grace period
            self._deployment.join(server)
        with self._stage.lock:
            server.is_draining = True  # no later fault waits for this process
            if kind == "pause":
                self.turn.former.append(server)
            self._aim_at_next()
        self._deployment.start()
        if kind == "drain":
            self._deployment.join(server)
        elif kind == "pause":
            for turn in self._turns:
                turn.reader.reconnect()

    def _expire(self, server: Server) -> None:
        """Stall a process until it has lost its run, as a busy machine does.

        The checks do not learn of this fault.
        """
        with self._deployment.stalled(server):
            self._await_holder("no process takes the run over", other_than=server)

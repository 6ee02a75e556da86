# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays a plan.

It starts the processes, passes each event to its user's conversation, and responds for the world.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import pathlib
import re
from collections.abc import Callable
from typing import Any

from model.graphs.grammar import Part
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.server import privacy
from model.server.conversation import Conversation
from model.server.deployment import Deployment
from model.server.grammar import CRASHES
from model.server.reader import STALE
from model.server.turns import Turn
from model.server.users import SECRETS, User
from model.stage import Stage

KEY = "LANGGRAPH_AES_KEY"
GRACE = "0.5"  # seconds, in a plan whose steps outlast the grace period


def play(plan: Plan, stage: Stage) -> None:
    """Play a plan."""
    os.environ["WORLD"] = str(stage.port)
    with stage.lock:  # the handler must know a server before its first message
        player = Player(plan, stage)
        stage.listen(player.handle)
    with contextlib.closing(player):
        player.play()


class Player:
    """Plays one plan."""

    def __init__(self, plan: Plan, stage: Stage) -> None:
        self._plan, self._stage, self._clock = plan, stage, itertools.count()
        faults = [fault["kind"] for event in plan["events"] for fault in event.get("faults", [])]
        size = 2 + sum(kind in CRASHES for kind in faults) + ("key" in plan)
        self._deployment = Deployment(
            stage, size, ["--grace", GRACE] if "overdue" in faults else []
        )
        self._is_isolated = plan.get("handlers") != "none"
        self._conversations: dict[str, Conversation] = {}  # by the name of their user
        self._turns: dict[str, Turn] = {}  # by the number in their context
        self._archive: pathlib.Path | None = None
        self._loaders: list[Callable[[], None]] = []  # take the oracles back to the archive

    def play(self) -> None:
        self._deployment.start()
        self._check_start()
        self._deployment.start()
        for name in SECRETS:
            user = User(name, self._deployment, is_isolated=self._is_isolated)
            self._conversations[name] = Conversation(self._plan, self._stage, user, self)
        for conversation in self._conversations.values():
            privacy.check_routes(self._plan, conversation.remote.user, conversation.remote.id)
        for event in self._plan["events"]:
            conversation = self._conversations[event.get("user", "ann")]
            if event["kind"] == "snoop":
                self._check_access(conversation)
            elif event["kind"] == "backup":
                self._back_up()
            elif event["kind"] == "restore":
                self._restore()
            else:
                conversation.play(event)
            # A run that is open in the archive ends again as it has now.
            if self._archive and not self._loaders:
                self._loaders = [each.save() for each in self._conversations.values()]

    def close(self) -> None:
        for turn in self._turns.values():
            if turn.reader:
                turn.reader.close()
        self._deployment.close()

    def handle(self, message: Part) -> Any:
        """Respond to a message for the world."""
        stage, deployment = self._stage, self._deployment
        server = deployment.servers.get(message["pid"])
        if server and message["type"] == "next":
            stage.hold(lambda: server.inbox)
            return server.inbox.pop()
        if not (turn := self._turns.get((message["config"]["context"] or {}).get("user"))):
            raise Violation(
                Invariant.TRANSPARENCY,
                "config",
                f"{message['name']} lacks the context of its request",
            )
        if not server:
            return turn.respond_to_reference(message)
        if server not in turn.former:
            stage.note(f"    {server.name} calls {message['name']} in {turn.name}")
            turn.actual.calls.append(message)
            message["began"] = next(self._clock)
        faults = self._conversations[turn.request["user"]].faults
        if faults and faults.turn is turn:
            faults.hold(server, message)
        # A former worker may finish its step, but must save and stream nothing.
        if server in turn.former:
            stage.hold(lambda: server not in deployment.paused)
            return {"number": STALE, "failure": ""}
        message["ended"] = next(self._clock)
        return turn.respond_to_server(message)

    def new_turn(self, event: Part, user: User) -> Turn:
        """Number a request, and put its user's secret into its text."""
        number = len(self._turns) + 1
        request = {
            "durability": "sync",
            **event,
            "user": user.name,
            "number": number,
            "context": {"user": str(number)},
        }
        request["topic"] = f"{event.get('topic', 'money')}-{user.secret}"
        return self._turns.setdefault(str(number), Turn(request))

    def interfere(self, fault: Part, user: User) -> None:
        """Inject a fault that reaches beyond one conversation, while a run of a user is held."""
        if fault["kind"] == "backup":
            self._back_up()
        elif fault["kind"] == "other":
            options = {key: fault[key] for key in ("protocol", "exit") if key in fault}
            self._other(user).play({"kind": "message", "topic": "nuts", **options})
        elif self._is_isolated:
            self._snoop(self._conversations[user.name])

    def _other(self, user: User) -> Conversation:
        return next(
            conversation for name, conversation in self._conversations.items() if name != user.name
        )

    def _snoop(self, victim: Conversation) -> None:
        run_id = victim.turns[-1].run_id if victim.turns else ""
        privacy.snoop_on_thread(
            self._plan, self._other(victim.remote.user).remote.user, victim.remote.id, run_id
        )

    def _back_up(self) -> None:
        self._stage.note("backup")
        self._archive, self._loaders = self._stage.node.backup(), []

    def _restore(self) -> None:
        """Lose the cluster, and restore the archive under the running processes."""
        if not self._archive:
            return
        self._stage.note("restore")
        self._stage.count("restore")
        self._stage.node.restore(self._archive)
        for load in self._loaders:
            load()
        for conversation in self._conversations.values():
            self._deployment.until("the restored runs do not end", conversation.remote.is_idle)
            conversation.check()

    def _check_access(self, victim: Conversation) -> None:
        if self._is_isolated:
            owner = victim.remote.user
            self._snoop(victim)
            privacy.snoop_on_the_rest(self._plan, self._other(owner).remote.user, owner)
            victim.check()

    def _check_start(self) -> None:
        """Check the warning about shared threads, and the refusal of a useless key.

        The server would encrypt nothing with that key.
        """
        log = next(iter(self._deployment.ports)).output()
        if bool(re.search(r"\bshare\b.* threads", log)) == self._is_isolated:
            raise Violation(
                Invariant.ISOLATION,
                "warning",
                f"the log must warn if and only if users share threads:\n{log[:1500]}",
            )
        if "key" in self._plan:
            server = self._deployment.launch(**{KEY: "0123456789abcdef"})
            if not server.code or KEY not in server.output():
                raise Violation(
                    Invariant.ISOLATION,
                    "key",
                    f"the server does not refuse {KEY}:\n{server.output()[-1500:]}",
                )

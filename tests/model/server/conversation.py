# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays the events of one user.

The servers perform a request under its faults, and the oracle then gets the admitted runs.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable
from typing import Protocol

from langgraph.errors import InvalidUpdateError

from model.graphs.application import human_text
from model.graphs.grammar import Part
from model.graphs.runs import compare
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.server.faults import Faults
from model.server.grammar import CANCELS
from model.server.kit import TITLES
from model.server.oracle import Oracle
from model.server.plain import MAX_ITEMS, Plain
from model.server.programs import kinds_of
from model.server.reader import Reader
from model.server.remote import Page, Remote
from model.server.source import has_own_prefix
from model.server.states import messages_of, view_of
from model.server.turns import Turn, check_order, check_repeats
from model.server.users import User
from model.stage import Stage

ASSISTANT = {"model": "large", "trace": "assistant"}  # the configurable of a user's own assistant
CRON_DELAY = 180  # seconds


class Host(Protocol):
    """The services that a conversation needs from the player of its plan."""

    def new_turn(self, event: Part, user: User) -> Turn: ...

    def interfere(self, fault: Part, user: User) -> None: ...


def client_namespace(plan: Plan, user: User) -> list[str] | None:
    """Return the namespace in which a client finds the graph's memories.

    Return None if the handlers refuse clients.
    """
    if "store_handler" not in plan and plan.get("handlers") == "general":
        return None
    return (
        ["memories"]
        if plan.get("store_handler") in ("prefix", "always")
        else [user.name, "memories"]
    )


class Conversation:
    """A user with a thread and a store, on the servers and in the oracle."""

    def __init__(self, plan: Plan, stage: Stage, user: User, host: Host) -> None:
        self._stage, self._user, self._host, self._deployment = stage, user, host, user.deployment
        self._kinds, self._namespace = kinds_of(plan["graph"]), client_namespace(plan, user)
        assistant, configurable = (
            "chat",
            {"langgraph_auth_user_id": user.name, TITLES: [user.secret]},
        )
        if "assistant" in plan:
            assistant = user.call(
                "/assistants", {"graph_id": "chat", "config": {"configurable": ASSISTANT}}
            )["assistant_id"]
            configurable |= ASSISTANT
        self.remote = Remote(user, stage.hawser, assistant)
        self._oracle = Oracle(
            plan,
            Plain(plan, stage.folder / "app.py", {**configurable, "thread_id": self.remote.id}),
        )
        if self._namespace:
            profile = {"event": 0, "text": user.secret}
            user.call(
                "/store/items",
                {"namespace": self._namespace, "key": "profile", "value": profile},
                method="PUT",
            )
            self._oracle.plain.store.put(
                (user.name, "memories") if has_own_prefix(plan) else ("memories",),
                "profile",
                profile,
            )
        self._pages: list[Page] = []  # that have shown questions, oldest first
        self.faults: Faults | None = None  # of the current event
        # The runs of the current event, in the order of their admission.
        self.turns: list[Turn] = []

    def save(self) -> Callable[[], None]:
        """Return a function that takes the oracle back to its present state."""
        saved, pages = self._oracle.save(), self._pages.copy()

        def load() -> None:
            self._oracle.load(saved)
            self._pages = pages.copy()

        return load

    def play(self, event: Part) -> None:
        """Play an event, unless it does not apply to the thread."""
        if not (request := self._oracle.request_for(event)):
            return
        play = {"edit": self._edit, "stale": self._answer_late, "invalid": self._send_invalid}.get(
            event["kind"], self._run
        )
        if self._oracle.passes_ignored_answer(request):
            self._stage.count("retry after an ignored answer")
            play = self._send_invalid
        play(self._host.new_turn(request, self._user))
        self.check()

    def check(self) -> None:
        """Compare the thread and the store with the oracle. The thread has no open run."""
        state = self.remote.state()
        actual, expected = (
            self._oracle.comparable(view_of(state)),
            self._oracle.comparable(self._oracle.view()),
        )
        if actual != expected:
            raise Violation(
                Invariant.TRANSPARENCY,
                "state",
                f"{self._user.name}'s thread is\n  {actual}\ninstead of\n  {expected}",
            )
        if actual.questions and (page := Page.of(state)) not in self._pages:
            self._pages.append(page)
        if self._namespace and "remember" in self._kinds:
            found = self._user.call(
                "/store/items/search", {"namespace_prefix": self._namespace, "limit": MAX_ITEMS}
            )["items"]
            items = {item["key"]: item["value"] for item in found}
            if items != (
                right := {key: value for (_, key), value in self._oracle.plain.items().items()}
            ):
                raise Violation(
                    Invariant.TRANSPARENCY,
                    "store",
                    f"{self._user.name} has the items {items}, not {right}",
                )

    # Requests that start no ordinary run

    def _edit(self, turn: Turn) -> None:
        values = {"messages": [{"type": "human", "content": human_text(turn.request)}]}
        if self._oracle.view().step is None:
            return
        body: Part = {"values": values}
        status = 200
        try:
            if "inside" not in turn.request:
                self._oracle.plain.update(values, "")
            elif self._oracle.edit_subgraph(values, turn):
                body["checkpoint"] = self.remote.state()["tasks"][0]["checkpoint"]
            else:
                return
        except InvalidUpdateError:  # several nodes have written last
            if "inside" in turn.request:
                return
            status = 422
        self._stage.note(f"{self._user.name} edits {body}")
        self._stage.count("edit of a subgraph" if "inside" in turn.request else "edit")
        self.remote.call("/state", body, status)
        if (
            "inside" in turn.request
            and view_of(self.remote.state()).questions != self._oracle.view().questions
        ):
            self._answer_restarted_node()

    def _answer_restarted_node(self) -> None:
        """Answer a node's later question, after an edit has restarted the node.

        Its first question must not get the answer.
        """
        self._stage.count("answer for a restarted node")
        for options in ({"by_id": True}, {"without_answer": True}):
            path, body = self.remote.encode(
                self._host.new_turn({"kind": "continue", **options}, self._user).request
            )
            response = self._user.send("POST", f"/threads/{self.remote.id}{path}", body)
            self._stage.note(f"{self._user.name} sends {body}, and gets {response.status}")
            self._deployment.until("the run does not end", self.remote.is_idle)

    def _answer_late(self, turn: Turn) -> None:
        """Answer a page whose questions are no longer open."""
        now = self.remote.page()
        if not (
            pages := [
                page
                for page in reversed(self._pages)
                if not page.questions.keys() & now.questions.keys()
            ]
        ):
            return
        page = pages[turn.request["back"] % len(pages)]
        # Only an id can tell two questions of one step apart.
        if page.checkpoint_id == now.checkpoint_id:
            turn.request["by_id"] = True
        path, body = self.remote.encode_stale(turn.request, page)
        self._stage.note(f"{self._user.name} answers an old page: {path} {body}")
        self._stage.count("stale answer")
        self.remote.call(path, body, 409, check="stale-answer")

    def _send_invalid(self, turn: Turn) -> None:
        """Start a run that must fail and change nothing. Plain LangGraph does not get it."""
        self._admit(turn, *self.remote.encode(turn.request))
        self._deployment.until(
            "the invalid run does not end",
            lambda: self.remote.is_idle() and not turn.reader.is_alive(),
        )
        self._check_status(turn, "error")
        self._check_readable()

    # Runs

    def _admit(self, turn: Turn, path: str, body: Part) -> None:
        self._stage.note(f"{turn.name} of {self._user.name}: {path} {body}")
        self._stage.count(
            f"{turn.request['kind']} in the {turn.request.get('protocol', 'run')} protocol"
        )
        response = (
            self._schedule(body)
            if "cron" in turn.request
            else self.remote.call(path, body, check="refused")
        )
        turn.run_id, since = (
            response.get("result", response)["run_id"],
            response.get("meta", {}).get("applied_through_seq"),
        )
        turn.reader = Reader(self._user, self.remote.id, turn.run_id, since)

    def _schedule(self, body: Part) -> Part:
        """Let a cron start a run, by moving the cluster's clock to its time. Return that run."""
        node = self._stage.node
        self._stage.count("cron")
        minute = datetime.datetime.fromtimestamp(node.now() + CRON_DELAY, datetime.UTC).minute
        cron = self.remote.call(
            "/runs/crons", {**body, "schedule": f"{minute} * * * *"}, check="refused"
        )

        def runs() -> list[Part]:
            return [
                run
                for run in self.remote.call("/runs?limit=100")
                if run["metadata"].get("cron_id") == cron["cron_id"]
            ]

        node.advance(CRON_DELAY)
        self._deployment.until("the cron starts no run", runs)
        self._user.call(f"/runs/crons/{cron['cron_id']}", method="DELETE")
        return runs()[0]

    def _run(self, first: Turn) -> None:
        oracle, deployment, remote = self._oracle, self._deployment, self.remote
        before, encoded = oracle.save(), remote.encode(first.request)
        oracle.predict(first)
        self.turns = [first]
        self.faults = Faults(self._stage, remote, self.turns)
        self._admit(first, *encoded)
        for fault in self.faults.inject():
            self._interfere(fault, encoded)
        deployment.until("the runs do not end", remote.is_idle)
        # A process that the other user's run has paused may still have its claims.
        if any(server in deployment.paused for server in first.former):
            heads = remote.heads()
            deployment.wake()
            if changed := remote.heads() ^ heads:
                raise Violation(
                    Invariant.TURNS, "fenced", f"a former worker has changed {sorted(changed)}"
                )
        if first.cancel:
            oracle.load(before)
            oracle.predict(first)  # up to its last call
        if first.cancel == "rollback":
            oracle.roll_back(before)
        for turn in self.turns[1:]:
            if not turn.cancel:
                oracle.predict(turn)
        check_order(self.turns)
        for turn in self.turns:
            self._await_stream(turn)
        if oracle.known.needs_message:
            self._check_readable()
        self.check()
        for turn in self.turns:
            self._check_run(turn)
        self._check_thread_status(self.turns[-1])

    def _interfere(self, fault: Part, encoded: tuple[str, Part]) -> None:
        """Send a request while the first run is held."""
        first, kind = self.turns[0], fault["kind"]
        if kind in ("snoop", "other", "backup"):
            self._host.interfere(fault, self._user)
            return
        if kind == "repeat" and first.request["kind"] == "continue":
            self.remote.call(*encoded, status=409)
            return
        second = self._host.new_turn({**fault, "kind": "message", "topic": "nuts"}, self._user)
        if kind in ("reject", "repeat"):
            self.remote.call(*self.remote.encode(second.request, "reject"), status=409)
            return
        if kind in ("interrupt", "rollback"):
            for turn in self.turns:
                turn.cancel = kind
        # Timing decides which tasks of a cancelled step have finished, and a message discards them.
        if kind != "undo":
            self.turns.append(second)
            self._admit(second, *self.remote.encode(second.request, first.cancel or "enqueue"))
        if kind in ("cancel", "undo"):
            first.cancel = "rollback" if kind == "undo" else "interrupt"
            self.remote.call(f"/runs/{first.run_id}/cancel?action={first.cancel}", {})
        if kind in CANCELS:
            first.last_call = self.faults.target
            self._deployment.until("the cancelled run does not end", self.faults.has_run_ended)

    # Checks

    def _await_stream(self, turn: Turn) -> None:
        if turn is self.turns[0] or not turn.cancel:
            self._deployment.until(
                f"the stream of {turn.name} does not end", lambda: not turn.reader.is_alive()
            )
        turn.reader.close()
        turn.reader.inspect()

    def _check_readable(self) -> None:
        self._stage.count("thread after a fatal run")
        self.remote.call("", check="readable")
        self.remote.history()
        copy = self.remote.call("/copy", {}, check="readable")
        self._user.call(f"/threads/{copy['thread_id']}", method="DELETE")

    def _check_status(self, turn: Turn, right: str) -> None:
        if (status := self.remote.call(f"/runs/{turn.run_id}")["status"]) != right:
            raise Violation(
                Invariant.TURNS, "outcome", f"{turn.name} ends with {status}, not {right}"
            )

    def _check_run(self, turn: Turn) -> None:
        if turn.cancel == "rollback":
            self.remote.call(f"/runs/{turn.run_id}", status=404)
            return
        self._check_status(
            turn, "interrupted" if turn.cancel else "error" if turn.fails else "success"
        )
        if turn.cancel:
            return
        for option in turn.request.keys() & {"wrong", "waived"}:
            self._stage.count(f"{option} answer")
        entry = next(
            entry for entry in self.remote.record()["ended"] if entry["run_id"] == turn.run_id
        )
        takeovers, view = entry["attempt"] - entry["first_attempt"], turn.expected.view
        self._stage.count("takeover", takeovers)
        turn.actual.is_taken_over = takeovers > 0
        turn.actual.view = view  # only the last run's state can be read, and it is equal
        compare(turn.request, turn.expected, turn.actual)
        check_repeats(turn, takeovers)
        turn.reader.check(view, self._kinds, has_failed=turn.fails)
        if turn.fails or view.next or view.questions:
            return
        if (result := messages_of(self.remote.call(f"/runs/{turn.run_id}/join"))) != view.messages:
            raise Violation(
                Invariant.TRANSPARENCY,
                "result",
                f"{turn.name} returns {result}, not {view.messages}",
            )

    def _check_thread_status(self, last: Turn) -> None:
        if last.cancel:
            return
        view = last.expected.view
        right = "error" if last.fails else "idle"
        is_node_error = "wrong" not in last.request and last.expected.outcome["error"]
        # A refused answer leaves the thread waiting.
        if (view.next or view.questions) and not is_node_error and "waived" not in last.request:
            right = "interrupted"
        if (status := self.remote.call("")["status"]) != right:
            raise Violation(Invariant.TURNS, "status", f"the thread is {status}, not {right}")

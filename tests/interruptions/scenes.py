# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""What the test does before, beside and after the programs in the folder client.

Every program finds the agents a, b and p, each with the versions {"n": 1} and {"n": 2}.
"""

from __future__ import annotations

import contextlib
import json
import secrets
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from cluster import post
from faults import HANG, Interruption
from wait import until

from hawserdb import Aborted, Hawser, HawserError

TIMEOUT = 20  # seconds for each call of a program; a silent request is still retried after 2 s
TTL = 15  # seconds
EXPIRY = 1.5  # seconds after which a transaction expires that is meant to
HOUR = 3600  # seconds
QUESTION = 32 * "1"  # the id of the question that the programs withdraw


class Scene:
    """The namespace of one program."""

    def __init__(self, db: Hawser, interruption: Interruption) -> None:
        self.db = db
        self.a = db.agent("a")
        self.lease = secrets.token_hex(16)
        self.began = 0  # the cluster's time in milliseconds, if it has a test clock
        self.may_act = True  # whether the peer may act after the cue
        self.is_over = False
        self._interruption = interruption

    def fill(self) -> None:
        agents = [self.a, self.db.agent("b"), self.db.agent("p")]
        for n in (1, 2):
            self.db.save_all({agent: {"n": n} for agent in agents})

    def post(self, route: str, body: object, method: str = "POST", **query: object) -> Any:
        return post(self.db, route, body, method, namespace=self.db.namespace, **query)

    def get(self, route: str, **query: object) -> Any:
        return self.db.call("GET", route, query=query).json()

    @property
    def is_cued(self) -> bool:
        return self.may_act and self._interruption.cued.is_set()

    def until(self, condition: Any, what: str) -> None:
        def check() -> None:
            assert not self.is_over, f"the program has ended before {what}"

        until(condition, HANG, period=0.05, check=check, what=what)

    @contextlib.contextmanager
    def cued(self) -> Iterator[None]:
        """Act when the program sends its cue, and before an interrupted cue is retried."""
        self.until(lambda: self.is_cued, "the cue")
        try:
            yield
        finally:
            self._interruption.peer_has_acted.set()

    def acquire(self, route: str) -> None:
        self.db._transport.call("PUT", "leases/" + self.lease, query={"ttl_ms": 1000 * HOUR})
        assert self.db.call("POST", route, query={"lease": self.lease}).json()["granted"]

    def release(self) -> None:
        self.db._transport.call("DELETE", "leases/" + self.lease)

    def await_turn(self, agent: str) -> dict[str, Any]:
        """Return the query that names the transaction on which an agent must vote."""
        self.until(lambda: "turn" in self.get("votes/" + agent), f"{agent} is asked to vote")
        turn = self.get("votes/" + agent)["turn"]
        return {"txn": turn["txn"], "attempt": turn["attempt"]}

    def vote_yes(self, agent: str, **query: object) -> None:
        self.post("votes/" + agent, {"yes": True, **query}, **self.await_turn(agent))

    @contextlib.contextmanager
    def transaction(self, amount: int, timeout: float = HANG) -> Iterator[Future[Any]]:
        """Ask a and p to add an amount during a block, which ends with the transaction."""
        with ThreadPoolExecutor(1) as pool:
            yield pool.submit(self.db.transact, {"a": amount, "p": amount}, timeout=timeout)


def nothing(_: Scene) -> None:
    pass


# Before a program.


def delete(scene: Scene) -> None:
    scene.db.agent("a").delete()


def lengthen_conversation(scene: Scene) -> None:
    scene.a.save({"n": 2, "log": [f"{n:04}" * 250 for n in range(200)]})


def hold_agent(scene: Scene) -> None:
    scene.acquire("claims/a")


def hold_lock(scene: Scene) -> None:
    scene.acquire("locks/l")


def abandon_effect(scene: Scene) -> None:
    scene.db.call("POST", "effects/a", query={"id": "e"})


def keep_five(scene: Scene) -> None:
    scene.db.set_retention("b", keep_last=5)


def create_member(scene: Scene) -> None:
    scene.db.agent("crew/x").save({"n": 2})


def wake_crowd(scene: Scene) -> None:
    for n in range(8):
        scene.db.agent(f"crew/{n}").send("work", create=True)


def send_question(scene: Scene) -> None:
    """Let a ask p, as an earlier step would have done."""
    state, send = '{"n":2}', [{"agent": "p", "question": QUESTION, "payload": "May I?"}]
    head = {"agent": "a", "if_match": 2, "content_type": "application/json", "size": len(state)}
    body = json.dumps({**head, "send": send}) + "\n" + state
    scene.db.call("POST", "save-all", body=body)


def commit_without_acknowledgement(scene: Scene) -> None:
    with scene.transaction(1) as decision:
        scene.vote_yes("a", acknowledges=True)
        scene.vote_yes("p")
        decision.result()


def observe_usual_metrics(scene: Scene) -> None:
    """Store two sets fewer than the cluster needs to find an anomaly."""
    for n in range(48):
        scene.a.observe(latency=200 + n % 9)


def note_time(scene: Scene) -> None:
    scene.began = post(scene.db, "clock/advance", {"by_ms": 0})["time_ms"]


# Beside a program.


def send(scene: Scene) -> None:
    with scene.cued():
        scene.a.send("hello")


def send_after_ttl(scene: Scene) -> None:
    """Let the program finish only after a claim without further renewals would have expired."""
    with scene.cued():
        pass
    time.sleep(TTL)
    scene.a.send("hello")


def send_to_crew(scene: Scene) -> None:
    with scene.cued():
        scene.db.agent("crew/x").send("hello", create=True)


def release(scene: Scene) -> None:
    with scene.cued():
        scene.release()


def save(scene: Scene) -> None:
    with scene.cued():
        scene.db.agent("b").save({"n": 3}, overwrite=True)


def stream(scene: Scene) -> None:
    with scene.cued():
        entries = [{"step": "s", "attempt": "1", "values": ["one", "two"]}]
        body = {"writer": scene.lease, "sequence": 1, "entries": entries, "close": True}
        scene.post("streams/b", body)


def answer(scene: Scene) -> None:
    scene.until(lambda: scene.get("messages/p")["messages"], "the question")
    [question] = scene.get("messages/p")["messages"]
    scene.post("answers/p", {"message": question["number"], "answer": [1]})


def answer_run(scene: Scene) -> None:
    with scene.cued():
        scene.until(lambda: scene.get("waiting")["waiting"], "the run's question")
        scene.post("answers/runs/r", {"question": "Ship?", "answer": "yes"})


def vote_for_p(scene: Scene) -> None:
    with scene.cued():
        scene.vote_yes("p")


def ask_for_vote(scene: Scene) -> None:
    with scene.cued():
        commit_and_stop(scene)


def commit_and_stop(scene: Scene) -> None:
    """Require another commit of the program's agent, and let the program end."""
    with scene.transaction(10, TIMEOUT) as decision:
        scene.vote_yes("p")
        decision.result()
    scene.a.send("stop")


def commit(scene: Scene) -> None:
    with scene.transaction(1) as decision:
        with scene.cued():
            scene.vote_yes("p")
        decision.result()
    commit_and_stop(scene)


def abort(scene: Scene, amount: int = 1) -> None:
    with scene.transaction(amount) as decision, scene.cued():
        turn = scene.get("votes/p").get("turn")
        with contextlib.suppress(HawserError):  # the program's no may come first
            if turn:
                scene.post("votes/p", {"reason": "no"}, txn=turn["txn"], attempt=turn["attempt"])
        assert isinstance(decision.exception(), Aborted), decision.exception()
    commit_and_stop(scene)


def expire(scene: Scene, amount: int = 1) -> None:
    while not scene.is_cued:  # a slow program may miss a whole transaction
        assert not scene.is_over, "the program has ended before its vote"
        with scene.transaction(amount, EXPIRY) as decision:
            assert isinstance(decision.exception(), Aborted), decision.exception()
    with scene.cued():
        pass
    commit_and_stop(scene)


def abort_after_no(scene: Scene) -> None:
    abort(scene, -1)


def expire_after_no(scene: Scene) -> None:
    expire(scene, -1)


def expire_after_failure(scene: Scene) -> None:
    expire(scene, 0)


# After a program's call: the opposite change, which a second execution would undo.


def unpin(scene: Scene) -> None:
    scene.a.pin(1, pinned=False)


def keep_nine(scene: Scene) -> None:
    scene.db.set_retention("b", keep_last=9)


def delete_if_live(scene: Scene) -> None:
    if scene.db.agent("a").load(default=None):
        delete(scene)


def begin_effect_again(scene: Scene) -> None:
    scene.db.call("POST", "effects/a", query={"id": "e"})


# At the end: facts that no list shows.


def hours_advanced(scene: Scene) -> int:
    now = post(scene.db, "clock/advance", {"by_ms": 0})["time_ms"]
    return (now - scene.began) // (1000 * HOUR)


def withdrawals(scene: Scene) -> list[str | None]:
    """Return for each question in the inbox of p why it is withdrawn."""
    inbox = scene.get("messages/p")["messages"]
    return [message["labels"].get("hawser.withdrawn") for message in inbox]


def finds_anomaly(scene: Scene) -> bool:
    """Report whether the agent has 50 sets of metrics, and not 49."""
    return bool(scene.a.observe(latency=4000))


def contents(scene: Scene) -> dict[str, Any]:
    """Return everything in a namespace that does not depend on time or chance."""
    agents = [found["agent"] for found in scene.get("agents")["agents"] if found.get("version")]
    return {
        **{f"agent {name}": _agent(scene, name) for name in agents if name.startswith(COMPARED)},
        "claims": [held["name"] for held in scene.get("claims")["holdings"]],
        "locks": [held["name"] for held in scene.get("locks")["holdings"]],
        "retention": scene.get("retention", prefix="b")["rules"],
        "open transactions": len(scene.get("transactions", open="true")["transactions"]),
    }


# The agents whose states contain no times.
COMPARED = ("a", "b", "crew/", "fork")


def _agent(scene: Scene, name: str) -> dict[str, Any]:
    versions = scene.get("versions/" + name)["versions"]
    effects = scene.get("effects/" + name)["effects"]
    events = scene.get("streams/" + name, offset="-1")
    return {
        "versions": [(v["version"], v["sha256"][:8], v.get("pinned", False)) for v in versions],
        "inbox": [message["payload"] for message in scene.get("messages/" + name)["messages"]],
        "effects": [(effect["id"], effect["state"], effect["attempts"]) for effect in effects],
        "stream": json.dumps([(event["type"], event.get("value")) for event in events]),
    }

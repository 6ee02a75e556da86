# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import hashlib
import json
import os
import threading
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, cast

import aged
import pytest
from relay import Relay, impatient

from hawserdb import (
    Agent,
    Conflict,
    Done,
    Hawser,
    HawserError,
    NotFound,
    OutcomeUnknown,
    Turn,
    Unavailable,
    testing,
)
from hawserdb._codec import delta as _delta
from hawserdb._store.several import LazyStates, load_all


def test_changes_several_agents_or_none(hawser: testing.Server, agent: Agent) -> None:
    alice, bob = agent.name + "/alice", agent.name + "/bob"
    with hawser.transaction() as t:
        assert t[alice] is None
        t[alice], t[bob] = {"balance": 100}, {"balance": 0}
    with hawser.transaction() as t:
        t[alice]["balance"] -= 30
        t[bob]["balance"] += 30
    assert hawser.agent(alice).load() == {"balance": 70}
    with pytest.raises(Conflict), hawser.transaction() as t:
        t[alice]["balance"] -= 30
        t[bob]["balance"] += 30
        hawser.agent(bob).save({"balance": 0}, overwrite=True)
    with pytest.raises(ZeroDivisionError), hawser.transaction() as t:
        t[alice]["balance"] /= 0
    assert hawser.agent(alice).load() == {"balance": 70}
    one, two = hawser.agent(agent.name + "/1"), hawser.agent(agent.name + "/2")
    assert [v.number for v in hawser.save_all({one: b"\xff\n", two: "ä"})] == [
        aged.version(1),
        aged.version(1),
    ]
    assert [v.number for v in hawser.save_all({one: 1, two: 2})] == [
        aged.version(2),
        aged.version(2),
    ]
    assert one.load(version=aged.version(1)) == b"\xff\n"


def test_block_saves_an_assigned_none(hawser: testing.Server, agent: Agent) -> None:
    running, new = agent.name + "/running", agent.name + "/new"
    agent.save({"job": 7})
    with hawser.transaction() as t:
        t[running], t[agent.name] = t[agent.name], None
        t[new] = None
    assert agent.load() is None
    assert hawser.agent(new).load() is None
    with pytest.raises(Conflict), hawser.transaction() as t:  # a stored None is checked too
        t[running] = t[agent.name]
        agent.save({"job": 8})
    assert hawser.agent(running).load() == {"job": 7}


@pytest.mark.parametrize(
    ("saves", "size", "reads"), [(0, 1, 1), (1, 1, 1), (2, 1, 1), (1, 2 << 20, 1), (1, 1, 65)]
)
def test_block_checks_missing_agents(
    hawser: testing.Server, agent: Agent, saves: int, size: int, reads: int
) -> None:
    missing = [f"{agent.name}/missing/{n}" for n in range(reads)]
    saved = [f"{agent.name}/saved/{n}" for n in range(saves)]
    last = hawser.agent(missing[-1])

    def block(meanwhile: Callable[[], object]) -> None:
        with hawser.transaction() as t:
            assert all(t[name] is None for name in missing)
            for name in saved:
                t[name] = os.urandom(size)
            meanwhile()

    block(lambda: None)
    with pytest.raises(NotFound):
        last.show()
    with pytest.raises(Conflict, match=last.name):
        block(lambda: last.save("created"))
    last.delete()
    block(lambda: None)
    for name in saved:
        assert hawser.agent(name).show().head == aged.version(2)


def test_transfers_keep_the_sum(hawser: testing.Server, agent: Agent) -> None:
    accounts = [f"{agent.name}/{n}" for n in range(3)]
    with hawser.transaction() as t:
        for account in accounts:
            t[account] = 100

    def transfer(number: int) -> None:
        for n in range(10):
            done = False
            while not done:
                try:
                    with hawser.transaction() as t:
                        t[accounts[(number + n) % 3]] -= 1
                        t[accounts[(number + n + 1) % 3]] += 1
                    done = True
                except Conflict:
                    pass

    threads = [threading.Thread(target=transfer, args=(n,)) for n in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sum(hawser.agent(account).load() for account in accounts) == 300


def test_messages_belong_to_saves(hawser: testing.Server, agent: Agent) -> None:
    writer, poet = hawser.agent(agent.name + "/writer"), agent
    for each in (writer, poet):
        each.save(0)
    assert poet.receive(timeout=0) is None
    poet.send({"topic": "🪢"}, labels={"kind": "task"})
    poet.send(b"\xff")
    message = poet.receive()
    assert message is not None
    assert (message.json(), message.labels, message.sender) == (
        {"topic": "🪢"},
        {"kind": "task"},
        None,
    )
    last = poet.receive()
    assert last is not None
    assert last.payload == b"\xff"
    assert hawser.agent(poet.name).receive() == message  # until a save consumes it
    poet.save(1, consume=[message, last], send=[(writer.name, "a poem"), (writer.name, b"\xfe")])
    assert hawser.agent(poet.name).receive(timeout=0) is None
    poem = writer.receive()
    assert poem is not None
    assert (poem.json(), poem.sender) == ("a poem", (poet.name, aged.version(2)))
    with pytest.raises(HawserError) as gone:
        poet.save(2, consume=[message])
    assert gone.value.code == "message_gone"


def test_a_lost_answer_repeats_no_message(hawser: testing.Server, agent: Agent) -> None:
    agent.save(0)
    with Relay(hawser.url) as relay, Hawser(relay.url) as client:
        mine = client.agent(agent.name)
        relay.faults = ["lose"]
        mine.send(1)
        relay.faults = ["lose"] + ["page"] * 100
        with pytest.raises(OutcomeUnknown), impatient(client):
            mine.send(2)
        relay.heal(lost=2)
        mine.send(3)
        mine.load()
        relay.faults = ["lose"] + ["page"] * 100
        with pytest.raises(OutcomeUnknown), impatient(client):
            mine.save(1, send=[(agent.name, 4)])
        relay.heal(lost=3)
        assert mine.save(1, send=[(agent.name, 4)]).number == aged.version(2)
    assert [agent.receive().json() for _ in range(4)] == [1, 2, 3, 4]  # type: ignore[union-attr]
    assert agent.receive(timeout=0) is None


def test_steps_take_and_send_messages(hawser: testing.Server, agent: Agent) -> None:
    agent.save([])
    other = hawser.agent(agent.name + "/other")
    other.save(0)
    failures = [ConnectionError()]

    def step(turn: Turn[list[int]]) -> None:
        message = turn.receive()
        assert message is not None
        turn.state.append(message.json())
        turn.send(other.name, {"got": message.json()})
        if failures:
            raise failures.pop()
        if message.json() == 3:
            raise Done

    for number in range(1, 5):
        agent.send(number)
    assert hawser.run(agent.name, step, start=[]) == [1, 2, 3]
    left = hawser.agent(agent.name).receive()
    assert left is not None
    assert left.json() == 4
    assert [other.receive().json() for _ in range(3)] == [{"got": n} for n in (1, 2, 3)]  # type: ignore[union-attr]
    assert other.receive(timeout=0) is None


def test_a_refused_message_does_not_hold_up_the_next(hawser: testing.Server, agent: Agent) -> None:
    agent.save({})
    client = Hawser(hawser.url)
    for _ in range(2):
        with pytest.raises(NotFound):
            client.agent(agent.name + "/nobody").send("lost")
        client.agent(agent.name).send("kept")
    # Unknown to the cluster, like a session that has been idle for a day.
    client._sender._session = "ab" * 16
    client.agent(agent.name).send("later")
    assert [message.json() for message in agent._inbox(0, 0)] == ["kept", "kept", "later"]


def test_states_that_cannot_be_read_are_not_left_out(agent: Agent) -> None:
    agent.save({})
    wanted = [(agent.name, 0), (agent.name + "/nobody", 0), (agent.name, 0)]
    assert len(list(load_all(agent._db, wanted))) == 2
    problem = {"code": "unavailable", "retry": "backoff", "detail": "this node is stopping"}
    part = json.dumps({"agent": "a", "version": 1, "size": 0, "problem": problem}).encode() + b"\n"
    db = SimpleNamespace(call=lambda *_, **__: SimpleNamespace(body=part))
    with pytest.raises(Unavailable, match="stopping"):
        list(load_all(cast("Hawser", db), wanted))


def test_states_are_asked_for_again_when_a_node_stops_between_them() -> None:
    sha256 = hashlib.sha256(b"1").hexdigest()

    def part(agent: str, **more: object) -> bytes:
        return (
            json.dumps({"agent": agent, "version": 1, "size": 1, "sha256": sha256, **more}).encode()
            + b"\n"
        )

    stopping = part(
        "b", problem={"code": "unavailable", "retry": "backoff", "detail": "this node is stopping"}
    )
    answers, asked = (
        [part("a") + b"1" + stopping + stopping, part("b") + b"1" + part("c") + b"1"],
        [],
    )

    def call(*_: object, body: bytes, **__: object) -> SimpleNamespace:
        asked.append([of["agent"] for of in json.loads(body)["get"]])
        return SimpleNamespace(body=answers.pop(0))

    found = load_all(cast("Hawser", SimpleNamespace(call=call)), [("a", 1), ("b", 1), ("c", 1)])
    assert [agent for agent, _, _ in found] == ["a", "b", "c"]
    assert asked == [["a", "b", "c"], ["b", "c"]]


def test_a_response_that_ends_early_omits_no_state() -> None:
    """A proxy can end an interrupted response normally.

    The missing states are requested again, or the call fails.
    """
    head = {"version": 1, "size": 2, "sha256": hashlib.sha256(b"12").hexdigest()}
    parts = {agent: json.dumps({"agent": agent, **head}).encode() + b"\n12" for agent in "abc"}

    def load(length: int) -> list[str]:
        def call(*_: object, body: bytes, **__: object) -> SimpleNamespace:
            asked = [of["agent"] for of in json.loads(body)["get"]]
            return SimpleNamespace(
                body=b"".join(parts[agent] for agent in asked)[
                    : length if asked[0] == "a" else None
                ]
            )

        return [
            agent
            for agent, _, _ in load_all(
                cast("Hawser", SimpleNamespace(call=call)), [(agent, 1) for agent in parts]
            )
        ]

    for length in range(len(parts["a"])):
        with pytest.raises(Unavailable, match="ended before"):
            load(length)
    for length in range(len(parts["a"]), 3 * len(parts["a"])):
        assert load(length) == ["a", "b", "c"]


def test_loads_a_history_by_differences(agent: Agent, monkeypatch: pytest.MonkeyPatch) -> None:
    """A batch load equals single reads, even after intermediate versions were removed.

    A bad delta causes a full read.
    """
    states, log = {}, b"".join(b"%d " % (i * i) for i in range(2000))
    for number in range(1, 81):  # more than one delta chain
        log += b"and %d " % number
        state = b"%d: " % number + log
        states[agent.save(state).number] = state
    removed = [aged.version(n) for n in (3, *range(20, 40), 78)]
    agent.remove(*removed)
    every = [(agent.name, number) for number in states]
    left = [(agent.name, number, states[number]) for _, number in every if number not in removed]
    apply, applied = _delta.apply, []

    def counted(base: bytes, delta: bytes) -> bytes:
        applied.append(delta)
        return apply(base, delta)[len(applied) % 5 == 0 :]  # every fifth is damaged

    monkeypatch.setattr(_delta, "apply", counted)
    assert list(load_all(agent._db, every)) == left
    assert len(applied) > 40
    assert sum(map(len, applied)) < 5000
    assert list(load_all(agent._db, every[::-1])) == left[::-1]


def test_lazy_states_need_one_request_unless_a_version_is_missing_or_damaged(agent: Agent) -> None:
    states, log = {}, b"".join(b"%d " % (i * i) for i in range(2000))
    for number in range(1, 7):
        log += b"and %d " % number
        states[agent.name, aged.version(number)] = b"%d: " % number + log
        agent.save(states[agent.name, aged.version(number)])
    agent.remove(aged.version(3))
    requested = []

    def call(*arguments: Any, body: bytes, **options: Any) -> SimpleNamespace:
        requested.append([each["version"] for each in json.loads(body)["get"]])
        response = agent._db.call(*arguments, body=body, **options).body
        is_first = len(requested) == 1
        return SimpleNamespace(body=response.replace(b"and 6", b"AND 6") if is_first else response)

    lazy = LazyStates(cast("Hawser", SimpleNamespace(call=call)), list(states), 0)
    assert {key: lazy.get(key) for key in reversed(states)} == {
        **states,
        (agent.name, aged.version(3)): None,
    }
    assert requested == [[number for _, number in states], [aged.version(6)], [aged.version(3)]]

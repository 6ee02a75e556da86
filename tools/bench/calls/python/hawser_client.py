# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The calls through Hawser's Python package. README.md describes each operation."""

from __future__ import annotations

import dataclasses
import os
import queue
import threading
import traceback
from collections.abc import Callable
from typing import Any

from protocol import Call, Edit, Input, Json, Operation, apply, obey

import hawserdb

db = hawserdb.Hawser()

type Turn = hawserdb.Turn[Any]


@dataclasses.dataclass
class Message:
    """A message of a typed state."""

    role: str
    content: str


@dataclasses.dataclass
class Chat:
    """A typed state."""

    step: int
    messages: list[Message]
    records: Json


def change(state: Json | Chat, edit: Edit) -> int:
    """Apply the edit in place, and return the state's new step."""
    if not isinstance(state, Chat):
        apply(state, edit)
        return int(state["step"])
    state.step += 1
    for splice in edit["splices"]:
        added = [Message(**fields) for fields in splice["insert"]]
        state.messages[splice["at"] : splice["at"] + splice["remove"]] = added
    return state.step


def prepare(state: Json | Chat, request: hawserdb.TxnRequest) -> None:
    """Vote for the edit in the request."""
    change(state, request.json())


def start_agent(given: Input, name: str, step: Callable[[Turn], object]) -> None:
    """Run the agent's steps in a thread, whose failure ends the process."""
    options: Json = {"start": Chat(0, [], {}) if given["typed"] else {}}
    if given["votes"]:
        options["prepare"] = prepare

    def run() -> None:
        try:
            if given["served"]:
                db.serve(given["prefix"], step, **options)
            else:
                db.run(name, step, **options)
        except Exception:
            traceback.print_exc()
        os._exit(1)

    threading.Thread(target=run, daemon=True).start()


def stepping(given: Input, work: Callable[[Turn, int], object]) -> Call:
    """Return a call that lets the agent make one step, and returns when the next step begins."""
    numbers: queue.SimpleQueue[int] = queue.SimpleQueue()
    results: queue.SimpleQueue[object] = queue.SimpleQueue()
    result: object = None

    def step(turn: Turn) -> None:
        nonlocal result
        results.put(result)
        result = work(turn, numbers.get())

    def call(number: int) -> object:
        numbers.put(number)
        return results.get()

    start_agent(given, given["agent"], step)
    results.get()
    return call


def next_task(turn: Turn, given: Input) -> object:
    """Move the first message to the end of the inbox, and return its number."""
    message = turn.receive()
    assert message is not None
    task = message.json()
    turn.send(given["agent"], task)
    return task["number"]


def echo(asker: Turn | hawserdb.Hawser, given: Input, number: int) -> int:
    """Ask the partner to repeat the number."""
    answer = asker.ask(given["partner"], number)
    assert answer is not None
    assert answer.json() == number
    return number


def _work(given: Input) -> Call:
    steps: list[int] = []

    def step(turn: Turn) -> None:
        if message := turn.receive():
            steps.append(change(turn.state, message.json()))

    start_agent(given, given["agent"], step)
    if not given["served"]:
        start_agent(given, given["partner"], step)
    return lambda _: steps


def _answer(given: Input) -> Call:
    def step(turn: Turn) -> None:
        if question := turn.receive():
            turn.answer(question, question.json())

    start_agent({**given, "served": False}, given["partner"], step)
    return lambda _: None


def _turn(given: Input) -> Call:
    agent = db.agent(given["agent"])
    releases = db.watch(given["prefix"], kinds=["CLAIM_ENDED"])

    def call(number: int) -> None:
        agent.send(given["edits"][number])
        next(releases)

    return call


def _step(given: Input) -> Call:
    return stepping(given, lambda turn, number: change(turn.state, given["edits"][number]))


def _receive(given: Input) -> Call:
    return stepping(given, lambda turn, _: next_task(turn, given))


def _first_message(given: Input) -> Call:
    def call(_: int) -> object:
        message = db.agent(given["agent"]).receive()
        assert message is not None
        return message.json()["number"]

    return call


def _question(given: Input) -> Call:
    def work(turn: Turn, number: int) -> object:
        task = next_task(turn, given)
        echo(turn, given, number)
        return task

    return stepping(given, work)


def _first_question(given: Input) -> Call:
    def call(number: int) -> object:
        def step(turn: Turn) -> object:
            turn.state["step"] = echo(turn, given, number)
            return hawserdb.Done

        return db.run(given["agent"], step, start={"step": -1})["step"]

    return call


def _transfer(given: Input) -> Call:
    names = (given["agent"], given["partner"])
    return lambda number: db.transact(dict.fromkeys(names, given["edits"][number]))


def _save(given: Input) -> Call:
    agent = db.agent(given["agent"])
    state = agent.load()

    def call(number: int) -> None:
        apply(state, given["edits"][number])
        agent.save(state)

    return call


def _save_all(given: Input) -> Call:
    agents = (db.agent(given["agent"]), db.agent(given["partner"]))
    states = {agent: agent.load() for agent in agents}

    def call(number: int) -> None:
        for state in states.values():
            apply(state, given["edits"][number])
        db.save_all(states)

    return call


def _load_old(given: Input) -> Call:
    return lambda number: db.agent(given["agent"]).load(version=len(given["edits"]) - number)


def _diff(given: Input) -> Call:
    agent = db.agent(given["agent"])
    return lambda number: len(agent.diff(number + 1, number + 2).changes)


def _groups(given: Input) -> Call:
    def call(_: int) -> int:
        total, page = 0, ""
        while True:
            query = {"prefix": given["prefix"], "page": page}
            answer = db.call("GET", "groups", query=query).json()
            total += sum(group["agents"] for group in answer["groups"])
            if not (page := answer.get("next")):
                return total

    return call


def _erase(given: Input) -> Call:
    def call(number: int) -> None:
        for index in range(given["size"]):
            db.agent(f"{given['prefix']}/{number}/{index}").erase()

    return call


def _effect(given: Input) -> Call:
    agent = db.agent(given["agent"])
    return lambda number: agent.effect(f"effect-{number}", lambda: given["text"])


def _lock(given: Input) -> Call:
    def call(number: int) -> int:
        with db.lock(given["agent"]):
            return number

    return call


def _watch(given: Input) -> Call:
    save = _save(given)
    events = db.watch(given["prefix"], kinds=["VERSION_SAVED"])

    def call(number: int) -> object:
        save(number)
        return next(events).number

    return call


def _stream(given: Input) -> Call:
    def step(turn: Turn) -> object:
        for _ in range(given["size"]):
            turn.stream("word")
        return hawserdb.Done

    def call(number: int) -> int:
        name = f"{given['agent']}-{number}"
        db.run(name, step, start={})
        return sum(event.value == "word" for event in db.agent(name).follow_stream())

    return call


def with_new_handle(call: Callable[[hawserdb.Agent, int], object]) -> Operation:
    """Return an operation whose calls each get a new handle, as the requests of a server do."""
    return lambda given: lambda number: call(db.agent(given["agent"]), number)


OPERATIONS: dict[str, Operation] = {
    "work": _work,
    "answer": _answer,
    "turn": _turn,
    "step": _step,
    "receive": _receive,
    "first-message": _first_message,
    "question": _question,
    "first-question": _first_question,
    "ask": lambda given: lambda number: echo(db, given, number),
    "transfer": _transfer,
    "save": _save,
    "save-all": _save_all,
    "update": lambda given: lambda number: _save(given)(number),
    "load": with_new_handle(lambda agent, _: agent.load()),
    "load-old": _load_old,
    "diff": _diff,
    "fork": with_new_handle(lambda agent, number: agent.fork(f"{agent.name}-{number}").name),
    "rollback": with_new_handle(lambda agent, number: agent.rollback(number + 1).number),
    "pin": with_new_handle(lambda agent, number: agent.pin(number + 1)),
    "show": with_new_handle(lambda agent, _: agent.show().head),
    "versions": with_new_handle(lambda agent, _: len(list(agent.versions()))),
    "list": lambda given: lambda _: len(list(db.agents(given["prefix"]))),
    "list-tag": lambda given: lambda _: len(list(db.agents(tags=[given["prefix"]]))),
    "groups": _groups,
    "erase": _erase,
    "send": lambda given: lambda _: db.agent(given["agent"]).send(given["text"]),
    "effect": _effect,
    "lock": _lock,
    "watch": _watch,
    "stream": _stream,
}

if __name__ == "__main__":
    obey(OPERATIONS)

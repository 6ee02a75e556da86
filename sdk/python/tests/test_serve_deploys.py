# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A worker keeps the fields that its build does not know, or saves nothing."""

from __future__ import annotations

import collections
import copy
import dataclasses
import enum
import itertools
import json
import threading
import uuid
from dataclasses import dataclass, field

import aged
import pydantic
import pytest
from test_serve import is_idle, serving
from wait import until

from hawserdb import Done, HawserError, Invalid
from hawserdb._codec import state as _state
from hawserdb._codec import unknown as _unknown
from hawserdb._codec.unknown import UnknownFields
from hawserdb._tasks.calls import in_thread


@dataclass
class Task:
    title: str
    done: bool = False


@dataclass
class Board:
    todo: list[Task] = field(default_factory=list)
    past: list[Task] = field(default_factory=list)
    current: Task | None = None
    named: dict[str, Task] = field(default_factory=dict)
    count: int = 0


def task(title, owner=None, done=False):
    return {"title": title, "done": done, **({} if owner is None else {"owner": owner})}


A, B, C, D = (task(title, f"owner of {title}") for title in "abcd")
STORED = {
    "todo": [A, B],
    "past": [],
    "current": C,
    "named": {"x": D},
    "count": 0,
    "note": {"big": 2**70, "text": "é\ud800"},
}


def saved(kind, stored, change):
    """Return what a step saves. ``change`` changes the state, or returns another one."""
    data, unknown = json.dumps(stored).encode(), UnknownFields(kind)
    state = _state.decode(data, _state.JSON, kind)
    unknown.find(data, state)
    result = change(state)
    state = result if isinstance(result, kind) else state
    return json.loads(unknown.add(_state.encode(state)[0], state))


def swap(board):
    board.current, board.named["x"] = board.named["x"], board.current


def finish(board):
    board.past.append(board.todo.pop(0))
    board.past[0].done = True


@pytest.mark.parametrize(
    ("change", "changes"),
    [
        (lambda b: None, {}),
        (lambda b: dataclasses.replace(b, count=1), {"count": 1}),
        (copy.deepcopy, {}),
        (lambda b: setattr(b.current, "title", "new"), {"current": {**C, "title": "new"}}),
        (lambda b: setattr(b, "current", None), {"current": None}),
        (lambda b: b.todo.insert(0, Task("new")), {"todo": [task("new"), A, B]}),
        (lambda b: b.todo.append(Task("a")), {"todo": [A, B, task("a")]}),
        (lambda b: b.todo.pop(0), {"todo": [B]}),
        (lambda b: setattr(b, "todo", copy.deepcopy(b.todo[::-1])), {"todo": [B, A]}),
        (lambda b: b.named.clear(), {"named": {}}),
        (
            lambda b: setattr(b, "named", {"y": b.named["x"], "x": Task("new")}),
            {"named": {"y": D, "x": task("new")}},
        ),
        (swap, {"current": D, "named": {"x": C}}),
        (finish, {"todo": [B], "past": [{**A, "done": True}]}),
    ],
)
def test_unknown_fields_follow_their_objects(change, changes):
    assert saved(Board, STORED, change) == {**STORED, **changes}


@pytest.mark.parametrize(
    ("change", "path"),
    [
        (lambda b: setattr(b, "current", Task("other")), "current"),
        (lambda b: b.named.update(x=dataclasses.replace(b.named["x"], done=True)), "named.x"),
        (lambda b: b.past.append(dataclasses.replace(b.todo.pop(), done=True)), r"todo\[1\]"),
    ],
)
def test_a_replaced_object_with_unknown_fields_is_not_saved(change, path):
    with pytest.raises(
        HawserError,
        match=rf"cannot keep the field state\.{path}\.owner, .* remove the field with a migration",
    ):
        saved(Board, STORED, change)


@dataclass
class Old:
    n: int


@dataclass
class New(Old):
    note: str = ""


@dataclass
class Refund:
    n: int


@dataclass
class Shop[T]:
    named: dict[str, T]
    queue: list[T]
    past: list[T]
    refunds: list[Refund]


class OldShop(Shop[Old]):
    pass


class NewShop(Shop[New]):
    pass


def transfer(shop, _):
    a, b = shop.named["a"], shop.named["b"]
    shop.named.update(a=dataclasses.replace(a, n=a.n + 1), b=dataclasses.replace(b, n=b.n - 1))


def reopen(shop, item):
    shop.past.append(copy.copy(shop.named["a"]))
    shop.named["a"] = item(shop.named["a"].n)


SAFE_EDITS = [
    lambda shop, _: setattr(shop.queue[0], "n", shop.queue[0].n + 10),
    lambda shop, _: shop.queue.reverse(),
    lambda shop, _: shop.past.append(shop.queue.pop(0)),
    lambda shop, _: shop.named.update(a=shop.named["b"], b=shop.named["a"]),
    lambda shop, _: shop.named.update(b=copy.copy(shop.named["b"])),
]
EDITS = [
    *SAFE_EDITS,
    transfer,
    reopen,
    lambda shop, item: shop.queue.append(item(shop.queue.pop(0).n)),
    lambda shop, item: shop.past.append(item(shop.queue.pop(0).n)),
    lambda shop, _: shop.refunds.append(Refund(shop.queue.pop(0).n)),
]


def test_an_old_build_saves_what_the_new_build_would_save_or_refuses():
    a, b, *queue = ({"n": n, "note": f"note {n}"} for n in range(1, 8))
    stored = {"named": {"a": a, "b": b}, "queue": queue, "past": [], "refunds": []}
    # In some pairs of edits, a new record takes the very place of an equal one, like a copy.
    steps = [(edit,) for edit in EDITS] + list(itertools.product(SAFE_EDITS[:1], EDITS))
    steps += itertools.product(SAFE_EDITS, repeat=3)
    for step in steps:

        def change(shop, step=step):
            for edit in step:
                edit(shop, Old if isinstance(shop, OldShop) else New)

        try:
            got = saved(OldShop, stored, change)
        except HawserError as error:
            is_safe = len(step) == 1 and step[0] in SAFE_EDITS
            if is_safe or error.code != "schema":
                raise
        else:
            want = saved(NewShop, stored, change)
            got = dataclasses.asdict(_state.convert(got, NewShop))
            assert got == want, [EDITS.index(edit) for edit in step]


def test_equal_objects_are_told_apart_by_identity_or_position():
    stored = {**STORED, "todo": [task("a", 1), task("a", 2)]}
    assert saved(Board, stored, lambda b: b.todo.pop(0))["todo"] == [task("a", 2)]
    assert saved(Board, stored, copy.deepcopy) == stored
    with pytest.raises(HawserError, match="one of several equal objects"):
        saved(Board, stored, lambda b: setattr(b, "todo", [Task("a")]))


def test_fields_stay_with_the_items_of_a_list_that_decoding_sorts_and_trims():
    class Sorted(Board):
        def __init__(self, **fields):
            super().__init__(
                **{**fields, "todo": sorted(fields["todo"], key=lambda task: task.title)[:2]}
            )

    assert saved(Sorted, {**STORED, "todo": [C, B, A]}, lambda _: None) == STORED


def test_a_list_field_does_not_decode_an_object():
    with pytest.raises(Invalid, match="requires a JSON array"):
        saved(Board, {"todo": {}}, lambda _: None)


def test_a_former_name_that_a_model_reads_does_not_override_the_step():
    class User(pydantic.BaseModel):
        name: str = ""
        tasks: list[Task]

        @pydantic.model_validator(mode="before")
        @classmethod
        def rename(cls, data):
            return {**data, "name": data["login"]} if "login" in data else data

    def change(user):
        user.name, user.tasks[0].done = "bob", True

    stored = {"login": "ada", "age": 36, "tasks": [A]}
    assert saved(User, stored, change) == {"name": "bob", "age": 36, "tasks": [{**A, "done": True}]}


@pytest.mark.parametrize(
    ("kind", "wrap", "pick"),
    [
        (dict[int, Task], lambda one: {"7": one}, lambda tasks: tasks[7]),
        (
            dict[uuid.UUID, Task],
            lambda one: {str(uuid.UUID(int=7)): one},
            lambda tasks: tasks[uuid.UUID(int=7)],
        ),
        (
            dict[enum.Enum("Day", {"MONDAY": "mon"}), Task],
            lambda one: {"mon": one},
            lambda tasks: next(iter(tasks.values())),
        ),
        (collections.deque[Task], lambda one: [B, one], lambda tasks: tasks[1]),
        (pydantic.RootModel[list[Task]], lambda one: [B, one], lambda tasks: tasks.root[1]),
        (
            pydantic.RootModel[dict[str, Task]],
            lambda one: {"root": one, "b": B},
            lambda tasks: tasks.root["root"],
        ),
    ],
)
@pytest.mark.parametrize("name", ["tasks", "allTasks"])
def test_a_change_in_place_keeps_fields_in_the_containers_of_a_model(kind, wrap, pick, name):
    config = pydantic.ConfigDict(serialize_by_alias=name != "tasks")
    model = pydantic.create_model(
        "Model", __config__=config, tasks=(kind, pydantic.Field(alias=name))
    )
    found = saved(model, {name: wrap(A)}, lambda state: setattr(pick(state.tasks), "done", True))
    assert found == {name: wrap({**A, "done": True})}


def test_an_object_that_was_stored_under_an_alias_keeps_its_fields():
    class Plan(pydantic.BaseModel, populate_by_name=True):
        task: Task = pydantic.Field(alias="nextTask")

    assert saved(Plan, {"nextTask": A}, lambda plan: setattr(plan.task, "done", True)) == {
        "task": {**A, "done": True}
    }


def test_a_stored_alias_does_not_undo_a_change():
    class Account(pydantic.BaseModel):
        paid: int = pydantic.Field(alias="amountPaid")

    found = saved(Account, {"amountPaid": 0}, lambda account: setattr(account, "paid", 5))
    assert found == {"paid": 5}


def test_a_state_without_unknown_fields_is_not_examined_at_saves(hawser, agent, monkeypatch):
    def step(turn):
        turn.state.count += 1
        return Done if turn.state.count == 3 else None

    agent.save(Board([Task("a")]))
    monkeypatch.setattr(_unknown, "json", None)
    monkeypatch.setattr(UnknownFields, "add", None)
    assert hawser.run(agent.name, step, start=Board()).count == 3


def test_steps_saves_and_transactions_of_run_keep_unknown_fields(hawser, agent):
    waits = threading.Event()

    def prepare(board, _):
        board.todo[1].done = True

    def step(turn):
        turn.state.count += 1
        if turn.state.count == 1:
            turn.state.todo.reverse()
            turn.save()
            turn.state.current.done = True
            waits.set()
            turn.wait()
        return Done if turn.state.count == 3 else None

    stored = {**STORED, "note": 1}
    agent.save(stored)
    running = in_thread(lambda: hawser.run(agent.name, step, start=Board(), prepare=prepare))
    assert waits.wait(120)
    hawser.transact({agent.name: None}, timeout=120)
    running.result(120)
    assert agent.load(version=aged.version(3)) == {
        **stored,
        "count": 1,
        "todo": [B, {**A, "done": True}],
    }
    assert agent.load() == {
        **stored,
        "count": 3,
        "todo": [B, {**A, "done": True}],
        "current": {**C, "done": True},
    }


def test_serve_reports_an_ambiguous_step_and_a_migration_removes_the_field(hawser, agent, caplog):
    def step(turn):
        turn.state.current = Task(turn.receive().json())

    def drop_owner(state):
        del state["current"]["owner"]
        return state

    agent.save({"current": C, "note": 1})
    agent.send("next")
    with serving(hawser, agent.name, step, start=Board()):
        until(lambda: "cannot keep the field state.current.owner" in caplog.text)
    assert agent.show().head == aged.version(1)
    with serving(
        hawser, agent.name, step, start=Board(), schema="board/2", migrations={"": drop_owner}
    ):
        until(
            lambda: is_idle(agent, {**dataclasses.asdict(Board(current=Task("next"))), "note": 1})
        )

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A transaction and a running step never lose each other's work silently."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import copy
import dataclasses
import json
import pathlib
import random
import secrets
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pydantic
import pytest
from leases import end_lease
from wait import until

from hawserdb import AsyncHawser, Done, Hawser, NotFound, TxnRequest
from hawserdb._agents.parts import origins_of, parts_of, patch

LONG = 120  # seconds; a timeout that must not expire on a busy machine
ROOT = pathlib.Path(__file__).parents[3]
TABLE = json.loads((ROOT / "client/agent/testdata/held_references.json").read_text())


@pytest.fixture
def txn(hawser: Hawser) -> str:
    """An unused transaction id."""
    return secrets.token_hex(4)


def change_desk(desk: Any, request: TxnRequest) -> None:
    job = {"id": "next", "amount": 0, "done": False, "tags": {}}
    changes = {
        "pay": lambda: desk.update(credits=desk["credits"] - 30),
        "add invoice": lambda: desk["invoices"].update(next=job),
        "raise rent": lambda: desk["invoices"]["rent"].update(amount=2),
        "remove rent": lambda: desk["invoices"].pop("rent"),
        "append job": lambda: desk["jobs"].append(job),
        "raise first job": lambda: desk["jobs"][0].update(amount=2),
        "remove first job": lambda: desk["jobs"].pop(0),
        "rotate jobs": desk["jobs"].reverse,
        "replace current": lambda: desk.update(current=job),
    }
    changes[request.json()]()


def hold(desk: Any, part: str) -> Callable[[], object]:
    """Take a part of the state, and return a function that marks it."""
    old = dict(desk)
    rent = desk["invoices"]["rent"]
    first = desk["jobs"][0]
    return {
        "nothing": lambda: None,
        "credits": lambda: desk.update(credits=old["credits"] - 1),
        "rent": lambda: rent.update(done=True),
        "invoices": lambda: old["invoices"].update(new={"id": "new", "done": True}),
        "first job": lambda: first.update(done=True),
        "tags of first job": lambda: first["tags"].update(done=True),
        "current": lambda: old["current"].update(done=True),
        "tags of current": lambda: old["current"]["tags"].update(done=True),
        "first job as invoice": lambda: (
            first.update(done=True) or desk["invoices"].update(job=first)
        ),
    }[part]


OPTIONS = {"start": TABLE["start"], "prepare": change_desk, "ttl": 30}


def owner_of(hawser: Hawser, name: str) -> dict[str, Any]:
    instances = hawser.call("GET", "health", query={"prefix": name}).json()["instances"]
    return next(iter(instances), {})


@pytest.mark.parametrize("case", TABLE["cases"], ids=lambda case: case["name"])
def test_a_held_reference_is_saved_or_the_step_is_repeated(hawser, agent, caplog, case):
    attempts = []

    def commit():
        for change in case["commits"]:
            hawser.transact({agent.name: change}, timeout=LONG)

    def step(turn):
        attempts.append(None)
        if len(attempts) == 1:
            mark = hold(turn.state, case["holds"])
            turn.wait(commit)
            mark()
        raise Done

    caplog.set_level("INFO", "hawserdb")
    desk = hawser.run(agent.name, step, **OPTIONS)
    want = case["want"]
    jobs = [*desk["invoices"].values(), *desk["jobs"], desk["current"]]
    assert [job["id"] for job in jobs if job["done"] or job["tags"]] == want["marked"]
    assert len(attempts) == 1 + ("conflict" in want)
    if "conflict" in want:
        assert repr(want["conflict"]) in caplog.text


def commit_to(state, prepare):
    """Return a step's state after a commit, as the runner patches it."""
    voted = json.loads(json.dumps(state))
    before = parts_of(voted)
    voted = prepare(voted) or voted
    return patch(state, json.loads(json.dumps(voted)), origins_of(voted, before))


@pytest.mark.parametrize("seed", range(3))
def test_a_reference_ends_where_prepare_would_have_put_it(seed):
    def containers(state):
        return [part.value for part in parts_of(state).values()]

    def change(state, rng):
        """Add, remove or move items. Equal records are common."""
        for _ in range(4):
            source = rng.choice(containers(state))
            item = rng.choice([1, {"n": 1}, [], {"n": 1, "tags": []}])
            if source and rng.random() < 0.6:
                item = source.pop(rng.choice([*source]) if isinstance(source, dict) else 0)
            target = rng.choice(containers(state))
            if isinstance(target, dict):
                target[rng.choice("abn")] = item
            else:
                target.insert(rng.randint(0, len(target)), item)

    def places(held, state):
        parts = parts_of(state)
        return [parts[id(part)].keys if id(part) in parts else None for part in held]

    for case in range(100 * seed, 100 * seed + 100):
        state = {"a": [{"n": 1}, {"n": 1}, {"n": 2, "tags": []}], "b": {"n": 1}}
        model = copy.deepcopy(state)
        held, held_in_model = containers(state), containers(model)
        change(model, random.Random(case))
        state = commit_to(state, lambda voted, case=case: change(voted, random.Random(case)))
        assert state == model, f"case {case}"
        assert places(held, state) == places(held_in_model, model), f"case {case}"


def test_a_deep_copy_keeps_only_unchanged_items():
    state = {"log": [], "current": {"id": "a", "tags": {}}}
    held = [state["log"], state["current"], state["current"]["tags"]]
    commit_to(state, lambda _: {"log": [], "current": {"id": "b", "tags": {}}})
    assert [id(part) in parts_of(state) for part in held] == [True, False, False]


class Queue(pydantic.BaseModel):
    jobs: list[dict[str, Any]]

    @pydantic.field_validator("jobs")
    @classmethod
    def sort(cls, jobs: list[dict[str, Any]]) -> list[dict[str, Any]]:
        return sorted(jobs, key=lambda job: job["id"])


def test_a_validator_that_sorts_does_not_misdirect_a_reference(hawser, agent):
    def step(turn):
        job = turn.state.jobs[-1]
        turn.transact({agent.name: "a"}, timeout=LONG)
        job["done"] = True
        raise Done

    def prepare(queue, request):
        queue.jobs.append({"id": request.json()})

    queue = hawser.run(agent.name, step, start=Queue(jobs=[{"id": "b"}]), prepare=prepare, ttl=30)
    assert queue.jobs == [{"id": "a"}, {"id": "b", "done": True}]


def test_an_overwrite_in_a_moved_record_is_a_conflict(hawser, agent):
    """No path changes: the second job has the new amount before and after the commit."""

    def prepare(jobs, _):
        jobs[0]["amount"] = 2
        jobs.reverse()

    def step(turn):
        job = next(job for job in turn.state if job["id"] == "a")
        amount = job["amount"]
        turn.transact({agent.name: "raise"}, timeout=LONG)
        job["amount"] = amount + 10
        raise Done

    start = [{"id": "a", "amount": 1}, {"id": "b", "amount": 2}]
    assert hawser.run(agent.name, step, start=start, prepare=prepare, ttl=30)[1]["amount"] == 12


def unmoved(state):
    return origins_of(state, parts_of(state))


@dataclasses.dataclass
class Job:
    name: str


def test_a_patch_keeps_unchanged_parts_of_any_type():
    old = {"n": 1, "set": {1}, "counter": collections.Counter("a"), "jobs": [Job("a")]}
    held = [old["set"], old["counter"], old["jobs"][0]]
    patch(old, {"n": 2, "set": {1}, "counter": {"a": 1}, "jobs": [{"name": "a"}]}, unmoved(old))
    assert old["n"] == 2
    assert set(map(id, held)) <= parts_of(old).keys()


@dataclasses.dataclass(order=True)
class Bill:
    due: int
    amount: int = dataclasses.field(compare=False)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (Bill(1, 30), Bill(1, 0)),
        ({"bills": (Bill(1, 30),)}, {"bills": (Bill(1, 0),)}),
        ({"limit": 0}, {"limit": False}),
    ],
)
def test_a_patch_applies_a_change_that_equality_ignores(old, new):
    state = [old]
    assert repr(patch(state, [new], unmoved(state))) == repr([new])


def test_a_patch_applies_the_extra_fields_of_a_model():
    class Wallet(pydantic.BaseModel, extra="allow"):
        credits: int

    old = Wallet(credits=100, coupon="a")
    patch(old, Wallet(credits=70, receipt="b"), unmoved(old))
    assert old.model_dump() == {"credits": 70, "receipt": "b"}


def test_a_patch_changes_one_place_of_a_shared_part():
    job = {"id": "a"}
    old = {"jobs": [job], "current": job}
    new = {"jobs": [{"id": "a"}], "current": {"id": "b"}}
    origins = unmoved(new)
    assert patch(old, new, origins) == new


@pytest.mark.parametrize(
    ("script", "warns"),
    [
        ("pay fail done", True),
        ("pay fail fail save done", True),
        ("pay fail pay fail done", True),
        ("pay fail save pay done", False),
        ("pay save fail done", False),
        ("pay next fail done", False),
        ("unnamed fail done", False),
    ],
)
def test_a_repeat_that_skips_its_commit_warns(hawser, agent, txn, caplog, script, warns):
    actions = iter(script.split())

    async def step(turn):
        for action in actions:
            if action == "fail":
                raise ConnectionError
            if action in ("next", "done"):
                return Done if action == "done" else None
            if action == "save":
                await turn.save()
            else:
                name = txn if action == "pay" else None
                await turn.transact({agent.name: "pay"}, id=name, timeout=LONG)
        return Done

    async def main():
        async with AsyncHawser(hawser.url) as db:
            await db.run(agent.name, step, **OPTIONS)

    asyncio.run(main())
    assert [txn in line for line in caplog.messages if "did not reach" in line] == [True] * warns


def test_health_shows_a_warning_without_a_problem(hawser, agent, txn):
    attempts = []

    def prepare(desk, request):
        attempts.append(request.attempt)
        change_desk(desk, request)

    def step(turn):
        if turn.state["credits"] == 100:
            turn.wait(lambda: hawser.transact({agent.name: "pay"}, id=txn, timeout=LONG))
            raise ConnectionError
        if turn.state.pop("current", None):
            return None
        until(lambda: "warnings" in owner_of(hawser, agent.name))
        owner = owner_of(hawser, agent.name)
        assert [txn in warning for warning in owner["warnings"]] == [True]
        assert "problem" not in owner
        return Done

    hawser.run(agent.name, step, **{**OPTIONS, "prepare": prepare})
    assert attempts == [hawser.call("GET", "transactions/" + txn).json()["attempt"]]


def test_queued_transactions_precede_each_step_and_later_ones_wait(hawser, agent, txn):
    calls = []
    seen = []

    def has_begun(name):
        with contextlib.suppress(NotFound):
            return hawser.show_transaction(name)

    def enqueue(count):
        for _ in range(count):
            name = f"{txn}-{len(calls)}"
            calls.append(pool.submit(hawser.transact, {agent.name: 1}, id=name, timeout=LONG))
            until(lambda name=name: has_begun(name))

    def prepare(count, _):
        if count == 5:  # the last vote of the second round
            enqueue(1)
        return count + 1

    def step(turn):
        seen.append(turn.state)
        if len(seen) == 1:
            turn.wait()  # returns, because transactions have changed the restored state
            enqueue(3)
        return Done if turn.state == 7 else None

    agent.save(0)
    with ThreadPoolExecutor(7) as pool:
        enqueue(3)
        hawser.run(agent.name, step, start=0, prepare=prepare, ttl=30)
    assert set(seen) == {3, 6, 7}


def test_a_step_stops_waiting_for_its_transaction_when_the_claim_ends(hawser, agent, txn):
    leases = []

    def prepare(count, _):
        if len(leases) == 1:
            end_lease(hawser, leases[0])
            leases.append(None)
        return count + 1

    def step(turn):
        if not leases:
            leases.append(turn.agent.hold.lease)
            turn.transact({agent.name: 1}, id=txn, timeout=LONG)
        raise Done

    assert hawser.run(agent.name, step, start=0, prepare=prepare, ttl=30) == 1

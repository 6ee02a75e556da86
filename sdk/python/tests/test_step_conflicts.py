# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The first committer wins: a step that conflicts with a commit saves nothing, and is repeated."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
from wait import until
from wallets import LONG, RUNNERS, Flaky, credits_of, pay, run_steps

from hawserdb import Aborted, AsyncHawser, Done, Hawser, Invalid, OutcomeUnknown, VoteNo

each_runner = pytest.mark.parametrize("runner", RUNNERS)


def deposit(db, name, amount=30):
    """Commit a transaction that belongs to no step."""
    with ThreadPoolExecutor() as pool:
        pool.submit(db.transact, {name: amount}, timeout=LONG).result()


def is_queued(db, name):
    return bool(db.call("GET", "votes/" + name).json().get("turn"))


@each_runner
def test_guard_a_step_that_changes_another_field_is_not_repeated(hawser, agent, runner):
    attempts = []

    def step(turn):
        attempts.append(None)
        turn.state["log"].append(turn.receive().json())
        turn.state["log"].append(turn.wait(deposit, hawser, agent.name))
        turn.transact({agent.name: -10}, timeout=LONG)
        turn.state["log"].append("paid")
        raise Done

    state = run_steps(runner, hawser, agent.name, step, start={"credits": 100, "log": []})
    assert state == {"credits": 120, "log": ["order", None, "paid"]}
    assert len(attempts) == 1


@pytest.mark.parametrize("reads_first", [False, True])
def test_guard_a_deposit_to_an_idle_chat_repeats_no_step(hawser, agent, reads_first):
    attempts = []

    def write():
        deposit(hawser, agent.name)
        agent.send("hello")

    def step(turn):
        if reads_first:
            assert turn.state["credits"]
        attempts.append(pool.submit(write))
        turn.receive()
        turn.state["credits"] -= 1
        raise Done

    with ThreadPoolExecutor() as pool:
        assert run_steps("run", hawser, agent.name, step, messages=0) == {"credits": 129}
    assert len(attempts) == 1


@pytest.mark.parametrize("runner", ["run", "async run"])
def test_the_commit_that_woke_a_step_also_wakes_its_repeat(hawser, agent, runner):
    """The second wait of the repeat needs a commit of its own."""

    def collect(turn):
        if turn.state["credits"] == 100:
            pool.submit(deposit, hawser, agent.name)
        turn.wait()
        turn.state["credits"] = 0
        turn.save()
        pool.submit(deposit, hawser, agent.name, 5)
        turn.wait()
        raise Done

    with ThreadPoolExecutor() as pool:
        assert run_steps(runner, hawser, agent.name, collect, messages=0) == {"credits": 5}


@pytest.mark.parametrize("call", ["ask", "turn", "client"])
def test_guard_two_agents_that_ask_and_pay_inside_waits_do_not_block(
    hawser, agent, monkeypatch, call
):
    """Each step conflicts first, and its repeat could withhold its votes for too long."""
    monkeypatch.setattr("hawserdb._agents.conflicts.WITHHOLD", 10 * LONG)
    names = [agent.name + "/a", agent.name + "/b"]
    bank = hawser.agent(agent.name + "/bank")
    bank.save(0)
    both = threading.Barrier(2)
    payments = dict.fromkeys(names, 1000)

    def answer(turn):
        question = turn.receive()
        turn.transact(payments, timeout=LONG)
        turn.answer(question, "paid")
        turn.state += 1
        return Done if turn.state == 2 else None

    def step(turn):
        if turn.state["credits"] == 100:
            turn.wait(deposit, hawser, turn.agent.name)
            turn.state["credits"] -= 1
            turn.save()
        both.wait(LONG)
        if call == "ask":
            turn.wait(turn.ask, bank.name, "Will you pay us?")
        else:
            initiator = turn if call == "turn" else hawser
            turn.wait(lambda: initiator.transact(payments, timeout=LONG))
        while turn.state["credits"] < 2000:
            turn.wait()
        raise Done

    with ThreadPoolExecutor() as pool:
        if call == "ask":
            pool.submit(hawser.run, bank.name, answer, start=0, ttl=LONG)
        states = list(pool.map(lambda name: run_steps("run", hawser, name, step), names))
    assert [state["credits"] // 1000 for state in states] == [2, 2]


@each_runner
@pytest.mark.parametrize("is_effect", [False, True])
def test_guard_the_steps_of_a_busy_wallet_finish(hawser, agent, monkeypatch, runner, is_effect):
    """A deposit is queued, or commits, during every model call."""
    monkeypatch.setattr("hawserdb._agents.conflicts.WITHHOLD", LONG)
    deposits, calls = [], []

    def model():
        calls.append(None)
        queued = pool.submit(hawser.transact, {agent.name: 1}, timeout=LONG)
        deposits.append(queued)
        if len(calls) % 2 or is_effect:
            queued.result()
        else:  # a repeat withholds its vote
            until(lambda: queued.done() or is_queued(hawser, agent.name))

    def step(turn):
        if turn.state["steps"] == 3:
            for queued in deposits:
                turn.wait(queued.result)
            raise Done
        number = turn.receive().number
        if is_effect:
            turn.wait(turn.effect, f"call {number}", model)
        else:
            turn.wait(model)
        turn.transact({agent.name: -10}, timeout=LONG)
        turn.state["credits"] -= 2
        turn.state["steps"] += 1

    with ThreadPoolExecutor() as pool:
        start = {"credits": 100, "steps": 0}
        state = run_steps(runner, hawser, agent.name, step, messages=4, start=start)
    assert state["credits"] == 100 + len(deposits) - 3 * 12
    assert len(calls) == (3 if is_effect else 6)


@each_runner
@pytest.mark.parametrize("ending", ["return", "save", "caught save", "effect"])
def test_a_stale_write_saves_nothing_and_is_no_failure(hawser, agent, caplog, runner, ending):
    other = hawser.agent(agent.name + "-other")
    other.save({})
    fences, effects = [], []

    def step(turn):
        turn.receive()
        fences.append(turn.agent.hold.fence)
        balance = turn.state["credits"]
        if len(fences) == 1:
            turn.wait(deposit, hawser, agent.name)
        turn.state["credits"] = balance - 1
        turn.send(other.name, balance)
        if ending == "save":
            turn.save()
        elif ending == "caught save":
            with contextlib.suppress(BaseException):
                turn.save()
        elif ending == "effect":
            turn.effect("report", effects.append, balance)
        raise Done

    assert run_steps(runner, hawser, agent.name, step) == {"credits": 129}
    assert [message.json() for message in other._inbox(0, 0)] == [130]
    assert effects == [130] * (ending == "effect")
    assert fences == [fences[0]] * 2
    assert f"agent {agent.name!r}" not in caplog.text


def test_a_save_does_not_excuse_an_older_value(hawser, agent):
    def step(turn):
        balance = turn.state["credits"]
        if balance == 100:
            turn.wait(deposit, hawser, agent.name)
            turn.save()
        turn.state["credits"] = balance - 1
        raise Done

    assert run_steps("run", hawser, agent.name, step) == {"credits": 129}


def test_a_commit_before_the_first_access_is_no_conflict(hawser, agent):
    attempts = []

    def step(turn):
        attempts.append(None)
        turn.transact({agent.name: -30}, timeout=LONG)
        turn.state["credits"] -= 1
        raise Done

    assert run_steps("run", hawser, agent.name, step) == {"credits": 69}
    assert len(attempts) == 1


def test_an_operand_from_before_the_opening_wait_is_a_conflict(hawser, agent):
    def write():
        deposit(hawser, agent.name)
        agent.send(5)

    def step(turn):
        if turn.state["credits"] == 100:
            pool.submit(write)
        turn.state["credits"] += turn.receive().json()
        raise Done

    with ThreadPoolExecutor() as pool:
        assert run_steps("run", hawser, agent.name, step, messages=0) == {"credits": 135}


@each_runner
def test_a_step_that_conflicts_with_its_own_commits_does_not_back_off(
    hawser, agent, shop, caplog, runner
):
    def step(turn):
        for _ in range(4):
            turn.state["credits"] -= 1
            turn.transact({agent.name: -10, shop: 10}, timeout=LONG)
        turn.state["credits"] -= 1
        raise Done

    assert run_steps(runner, hawser, agent.name, step) == {"credits": 55}
    assert credits_of(hawser, shop) == 40
    assert f"agent {agent.name!r}" not in caplog.text


@pytest.mark.parametrize(
    ("script", "balance"),
    [
        ("save pay fee", 89),
        ("same-id save fee", 89),
        ("tithe fee", None),
        ("new-id fee", None),
        ("count save pay fee", None),
        ("pay save fee", None),
    ],
)
def test_a_conflict_never_makes_a_step_pay_twice(hawser, agent, script, balance):
    """The step pays 10 credits. A repeat that cannot find that commit is refused."""
    order = uuid.uuid4().hex

    def step(turn):
        state = turn.state
        actions = {
            "save": turn.save,
            "count": lambda: state.update(count=state.get("count", 0) + 1),
            "pay": lambda: turn.transact({agent.name: -10}, timeout=LONG),
            "tithe": lambda: turn.transact({agent.name: -state["credits"] // 10}, timeout=LONG),
            "new-id": lambda: turn.transact({agent.name: -10}, id=uuid.uuid4().hex, timeout=LONG),
            "same-id": lambda: turn.transact({agent.name: -10}, id=order, timeout=LONG),
            "fee": lambda: state.update(credits=state["credits"] - 1),
        }
        for action in script.split():
            actions[action]()
        raise Done

    refusal = pytest.raises(Invalid, match=r"'/credits'.*Save the order first")
    with contextlib.nullcontext() if balance else refusal:
        run_steps("run", hawser, agent.name, step)
    assert credits_of(hawser, agent.name) == (balance or 90)


@pytest.mark.parametrize("runner", ["run", "serve"])
@pytest.mark.parametrize(
    ("script", "balance"), [("pay fee save " * 3, 89), ("fee save pay fee", 88)]
)
def test_a_repeat_cannot_send_a_forgotten_commit_again(hawser, agent, runner, script, balance):
    refusals = []

    def step(turn):
        state = turn.state
        actions = {
            "save": turn.save,
            "pay": lambda: turn.transact({agent.name: -10}, timeout=LONG),
            "fee": lambda: state.update(credits=state["credits"] - 1),
        }
        assert state["credits"] > 0
        try:
            for action in ["pay"] if refusals else script.split():
                actions[action]()
        except Invalid as refusal:
            refusals.append(str(refusal))
            if len(refusals) == 1:  # serve retries the step under a new claim
                raise ConnectionError from refusal
        raise Done

    assert run_steps(runner, hawser, agent.name, step) == {"credits": balance}
    assert ["let prepare make the change" in text for text in refusals] == [True, True]


@pytest.mark.parametrize("numbered", ["payload", "id"])
def test_a_loop_over_saved_orders_charges_a_fee_for_each(hawser, agent, numbered):
    def prepare(state, request):
        state["credits"] += request.json()["change"]

    def step(turn):
        state = turn.state
        while state["orders"]:
            order = state["orders"][0]
            if numbered == "id":
                turn.transact({agent.name: {"change": -10}}, id=order, timeout=LONG)
            else:
                turn.transact({agent.name: {"change": -10, "order": order}}, timeout=LONG)
            state["credits"] -= 1
            state["orders"].remove(order)
            turn.save()
        raise Done

    start = {"credits": 100, "orders": [uuid.uuid4().hex for _ in range(4)]}
    state = run_steps("run", hawser, agent.name, step, start=start, prepare=prepare)
    assert state == {"credits": 56, "orders": []}


@pytest.mark.parametrize("runner", ["run", "serve"])
def test_a_loop_over_messages_charges_a_fee_for_each(hawser, agent, runner):
    def step(turn):
        while turn.receive(timeout=0):
            turn.state["credits"] -= 1
            turn.transact({agent.name: -10}, timeout=LONG)
            turn.save()
        raise Done

    assert run_steps(runner, hawser, agent.name, step, messages=3) == {"credits": 67}


@pytest.mark.parametrize("runner", ["run", "serve"])
@pytest.mark.parametrize("charges_always", [False, True])
def test_a_repeat_that_skips_its_payment_and_its_change_is_reported(
    hawser, agent, caplog, runner, charges_always
):
    commits = []

    def step(turn):
        can_pay = turn.state["credits"] >= 60
        if can_pay:
            commits.append(turn.transact({agent.name: -60}, timeout=LONG).id)
        if can_pay or charges_always:
            turn.state["credits"] -= 1
        raise Done

    assert run_steps(runner, hawser, agent.name, step) == {"credits": 40 - charges_always}
    warnings = [line for line in caplog.messages if "did not reach" in line and commits[0] in line]
    assert len(warnings) == (0 if charges_always else 1)


def test_a_repeat_does_not_replace_a_payment_with_an_unknown_outcome(hawser, agent, monkeypatch):
    request, losses = Hawser._request, [OutcomeUnknown("the response was lost")]

    async def lose(db, method, path, **options):
        answer = await request(db, method, path, **options)
        if path == "transactions" and answer.json()["state"] != "PENDING" and losses:
            raise losses.pop()
        return answer

    def step(turn):
        with contextlib.suppress(OutcomeUnknown):
            turn.transact({agent.name: -turn.state["credits"] // 10}, timeout=LONG)
        turn.state["credits"] -= 1
        raise Done

    monkeypatch.setattr(Hawser, "_request", lose)
    with pytest.raises(Invalid, match="Save the order first"):
        run_steps("run", hawser, agent.name, step)
    assert credits_of(hawser, agent.name) == 90


def test_a_repeat_may_replace_an_aborted_payment(hawser, agent):
    def prepare(state, request):
        if request.json() == -10:
            raise VoteNo("not this amount")
        pay(state, request)

    def step(turn):
        balance = turn.state["credits"]
        with contextlib.suppress(Aborted):
            turn.transact({agent.name: -balance // 10}, timeout=LONG)
        if balance == 100:
            turn.wait(deposit, hawser, agent.name)
            turn.state["credits"] = balance - 1
        raise Done

    assert run_steps("run", hawser, agent.name, step, prepare=prepare) == {"credits": 117}


def test_a_deposit_is_no_progress_of_the_steps_save(hawser, agent):
    flaky = Flaky()

    def step(turn):
        turn.wait(deposit, hawser, agent.name)
        turn.save()
        turn.transact({agent.name: -10}, timeout=LONG)
        flaky()
        raise Done

    assert run_steps("run", hawser, agent.name, step) == {"credits": 150}


def test_the_retry_of_a_served_step_does_not_pay_twice(hawser, agent, caplog):
    def step(turn):
        fences.add(turn.agent.hold.fence)
        if len(fences) == 3:
            raise Done
        turn.transact({agent.name: -turn.state["credits"] // 10}, timeout=LONG)
        turn.state["credits"] -= 1

    fences = set()
    assert run_steps("serve", hawser, agent.name, step) == {"credits": 90}
    assert "Save the order first" in caplog.text


@pytest.mark.parametrize("runner", ["run", "serve"])
def test_a_repeat_votes_after_its_limit_and_then_backs_off(
    hawser, agent, caplog, monkeypatch, runner
):
    monkeypatch.setattr("hawserdb._agents.conflicts.WITHHOLD", 0.05)
    attempts = itertools.count(1)

    def step(turn):
        balance = turn.state["credits"]
        if next(attempts) < 3:
            turn.wait(deposit, hawser, agent.name)
        turn.state["credits"] = balance - 1
        raise Done

    assert run_steps(runner, hawser, agent.name, step) == {"credits": 159}
    assert caplog.text.count("will repeat its step again") == 1


def test_a_repeat_votes_while_it_waits_for_a_message(hawser, agent, monkeypatch):
    monkeypatch.setattr("hawserdb._agents.conflicts.WITHHOLD", 10 * LONG)

    def write():
        deposit(hawser, agent.name)
        agent.send("hello")

    def step(turn):
        if turn.state["credits"] == 100:
            turn.wait(deposit, hawser, agent.name)
            turn.state["credits"] = 0
        else:
            pool.submit(write)
            turn.wait(turn.receive)
        raise Done

    with ThreadPoolExecutor() as pool:
        assert run_steps("run", hawser, agent.name, step, messages=0) == {"credits": 160}


def test_parallel_tasks_that_pay_and_charge_keep_exact_books(hawser, agent):
    async def step(turn):
        async def charge():
            balance = turn.state["credits"]
            await turn.transact({agent.name: -10}, timeout=LONG)
            turn.state["credits"] = min(balance, turn.state["credits"]) - 1
            await turn.effect("log", str)

        async with asyncio.TaskGroup() as group:
            group.create_task(charge())
            group.create_task(turn.transact({agent.name: -10}, timeout=LONG))
        raise Done

    async def main():
        async with AsyncHawser(hawser.url) as db:
            return await db.run(agent.name, step, start={"credits": 100}, prepare=pay, ttl=LONG)

    assert asyncio.run(main()) == {"credits": 79}

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Steps, votes, readers and messages with typed values."""

from __future__ import annotations

import threading
from dataclasses import dataclass

import pydantic
import pytest
from pydantic.alias_generators import to_camel
from test_typed_guards import Bill, assign, next_state
from test_typed_states import LOGIN, Deposit, Ledger, Withdrawal

from hawserdb import Conflict, Done, HawserError, Invalid, NotFound
from hawserdb._tasks.calls import in_thread


def test_an_aliased_field_keeps_its_value(hawser, agent):
    class Budget(pydantic.BaseModel, alias_generator=to_camel):
        total_spent: int = 0

    assert next_state(hawser, agent, Budget(), assign(total_spent=30)).total_spent == 30


@pytest.mark.parametrize(
    ("state", "text"),
    [
        (Ledger([Withdrawal(1)]), "Withdrawal would be loaded as Deposit"),
        (Ledger(None), "the next step could not load it as Ledger"),
        (Deposit(1), "Deposit would be loaded as Ledger"),
    ],
)
def test_a_step_that_would_lose_data_saves_nothing(hawser, agent, state, text):
    with pytest.raises(Invalid, match=text):
        hawser.run(agent.name, lambda turn: setattr(turn, "state", state), start=Ledger())
    assert agent.load(default=None) is None


def test_a_vote_that_would_lose_data_is_no_and_a_commit_does_not_hide_a_loss(hawser, agent):
    waits, has_committed = threading.Event(), threading.Event()

    def prepare(ledger, request):
        ledger.entries.append(Withdrawal(1) if request.json() else Deposit(1))

    def step(turn):
        turn.state.entries.append(Withdrawal(2))
        turn.wait(lambda: (waits.set(), has_committed.wait(120)))
        raise Done

    running = in_thread(lambda: hawser.run(agent.name, step, start=Ledger(), prepare=prepare))
    assert waits.wait(120)
    with pytest.raises(HawserError, match="prepare failed with Invalid"):
        hawser.transact({agent.name: True}, timeout=120)
    hawser.transact({agent.name: False}, timeout=120)
    has_committed.set()
    with pytest.raises(Invalid, match="Withdrawal would be loaded as Deposit"):
        running.result(120)
    assert agent.load(as_=Ledger) == Ledger([Deposit(1)])


def test_a_computed_field_follows_a_commit_and_a_later_change(hawser, agent):
    waits, has_committed = threading.Event(), threading.Event()

    def step(turn):
        turn.wait(lambda: (waits.set(), has_committed.wait(120)))
        turn.state.prices.append(2)
        raise Done

    def prepare(bill, _):
        bill.prices.append(1)

    running = in_thread(lambda: hawser.run(agent.name, step, start=Bill(), prepare=prepare))
    assert waits.wait(120)
    hawser.transact({agent.name: None}, timeout=120)
    has_committed.set()
    running.result(120)
    assert agent.load(as_=Bill).total == 3


def test_a_message_with_a_masked_secret_is_refused(agent):
    with pytest.raises(Invalid, match=r"payload\.token: the secret"):
        agent.send(LOGIN, create=True)


def test_an_undecodable_answer_names_its_message_and_the_command(agent):
    agent.save(0)
    number = agent.send(b"yes", labels={"hawser.answers": "q"})
    command = f"hawser message drop --force {agent.name} {number}"
    with pytest.raises(Invalid, match=f"the answer in message {number} is not .*`{command}`"):
        agent._inbox(0, 0)[0].json()


@dataclass
class Invoice:
    amount: int = 7


OPTIONS = {
    "start": Invoice(),
    "schema": "2",
    "migrations": {"": lambda old: {"amount": old["cents"]}},
    "check": lambda invoice: invoice.amount >= 0,
}


def test_a_reader_gets_the_state_of_the_next_step(hawser, agent):
    reader = hawser.agent(agent.name)
    with pytest.raises(NotFound):
        reader.load(**OPTIONS)
    agent.send("hello", create=True)
    assert reader.load(**OPTIONS) == Invoice(7)
    agent.save({"cents": 300}, overwrite=True)
    assert reader.load(**OPTIONS) == Invoice(300)
    agent.save(Invoice(-1), schema="2")
    assert reader.load(**OPTIONS) == Invoice(300)
    with pytest.raises(Conflict):  # a migrated state must not be saved under the old schema
        reader.save(Invoice(300))
    newest = agent.save(Invoice(1), schema="3")
    with pytest.raises(HawserError, match="no migration") as error:
        reader.load(**OPTIONS)
    assert (error.value.code, agent.show().head) == ("schema", newest.number)

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""An owner continues in a restored cluster, whichever call reveals that its claim has ended."""

from __future__ import annotations

import contextlib
import subprocess
from urllib.parse import urlsplit

import aged
import pytest
from relay import Relay
from wait import until

from hawserdb import Done, Hawser, HawserError, dev, durable, testing
from hawserdb._tasks.calls import in_thread

TTL = 600  # no renewal reveals the restore during a test


def snapshot(server, *args):
    address = urlsplit(server.url)
    endpoint = f"{address.hostname}:{address.port - testing.PORTS}"
    command = [dev.binary(), "snapshot", *args, "--endpoints", endpoint, "--timeout", "2m"]
    subprocess.run(command, check=True, capture_output=True)


class Disaster:
    """A cluster that is replaced with its restored copy, at the same address."""

    def __init__(self, old, new, relay, db, archive):
        self.old, self.new, self.relay, self.db, self.archive = old, new, relay, db, archive

    def restore(self):
        snapshot(self.old, "save", self.archive)
        snapshot(self.new, "restore", self.archive, "--continues", "archive")

    def switch(self):
        self.relay.node = self.new.url

    def strike_once(self):
        if self.relay.node == self.old.url:
            self.restore()
            self.switch()


@pytest.fixture
def disaster(tmp_path):
    with (
        aged.exempt("a restore needs an empty cluster"),
        testing.server() as old,
        testing.server() as new,
        Relay(old.url) as relay,
        Hawser(relay.url) as db,
    ):
        old.agent("till").save(0)
        old.agent("other").save(0)
        yield Disaster(old, new, relay, db, tmp_path / "archive")


CALLS = {
    "save": lambda turn: None,
    "effect": lambda turn: turn.effect("mail", lambda: "sent"),
    "question": lambda turn: turn.ask("other", "why?"),
}


@pytest.mark.parametrize("call", CALLS)
def test_a_call_of_a_step_reveals_the_restore(disaster, call):
    fences = []

    def step(turn):
        fences.append(turn.agent.hold.fence)
        if len(fences) == 1:
            disaster.strike_once()
            CALLS[call](turn)
        turn.state += 1
        raise Done

    assert disaster.db.run("till", step, start=0, ttl=TTL) == 1
    assert len(set(fences)) == 2
    assert disaster.new.agent("till").load() == 1


def test_a_vote_between_steps_reveals_the_restore(disaster):
    def pay():
        with contextlib.suppress(HawserError):
            disaster.old.transact({"till": 5}, id="payment", timeout=TTL)

    def prepare(state, request):
        disaster.strike_once()
        return state + request.json()

    paying = in_thread(pay)
    until(lambda: "payment" in str(disaster.old.call("GET", "transactions").json()))
    try:
        assert disaster.db.run("till", lambda _: Done, start=0, prepare=prepare, ttl=TTL) == 0
    finally:
        disaster.old.call("DELETE", "transactions/payment", query={"reason": "the test ends"})
        paying.result(120)
    assert disaster.relay.node == disaster.new.url


def await_slow_step(server):
    """Wait for the save that reports a slow step. No other save follows until the step ends."""
    until(lambda: "step" in server.agent("runs/order-1").show().version.labels)


def test_the_save_of_a_durable_step_reveals_the_restore(disaster):
    calls = []

    def pay():
        calls.append("pay")
        await_slow_step(disaster.old)
        disaster.strike_once()
        return "paid"

    @durable.workflow
    def order(run):
        return run.step("pay", pay)

    assert order.run("order-1", hawser=disaster.db, ttl=TTL) == "paid"
    assert calls == ["pay"]
    assert durable.result("order-1", hawser=disaster.new) == "paid"


def test_a_run_that_was_cancelled_in_the_restored_cluster_stays_cancelled(disaster):
    calls = []
    old, new = disaster.old.agent("runs/order-1"), disaster.new.agent("runs/order-1")

    def reserve():
        await_slow_step(disaster.old)
        disaster.restore()
        durable.cancel("order-1", hawser=disaster.new)
        disaster.relay.on_request = switch_at_equal_numbers

    def switch_at_equal_numbers():
        if old.show().head == new.show().head:
            disaster.switch()

    @durable.workflow
    def order(run):
        run.step("reserve", reserve)
        run.step("pack", lambda: None)
        run.step("charge", calls.append, "charge")

    with pytest.raises(durable.RunCancelled):
        order.run("order-1", hawser=disaster.db, ttl=TTL)
    assert not calls

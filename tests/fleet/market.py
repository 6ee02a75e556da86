# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The trials of a market: buyers pay shared accounts in transactions, one order after another."""

from __future__ import annotations

import os
import time
from collections import Counter
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from fleet import POLL, Fleet, Limits
from workers import IS_RELEASE, MARKET_CLOSER

PROCESSES = 4
FEW_BUYERS = 20
BLOCKED_BUYERS = 3  # for each seller that cannot vote
VOTE_MS = 50
MIN_SHARE = 0.8  # of the rate before an event
MAX_CALLERS = 16  # requests that the trial sends at once

# Times in seconds.
WARM_UP = 3
BASELINE = 15
RUSH = float(os.environ.get("RUSH_SECONDS", 60))
BLOCKADE = 20  # twice the timeout of a transaction
SAMPLE = 5
START_TIMEOUT = 30
CLOSE_TIMEOUT = 150  # a step that has often failed waits for up to a minute


def name_of(number: int) -> str:
    return f"crew/{number:05}"


SELLER, FEES, QUARANTINED = SHARED = [name_of(number) for number in range(3)]
# No worker votes for this seller, so its transactions are certain to be pending at its deletion.
DELETED = "unserved/seller"


class Order(NamedTuple):
    """A message to a buyer; see order in market.go."""

    payees: list[str]
    repeats: bool
    number: int = 1


class Account(NamedTuple):
    """An agent's stored state; see account in market.go."""

    credits: int = 0
    vote_ms: int = 0
    open: object = None
    last_paid: int = 0
    last_closed: int = 0
    is_done: bool = False


class Market:
    """The accounts and workers of one trial, and the first order of each buyer."""

    def __init__(self, fleet: Fleet, buyers: int) -> None:
        self._fleet = fleet
        self._numbers = range(len(SHARED) + buyers)
        self.buyers = [name_of(number) for number in self._numbers[len(SHARED) :]]
        self._orders: dict[str, Order] = {}

    def open(self) -> None:
        accounts = dict.fromkeys([*SHARED, DELETED, *self.buyers], Account())
        accounts[SELLER] = Account(vote_ms=VOTE_MS)
        self._call_each("PUT", "/v1/state", accounts.items())
        self._fleet.add_workers(self._numbers, PROCESSES)

    def place(self, buyers: Sequence[str], order: Order) -> None:
        orders = dict.fromkeys(buyers, order)
        self._orders |= orders
        self._call_each("POST", "/v1/messages", orders.items())

    def _call_each(
        self, method: str, route: str, records: Iterable[tuple[str, Account | Order]]
    ) -> None:
        with ThreadPoolExecutor(MAX_CALLERS) as pool:
            calls = [
                pool.submit(self._fleet.nodes.call, method, f"{route}/{name}", record._asdict())
                for name, record in records
            ]
        for call in calls:
            call.result()

    def _read(self, name: str) -> Account:
        return Account(**self._fleet.nodes.state(name))

    def measure_baseline(self, buyers: Sequence[str], order: Order) -> float:
        """Let the first buyers order, and return the seller's sales per second."""
        self.place(buyers, order)
        end = time.monotonic() + START_TIMEOUT
        while not self._read(SELLER).credits and time.monotonic() < end:
            time.sleep(POLL)
        time.sleep(WARM_UP)
        rate = self.measure(f"{len(buyers)} buyers order", BASELINE)
        if not rate:
            self._fleet.misses.append("the seller sells nothing")
        return rate

    def measure(self, event: str, seconds: float) -> float:
        """Return the seller's sales per second, and print their course."""
        with self._fleet.event(event, Limits()):
            sold = [self._read(SELLER).credits]
            began = time.monotonic()
            while (elapsed := time.monotonic() - began) < seconds:
                time.sleep(SAMPLE - elapsed % SAMPLE)
                sold.append(self._read(SELLER).credits)
        rate = (sold[-1] - sold[0]) / elapsed
        course = " ".join(str(sold[i] - sold[i - 1]) for i in range(1, len(sold)))
        print(f"    {rate:.1f} orders per second; in each {SAMPLE} s: {course}", flush=True)
        return rate

    def compare(self, event: str, seconds: float, baseline: float) -> None:
        """Measure an event. The rate of a release's clients is only reported."""
        share = self.measure(event, seconds) / baseline
        print(f"    the seller keeps {share:.2f} of its rate", flush=True)
        if share < MIN_SHARE and not IS_RELEASE:
            self._fleet.misses.append(f"{event}: the seller keeps {share:.2f} of its rate")

    def await_transactions(self, payee: str, count: int) -> None:
        """Wait until a payee takes part in ``count`` unfinished transactions."""
        end = time.monotonic() + START_TIMEOUT
        while (found := self._fleet.nodes.open_transactions(payee)) < count:
            if time.monotonic() > end:
                self._fleet.misses.append(f"{found} of {count} transactions wait for {payee}")
                return
            time.sleep(POLL / 5)

    def close(self) -> None:
        """Replace the workers with one that finishes the remaining orders, and check the books."""
        self._fleet.close()
        self._fleet.add_workers(self._numbers, 1, MARKET_CLOSER)
        began = time.monotonic()
        buyers: dict[str, Account] = {}
        for name in self._orders:
            while not (account := self._read(name)).is_done:
                if time.monotonic() - began > CLOSE_TIMEOUT:
                    self._fleet.misses.append(f"{name} has not finished its orders: {account}")
                    return
                time.sleep(POLL)
            buyers[name] = account
        orders = sum(account.last_closed for account in buyers.values())
        print(f"  all {orders} orders are closed after {time.monotonic() - began:.0f} s")
        self._check_books(buyers)

    def _check_books(self, buyers: dict[str, Account]) -> None:
        """Each closed order must be paid exactly once, unless it names the deleted seller."""
        want: Counter[str] = Counter()
        for name, account in buyers.items():
            payees = self._orders[name].payees
            if DELETED in payees:
                continue
            for payee in payees:
                want[name] -= account.last_closed
                want[payee] += account.last_closed
        accounts = {name: self._read(name) for name in SHARED} | buyers
        wrong = [
            f"{name} has {account.credits} credits, and not {want[name]}"
            for name, account in accounts.items()
            if account.credits != want[name]
        ]
        if wrong:
            self._fleet.misses.append(f"{len(wrong)} accounts are wrong: {wrong[0]}")
        else:
            print("  the books are exact, and no order is lost", flush=True)


def rush(fleet: Fleet, buyers: int) -> None:
    market = Market(fleet, buyers)
    market.open()
    order = Order([SELLER], repeats=True)
    baseline = market.measure_baseline(market.buyers[:FEW_BUYERS], order)
    if not baseline:
        return
    market.place(market.buyers[FEW_BUYERS:], order)
    market.compare(f"{buyers} buyers order", RUSH, baseline)
    market.close()


def block_sellers(fleet: Fleet, buyers: int) -> None:
    """Every order also pays a fee. A few buyers order from sellers that cannot vote."""
    market = Market(fleet, buyers + 2 * BLOCKED_BUYERS)
    market.open()
    blocked = market.buyers[buyers:]
    order = Order([SELLER, FEES], repeats=True)
    baseline = market.measure_baseline(market.buyers[:buyers], order)
    if not baseline:
        return

    market.place(blocked[:BLOCKED_BUYERS], Order([DELETED, FEES], repeats=False))
    market.await_transactions(DELETED, BLOCKED_BUYERS)
    fleet.nodes.call("DELETE", f"/v1/agents/{DELETED}")
    market.compare(f"the seller of {BLOCKED_BUYERS} other buyers is deleted", BLOCKADE, baseline)

    fleet.nodes.call("PUT", f"/v1/quarantine/{QUARANTINED}", {"reason": "fraud"})
    market.place(blocked[BLOCKED_BUYERS:], Order([QUARANTINED, FEES], repeats=False))
    market.compare(f"{BLOCKED_BUYERS} other buyers pay a quarantined seller", BLOCKADE, baseline)
    fleet.nodes.call("DELETE", f"/v1/quarantine/{QUARANTINED}")
    market.close()

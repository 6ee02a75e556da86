# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The trial of a hub: many served agents are due at once, and each sends it five messages."""

from __future__ import annotations

import time
from typing import NamedTuple

from fleet import POLL, Fleet, Limits
from workers import run_once

PER_SENDER = 5  # messages
FILLED = 4000  # messages that the hub drains alone
STALL = 30  # seconds without a message, after which the hub counts as blocked
FULL = 10_000  # messages that an inbox holds at most
DOWN = 30  # seconds for which the hub is quarantined


class Tally(NamedTuple):
    """The hub's stored state; see tally in hub.go."""

    count: int
    total: int
    misplaced: int


def read_tally(fleet: Fleet) -> Tally:
    return Tally(**fleet.nodes.state("crew/hub"))


def final_tally(filled: int, senders: int) -> Tally:
    return Tally(filled + PER_SENDER * senders, PER_SENDER * senders * (senders + 1) // 2, 0)


def drain(fleet: Fleet, count: int) -> float:
    """Wait until the hub has ``count`` messages, and return its rate.

    Start a worker unless one is running.
    """
    first = last = read_tally(fleet).count
    if not fleet.living():
        fleet.add_workers(range(1), 1)
    began = changed = time.monotonic()
    while last < count:
        time.sleep(POLL)
        now = read_tally(fleet).count
        if now == first:  # the worker's start and the hub's first turn are no part of the rate
            began = time.monotonic()
        if now > last:
            last, changed = now, time.monotonic()
        if time.monotonic() - changed > STALL:
            fleet.misses.append(f"the hub has stopped after {last} of {count} messages")
            break
    return (last - first) / max(changed - began, POLL)


def flood(fleet: Fleet, senders: int) -> None:
    run_once(fleet.nodes, "fill-hub", FILLED)
    with fleet.event("the hub drains its inbox alone", Limits()):
        alone = drain(fleet, FILLED)
        time.sleep(1)  # the worker releases the hub, and reports its last steps
    fleet.close()
    run_once(fleet.nodes, "create-senders", senders)
    want = final_tally(FILLED, senders)
    with fleet.event("all senders are due", Limits()):
        flooded = drain(fleet, want.count)
        time.sleep(1)  # a doubled message would arrive
    repeated = fleet.counts().steps - want.count - senders
    print(f"  the hub: {alone:.0f} messages per second alone, and {flooded:.0f} beside its senders")
    if fleet.misses:
        return
    print(f"  {repeated} steps were repeated", flush=True)
    if (got := read_tally(fleet)) != want:
        fleet.misses.append(f"the hub has {got}, and not {want}")
    if flooded < alone / 2:
        fleet.misses.append(f"the hub keeps {flooded / alone:.2f} of its rate")


def stop(fleet: Fleet, senders: int) -> None:
    """Check that the senders of a hub that takes no messages do not repeat their steps."""
    run_once(fleet.nodes, "fill-hub", FULL)
    fleet.nodes.call("PUT", "/v1/quarantine/crew/hub", {"reason": "maintenance"})
    run_once(fleet.nodes, "create-senders", senders)
    with fleet.event(f"the hub is full and down for {DOWN} s", Limits()):
        fleet.add_workers(range(1), 1)
        fleet.await_steps(senders, 2 * DOWN)
        time.sleep(DOWN)
    if (repeated := fleet.counts().steps - senders) > 0:
        fleet.misses.append(f"{repeated} steps were repeated while the hub was down")
    fleet.nodes.call("DELETE", "/v1/quarantine/crew/hub")
    want = final_tally(FULL, senders)
    with fleet.event("the hub returns", Limits()):
        drain(fleet, want.count)
        time.sleep(1)  # a doubled message would arrive
    print(f"  {fleet.counts().steps - want.count - senders} steps were repeated in all", flush=True)
    if (got := read_tally(fleet)) != want:
        fleet.misses.append(f"the hub has {got}, and not {want}")

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
"""The Python shop. For each round number on its input, it prints its failures and then "done"."""

import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from threading import Thread

from hawserdb import (
    Aborted,
    Done,
    Hawser,
    HawserError,
    NotFound,
    OutcomeUnknown,
    Turn,
    TxnRequest,
    durable,
)

CUSTOMERS = int(sys.argv[1])
GO_TILL = "crew/go"
PYTHON_TILL = "crew/python"
CLAIM_TTL = 30

hawser = Hawser(timeout=60)


@dataclass
class Till:
    """The state of the shop's long-lived agent."""

    credits: int = 0
    payments: int = 0
    tips: int = 0
    messages: int = 0


def run_till() -> None:
    """Vote on payments and count tips, forever."""

    def prepare(state: Till, request: TxnRequest) -> None:
        state.credits += request.json()
        state.payments += 1

    def step(turn: Turn[Till]) -> None:
        amount = turn.receive().json()
        turn.state.tips += amount
        turn.state.messages += 1

    hawser.run(PYTHON_TILL, step, start=Till(), prepare=prepare, ttl=CLAIM_TTL)


def look_up(customer: int) -> None:
    """Check that the customer is not banned."""
    with suppress(NotFound):
        hawser.agent(f"banned/{customer}").show()
        raise ValueError(f"banned/{customer} exists, although it was never saved")


def open_cart(customer: int) -> None:
    """Create an agent without a claim."""
    hawser.agent(f"carts/python/{customer}").save(customer, tags=[f"customer={customer}"])


def close_cart(customer: int) -> None:
    """Empty and delete a cart of the previous round."""
    earlier = customer - CUSTOMERS
    if earlier < 1:
        return
    cart = hawser.agent(f"carts/python/{earlier}")
    got = cart.load()
    if got != earlier:
        raise ValueError(f"the cart contains {got}, want {earlier}")
    cart.save(0)
    cart.delete()


def pay(customer: int) -> None:
    """Pay three times the customer's number to the other shop, exactly once."""
    changes = {PYTHON_TILL: -3 * customer, GO_TILL: 3 * customer}
    while True:
        with suppress(Aborted, OutcomeUnknown):
            hawser.transact(changes, id=f"python-{customer}", timeout=60)
            return


def tip(customer: int) -> None:
    """Send a message from outside an agent."""
    hawser.agent(GO_TILL).send(customer)


def chat(customer: int) -> None:
    """Run an agent that records an effect and sends a tip. Retention removes the agent."""

    def step(turn: Turn[int]) -> None:
        turn.effect("mail", lambda: "sent", on_unknown="retry")
        turn.send(GO_TILL, customer)
        raise Done

    hawser.run(f"threads/python/{customer}", step, start=0, once=True, ttl=CLAIM_TTL)


@durable.workflow
def shipment(run: durable.Run, customer: int) -> str:
    """Return the label of the customer's parcel."""
    return run.step("label", str, customer)


def ship(customer: int) -> None:
    """Finish a durable run. Retention removes the run."""
    got = shipment.run(f"parcel-{customer}", customer)
    if got != str(customer):
        raise ValueError(f"the parcel has the label {got}, want {customer}")


def work(task: Callable[[int], None], round_number: int) -> str:
    """Run a task for every customer of a round, and return the last failure, or an empty string."""
    failure = ""
    last = round_number * CUSTOMERS
    for customer in range(last - CUSTOMERS + 1, last + 1):
        try:
            task(customer)
        except (HawserError, ValueError) as error:
            failure = f"customer {customer} in Python: {task.__name__}: {error!r}\n"
    return failure


def main() -> None:
    """Run all tasks of each round at once."""
    Thread(target=run_till, daemon=True).start()
    tasks = [look_up, open_cart, close_cart, pay, tip, chat, ship]
    with ThreadPoolExecutor(len(tasks)) as pool:
        for line in sys.stdin:
            results = [pool.submit(work, task, int(line)) for task in tasks]
            sys.stdout.writelines(result.result() for result in results)
            sys.stdout.write("done\n")
            sys.stdout.flush()


if __name__ == "__main__":
    main()

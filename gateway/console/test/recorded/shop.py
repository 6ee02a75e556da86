# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The durable runs that activity.py records."""

import asyncio
import contextlib
import os
import signal
import threading
import time

from hawserdb import durable

failures = ["the bank does not respond", "the bank is busy"]


def work(seconds: float, result: str) -> str:
    """Take some time."""
    time.sleep(seconds)
    return result


def pay() -> str:
    """Succeed at the third attempt."""
    time.sleep(0.5)
    if failures:
        raise TimeoutError(failures.pop(0))
    return "receipt 4711"


def ship() -> str:
    """Kill the first worker."""
    time.sleep(1)
    if os.environ["HAWSER_INSTANCE"] == "worker-1":
        os.kill(os.getpid(), signal.SIGKILL)
    return "parcel 17"


def refuse() -> None:
    """Fail."""
    raise ValueError("the card has expired")


@durable.workflow
def invoice(run: durable.Run) -> str:
    """Write an invoice."""
    return run.step("render", work, 0.8, "invoice.pdf")


@durable.workflow
def order(run: durable.Run) -> str:
    """Retry, sleep, call a child, and lose a worker."""
    run.step("reserve", work, 0, "shelf B4")
    run.step("pay", pay, pause=0.5)
    run.sleep(1)
    run.call(invoice)
    return run.step("ship", ship)


@durable.workflow
def refund(run: durable.Run) -> None:
    """Fail in the second step."""
    run.step("look up", work, 0.4, "order 9")
    run.step("credit", refuse)


@durable.workflow
def approval(run: durable.Run) -> None:
    """Receive a message, and ask a question that stays open."""
    run.receive()
    run.ask("Ship without a house number?", choices=["yes", "no"])


@durable.workflow
async def survey(run: durable.AsyncRun) -> None:
    """Run more steps at once than a save repeats, so that the journal gets a page."""
    await asyncio.gather(*(run.step(f"ask {n}", asyncio.sleep, 0.5 + n / 10) for n in range(12)))


def main() -> None:
    """Execute the runs. The first worker dies in the first run."""
    order.with_tags("user=anna").run("order-17")
    with contextlib.suppress(ValueError, durable.RunFailed):
        refund.run("refund-9")
    survey.run("survey-3")
    handle = approval.start("approval-5")
    threading.Thread(target=approval.run, args=("approval-5",), daemon=True).start()
    time.sleep(1.5)
    handle.send("packed")
    while handle.status().state != "waiting":
        time.sleep(0.1)

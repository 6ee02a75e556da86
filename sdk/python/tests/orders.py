# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Workflows for the tests of durable runs. A test server counts their calls."""

from __future__ import annotations

import asyncio
import os
import urllib.request
from typing import Any

from hawserdb import durable


def call(path: str) -> int:
    """Call the server of the test, which answers with a number."""
    request = urllib.request.Request(
        f"{os.environ['TEST_SERVER']}/{path}", headers={"From": str(os.getpid())}
    )
    with urllib.request.urlopen(request, timeout=60) as answer:
        return int(answer.read())


@durable.workflow
def chain(run: durable.Run, length: int) -> int:
    """Make one call after the other."""
    return sum(run.step(f"call {i}", call, f"{run.id}/call%20{i}") for i in range(length))


@durable.workflow
async def crew(run: durable.AsyncRun, length: int) -> int:
    """Repeatedly make three calls in parallel."""

    async def work(member: int) -> int:
        return sum(
            [
                await run.step(f"call {member}.{i}", call, f"{run.id}/call%20{member}.{i}")
                for i in range(length)
            ]
        )

    return sum(await asyncio.gather(*map(work, range(3))))


@durable.workflow
def order(run: durable.Run, number: int) -> Any:
    """Pay once, and ask a person before it ships."""
    paid = run.step("pay", call, f"{run.id}/pay", once=True)
    if run.ask(f"Ship order {number}?", choices=["yes", "no"]) == "no":
        return None
    return [paid, run.step("ship", call, f"{run.id}/ship")]

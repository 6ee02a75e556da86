# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The module that the workers import: workflows that interpret programs.

CODE selects its old or its new version.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import dataclasses
import itertools
import os
import secrets
import time
from collections.abc import Callable
from typing import Any

from hawserdb import durable
from model.clients import POOL, send
from model.cluster.programs import (
    LONG_SLEEP,
    SECRET,
    SHORT_SLEEP,
    VALUES,
    Declined,
    Node,
    keys_of,
    show,
)

CODE = os.environ.get("CODE", "new")
BLOCK = 0.8  # seconds, so that the worker notices the block


@dataclasses.dataclass
class Order:
    """The argument of every step."""

    item: str
    count: int = 1
    if CODE == "new":
        currency: str = "EUR"


def result_of(response: dict[str, Any]) -> Any:
    """Return the value or raise the error that the world has chosen for a call."""
    if response["end"] == "declined":
        raise Declined(response["receipt"], key=SECRET)
    if response["end"] == "broken":
        raise ConnectionResetError(f"receipt {response['receipt']}")
    if response["end"] == "interrupted":
        raise RuntimeError("the shutdown has terminated a child process")
    return (
        object()
        if response["end"] == "unrecordable"
        else [response["receipt"], VALUES[response["value"]]]
    )


@durable.step
def twin(function: Callable[[Order], Any], order: Order) -> Any:
    return function(order)


@durable.step
async def async_twin(function: Callable[[Order], Any], order: Order) -> Any:
    return await function(order)


class Interpreter:
    """One execution of a program.

    It reports every outcome to the world, and returns them as ``key=outcome``.
    """

    def __init__(self, run: Any) -> None:
        self.run, self.id = run, secrets.token_hex(8)

    def function(self, key: str, node: Node) -> Callable[[Order], Any]:
        """Return the function of a step."""

        def request(order: Order) -> dict[str, Any]:
            record = getattr(self.run, "sync", self.run)._execution.journal.step(key) or {}
            return self.message(
                "call",
                key,
                execution=self.id,
                attempt=record.get("began"),
                node=node,
                item=order.item,
            )

        def blocking(order: Order) -> Any:
            return result_of(send(request(order)))

        async def thread(order: Order) -> Any:
            return await asyncio.to_thread(blocking, order)

        async def pool(order: Order) -> Any:
            return result_of(await POOL.send(request(order)))

        return {"blocking": blocking, "thread": thread, "pool": pool}[node["client"]]

    def step(self, key: str, node: Node, item: str = "rope") -> Any:
        """Call a step. In a coroutine workflow the result is awaitable."""
        name, policy = node["key"] if node["kind"] == "step" else key, node.get("policy", {})
        if not node.get("decorated"):
            return self.run.step(name, self.function(key, node), Order(item), pause=0.02, **policy)
        if isinstance(self.run, durable.AsyncRun) and node["client"] == "blocking":
            node = {**node, "client": "thread"}
        return durable.step(name=name, pause=0.02, **policy)(self.function(key, node))(
            order=Order(item)
        )

    def message(self, kind: str, key: str, **fields: Any) -> dict[str, Any]:
        return {"kind": kind, "run": self.run.id, "key": key, "code": CODE, **fields}

    def report(self, key: str, outcome: object) -> list[str]:
        send(self.message("outcome", key, outcome=show(outcome)))
        return [f"{key}={show(outcome)}"]

    def report_twins(self, key: str, values: Any) -> list[str]:
        return self.report(key, sorted(receipt for receipt, _ in values))

    def report_error(self, key: str, node: Node, error: Exception) -> list[str]:
        outcomes = self.report(key, error)
        if node["handler"] is None:
            raise error
        return outcomes


class BlockingInterpreter(Interpreter):
    def program(self, program: list[Node]) -> list[str]:
        return [
            outcome
            for node in program
            for outcome in getattr(self, f"do_{node['kind']}")(node["key"], node)
        ]

    def do_step(self, _: str, node: Node) -> list[str]:
        outcomes = []
        for key in keys_of(node):
            try:
                value = self.step(key, node)
            except (Declined, OSError) as error:
                outcomes += self.report_error(key, node, error) + self.program(node["handler"])
            else:
                outcomes += self.report(key, value)
        return outcomes

    def do_question(self, name: str, node: Node) -> list[str]:
        return [self.report(key, self.run.ask(f"Number for {name}"))[0] for key in keys_of(node)]

    def do_branches(self, _: str, node: Node) -> list[str]:
        with concurrent.futures.ThreadPoolExecutor(3) as threads:
            return [*itertools.chain(*threads.map(self.program, node["branches"]))]

    def do_twins(self, key: str, node: Node) -> list[str]:
        with concurrent.futures.ThreadPoolExecutor(3) as threads:
            return self.report_twins(
                key,
                threads.map(
                    lambda _: twin(self.function(key, node), Order(key)), range(node["times"])
                ),
            )

    def do_sleep(self, key: str, node: Node) -> list[str]:
        self.step(f"{key} before", node)
        if CODE == "old":
            self.run.sleep(SHORT_SLEEP)
        send(self.message("sleep", key, time=time.time()))
        self.run.sleep(LONG_SLEEP)
        return self.report(key, self.step(key, node))


class AsyncInterpreter(Interpreter):
    async def program(self, program: list[Node]) -> list[str]:
        return [
            outcome
            for node in program
            for outcome in await getattr(self, f"do_{node['kind']}")(node["key"], node)
        ]

    async def do_step(self, _: str, node: Node) -> list[str]:
        outcomes = []
        for key in keys_of(node):
            try:
                value = await self.step(key, node)
            except (Declined, OSError) as error:
                outcomes += self.report_error(key, node, error) + await self.program(
                    node["handler"]
                )
            else:
                outcomes += self.report(key, value)
        return outcomes

    async def do_question(self, name: str, node: Node) -> list[str]:
        return [
            self.report(key, await self.run.ask(f"Number for {name}"))[0] for key in keys_of(node)
        ]

    async def do_branches(self, _: str, node: Node) -> list[str]:
        return [*itertools.chain(*await asyncio.gather(*map(self.program, node["branches"])))]

    async def do_twins(self, key: str, node: Node) -> list[str]:
        function = self.function(key, {**node, "client": "pool"})
        return self.report_twins(
            key,
            await asyncio.gather(*(async_twin(function, Order(key)) for _ in range(node["times"]))),
        )

    async def do_sleep(self, key: str, node: Node) -> list[str]:
        await self.step(f"{key} before", node)
        if CODE == "old":
            await self.run.sleep(SHORT_SLEEP)
        send(self.message("sleep", key, time=time.time()))
        await self.run.sleep(LONG_SLEEP)
        return self.report(key, await self.step(key, node))

    async def do_wait_for(self, key: str, node: Node) -> list[str]:
        try:
            path = (
                "step "
                f"{(await asyncio.wait_for(self.step(f'{key} first', node), node['seconds']))[0]}"
            )
        except TimeoutError:
            path = "timeout"
        return await self.act_on(path, key, node)

    async def do_race(self, key: str, node: Node) -> list[str]:
        first = asyncio.ensure_future(self.step(f"{key} first", node))
        second = asyncio.ensure_future(
            self.run.sleep(node["sleep"]) if node["sleep"] else self.step(f"{key} second", node)
        )
        await asyncio.wait([first, second], return_when=asyncio.FIRST_COMPLETED)
        winner, loser = (first, second) if first.done() else (second, first)
        loser.cancel()
        if node["awaits_loser"]:
            await asyncio.gather(loser, return_exceptions=True)
        return await self.act_on(
            f"step {value[0]}" if (value := winner.result()) else "sleep", key, node
        )

    async def act_on(self, path: str, key: str, node: Node) -> list[str]:
        """Call a step that shows the world which path the execution has taken."""
        value = await self.step(key, node, item=path)
        send(self.message("path", key, path=path))
        return self.report(key, value)

    async def do_block(self, key: str, _: Node) -> list[str]:
        deadline = time.monotonic() + 1
        while not (others := [run for run in POOL.in_flight if run != self.run.id]):
            if time.monotonic() > deadline:
                break
            await asyncio.sleep(0.02)
        time.sleep(BLOCK)
        send(self.message("block", key, others=len(others)))
        return []


def workflows(team: str) -> list[durable.WorkflowFunction]:
    """Return the blocking workflow and the coroutine workflow of a team of workers."""

    def old_blocking(run: durable.Run, program: list[Node]) -> list[str]:
        return BlockingInterpreter(run).program(program)

    async def old_async(run: durable.AsyncRun, program: list[Node]) -> list[str]:
        return await AsyncInterpreter(run).program(program)

    def new_blocking(run: durable.Run, program: list[Node], coupon: str = "") -> list[str]:
        return old_blocking(run, program) + ([f"coupon={coupon}"] if coupon else [])

    async def new_async(run: durable.AsyncRun, program: list[Node], coupon: str = "") -> list[str]:
        return await old_async(run, program) + ([f"coupon={coupon}"] if coupon else [])

    blocking, coroutine = (old_blocking, old_async) if CODE == "old" else (new_blocking, new_async)
    return [
        durable.workflow(blocking, name=f"{team}:blocking"),
        durable.workflow(coroutine, name=f"{team}:async"),
    ]


BLOCKING, ASYNC = workflows(os.environ.get("TEAM", "none"))

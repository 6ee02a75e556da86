# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Agents with credits, and one way to run a step under each runner."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from wait import until

from hawserdb import AsyncHawser, Done

LONG = 120  # seconds; a timeout that must not expire on a busy machine
RUNNERS = ["run", "serve", "async run", "async serve"]


def pay(state, request):
    state["credits"] += request.json()


def credits_of(db, name):
    """Return an agent's credits. The node applies a commit before it reports it."""
    return db.agent(name).load()["credits"]


class Flaky:
    """Raises a transient error at its first call."""

    def __init__(self):
        self._has_failed = False

    def __call__(self):
        if not self._has_failed:
            self._has_failed = True
            raise ConnectionError


@pytest.fixture
def shop(hawser, agent):
    """The name of an agent without credits, which only votes."""
    name = agent.name + "-shop"

    def idle(turn):
        turn.receive()
        raise Done

    hawser.agent(name).save({"credits": 0})
    with ThreadPoolExecutor() as pool:
        running = pool.submit(hawser.run, name, idle, start={}, prepare=pay, ttl=LONG)
        try:
            yield name
        finally:
            hawser.agent(name).send("end")
            running.result(LONG)


class _Blocking:
    """Lets a plain step, on a thread, call the coroutines of an AsyncTurn."""

    def __init__(self, turn, loop):
        vars(self).update(_turn=turn, _loop=loop)

    def __setattr__(self, name, value):
        setattr(self._turn, name, value)

    def __getattr__(self, name):
        found = getattr(self._turn, name)
        if not inspect.iscoroutinefunction(found):
            return found
        return lambda *args, **kwargs: asyncio.run_coroutine_threadsafe(
            found(*args, **kwargs), self._loop
        ).result()

    def wait(self, call=None, *args):
        if call is None:
            return self.__getattr__("wait")()
        return self.__getattr__("wait")(asyncio.to_thread, call, *args)


def run_steps(runner, db, name, step, *, messages=1, start=None, prepare=pay):
    """Send messages to a new agent, run its steps until it is done, and return its state."""
    agent = db.agent(name)
    wake = {"labels": {"hawser.queue": name, "hawser.listen": "true"}} if "serve" in runner else {}
    agent.save({"credits": 100} if start is None else start, **wake)
    for _ in range(messages):
        agent.send("order")
    options = {"start": {}, "prepare": prepare, "ttl": LONG}

    def await_end():
        until(lambda: "hawser.finished" in agent.show().version.labels)

    async def async_step(turn):
        return await asyncio.to_thread(step, _Blocking(turn, asyncio.get_running_loop()))

    async def main():
        async with AsyncHawser(db.url) as client:
            if runner == "async run":
                await client.run(name, async_step, **options)
                return
            stop = asyncio.Event()
            serving = asyncio.create_task(client.serve(name, async_step, stop=stop, **options))
            try:
                await asyncio.to_thread(await_end)
            finally:
                stop.set()
                await serving

    if runner == "run":
        db.run(name, step, **options)
    elif runner == "serve":
        stop = threading.Event()
        with ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
            stack.callback(pool.submit(db.serve, name, step, stop=stop, **options).result, LONG)
            stack.callback(stop.set)
            await_end()
    else:
        asyncio.run(main())
    return agent.load()

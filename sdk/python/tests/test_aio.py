# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import contextvars
import inspect
import threading
from typing import Any

import aged
import pytest
from relay import Relay

from hawserdb import (
    Agent,
    AsyncAgent,
    AsyncHawser,
    AsyncTurn,
    Busy,
    Conflict,
    Done,
    Hawser,
    OwnershipLost,
    testing,
)


def run(hawser: testing.Server, main: Any) -> Any:
    """Run main with a client on a loop of its own."""

    async def with_client() -> Any:
        async with AsyncHawser(hawser.url) as client:
            return await asyncio.wait_for(main(client), 120)

    return asyncio.run(with_client())


def test_has_all_methods() -> None:
    for twin, of in ((AsyncAgent, Agent), (AsyncHawser, Hawser)):
        for name, method in inspect.getmembers(of, inspect.isfunction):
            if not name.startswith("_") and name != "call":
                assert hasattr(twin, name), f"{twin.__name__} lacks {name}"
                of_twin = inspect.signature(getattr(twin, name)).parameters.keys()
                assert of_twin == inspect.signature(method).parameters.keys()


def test_the_same_awaited(hawser: testing.Server, agent: Agent) -> None:
    async def main(client: AsyncHawser) -> None:
        mine = client.agent(agent.name)
        assert await mine.load(default={}) == {}
        await mine.save({"step": 1}, labels={"a": "b"})
        assert [v.number async for v in mine.versions()] == [aged.version(1)]
        assert [a.name async for a in client.agents(agent.name)] == [agent.name]
        with pytest.raises(Conflict):
            await client.agent(agent.name).save({})
        others = [client.agent(f"{agent.name}/{n}") for n in range(100)]
        await asyncio.gather(*(other.save(other.name) for other in others))
        assert await asyncio.gather(*(other.load() for other in others)) == [
            other.name for other in others
        ]
        async with client.lock("aio") as held:
            held.check()
            with pytest.raises(Busy):
                async with client.lock("aio", timeout=0):
                    pass
        await mine.delete()

    run(hawser, main)


def test_what_waits_can_be_cancelled(hawser: testing.Server, agent: Agent) -> None:
    async def main(client: AsyncHawser) -> None:
        async with client.agent(agent.name).claim() as own:
            await own.save(1)

            async def claim() -> None:
                async with client.agent(agent.name).claim():
                    pass

            async def work() -> None:
                await client.run(agent.name, lambda _: asyncio.sleep(0), start=0)

            for wait in (claim, work):
                waiter = asyncio.ensure_future(wait())
                while (await asyncio.to_thread(hawser.call, "GET", f"claims/{agent.name}")).json()[
                    "waiting"
                ] == 0:
                    await asyncio.sleep(0.01)
                waiter.cancel()
                with pytest.raises(asyncio.CancelledError):
                    await waiter
            await own.save(2)
        async with client.agent(agent.name).claim(timeout=0):  # the queue is empty
            pass

    run(hawser, main)


def test_a_lost_claim_cancels_the_work(hawser: testing.Server, agent: Agent) -> None:
    async def main(client: AsyncHawser) -> None:
        with Relay(hawser.url) as relay:
            async with AsyncHawser(relay.url) as cut_off:
                with pytest.raises(OwnershipLost):
                    async with cut_off.agent(agent.name).claim(ttl=1) as own:
                        await own.save(1)
                        relay.faults = ["page"] * 10_000
                        await asyncio.sleep(3600)
        await asyncio.sleep(0)  # nothing else is cancelled
        async with client.agent(agent.name).claim() as own:
            await own.save(2)

    run(hawser, main)


@pytest.mark.parametrize("moment", ["before the start", "during the start"])
def test_a_claim_that_is_lost_while_a_step_starts_cancels_the_step(
    hawser: testing.Server, agent: Agent, monkeypatch: pytest.MonkeyPatch, moment: str
) -> None:
    lost = threading.Event()
    create_turn, schedule = AsyncTurn.__init__, asyncio.run_coroutine_threadsafe

    def lose_once(turn: AsyncTurn[int]) -> None:
        if not lost.is_set():
            turn.agent.hold._lose("a test says so")
            lost.set()

    def create_and_lose(turn: AsyncTurn[int], sync: Any) -> None:
        create_turn(turn, sync)
        lose_once(turn)

    def schedule_and_pause(*args: Any) -> Any:
        future = schedule(*args)
        assert lost.wait(60)
        return future

    if moment == "before the start":
        monkeypatch.setattr(AsyncTurn, "__init__", create_and_lose)
    else:
        monkeypatch.setattr(asyncio, "run_coroutine_threadsafe", schedule_and_pause)

    async def step(turn: AsyncTurn[int]) -> None:
        lose_once(turn)
        if not turn.agent.hold.left:
            await asyncio.sleep(3600)
        turn.state += 1
        raise Done

    async def main(client: AsyncHawser) -> None:
        assert await asyncio.wait_for(client.run(agent.name, step, start=0), 60) == 1

    run(hawser, main)


user = contextvars.ContextVar("user", default="")


def test_runs_steps_on_the_loop(hawser: testing.Server, agent: Agent) -> None:
    async def main(client: AsyncHawser) -> None:
        loop = asyncio.get_running_loop()
        calls: list[int] = []
        losses: list[int] = []
        user.set("ann")

        async def call(number: int) -> int:
            await asyncio.sleep(0)
            assert asyncio.get_running_loop() is loop
            calls.append(number)
            return number * number

        async def step(turn: AsyncTurn[list[int]]) -> None:
            assert user.get() == "ann"
            number = len(turn.state)
            turn.state.append(await turn.effect(f"call {number}", call, number, on_unknown="retry"))
            if not losses:
                losses.append(number)
                turn.agent.sync.hold._lose("a test says so")
                await asyncio.sleep(3600)  # the step is cancelled and repeated
            if number == 2:
                await turn.save()
                raise Done

        assert await client.run(agent.name, step, start=[]) == [0, 1, 4]
        assert calls == [0, 1, 2]

    run(hawser, main)


def test_a_cancelled_run_gives_the_agent_back(hawser: testing.Server, agent: Agent) -> None:
    async def main(client: AsyncHawser) -> None:
        begun = asyncio.Event()
        ends = []

        async def step(turn: AsyncTurn[int]) -> None:
            begun.set()
            try:
                await asyncio.sleep(3600)
            finally:
                ends.append(turn.state)

        running: asyncio.Future[int] = asyncio.ensure_future(client.run(agent.name, step, start=7))
        await begun.wait()
        running.cancel()
        with pytest.raises(asyncio.CancelledError):
            await running
        assert ends == [7]
        async with client.agent(agent.name).claim(timeout=0):
            pass

    run(hawser, main)


def test_several_agents_messages_and_watches(hawser: testing.Server, agent: Agent) -> None:
    async def main(client: AsyncHawser) -> None:
        mine, other = client.agent(agent.name), client.agent(agent.name + "/other")
        async with client.watch(agent.name, kinds=["VERSION_SAVED"]) as events:
            await client.save_all({mine: 1, other: {"n": 1}})
            assert {(await anext(events)).name for _ in range(2)} == {mine.name, other.name}
            waiting = asyncio.ensure_future(anext(events))
            await asyncio.sleep(0)
            waiting.cancel()
            with pytest.raises(asyncio.CancelledError):
                await waiting
        async with client.transaction() as t:
            (await t.load(other.name))["n"] += 1
            await t.save(mine.name, 2)
        assert await (await other.fork(other.name + "/fork")).load() == {"n": 2}

        waiter = asyncio.ensure_future(mine.receive())
        await asyncio.sleep(0)
        waiter.cancel()
        with pytest.raises(asyncio.CancelledError):
            await waiter
        await mine.send("hello")

        async def step(turn: AsyncTurn[int]) -> None:
            message = await turn.receive()
            assert message is not None
            turn.send(other.name, message.json() + "!")
            raise Done

        await client.run(mine.name, step, start=0)
        answer = await other.receive()
        assert answer is not None
        assert answer.json() == "hello!"
        assert await mine.receive(timeout=0) is None

    run(hawser, main)


def test_a_wait_that_is_over_leaves_the_queue(hawser: testing.Server) -> None:
    async def main(client: AsyncHawser) -> None:
        with pytest.raises(Busy):
            async with client.lock("left", timeout=0.05):
                pass

    with hawser.lock("left"):
        run(hawser, main)
        assert hawser.call("GET", "locks/left").json()["waiters"] == []

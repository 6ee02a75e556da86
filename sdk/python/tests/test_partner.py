# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Steps whose partners have not started, and saves that fail within a step."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
from typing import Any

import pytest
from wait import until

from hawserdb import Agent, AsyncHawser, AsyncTurn, Done, NotFound, Turn, testing


def payloads(agent: Agent) -> list[Any]:
    return [message.json() for message in agent._inbox(0, 0)]


@pytest.mark.parametrize("how", ["send", "save", "directly", "async"])
def test_a_step_waits_for_an_agent_that_has_not_started(
    hawser: testing.Server, agent: Agent, how: str
) -> None:
    worker, attempts = hawser.agent(agent.name + "/worker"), []

    def step(turn: Turn[Any]) -> object:
        attempts.append(how)
        if how == "directly":
            worker.send("job")
        else:
            turn.send(worker.name, "job")
        if how == "save":
            turn.save()
        return Done

    async def async_step(turn: AsyncTurn[Any]) -> object:
        attempts.append(how)
        turn.send(worker.name, "job")
        await asyncio.wait_for(turn.save(), 0.01)  # the step fails, and its save succeeds later
        return Done

    async def async_once(turn: AsyncTurn[Any]) -> object:
        turn.state += 1
        return await async_step(turn) if turn.state == 1 else Done

    def run() -> Any:
        if how == "async":
            return asyncio.run(AsyncHawser(hawser.url).run(agent.name, async_once, start=0, ttl=6))
        return hawser.run(agent.name, step, start=0, ttl=6)

    def waits_for() -> list[str]:
        return [
            i.get("waits_for")
            for i in hawser.call("GET", "health", query={"prefix": agent.name}).json()["instances"]
        ]

    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(run)
        try:
            until(lambda: running.done() or f"no agent {worker.name}" in waits_for())
        finally:
            worker.save({})
        running.result()
    assert payloads(worker) == ["job"]
    assert how == "directly" or len(attempts) == 1


def test_a_save_that_fails_leaves_the_messages_to_the_next(
    hawser: testing.Server, agent: Agent
) -> None:
    worker = hawser.agent(agent.name + "/worker")
    agent.save({})
    agent.send("order")

    def step(turn: Turn[Any]) -> None:
        turn.receive()
        turn.send(worker.name, "job")
        with pytest.raises(NotFound):
            turn.save()
        worker.save({})
        raise Done

    hawser.run(agent.name, step, start={}, transient=lambda _: False)
    assert (payloads(agent), payloads(worker)) == ([], ["job"])


def test_the_answer_to_a_first_step_waits_while_nobody_runs_the_agent(
    hawser: testing.Server, agent: Agent
) -> None:
    researcher = hawser.agent(agent.name + "/researcher")
    researcher.save({})

    def ask(turn: Turn[Any]) -> None:
        turn.state += 1
        answer = turn.ask(researcher.name, "Why?", timeout=0)
        if answer is None:
            raise LookupError
        raise Done

    def answer(turn: Turn[Any]) -> None:
        question = turn.receive()
        assert question is not None
        turn.answer(question, "Because.")
        raise Done

    with contextlib.suppress(LookupError):
        hawser.run(agent.name, ask, start=0)
    hawser.run(researcher.name, answer, start={})
    assert hawser.run(agent.name, ask, start=0) == 1
    assert payloads(researcher) == []

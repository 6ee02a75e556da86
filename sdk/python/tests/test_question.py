# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import concurrent.futures
import os
import subprocess
import sys
from typing import Any
from urllib.parse import urlsplit

import pytest
from leases import LONG_TTL, end_lease, holders
from wait import until

from hawserdb import Agent, AsyncHawser, Done, NotFound, Turn, dev, testing

pytestmark = pytest.mark.usefixtures("long_leases")

ASKER = """
import sys
from hawserdb import Done, Hawser

def step(turn):
    print("asking", flush=True)
    turn.state["facts"] = [turn.ask(sys.argv[2], "What is a rope?").json() for _ in range(2)]
    raise Done

print(Hawser().run(sys.argv[1], step, start={}, ttl=int(sys.argv[3])))
"""


def answer_one(turn: Turn[Any]) -> None:
    question = turn.receive()
    assert question is not None
    turn.state["answered"] += 1
    turn.answer(question, f"{turn.state['answered']}: {question.json()}")
    if turn.state["answered"] == 2:
        raise Done


def is_empty(agent: Agent) -> bool:
    return agent._inbox(0, 0) == []


def test_a_question_is_asked_once_though_its_process_dies(
    hawser: testing.Server, agent: Agent
) -> None:
    researcher = hawser.agent(agent.name + "/researcher")
    researcher.save({"answered": 0})
    command = [sys.executable, "-c", ASKER, agent.name, researcher.name, str(LONG_TTL)]
    environment = {**os.environ, "HAWSER_URL": hawser.url}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as first:
        until(lambda: not is_empty(researcher))
        with subprocess.Popen(
            command, env=environment, stdout=subprocess.PIPE, text=True
        ) as second:
            [killed] = holders(hawser, agent.name)
            first.kill()
            first.wait()
            end_lease(hawser, killed["lease"])
            assert next(second.stdout or iter(())) == "asking\n"
            assert hawser.run(researcher.name, answer_one, start={}) == {"answered": 2}
            printed = second.communicate(timeout=120)[0]
            assert printed == "{'facts': ['1: What is a rope?', '2: What is a rope?']}\n"
    assert is_empty(agent)
    assert is_empty(researcher)


def test_a_late_answer_is_dropped(hawser: testing.Server, agent: Agent) -> None:
    researcher, other = (
        hawser.agent(agent.name + "/researcher"),
        hawser.agent(agent.name + "/other"),
    )
    researcher.save({"answered": 1})
    other.save(0)

    def step(turn: Turn[Any]) -> None:
        turn.state += 1
        if turn.state == 1:
            assert turn.ask(researcher.name, "Are you there?", timeout=0) is None
            hawser.run(researcher.name, answer_one, start={})
            return
        assert turn.receive(timeout=0) is None
        assert turn.ask(other.name, "Are you there?", timeout=0) is None
        raise Done

    hawser.run(agent.name, step, start=0)
    assert is_empty(agent)


def test_programs_ask(hawser: testing.Server, agent: Agent) -> None:
    """The command line is written in Go, and asks an agent in Python."""
    with pytest.raises(NotFound, match="the agent does not exist"):
        hawser.ask(agent.name, "Is there anybody?")
    agent.save({"answered": 0})
    assert hawser.ask(agent.name, "Is there anybody?", timeout=0) is None
    agent.save({"answered": 0}, consume=agent._inbox(0, 0))
    port = urlsplit(hawser.url).port or 0
    command = [
        dev.binary(),
        "message",
        "ask",
        agent.name,
        "--wait",
        "1m",
        "--endpoints",
        f"127.0.0.1:{port - testing.PORTS}",
    ]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        answers = [
            pool.submit(
                lambda: (
                    subprocess.run(
                        command, input='"from Go"', capture_output=True, text=True, check=True
                    ).stdout
                )
            ),
            pool.submit(
                lambda: getattr(hawser.ask(agent.name, "from Python"), "payload", b"").decode()
            ),
        ]
        until(lambda: len(agent._inbox(0, 0)) == 2)
        hawser.run(agent.name, answer_one, start={})
        assert sorted(a.result().strip('"\n')[3:] for a in answers) == ["from Go", "from Python"]
    with pytest.raises(NotFound, match="done"):
        hawser.ask(agent.name, "Is there anybody?")


def test_an_answer_to_nobody_holds_up_nothing(hawser: testing.Server, agent: Agent) -> None:
    agent.save({"answered": 0})
    for question in ("one", "two"):
        assert hawser.ask(agent.name, question, timeout=0) is None
    assert hawser.run(agent.name, answer_one, start={}) == {"answered": 2}
    assert is_empty(agent)


def test_an_answer_to_nobody_leaves_the_others(hawser: testing.Server, agent: Agent) -> None:
    def answer_both(turn: Turn[Any]) -> None:
        for _ in range(2):
            question = turn.receive()
            assert question is not None
            turn.answer(question, question.json())
        raise Done

    agent.save({})
    assert hawser.ask(agent.name, "from nobody", timeout=0) is None
    with concurrent.futures.ThreadPoolExecutor() as pool:
        answer = pool.submit(hawser.ask, agent.name, "from somebody")
        until(lambda: len(agent._inbox(0, 0)) == 2)
        hawser.run(agent.name, answer_both, start={})
        assert getattr(answer.result(), "payload", b"") == b'"from somebody"'


def test_coroutines_ask(hawser: testing.Server, agent: Agent) -> None:
    async def ask(turn: Any) -> None:
        answers = await asyncio.gather(*(turn.ask(agent.name, n) for n in range(2)))
        turn.state = [answer.json() for answer in answers]
        raise Done

    async def answer(turn: Any) -> None:
        question = await turn.receive()
        turn.answer(question, question.json())
        turn.state += 1
        if turn.state == 3:
            raise Done

    async def run() -> None:
        async with AsyncHawser(hawser.url) as client:
            await client.agent(agent.name).save(0)  # only an existing agent can be asked
            asker = client.run(agent.name + "/asker", ask, start=[])
            found, answer_to_program, _ = await asyncio.gather(
                asker, client.ask(agent.name, 2), client.run(agent.name, answer, start=0)
            )
            assert found == [0, 1]
            assert answer_to_program.json() == 2

    asyncio.run(run())


def test_each_call_asks_its_own_question(hawser: testing.Server, agent: Agent) -> None:
    """Calls that are cancelled, time out or are repeated resume their questions, in order."""
    manager = hawser.agent(agent.name + "/manager")
    manager.save({"answered": 0})
    attempts = []

    async def step(turn: Any) -> None:
        def ask(timeout: float | None) -> Any:
            return asyncio.gather(*(turn.ask(manager.name, "?", timeout=timeout) for _ in range(2)))

        if not attempts:
            calls = [asyncio.create_task(turn.ask(manager.name, "?")) for _ in range(2)]
            await asyncio.to_thread(until, lambda: len(manager._inbox(0, 0)) == 2)
            for call in calls:
                call.cancel()
            await asyncio.wait(calls)
            assert await ask(0) == [None, None]
            assert len(manager._inbox(0, 0)) == 2
            await asyncio.to_thread(hawser.run, manager.name, answer_one, start={})
        attempts.append([answer.json() for answer in await ask(None)])
        raise ConnectionError if len(attempts) == 1 else Done

    async def run() -> None:
        async with AsyncHawser(hawser.url) as client:
            await client.run(agent.name, step, start={})

    asyncio.run(run())
    assert sorted(attempts[0]) == ["1: ?", "2: ?"]
    assert attempts[1] == attempts[0]

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import contextlib
import os
import pathlib
import re
import subprocess
import sys
import types
from typing import Any

import pytest
from agents import Agent, Model, ModelResponse, Runner, SQLiteSession, Usage
from agents.memory import OpenAIResponsesCompactionSession, Session, SessionSettings
from openai.types.responses import ResponseOutputMessage, ResponseOutputText
from outages import check_in_outages
from relay import Relay
from upstream import source

from hawserdb import AsyncHawser, Hawser, testing
from hawserdb.openai import HawserSession

EXAMPLE = pathlib.Path(__file__).parents[2] / "examples/openai_session.py"


def items(*numbers: int) -> list[Any]:
    return [{"role": "user", "content": f"🪢 \n{n}"} for n in numbers]


async def story(session: Session) -> list[Any]:
    """Exercise the documented behavior of Session, one operation after another."""
    told: list[Any] = [await session.get_items(), await session.pop_item()]
    await session.add_items([])
    await session.add_items(items(1, 2))
    await session.add_items(items(3))
    told += [
        await session.get_items(),
        await session.get_items(2),
        await session.get_items(9),
        await session.get_items(0),
    ]
    told += [await session.pop_item(), await session.get_items()]
    await session.clear_session()
    told += [await session.get_items(), await session.pop_item()]
    await session.clear_session()
    await session.add_items(items(4))
    return [*told, await session.get_items()]


def test_keeps_the_contract(hawser: testing.Server) -> None:
    session = HawserSession("user/7 ..", hawser)
    assert isinstance(session, Session)
    assert asyncio.run(story(session)) == [
        [], None, items(1, 2, 3), items(2, 3), items(1, 2, 3),
        [], items(3)[0], items(1, 2), [], None, items(4),
    ]  # fmt: skip
    short = HawserSession("user/7 ..", hawser, session_settings=SessionSettings(limit=0))
    assert asyncio.run(short.get_items()) == []
    assert asyncio.run(short.get_items(1)) == items(4)
    OpenAIResponsesCompactionSession("compacted", session)  # rejects a session with missing methods


def test_loses_nothing_of_two_processes(hawser: testing.Server) -> None:
    """Two sessions add items concurrently while a third pops.

    Each item is either stored or was popped.
    """

    async def run() -> None:
        one, two, three = (HawserSession("shared", hawser) for _ in range(3))

        async def add(session: HawserSession, begin: int) -> None:
            for n in range(begin, 60, 2):
                await session.add_items(items(n))

        async def pop() -> list[Any]:
            return [await three.pop_item() for _ in range(10)]

        popped, *_ = await asyncio.gather(pop(), add(one, 0), add(two, 1))
        found = [item["content"] for item in [*popped, *await one.get_items()] if item]
        assert sorted(found) == sorted(item["content"] for item in items(*range(60)))

    asyncio.run(run())


def test_pops_what_others_have_added(hawser: testing.Server) -> None:
    """A session that was empty when this process saw it last is read again."""

    async def run() -> None:
        one, two = HawserSession("popped", hawser), HawserSession("popped", hawser)
        await one.add_items(items(1))
        assert [await one.pop_item(), await one.pop_item()] == [items(1)[0], None]
        await two.add_items(items(2))
        assert [await one.pop_item(), await one.pop_item()] == [items(2)[0], None]

    asyncio.run(run())


def test_keeps_the_contract_while_leaders_are_killed() -> None:
    check_in_outages(test_keeps_the_contract, test_loses_nothing_of_two_processes)


def test_two_processes_begin_a_session_during_an_outage(hawser: testing.Server) -> None:
    """One process gets no response to its first save; another adds items before the retry."""
    with Relay(hawser.url) as relay, Hawser(relay.url) as client:
        one, two = HawserSession("begun", client), HawserSession("begun", hawser)
        # The first request reads.
        relay.faults = [None, lambda: asyncio.run(two.add_items(items(1)))]
        asyncio.run(one.add_items(items(2)))
        assert asyncio.run(two.get_items()) == items(1, 2)
        assert relay.faults == []
        # So a retry that arrives after a delete leaves the session empty.
        assert relay.requests[1]["Content-Length"] == "0"


def test_takes_only_a_client() -> None:
    for wrong in (AsyncHawser(), "http://127.0.0.1:7480"):
        with pytest.raises(TypeError, match=r"expected a Hawser client, also in async programs"):
            HawserSession("wrong", wrong)  # type: ignore[arg-type]


def test_adds_though_the_run_is_cancelled(hawser: testing.Server) -> None:
    async def run() -> None:
        session = HawserSession("cancelled", hawser)
        task = asyncio.create_task(session.add_items(items(1)))
        await asyncio.sleep(0)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        await session.add_items(items(2))
        assert await session.get_items() == items(1, 2)

    asyncio.run(run())


def test_the_example_remembers(hawser: testing.Server) -> None:
    for count in (1, 2):
        command = [sys.executable, EXAMPLE]
        output = subprocess.run(
            command,
            env={**os.environ, "HAWSER_URL": hawser.url},
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        assert output == f"You have asked {count} times.\n"


def test_passes_the_session_tests_of_the_sdk(hawser: testing.Server) -> None:
    """openai_suite.py lists the tests that are specific to SQLite."""
    files = [
        f"tests/memory/test_session{name}.py" for name in ("", "_limit", "_pending_async_calls")
    ]
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-q",
        "--tb=short",
        "-p",
        "openai_suite",
        "-p",
        "no:cacheprovider",
        *files,
    ]
    environment = {
        **os.environ,
        "HAWSER_URL": hawser.url,
        "PYTHONPATH": os.pathsep.join(str(pathlib.Path(p).resolve()) for p in sys.path),
    }
    done = subprocess.run(
        command,
        cwd=source("openai-agents"),
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    counts = {
        kind: int(count) for count, kind in re.findall(r"(\d+) (\w+)", done.stdout.splitlines()[-1])
    }
    assert counts["passed"] == 111, counts
    assert counts["deselected"] == 28
    assert not counts.keys() & {"skipped", "xfailed"}


@pytest.mark.parametrize(
    "name", ["ends in a space ", "繩" * 200, "half \ud83d"], ids=["space", "long", "half"]
)
def test_takes_any_id_and_any_text(hawser: testing.Server, name: str) -> None:
    odd: list[Any] = [{"role": "user", "content": "cut \ud83d \\\x00", "score": float("inf")}]
    asyncio.run(HawserSession(name, hawser).add_items(items(1) + odd))
    stored = asyncio.run(HawserSession(name, hawser, session_settings={"limit": 1}).get_items())
    assert stored == odd
    assert asyncio.run(HawserSession(name + " ", hawser).get_items()) == []


@pytest.mark.parametrize("limit", [2, 3, 10, None])
def test_compacts_like_sqlite(hawser, limit):
    """A limit must not give the model a tool result without its call, or prevent the compaction."""
    past = [
        {"role": "user", "content": "Book a berth."},
        {"type": "function_call", "call_id": "c1", "name": "book", "arguments": "{}"},
        {"type": "function_call_output", "call_id": "c1", "output": "berth 4"},
        {"role": "assistant", "content": "You have berth 4."},
    ]

    async def turn(inner):
        seen = []

        class Scripted(Model):
            stream_response = None

            async def get_response(self, system_instructions, input, *_, **__):  # noqa: A002
                seen.append(input)
                text = ResponseOutputText(type="output_text", text="Yes.", annotations=[])
                message = ResponseOutputMessage(
                    id="m1", type="message", role="assistant", status="completed", content=[text]
                )
                return ModelResponse([message], Usage(), "r1")

        async def compact(**request):
            seen.append(request["input"])
            return types.SimpleNamespace(
                output=[{"type": "compaction", "encrypted_content": "summary"}]
            )

        await inner.add_items(past)
        client = types.SimpleNamespace(responses=types.SimpleNamespace(compact=compact))
        session = OpenAIResponsesCompactionSession(
            "chat",
            inner,
            client=client,
            compaction_mode="input",
            should_trigger_compaction=lambda _: True,
        )
        await Runner.run(Agent(name="harbour", model=Scripted()), "Is it free?", session=session)
        return seen, await inner.get_items(100)

    with contextlib.closing(SQLiteSession("chat", session_settings={"limit": limit})) as sqlite:
        expected = asyncio.run(turn(sqlite))
    assert expected[1][-1]["type"] == "compaction"
    stored = asyncio.run(
        turn(HawserSession(f"compact-{limit}", hawser, session_settings={"limit": limit}))
    )
    assert stored == expected


def test_a_compaction_keeps_what_another_process_has_added(hawser):
    async def run():
        one, two = HawserSession("raced", hawser), HawserSession("raced", hawser)
        await one.add_items(items(1, 2, 2))
        snapshot = await one._get_compaction_snapshot(2)
        await two.add_items(items(2))
        assert not await snapshot.replace_suffix(0, items(9))
        snapshot = await one._get_compaction_snapshot(
            2, prune_prefix=lambda item: item == items(1)[0]
        )
        assert await snapshot.replace_suffix(0, items(9))
        assert await two.get_items() == items(2, 9)

    asyncio.run(run())

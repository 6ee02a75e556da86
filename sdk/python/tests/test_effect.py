# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Neither an unusual result nor an outage causes a second call of an effect."""

from __future__ import annotations

import asyncio
import concurrent.futures
import decimal
import json
import random
import threading
from collections.abc import Callable, Generator, Iterator
from typing import Any

import pytest
from relay import Relay, impatient
from wait import until

from hawserdb import (
    Agent,
    AsyncHawser,
    AsyncTurn,
    Done,
    EffectFailed,
    EffectResultGone,
    Fenced,
    Hawser,
    HawserError,
    NotDone,
    TooLarge,
    testing,
)
from hawserdb._store import receipt as _receipt


def never() -> None:
    raise AssertionError("a second call")


@pytest.fixture(autouse=True)
def upgraded(hawser: testing.Server) -> None:
    """Wait until the node has raised its feature level, which it does a moment after its start."""

    def takes_long_results() -> bool:
        with pytest.raises(HawserError) as refusal:
            hawser.call("PUT", "effects/nobody", query={"id": "none"}, body=bytes(70_000))
        return not isinstance(refusal.value, TooLarge)

    until(takes_long_results)


@pytest.fixture
def other(hawser: testing.Server, agent: Agent) -> Iterator[Agent]:
    """The agent as another process sees it."""
    with Hawser(hawser.url) as client:
        yield client.agent(agent.name)


def show(agent: Agent, name: str) -> Any:
    return agent._db.call("GET", "effects/" + agent.name, query={"id": name}).json()["effects"][0]


KEPT = {
    "long": "words " * 150_000,
    "decimal": {"price": decimal.Decimal("9.99")},
    "set": {1, 2},
    "bytes": b"\x89PNG",
    "half an emoji": "cut \ud83d",
    "infinity": [float("inf")],
    "number as key": {1: "one"},
    "like a packed one": {"hawser_result": "9.99", "hawser_result_types": [[[], "decimal"]]},
}


@pytest.mark.parametrize("name", KEPT)
def test_results_come_back_in_other_processes(agent: Agent, other: Agent, name: str) -> None:
    agent.save(0)
    assert agent.effect(name, lambda: KEPT[name]) == KEPT[name]
    assert other.effect(name, never, on_unknown="retry") == KEPT[name]
    json.loads(show(agent, name)["result"])  # released clients read JSON


def cycle() -> list[Any]:
    items: list[Any] = []
    items.append(items)
    return items


@pytest.mark.parametrize("make", [cycle, threading.Lock])
def test_a_result_that_cannot_be_kept_is_returned_and_never_paid_again(
    agent: Agent, other: Agent, make: Callable[[], Any]
) -> None:
    agent.save(0)
    result = make()
    for call in (lambda: result, never):
        found = agent.effect("pay", call, on_unknown="retry")
        assert found is result or found == result
    with pytest.raises(EffectResultGone, match="hawser effect resolve"):
        other.effect("pay", never, on_unknown="retry")
    assert show(agent, "pay")["result_gone"]


def test_a_result_of_16_mib_is_kept(agent: Agent, other: Agent) -> None:
    agent.save(0)
    result = random.Random(1).randbytes(8 << 20).hex()[2:]  # two quotes complete 16 MiB
    found = [agent.effect("read", lambda: result), other.effect("read", never)]
    assert [text == result for text in found] == [True, True]


def test_a_larger_result_fails_at_once_and_is_never_paid_again(agent: Agent, other: Agent) -> None:
    agent.save(0)
    with pytest.raises(EffectResultGone, match="has 16777217 bytes") as raised:
        agent.effect("read", lambda: "x" * ((16 << 20) - 1), on_unknown="retry")
    assert raised.errisinstance(TooLarge)
    for handle in (agent, other):
        with pytest.raises(EffectResultGone):
            handle.effect("read", never, on_unknown="retry")


def test_any_reason_of_a_call_that_did_not_happen_is_recorded(agent: Agent, other: Agent) -> None:
    def refuse() -> None:
        raise NotDone("no\nmoney \ud83d" + "é" * 500)

    agent.save(0)
    with pytest.raises(NotDone):
        agent.effect("pay", refuse)
    with pytest.raises(EffectFailed, match="no money"):
        other.effect("pay", never, on_unknown="retry")


def test_a_receipt_outlasts_an_outage_and_the_claim(
    hawser: testing.Server, agent: Agent, caplog: pytest.LogCaptureFixture
) -> None:
    with (
        Relay(hawser.url) as relay,
        Hawser(relay.url) as client,
        client.agent(agent.name).claim() as own,
    ):

        def pay() -> str:
            own.hold.release()
            client._transport._timeout = 0.2
            relay.faults = ["page"] * 10_000
            return "receipt"

        with concurrent.futures.ThreadPoolExecutor() as pool:
            paying = pool.submit(own.effect, "pay", pay)
            until(lambda: paying.done() or "is not recorded yet" in caplog.text)
            client._transport._timeout, relay.faults = 30, []
            assert paying.result() == "receipt"
    assert show(agent, "pay")["result"] == '"receipt"'


def test_a_receipt_that_came_too_late_is_recorded_under_the_next_claim(
    agent: Agent, other: Agent
) -> None:
    with agent.claim() as own:

        def pay() -> str:
            own.hold.release()
            with other.claim():
                return "receipt"

        with pytest.raises(Fenced):
            own.effect("pay", pay)
    assert show(agent, "pay")["state"] == "open"
    with agent.claim() as own:
        assert own.effect("pay", never, on_unknown="retry") == "receipt"


def test_a_beginning_whose_answer_was_lost_asks_nobody(
    hawser: testing.Server, agent: Agent
) -> None:
    agent.save(0)
    with Relay(hawser.url) as relay, Hawser(relay.url) as client:
        relay.faults = ["lose"] * 10_000
        with impatient(client), pytest.raises(HawserError):
            client.agent(agent.name).effect("pay", never)
        relay.heal(lost=1)
        result = client.agent(agent.name).effect("pay", lambda: "receipt", on_unknown="ask")
        assert result == "receipt"


def test_calls_of_one_client_wait_for_each_other(agent: Agent) -> None:
    agent.save(0)
    calls: list[int] = []
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        results = list(
            pool.map(
                lambda n: agent.effect("pay", lambda: calls.append(n) or n, on_unknown="retry"),
                range(8),
            )
        )  # type: ignore[func-returns-value]
    assert results == calls * 8


def test_receipts_are_bounded_and_those_of_payments_go_last(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(_receipt, "MAX_RECEIPTS", 2)
    receipts = _receipt.Receipts()
    for name, stage in (("paid", 3), ("old", 1), ("new", 1)):
        with receipts.use("a", name) as receipt:
            receipt.stage = _receipt.Stage(stage)
    assert [name for _, name in receipts._kept] == ["paid", "new"]


def test_a_coroutine_ends_its_call_after_the_claim_is_lost(
    hawser: testing.Server, agent: Agent
) -> None:
    calls: list[str] = []

    async def main() -> Any:
        again = asyncio.Event()

        async def step(turn: AsyncTurn[list[str]]) -> None:
            async def pay() -> str:
                calls.append("pay")
                turn.agent.sync.hold._lose("a test says so")
                await again.wait()  # the step is cancelled and begun again meanwhile
                return "receipt"

            if calls:
                again.set()
            turn.state.append(await turn.effect("pay", pay, on_unknown="ask"))
            raise Done

        async with AsyncHawser(hawser.url) as client:
            return await client.run(agent.name, step, start=[])

    assert asyncio.run(main()) == ["receipt"]
    assert calls == ["pay"]


def test_a_cancelled_coroutine_that_returns_anyway_is_recorded(
    hawser: testing.Server, agent: Agent
) -> None:
    async def main() -> None:
        paying = asyncio.Event()

        async def pay() -> str:
            paying.set()
            with pytest.raises(asyncio.CancelledError):
                await asyncio.sleep(3600)
            return "receipt"

        async with AsyncHawser(hawser.url) as client:
            task = asyncio.create_task(client.agent(agent.name).effect("pay", pay))
            await paying.wait()
            task.cancel()
            with pytest.raises(asyncio.CancelledError):
                await task

    agent.save(0)
    asyncio.run(main())
    assert agent.effect("pay", never) == "receipt"


def test_a_stream_is_returned_once(agent: Agent) -> None:
    agent.save(0)
    assert list(agent.effect("ask", lambda: (word for word in ("a", "rope")))) == ["a", "rope"]
    with pytest.raises(EffectResultGone):
        agent.effect("ask", never, on_unknown="retry")


def test_a_call_that_nobody_awaits_is_not_recorded_as_done(agent: Agent) -> None:
    async def pay() -> str:
        return "receipt"

    agent.save(0)
    with pytest.raises(TypeError, match="never awaited"):
        _ = agent.effect("pay", lambda: pay())
    assert show(agent, "pay")["state"] == "open"


def test_any_awaitable_is_awaited(hawser: testing.Server, agent: Agent) -> None:
    class Request:
        """A request that is sent when it is awaited, as in aiohttp."""

        def __await__(self) -> Generator[Any, None, str]:
            return asyncio.sleep(0, "receipt").__await__()

    async def main() -> Any:
        async with AsyncHawser(hawser.url) as client:
            return await client.agent(agent.name).effect("pay", Request)

    agent.save(0)
    assert asyncio.run(main()) == "receipt"
    assert agent.effect("pay", never) == "receipt"


def test_a_result_that_is_not_json_can_be_read(
    agent: Agent, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The console, the command line and Go programs can record any bytes."""
    agent.save({})
    for data, expected in [
        (b"paid by phone", "paid by phone"),
        (b"\xff\x00", b"\xff\x00"),
        (b"", None),
    ]:
        monkeypatch.setattr("hawserdb._codec.result.encode_as", lambda *_, data=data: data)
        agent.effect(repr(data), lambda: "replaced")
        assert agent.effect(repr(data), never) == expected


def test_a_program_resolves_effects(agent: Agent) -> None:
    agent.save({})
    for state in ("done", "retry", "failed"):
        with pytest.raises(ZeroDivisionError):
            agent.effect(state, lambda: 1 / 0)
        agent.resolve_effect(
            state,
            state,
            reason="asked the bank",
            result=decimal.Decimal("9.90") if state == "done" else None,
        )
    assert agent.effect("done", never) == decimal.Decimal("9.90")
    assert agent.effect("retry", lambda: "called") == "called"
    with pytest.raises(EffectFailed, match="asked the bank"):
        agent.effect("failed", never)


def test_a_resolution_concerns_one_attempt(agent: Agent, monkeypatch: pytest.MonkeyPatch) -> None:
    def attempt() -> None:
        with pytest.raises(ZeroDivisionError):
            agent.effect("pay", lambda: 1 / 0, on_unknown="retry")

    def call_late(method: str, path: str, **options: Any) -> Any:
        if path.startswith("resolve/"):
            attempt()
        return call(method, path, **options)

    call = agent._db.call
    agent.save({})
    attempt()
    with monkeypatch.context() as patch:
        patch.setattr(agent._db, "call", call_late)
        with pytest.raises(HawserError, match="is for attempt 1"):
            agent.resolve_effect("pay", "done", reason="asked the bank")
    with pytest.raises(HawserError, match="is for attempt 1"):
        agent.resolve_effect("pay", "done", reason="asked the bank", attempt=1)
    agent.resolve_effect("pay", "done", reason="asked the bank", result="receipt", attempt=2)
    assert agent.effect("pay", never) == "receipt"

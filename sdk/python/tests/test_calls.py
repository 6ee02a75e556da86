# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Calls that survive failures of their targets."""

from __future__ import annotations

import asyncio
import errno
import http.client
import ssl
import threading
import types
from typing import Any

import pytest
from http_errors import http_error

from hawserdb import Agent, CallFailed, CallPolicy, Done, Invalid, NotDone, testing
from hawserdb._base.transient import is_transient, retry_after
from hawserdb._tasks import calls


def like(name: str, cause: BaseException | None = None, **fields: Any) -> Exception:
    """Return an error that imitates a library's error.

    tests/frameworks/test_busy.py tests the real ones.
    """
    error = type(name, (Exception,), fields)()
    error.__cause__ = cause
    return error


class Clock:
    """Time that passes only while a call sleeps."""

    def __init__(self) -> None:
        self.now, self.slept = 0.0, []

    def monotonic(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.now += seconds
        self.slept.append(seconds)


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    monkeypatch.setattr(calls, "time", found := Clock())
    return found


def scripted(policy: CallPolicy, *outcomes: Any) -> tuple[Any, list[Any]]:
    """Return a function under the policy with these outcomes, and the list of remaining ones."""
    left = list(outcomes)

    def call() -> Any:
        if isinstance(outcome := left.pop(0), Exception):
            raise outcome
        return outcome

    return policy(call), left


@pytest.mark.parametrize(
    ("error", "passes"),
    [
        (http_error(503), True),
        (http_error(404), False),
        (like("OverloadedError", status_code=529), True),
        (
            like("APIStatusError", status_code=200, body={"error": {"type": "overloaded_error"}}),
            True,
        ),
        (like("ClientResponseError", status=429), True),
        (like("ClientError", response={"Error": {"Code": "ThrottlingException"}}), True),
        (like("ClientError", response={"ResponseMetadata": {"HTTPStatusCode": 503}}), True),
        (like("RpcError", code=lambda _: types.SimpleNamespace(name="UNAVAILABLE")), True),
        (like("RpcError", code=lambda _: types.SimpleNamespace(name="NOT_FOUND")), False),
        (like("APIConnectionError"), True),
        (like("APIConnectionError", ssl.SSLCertVerificationError()), False),
        (like("Group", exceptions=(http_error(503), TimeoutError())), True),
        (like("Group", exceptions=(http_error(503), KeyError())), False),
        (like("Mine", http_error(503), transient=False), False),
        (like("Mine", transient=True), True),
        (like("Broken", response=property(lambda _: 1 / 0)), False),
        (TimeoutError(), True),
        (http.client.IncompleteRead(b""), True),
        (OSError(errno.EHOSTUNREACH, "no route"), True),
        (RuntimeError("the model said HTTP 503"), True),
        (RuntimeError("search: 429 Too Many Requests"), True),
        (RuntimeError("order 503 is wrong"), False),
    ],
)
def test_tells_what_passes(error: Exception, passes: bool) -> None:
    assert is_transient(error) == passes


def test_repeats_only_what_may_happen_twice(clock: Clock) -> None:
    call, left = scripted(
        CallPolicy("bank"), http_error(429, "17"), http_error(429, "86400"), http_error(503), "paid"
    )
    with pytest.raises(CallFailed, match=r"'bank'.*503") as failed:
        call()
    assert (failed.value.attempts, left, clock.slept) == (3, ["paid"], [17, 60])
    busy = types.SimpleNamespace(status_code=503, raise_for_status=print)
    call, _ = scripted(
        CallPolicy("model", idempotent=True), http_error(503), RuntimeError(), busy, "rope"
    )
    assert call() == "rope"


@pytest.mark.parametrize(
    "error", [http_error(401), NotDone(), TypeError(), Done(), like("Mine", transient=False)]
)
def test_permanent_errors_come_as_they_are(clock: Clock, error: Exception) -> None:
    call, _ = scripted(CallPolicy("model", idempotent=True), *[error] * 6)
    for _ in range(6):  # these errors do not open the breaker
        with pytest.raises(type(error)):
            call()
    assert not clock.slept


def test_the_breaker_opens_and_one_attempt_decides(clock: Clock) -> None:
    call, left = scripted(
        CallPolicy("model", idempotent=True),
        *[http_error(503)] * 6,
        "rope",
        http_error(503),
        "knot",
    )
    for wait, attempts in ((0, 5), (2, 0), (1.1, 1)):
        clock.now += wait
        with pytest.raises(CallFailed) as failed:
            call()
        assert failed.value.attempts == attempts
    clock.now += 3.1
    assert [call(), call(), left] == ["rope", "knot", []]


def test_keeps_to_a_rate(clock: Clock) -> None:
    call = CallPolicy("model", per_second=2)(clock.monotonic)
    assert [call() for _ in range(3)] == [0, 0.5, 1]


def test_leaves_a_function_that_hangs_behind(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(calls, "MAX_ABANDONED", 2)
    thaw = threading.Event()
    with pytest.raises(
        CallFailed, match=r"no response within.*too many calls are hanging"
    ) as failed:
        CallPolicy("model", idempotent=True, timeout=0.01, pause=0, concurrent=1)(thaw.wait)()
    thaw.set()
    assert failed.value.attempts == 2
    assert CallPolicy("db", timeout=None)(threading.current_thread)() is threading.current_thread()


def test_coroutines_keep_to_the_limits_and_are_cancelled() -> None:
    running, most = set(), []

    async def ask(number: int, seconds: float) -> int:
        running.add(number)
        most.append(len(running))
        try:
            return await asyncio.sleep(seconds, number)
        finally:
            running.remove(number)

    async def main() -> None:
        limited = CallPolicy("model", concurrent=2, timeout=None)(ask)
        assert await asyncio.gather(*(limited(n, 0.01) for n in range(6))) == list(range(6))
        assert max(most) == 2
        with pytest.raises(CallFailed, match="no response"):
            await CallPolicy("model", timeout=0.01)(ask)(0, 600)
        for number in (1, 2):  # a cancelled call releases its slot
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(limited(number, 600), 0.01)
        assert await limited(7, 0.01) == 7
        assert not running

    asyncio.run(main())


def test_an_agent_waits_for_any_trouble_of_a_target(hawser: testing.Server, agent: Agent) -> None:
    call, left = scripted(CallPolicy("tool"), RuntimeError("it is tired"), ValueError(), Done)
    hawser.run(agent.name, lambda _: call(), start={})
    assert not left


def test_a_call_with_a_timeout_is_no_hang(hawser: testing.Server, agent: Agent) -> None:
    def step(turn: Any) -> None:
        turn.state = [
            CallPolicy("model", timeout=t)(lambda: bool(turn.agent.hold._hang_detector.silence))()
            for t in (600, None)
        ]
        raise Done

    assert hawser.run(agent.name, step, start=[]) == [False, True]


def test_mistakes_are_named() -> None:
    with pytest.raises(TypeError, match="requires a target name"):
        CallPolicy(print)
    with pytest.raises(Invalid, match="attempts"):
        CallPolicy("model", attempts=0)
    with pytest.raises(TypeError, match="async def"):
        CallPolicy("model")(lambda: asyncio.sleep(0))()
    with pytest.raises(TypeError, match="generator"):
        CallPolicy("model")(lambda: (yield))


def test_retry_after_searches_causes_and_never_raises() -> None:
    wrapped = like("Mine", like("Group", exceptions=(KeyError(), http_error(429, "1.5"))))
    pushback = like("RpcError", trailing_metadata=lambda _: [("grpc-retry-pushback-ms", "250")])
    aws = like("ClientError", response={"ResponseMetadata": {"HTTPHeaders": {"retry-after": "4"}}})
    assert [retry_after(error) for error in (wrapped, pushback, aws)] == [1.5, 0.25, 4]
    broken = like("Broken", headers=property(lambda _: 1 / 0), response=7, __str__=lambda _: 1 / 0)
    broken.__cause__ = broken
    for error in (
        broken,
        KeyError(),
        http_error(429, "Fri, 31 Dec 99999999999999999999 23:59:59 GMT"),
    ):
        assert retry_after(error) == 0

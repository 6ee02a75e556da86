# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Ordinary code around the calls of generated steps. All of it works in a plain asyncio program."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import multiprocessing
import random
import sqlite3
import subprocess as subprocesses
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from typing import Any

from hawserdb import durable
from model.clients import POOL, send
from model.runs.probe import Declined, Probe

BLOCK = 2.0  # seconds for which the host "blocking" blocks its loop
# Seconds for which a database stays in use after its call, so that other steps can begin to block.
LINGER = 0.3
# The host "slices" blocks its loop this long and this often, and yields in between.
SLICE, SLICES = 0.6, 8
BLOCKERS, MAX_BLOCK = ["blocking", "slices"], SLICE * SLICES
MAX_LATE_SLICES = 4  # asyncio wakes a sleeper within three iterations of its loop

operation: contextvars.ContextVar[tuple[Probe, str]] = contextvars.ContextVar("operation")
"""The probe and the id of a step whose calls must be equal.

The probe differs in each execution, so it is no argument either.
"""

_numbers = 0  # the last number that a coroutine has taken
_slices: list[float] = []  # the start of each slice


def _outcome(response: dict[str, Any]) -> str:
    if response["failure"]:
        raise {"final": Declined, "transient": ConnectionResetError}[response["failure"]](
            response["receipt"]
        )
    return response["receipt"]


@contextlib.contextmanager
def _guard(at: Probe, op: str) -> Iterator[None]:
    """Report an error that the world has not asked for."""
    try:
        yield
    except Declined, ConnectionError:
        raise
    except Exception as error:
        send(at.message("broken", op, check="host-error", text=repr(error)))
        raise


def _take_number(at: Probe, op: str, seconds: float = 0) -> None:
    """Read and raise a counter with no await in between.

    Report to the world if another coroutine has done the same meanwhile.
    """
    global _numbers
    number = _numbers + 1
    if seconds:
        time.sleep(seconds)
    last, _numbers = _numbers, number
    if last != number - 1:
        send(
            at.message(
                "broken",
                op,
                check="interleaved",
                text=f"another coroutine has taken number {number} too",
            )
        )


def call(at: Probe, op: str, stream: bool = False) -> str:
    """Call the world on the caller's thread."""
    write = getattr(at.run, "sync", at.run).stream if stream else lambda _: None
    write(f"{op} begins")
    write(receipt := _outcome(send(at.message("call", op))))
    return receipt


def call_after_subprocess(at: Probe, op: str, stream: bool = False) -> str:
    with _guard(at, op):
        echo = subprocesses.run(["echo", op], capture_output=True, check=True)
        assert echo.stdout == f"{op}\n".encode()
    return call(at, op, stream)


async def _streaming(
    at: Probe, op: str, stream: bool, response: Callable[[], Awaitable[Any]]
) -> str:
    if stream:
        await at.run.stream(f"{op} begins")
    with _guard(at, op):
        receipt = _outcome(await response())
    _take_number(at, op)
    if stream:
        await at.run.stream(receipt)
    return receipt


def host(function: Callable[[Probe, str], Awaitable[Any]]) -> Callable[..., Awaitable[str]]:
    """Turn a coroutine function that returns the world's response into the body of a step."""
    return lambda at, op, stream=False: _streaming(
        at, op, stream, functools.partial(function, at, op)
    )


def _request(at: Probe, op: str) -> Coroutine[Any, Any, Any]:
    return POOL.send(at.message("call", op))


client = host(_request)


@host
async def sqlite(at: Probe, op: str) -> Any:
    with contextlib.closing(sqlite3.connect(":memory:")) as database:
        response = await _request(at, op)
        await asyncio.sleep(LINGER)
        database.execute("select 1")
    return response


@host
async def sqlalchemy(at: Probe, op: str) -> Any:
    from sqlalchemy import event, text
    from sqlalchemy.ext.asyncio import create_async_engine

    engine, responses = create_async_engine("sqlite+aiosqlite://"), []

    def world() -> None:  # runs inside the query, on the driver's thread
        responses.append(send(at.message("call", op)))
        time.sleep(LINGER)

    event.listen(
        engine.sync_engine,
        "connect",
        lambda connection, _: connection.create_function("world", 0, world),
    )
    async with engine.connect() as database:
        await database.execute(text("select world()"))
    await engine.dispose()
    return responses[0]


@host
async def heartbeat(at: Probe, op: str) -> Any:
    """Wake up every second during the call, and count the slices by which each timer is late."""

    async def beat() -> None:
        while True:
            deadline = time.monotonic() + 1
            try:
                await asyncio.sleep(1)
            finally:
                if (late := sum(start > deadline for start in _slices)) > MAX_LATE_SLICES:
                    send(
                        at.message(
                            "broken",
                            op,
                            check="late-timer",
                            text=f"a timer was not served in {late} turns of the loop",
                        )
                    )

    task = asyncio.ensure_future(beat())
    try:
        return await _request(at, op)
    finally:
        task.cancel()


@host
async def subprocess(at: Probe, op: str) -> Any:
    tool = await asyncio.create_subprocess_exec("echo", op, stdout=subprocesses.PIPE)
    assert (await tool.communicate())[0] == f"{op}\n".encode()
    return await _request(at, op)


@host
async def blocking(at: Probe, op: str) -> Any:
    response = await _request(at, op)
    _take_number(at, op, BLOCK)
    return response


@host
async def slices(at: Probe, op: str) -> Any:
    response = await _request(at, op)
    async with _one_slicer():
        for _ in range(SLICES):
            _slices.append(time.monotonic())
            time.sleep(SLICE)
            await asyncio.sleep(0)
    return response


@functools.cache
def _one_slicer() -> asyncio.Lock:
    """Return the lock that makes each turn of the loop contain at most one slice."""
    return asyncio.Lock()


async def connect(at: Probe, op: str) -> None:
    """Wait for the world outside of any step, as a task does that opens a connection."""
    await POOL.send(at.message("connect", op))


@durable.step
def square(number: int) -> int:
    return number * number


def map_in_forks() -> list[int]:
    with concurrent.futures.ProcessPoolExecutor(2, multiprocessing.get_context("fork")) as pool:
        return list(pool.map(square, range(4)))


def sleep_randomly() -> None:
    time.sleep(random.random() / 100)


async def yield_randomly() -> None:
    for _ in range(random.randrange(5)):
        await asyncio.sleep(0)


def run(function: Callable[[], None]) -> None:
    function()


async def first(*functions: Callable[[], Coroutine[Any, Any, None]]) -> str:
    """Run coroutine functions until one has ended, cancel the others, and return its name."""
    ended: list[str] = []

    async def compete(function: Callable[[], Coroutine[Any, Any, None]]) -> None:
        await function()
        ended.append(function.__name__)

    tasks = [asyncio.ensure_future(compete(function)) for function in functions]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
    for task in done:
        task.result()
    return ended[0]


def coroutines(function: Callable[[str], Any], items: list[str]) -> list[Any]:
    """Return a coroutine for each item, in order.

    They are allocated in a random order, as on a heap that is in use.
    """
    made = {item: function(item) for item in random.sample(items, len(items))}
    return [made[item] for item in items]

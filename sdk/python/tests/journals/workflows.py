# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The workflows of a recording of durable runs, and the world that their steps call.

The recorder copies this file into the recording, and appends the generated workflows. A recording
is always replayed with its own copy. A run must have one outcome and one set of calls, wherever it
is cut and however slow the machine is.
"""

from __future__ import annotations

import asyncio
import collections
import concurrent.futures
import dataclasses
import datetime
import decimal
import enum
import fractions
import pathlib
import re
import threading
import uuid
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from hawserdb import NotDone, durable

UTC = datetime.timezone.utc
RECORDED_AT = datetime.datetime.fromtimestamp(0, UTC)  # the recorder sets the time
PERIOD_BEGINS = RECORDED_AT + datetime.timedelta(seconds=15)
# A run leaves its worker for a sleep of over a minute.
SLEEP_ENDS = RECORDED_AT + datetime.timedelta(seconds=80)
NEVER = datetime.datetime(9000, 1, 1, tzinfo=UTC)
RECEIPT = re.compile(r"<[\w.]+#\d+>")


@dataclasses.dataclass(frozen=True)
class Plan:
    """A run, and what a person does to it.

    The first workflow is the run's own, and the others are those of its children.
    """

    workflows: Sequence[Any]
    args: Sequence[Any] = ()
    keywords: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    messages: Sequence[Any] = ()
    sends_early: bool = False  # the messages are sent before a worker has the run
    retries: int = 0  # how often the person retries the failed run
    cancels_at_hang: bool = False  # the person cancels the run while a call hangs
    streams: bool = False
    series_run: str = ""  # the id of the run, if a series starts it
    needs_python: tuple[int, int] = (3, 10)


class World:
    """The services that one run calls.

    Each call gets a receipt, which the step's result or error contains.
    """

    def __init__(self, earlier: Sequence[str] = (), *, has_crashes: bool = False) -> None:
        self.lock = threading.Lock()
        self.counts = collections.Counter(receipt[1:].partition("#")[0] for receipt in earlier)
        self.calls: dict[str, Any] = {}  # the arguments of each call, by receipt
        # For each call that has hung, the receipt of the call that follows it.
        self.hangs: set[str] = set()
        self.has_crashes, self.crashed = has_crashes, set[str]()


PLANS: dict[str, Plan] = {}
# By plan; the name of a call begins with the name of its plan and a dot.
WORLDS: dict[str, World] = {}


def world_of(name: str) -> World:
    return WORLDS[name.partition(".")[0]]


def plan(*children: Any, **options: Any) -> Callable[[Any], Any]:
    def register(workflow: Any) -> Any:
        PLANS[workflow.name] = Plan([workflow, *children], **options)
        return workflow

    return register


def answer_to(question: str, choices: Sequence[Any]) -> Any:
    """Return the answer to a question that begins with "Approve"."""
    return (
        choices[-1] if choices else VALUES["order"] if "order" in question else f"yes to {question}"
    )


def describe(value: Any) -> Any:
    """Return a value and its types as JSON, which is equal in all versions of Python."""
    kind = type(value).__name__
    if type(value) in (str, int, bool, type(None)):
        return value
    if isinstance(value, enum.Enum):
        return {kind: value.name}
    if dataclasses.is_dataclass(value):
        return {kind: describe(vars(value))}
    if isinstance(value, Mapping):
        return {kind: [[describe(key), describe(item)] for key, item in value.items()]}
    if isinstance(value, (set, frozenset)):
        return {kind: sorted(map(describe, value), key=str)}
    if isinstance(value, (list, tuple, collections.deque)):
        return [*map(describe, value)] if kind == "list" else {kind: [*map(describe, value)]}
    return {kind: ascii(value) if isinstance(value, (bytes, bytearray)) else str(value)}


class Colour(enum.Enum):
    RED = 1
    GREEN = 2


class Point(NamedTuple):
    x: int
    y: float


class Sku(str):
    __slots__ = ()


@dataclasses.dataclass
class Order:
    number: int
    price: decimal.Decimal
    colour: Colour
    corners: tuple[Point, ...] = ()


VALUES: dict[str, Any] = {
    "order": Order(17, decimal.Decimal("9.90"), Colour.GREEN, (Point(1, 2.5),)),
    "numbers": [
        2**70,
        -0.0,
        float("inf"),
        1.5,
        2j,
        fractions.Fraction(1, 3),
        decimal.Decimal("1E+3"),
        range(1, 9, 2),
    ],
    "times": [
        datetime.datetime(2026, 3, 1, 12, tzinfo=UTC),
        datetime.date(2026, 1, 2),
        datetime.time(7),
        datetime.timedelta(1, 2),
    ],
    "bytes": [b"\x00\xff", bytearray(b"ab"), uuid.UUID(int=7), pathlib.PurePosixPath("/a/b")],
    "sets": [{1, 2, 3}, frozenset({"a", "b"}), {(1, 2)}, collections.deque([1, 2], 5)],
    "dicts": [
        {1: "a", (2, 3): "b"},
        collections.Counter("aab"),
        collections.OrderedDict(b=1, a=2),
        collections.defaultdict(list),
    ],
    "texts": ['ä😀\n"\\', "", None, True, Sku("rope-7"), Colour.RED, Point(0, 0.5)],
}


class Crash(BaseException):
    """Leaves a run in the same state as the death of its process."""


class Declined(Exception):
    def __init__(self, receipt: str, amount: decimal.Decimal) -> None:
        super().__init__(receipt)
        self.amount = amount


def work(name: str, *args: Any, **keywords: Any) -> str:
    world = world_of(name)
    with world.lock:
        world.counts[name] += 1
        receipt = f"<{name}#{world.counts[name]}>"
        world.calls[receipt] = describe([*args, *sorted(keywords.items())])
    return receipt


async def work_async(name: str, *args: Any, **keywords: Any) -> str:
    await asyncio.sleep(0)
    return work(name, *args, **keywords)


def fail(name: str, times: int, kind: str = "ValueError") -> str:
    """Fail in the first calls."""
    receipt = work(name)
    if world_of(name).counts[name] > times:
        return receipt
    if kind == "Declined":
        raise Declined(receipt, decimal.Decimal("2.50")) from KeyError("card")
    raise {"ValueError": ValueError, "ConnectionError": ConnectionError, "NotDone": NotDone}[kind](
        receipt
    )


async def fail_async(name: str, times: int, kind: str = "ValueError") -> str:
    return fail(name, times, kind)


def crash(name: str) -> str:
    """Crash once while the run is recorded, and never in a replay."""
    world = world_of(name)
    if world.has_crashes and name not in world.crashed:
        world.crashed.add(name)
        raise Crash
    return work(name)


async def hang(following: str) -> None:
    """Wait until the call is cancelled.

    It must not be repeated once the call that follows it is recorded.
    """
    world_of(following).hangs.add(f"<{following}#1>")
    await asyncio.Event().wait()


async def work_after(gate: asyncio.Event, name: str) -> str:
    await gate.wait()
    return work(name)


def typed(name: str, kind: str) -> Any:
    return {"receipt": work(name), "value": VALUES[kind]}


def speak(run: durable.Run, name: str, failures: int = 0) -> str:
    run.stream("Hello, ")
    run.stream({"to": name})
    return fail(name, failures)


async def speak_async(run: durable.AsyncRun, name: str, failures: int = 0) -> str:
    await run.stream("Hello, ")
    await run.stream({"to": name})
    return fail(name, failures)


@durable.step
def search(name: str, topic: Any = None, *, limit: int = 5) -> str:
    return work(name, topic, limit=limit)


@durable.step
async def search_async(name: str, topic: Any = None, *, limit: int = 5) -> str:
    return await work_async(name, topic, limit=limit)


@durable.step(name="look up", retries=2, pause=0.001)
def look_up(name: str, failures: int) -> str:
    return fail(name, failures)


@durable.step(name="look up later", retries=2, pause=0.001, timeout=3600)
async def look_up_async(name: str, failures: int) -> str:
    return fail(name, failures)


# The key of every step with once contains "charge".
@durable.step(once=True)
def charge(name: str, order: Order) -> str:
    return work(name, order)


@durable.step(once=True)
async def charge_async(name: str, order: Order) -> str:
    return work(name, order)


@durable.step
def summarize(name: str) -> list[str]:
    return [search(f"{name}1"), search(f"{name}2"), work(name)]


@durable.step
async def summarize_async(name: str) -> list[str]:
    return [*await asyncio.gather(search_async(f"{name}1"), search_async(f"{name}2")), work(name)]


class Shop:
    def __init__(self, name: str) -> None:
        self.name = name

    @durable.step
    def quote(self, item: str) -> str:
        return work(self.name, item)

    @durable.step
    async def quote_async(self, item: str) -> str:
        return work(self.name, item)


def fetcher(name: str) -> Callable[[str], str]:
    @durable.step
    def fetch(page: str) -> str:
        return work(name, page)

    return fetch


def fetcher_async(name: str) -> Callable[[str], Any]:
    @durable.step
    async def fetch(page: str) -> str:
        return work(name, page)

    return fetch


@durable.workflow
def child(run: durable.Run, name: str, value: Any = None, *, failures: int = 0) -> Any:
    return [run.step("work", fail, name, failures), value]


@durable.workflow(name="named child")
async def named_child(run: durable.AsyncRun, name: str) -> Any:
    return await run.step("charge", work_async, name, once=True)


@durable.workflow(limit=durable.Limit(1, key=lambda name: name.partition(".")[0]))
def limited_child(run: durable.Run, name: str) -> Any:
    return search(name)


@durable.workflow
def asking_child(run: durable.Run, name: str, question: str) -> Any:
    run.on_cancel("undo", work, f"{name}.undo")
    return run.ask(question)


@durable.workflow
def middle_child(run: durable.Run, name: str) -> Any:
    return [run.call(child, name)]


@durable.workflow
def idle_child(run: durable.Run) -> Any:
    return run.receive()


@plan()
@durable.workflow
def long_sleep(run: durable.Run) -> Any:
    before = search("long_sleep.a")
    run.sleep(SLEEP_ENDS)
    return [before, search("long_sleep.b", before)]


@plan()
@durable.workflow
async def long_sleep_in_a_branch(run: durable.AsyncRun) -> Any:
    async def remind() -> str:
        await run.sleep(SLEEP_ENDS, key="reminder")
        return await search_async("long_sleep_in_a_branch.a")

    return await asyncio.gather(remind(), search_async("long_sleep_in_a_branch.b"))


@plan()
@durable.workflow
def long_question(run: durable.Run) -> Any:
    return search(
        "long_question.a", run.ask("Nobody answers", timeout=SLEEP_ENDS, default=VALUES["order"])
    )


@plan()
@durable.workflow
def long_receive(run: durable.Run) -> Any:
    return search("long_receive.a", run.receive(timeout=SLEEP_ENDS, default="silence"))


@plan(series_run=f"nightly/{PERIOD_BEGINS:%Y-%m-%dT%H:%M:%SZ}")
@durable.workflow
def recurring(run: durable.Run, period: datetime.datetime) -> Any:
    return [period, search("recurring.a", period), run.step("mail", work, "recurring.b")]


recurring.every("nightly", datetime.timedelta(days=36500), since=PERIOD_BEGINS)


@plan()
@durable.workflow
async def timer_outlasts_a_suspension(run: durable.AsyncRun) -> Any:
    try:
        return await asyncio.wait_for(run.receive(), 5)
    except asyncio.TimeoutError:
        return await search_async("timer_outlasts_a_suspension.a")


@plan()
@durable.workflow
async def many_timers(run: durable.AsyncRun) -> Any:
    seen = []
    for number in range(7):
        for _ in range(3):
            await asyncio.sleep(0.002)
        seen.append(await search_async("many_timers.a", number))
    return seen


@plan()
@durable.workflow
def many_steps(run: durable.Run) -> Any:
    return [run.step(f"page {number}", work, "many_steps.a", number) for number in range(24)]


@plan(args=[VALUES["order"]], keywords={"times": VALUES["times"]})
@durable.workflow(
    name="named",
    priority=3,
    limit=durable.Limit(2, rate=1000, key=lambda order: order.number, name="shared"),
)
def limited_and_named(run: durable.Run, order: Order, *, times: Any = None) -> Any:
    return [
        search("named.a", order),
        run.ask("Approve the limit?"),
        search("named.b", times),
        order,
        times,
    ]


@plan()
@durable.workflow(loop_per_run=True, limit=1)
async def own_loop(run: durable.AsyncRun) -> Any:
    return [
        search("own_loop.a"),
        *await asyncio.gather(search_async("own_loop.b"), run.step("c", work, "own_loop.c")),
    ]


@plan(child, retries=1)
@durable.workflow
def retry_continues_a_child(run: durable.Run) -> Any:
    return [
        search("retry_continues_a_child.a"),
        run.call(child, "retry_continues_a_child.b", failures=1),
    ]


@plan(child)
@durable.workflow
def child_outlives_its_parent(run: durable.Run) -> Any:
    run.spawn(child, "child_outlives_its_parent.a")
    return search("child_outlives_its_parent.b")


@plan(idle_child, messages=["enough"])
@durable.workflow
async def abandoned_child(run: durable.AsyncRun) -> Any:
    waiting = asyncio.ensure_future(run.call(idle_child))
    message = await run.receive()
    waiting.cancel()
    return await search_async("abandoned_child.a", message)


@plan(cancels_at_hang=True)
@durable.workflow
async def cancel_during_a_step(run: durable.AsyncRun) -> Any:
    room = await search_async("cancel_during_a_step.a")
    run.on_cancel("release", work_async, "cancel_during_a_step.b", room)
    await run.step("hang", hang, "cancel_during_a_step.b")


@plan(retries=1)
@durable.workflow
def cleanup_fails(run: durable.Run) -> Any:
    run.on_cancel("charge back", work, "cleanup_fails.a", once=True)
    run.on_cancel("release", fail, "cleanup_fails.b", 1)
    run.ask("Cancel it")


@plan(needs_python=(3, 11))
@durable.workflow
async def task_group(run: durable.AsyncRun) -> Any:
    try:
        async with asyncio.TaskGroup() as group:
            group.create_task(run.step("hang", hang, "task_group.b"))
            group.create_task(run.step("fail", fail_async, "task_group.a", 1))
    except Exception as errors:
        return await search_async("task_group.b", [str(error) for error in errors.exceptions])


@plan(needs_python=(3, 11))
@durable.workflow
async def timeout_block(run: durable.AsyncRun) -> Any:
    first = await search_async("timeout_block.a")
    try:
        async with asyncio.timeout(0.05):
            await run.step("hang", hang, "timeout_block.b")
    except TimeoutError:
        return await search_async("timeout_block.b", first)


@durable.step
async def new_key(name: str) -> str:
    return await work_async(name)


@durable.step
def format_with(name: str, message: Callable[[str], Any]) -> str:
    return work(name, message("ada"))


@plan()
@durable.workflow
async def equal_calls_in_branches(run: durable.AsyncRun) -> Any:
    slot = asyncio.Lock()

    async def bill(order: str) -> str:
        async with slot:
            key = await new_key("equal_calls_in_branches.key")
            await run.sleep(0.005)
            return await search_async(f"equal_calls_in_branches.{order}", key)

    return sorted(
        [await billed for billed in asyncio.as_completed([bill(order) for order in "abc"])]
    )


@plan()
@durable.workflow
def lambda_with_two_spellings(run: durable.Run) -> Any:
    first = format_with("lambda_with_two_spellings.a", lambda user: {"to": user, "text": "hello"})
    return run.step(
        "b", lambda: work("lambda_with_two_spellings.b", {"to": first, "text": "hello"})
    )


def in_pool(function: Callable[..., Any], *arguments: Sequence[Any]) -> list[Any]:
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        return [*pool.map(function, *arguments)]

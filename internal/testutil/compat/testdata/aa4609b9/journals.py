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
RECORDED_AT = datetime.datetime.fromtimestamp(1798749802, UTC)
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


@plan(args=["start"])
@durable.workflow
def r000(run, start):
    seen = [start]
    seen.append(run.step("a", work, "r000.a", seen[-1]))
    return seen


@plan(args=["start"])
@durable.workflow
def r001(run, start):
    seen = [start]
    seen.append(run.step("a ä/#1", work, "r001.a", size=3, after=seen[-1]))
    return seen


@plan(args=["start"])
@durable.workflow
def r002(run, start):
    seen = [start]
    seen.append(run.step("a", lambda: work("r002.a", len(seen)), timeout=3600))
    return seen


@plan(args=["start"])
@durable.workflow
def r003(run, start):
    seen = [start]
    while "#2" not in (status := run.step("a", work, "r003.a")):
        seen.append(status)
    return seen


@plan(args=["start"])
@durable.workflow
def r004(run, start):
    seen = [start]
    seen.append(search("r004.a", seen[-1], limit=2))
    return seen


@plan(args=["start"])
@durable.workflow
def r005(run, start):
    seen = [start]
    seen += [search("r005.a"), search(name="r005.a")]
    return seen


@plan(args=["start"])
@durable.workflow
def r006(run, start):
    seen = [start]
    seen += [Shop("r006.a1").quote("rope"), Shop("r006.a2").quote("rope")]
    return seen


@plan(args=[VALUES["bytes"]])
@durable.workflow
def r007(run, start):
    seen = [start]
    seen += [fetcher("r007.a1")("index"), fetcher("r007.a2")("index")]
    return seen


@plan(args=["start"])
@durable.workflow
def r008(run, start):
    seen = [start]
    seen.append(summarize("r008.a"))
    return seen


@plan(args=["start"])
@durable.workflow
def r009(run, start):
    seen = [start]
    def outer_a():
        return [run.step("inner", work, "r009.a1"), run.step("charge", work, "r009.a2", once=True)]
    seen.append(run.step("a", outer_a))
    return seen


@plan(args=[VALUES["times"]])
@durable.workflow
def r010(run, start):
    seen = [start]
    seen.append(run.step("charge a", work, "r010.a", seen[-1], once=True))
    return seen


@plan(args=["start"])
@durable.workflow
def r011(run, start):
    seen = [start]
    seen.append(charge("r011.a", VALUES["order"]))
    return seen


@plan(args=[VALUES["dicts"]])
@durable.workflow
def r012(run, start):
    seen = [start]
    seen.append(run.step("charge a", crash, "r012.a", once=True))
    return seen


@plan(args=["start"])
@durable.workflow
def r013(run, start):
    seen = [start]
    seen.append(run.step("a", crash, "r013.a"))
    return seen


@plan(args=[VALUES["numbers"]])
@durable.workflow
def r014(run, start):
    seen = [start]
    seen.append(run.step("a", fail, "r014.a", 1, "ConnectionError", pause=0.001))
    return seen


@plan(args=[VALUES["texts"]])
@durable.workflow
def r015(run, start):
    seen = [start]
    seen.append(look_up("r015.a", 2))
    return seen


@plan(args=["start"])
@durable.workflow
def r016(run, start):
    seen = [start]
    try:
        run.step("a", fail, "r016.a", 9, retries=1, pause=0.001)
    except ValueError as error:
        seen.append(str(error))
    return seen


@plan(args=["start"])
@durable.workflow
def r017(run, start):
    seen = [start]
    try:
        run.step("charge a", fail, "r017.a1", 1, "Declined", once=True)
    except Declined as error:
        seen.append(search("r017.a2", [str(error), error.amount, type(error.__cause__).__name__]))
    return seen


@plan(args=["start"])
@durable.workflow
def r018(run, start):
    seen = [start]
    try:
        run.step("a", fail, "r018.a1", 1, "NotDone", retries=3)
    except NotDone as error:
        seen.append(RECEIPT.findall(str(error)))
    finally:
        seen.append(run.step("close a", work, "r018.a2"))
    return seen


@plan(args=["start"], retries=1)
@durable.workflow
def r019(run, start):
    seen = [start]
    seen.append(run.step("a", fail, "r019.a", 1))  # the person retries
    return seen


@plan(args=["start"])
@durable.workflow
def r020(run, start):
    seen = [start]
    seen.append(run.step("a", typed, "r020.a", "texts"))
    return seen


@plan(args=["start"])
@durable.workflow
def r021(run, start):
    seen = [start]
    seen.append(search("r021.a2", run.step("a", typed, "r021.a1", "numbers")))
    return seen


@plan(args=[VALUES["numbers"]])
@durable.workflow
def r022(run, start):
    seen = [start]
    run.sleep(0.01)  # a
    return seen


@plan(args=["start"])
@durable.workflow
def r023(run, start):
    seen = [start]
    run.sleep(datetime.timedelta(milliseconds=10), key="a")
    return seen


@plan(args=["start"])
@durable.workflow
def r024(run, start):
    seen = [start]
    run.sleep(RECORDED_AT)  # a
    return seen


@plan(args=[VALUES["dicts"]])
@durable.workflow
def r025(run, start):
    seen = [start]
    for _ in range(2):
        run.sleep(0.005)  # a
        seen.append(search("r025.a"))
    return seen


@plan(args=["start"])
@durable.workflow
def r026(run, start):
    seen = [start]
    seen.append(run.ask("Approve order a?"))
    return seen


@plan(args=[VALUES["order"]])
@durable.workflow
def r027(run, start):
    seen = [start]
    seen.append(run.ask("Approve a?", choices=["no", Colour.RED], timeout=NEVER))
    return seen


@plan(args=["start"])
@durable.workflow
def r028(run, start):
    seen = [start]
    seen += [run.ask("Approve a?"), run.ask("Approve a?")]
    return seen


@plan(args=["start"])
@durable.workflow
def r029(run, start):
    seen = [start]
    seen.append(run.ask("Nobody answers a", timeout=0.05, default=VALUES["order"]))
    return seen


@plan(args=[VALUES["order"]], messages=[[0, VALUES["numbers"]]], sends_early=True)
@durable.workflow
def r030(run, start):
    seen = [start]
    seen.append(run.receive())
    return seen


@plan(args=[VALUES["times"]], messages=[[0, VALUES["dicts"]], [1, VALUES["texts"]]], sends_early=False)
@durable.workflow
def r031(run, start):
    seen = [start]
    seen += [run.receive(timeout=NEVER), search("r031.a"), run.receive()]
    return seen


@plan(child, args=["start"])
@durable.workflow
def r032(run, start):
    seen = [start]
    seen.append(run.call(child, "r032.a", VALUES["dicts"]))
    return seen


@plan(named_child, args=["start"])
@durable.workflow
def r033(run, start):
    seen = [start]
    spawned = run.spawn(named_child, name="r033.a1")
    seen += [search("r033.a2"), spawned.result()]
    return seen


@plan(child, args=["start"])
@durable.workflow
def r034(run, start):
    seen = [start]
    try:
        run.call(child, "r034.a", failures=1)
    except durable.RunFailed as error:
        seen.append(RECEIPT.findall(str(error)))
    return seen


@plan(asking_child, args=[VALUES["sets"]])
@durable.workflow
def r035(run, start):
    seen = [start]
    seen.append(run.call(asking_child, "r035.a", "Approve child a?"))
    return seen


@plan(child, middle_child, args=["start"])
@durable.workflow
def r036(run, start):
    seen = [start]
    seen.append(run.call(middle_child, "r036.a"))
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
def r037(run, start):
    seen = [start]
    seen.append(run.step("a", speak, run, "r037.a"))
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
def r038(run, start):
    seen = [start]
    seen.append(run.step("a", speak, run, "r038.a", 1, retries=1, pause=0.001))
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
def r039(run, start):
    seen = [start]
    run.stream("before a")
    seen.append(search("r039.a"))
    run.stream(["after a"])
    return seen


@plan(args=["start"])
@durable.workflow
def r040(run, start):
    seen = [start]
    run.on_cancel("undo a", work, "r040.a2", search("r040.a1"))
    return seen


@plan(args=[VALUES["sets"]])
@durable.workflow
def r041(run, start):
    seen = [start]
    remove = run.on_cancel("undo a", work, "r041.a2")
    seen.append(search("r041.a1"))
    remove()
    return seen


@plan(args=["start"])
@durable.workflow
def r042(run, start):
    seen = [start]
    seen += in_pool(search, ["r042.a1", "r042.a2", "r042.a3"])
    return seen


@plan(args=["start"])
@durable.workflow
def r043(run, start):
    seen = [start]
    seen += in_pool(lambda key: run.step(f"a{key}", work, f"r043.a{key}"), "12")
    return seen


@plan(args=["start"])
@durable.workflow
def r044(run, start):
    seen = [start]
    seen += in_pool(lambda key: [run.sleep(0.005, key=f"a{key}"), search(f"r044.a{key}")], "12")
    return seen


@plan(args=[VALUES["numbers"]])
@durable.workflow
def r045(run, start):
    seen = [start]
    seen.append(run.receive(timeout=0.05, default="silence"))
    return seen


@plan(args=[VALUES["numbers"]])
@durable.workflow
def r046(run, start):
    seen = [start]
    run.on_cancel("undo", work, "r046.a", seen)
    run.ask("Cancel it")
    return seen


@plan(asking_child, args=["start"])
@durable.workflow
def r047(run, start):
    seen = [start]
    run.on_cancel("undo", work, "r047.a1", seen)
    run.call(asking_child, "r047.a2", "Cancel the parent")
    return seen


@plan(args=[VALUES["order"]])
@durable.workflow
def r048(run, start):
    seen = [start]
    run.ask("Cancel it")
    return seen


@plan(args=["start"])
@durable.workflow
def r049(run, start):
    seen = [start]
    raise ValueError(search("r049.a", seen))
    return seen


@plan(args=["start"])
@durable.workflow
async def r050(run, start):
    seen = [start]
    seen.append(await run.step("a", work_async, "r050.a", seen[-1]))
    return seen


@plan(args=[VALUES["sets"]])
@durable.workflow
async def r051(run, start):
    seen = [start]
    seen.append(await run.step("a ä/#1", work, "r051.a", size=3, after=seen[-1]))
    return seen


@plan(args=["start"])
@durable.workflow
async def r052(run, start):
    seen = [start]
    seen.append(await run.step("a", lambda: work("r052.a", len(seen)), timeout=3600))
    return seen


@plan(args=["start"])
@durable.workflow
async def r053(run, start):
    seen = [start]
    while "#2" not in (status := await run.step("a", work_async, "r053.a")):
        seen.append(status)
    return seen


@plan(args=["start"])
@durable.workflow
async def r054(run, start):
    seen = [start]
    seen.append(await search_async("r054.a", seen[-1], limit=2))
    return seen


@plan(args=[VALUES["sets"]])
@durable.workflow
async def r055(run, start):
    seen = [start]
    seen += [await search_async("r055.a"), await search_async(name="r055.a")]
    return seen


@plan(args=[VALUES["texts"]])
@durable.workflow
async def r056(run, start):
    seen = [start]
    seen += [await Shop("r056.a1").quote_async("rope"), await Shop("r056.a2").quote_async("rope")]
    return seen


@plan(args=[VALUES["order"]])
@durable.workflow
async def r057(run, start):
    seen = [start]
    seen += [await fetcher_async("r057.a1")("index"), await fetcher_async("r057.a2")("index")]
    return seen


@plan(args=["start"])
@durable.workflow
async def r058(run, start):
    seen = [start]
    seen.append(await summarize_async("r058.a"))
    return seen


@plan(args=[VALUES["dicts"]])
@durable.workflow
async def r059(run, start):
    seen = [start]
    async def outer_a():
        return [await run.step("inner", work, "r059.a1"), await run.step("charge", work, "r059.a2", once=True)]
    seen.append(await run.step("a", outer_a))
    return seen


@plan(args=[VALUES["bytes"]])
@durable.workflow
async def r060(run, start):
    seen = [start]
    seen.append(await run.step("charge a", work_async, "r060.a", seen[-1], once=True))
    return seen


@plan(args=[VALUES["dicts"]])
@durable.workflow
async def r061(run, start):
    seen = [start]
    seen.append(await charge_async("r061.a", VALUES["order"]))
    return seen


@plan(args=[VALUES["texts"]])
@durable.workflow
async def r062(run, start):
    seen = [start]
    seen.append(await run.step("charge a", crash, "r062.a", once=True))
    return seen


@plan(args=["start"])
@durable.workflow
async def r063(run, start):
    seen = [start]
    seen.append(await run.step("a", crash, "r063.a"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r064(run, start):
    seen = [start]
    seen.append(await run.step("a", fail_async, "r064.a", 1, "ConnectionError", pause=0.001))
    return seen


@plan(args=["start"])
@durable.workflow
async def r065(run, start):
    seen = [start]
    seen.append(await look_up_async("r065.a", 2))
    return seen


@plan(args=["start"])
@durable.workflow
async def r066(run, start):
    seen = [start]
    try:
        await run.step("a", fail_async, "r066.a", 9, retries=1, pause=0.001)
    except ValueError as error:
        seen.append(str(error))
    return seen


@plan(args=["start"])
@durable.workflow
async def r067(run, start):
    seen = [start]
    try:
        await run.step("charge a", fail_async, "r067.a1", 1, "Declined", once=True)
    except Declined as error:
        seen.append(await search_async("r067.a2", [str(error), error.amount, type(error.__cause__).__name__]))
    return seen


@plan(args=["start"])
@durable.workflow
async def r068(run, start):
    seen = [start]
    try:
        await run.step("a", fail, "r068.a1", 1, "NotDone", retries=3)
    except NotDone as error:
        seen.append(RECEIPT.findall(str(error)))
    finally:
        seen.append(await run.step("close a", work, "r068.a2"))
    return seen


@plan(args=["start"], retries=1)
@durable.workflow
async def r069(run, start):
    seen = [start]
    seen.append(await run.step("a", fail_async, "r069.a", 1))  # the person retries
    return seen


@plan(args=["start"])
@durable.workflow
async def r070(run, start):
    seen = [start]
    seen.append(await run.step("a", typed, "r070.a", "sets"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r071(run, start):
    seen = [start]
    seen.append(await search_async("r071.a2", await run.step("a", typed, "r071.a1", "texts")))
    return seen


@plan(args=["start"])
@durable.workflow
async def r072(run, start):
    seen = [start]
    await run.sleep(0.01)  # a
    return seen


@plan(args=["start"])
@durable.workflow
async def r073(run, start):
    seen = [start]
    await run.sleep(datetime.timedelta(milliseconds=10), key="a")
    return seen


@plan(args=[VALUES["times"]])
@durable.workflow
async def r074(run, start):
    seen = [start]
    await run.sleep(RECORDED_AT)  # a
    return seen


@plan(args=["start"])
@durable.workflow
async def r075(run, start):
    seen = [start]
    for _ in range(2):
        await run.sleep(0.005)  # a
        seen.append(await search_async("r075.a"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r076(run, start):
    seen = [start]
    seen.append(await run.ask("Approve order a?"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r077(run, start):
    seen = [start]
    seen.append(await run.ask("Approve a?", choices=["no", Colour.RED], timeout=NEVER))
    return seen


@plan(args=["start"])
@durable.workflow
async def r078(run, start):
    seen = [start]
    seen += [await run.ask("Approve a?"), await run.ask("Approve a?")]
    return seen


@plan(args=["start"])
@durable.workflow
async def r079(run, start):
    seen = [start]
    seen.append(await run.ask("Nobody answers a", timeout=0.05, default=VALUES["texts"]))
    return seen


@plan(args=["start"], messages=[[0, VALUES["times"]]], sends_early=True)
@durable.workflow
async def r080(run, start):
    seen = [start]
    seen.append(await run.receive())
    return seen


@plan(args=["start"], messages=[[0, VALUES["sets"]], [1, VALUES["sets"]]], sends_early=True)
@durable.workflow
async def r081(run, start):
    seen = [start]
    seen += [await run.receive(timeout=NEVER), await search_async("r081.a"), await run.receive()]
    return seen


@plan(child, args=[VALUES["dicts"]])
@durable.workflow
async def r082(run, start):
    seen = [start]
    seen.append(await run.call(child, "r082.a", VALUES["order"]))
    return seen


@plan(named_child, args=["start"])
@durable.workflow
async def r083(run, start):
    seen = [start]
    spawned = await run.spawn(named_child, name="r083.a1")
    seen += [await search_async("r083.a2"), await spawned.result()]
    return seen


@plan(child, args=[VALUES["times"]])
@durable.workflow
async def r084(run, start):
    seen = [start]
    try:
        await run.call(child, "r084.a", failures=1)
    except durable.RunFailed as error:
        seen.append(RECEIPT.findall(str(error)))
    return seen


@plan(asking_child, args=["start"])
@durable.workflow
async def r085(run, start):
    seen = [start]
    seen.append(await run.call(asking_child, "r085.a", "Approve child a?"))
    return seen


@plan(child, middle_child, args=["start"])
@durable.workflow
async def r086(run, start):
    seen = [start]
    seen.append(await run.call(middle_child, "r086.a"))
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
async def r087(run, start):
    seen = [start]
    seen.append(await run.step("a", speak_async, run, "r087.a"))
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
async def r088(run, start):
    seen = [start]
    seen.append(await run.step("a", speak_async, run, "r088.a", 1, retries=1, pause=0.001))
    return seen


@plan(args=[VALUES["order"]], streams=True)
@durable.workflow
async def r089(run, start):
    seen = [start]
    await run.stream("before a")
    seen.append(await search_async("r089.a"))
    await run.stream(["after a"])
    return seen


@plan(args=["start"])
@durable.workflow
async def r090(run, start):
    seen = [start]
    run.on_cancel("undo a", work, "r090.a2", await search_async("r090.a1"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r091(run, start):
    seen = [start]
    remove = run.on_cancel("undo a", work, "r091.a2")
    seen.append(await search_async("r091.a1"))
    remove()
    return seen


@plan(args=[VALUES["sets"]])
@durable.workflow
async def r092(run, start):
    seen = [start]
    seen += await asyncio.gather(search_async("r092.a1"), run.step("a", work, "r092.a2"), search_async("r092.a3"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r093(run, start):
    seen = [start]
    seen += await asyncio.gather(*(run.step(f"charge a{key}", work_async, f"r093.a{key}", once=True) for key in "12"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r094(run, start):
    seen = [start]
    async def branch_a(name):
        return await search_async(f"{name}.next", await search_async(name))
    seen += await asyncio.gather(branch_a("r094.a1"), branch_a("r094.a2"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r095(run, start):
    seen = [start]
    seen += map(str, await asyncio.gather(run.step("a", fail, "r095.a1", 1), look_up_async("r095.a2", 1), return_exceptions=True))
    return seen


@plan(args=["start"])
@durable.workflow
async def r096(run, start):
    seen = [start]
    tasks = [asyncio.ensure_future(run.step("slow a", hang, "r096.a2")), asyncio.ensure_future(search_async("r096.a1"))]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    tasks[0].cancel()
    seen.append(await search_async("r096.a2", [task.result() for task in done]))
    return seen


@plan(args=["start"])
@durable.workflow
async def r097(run, start):
    seen = [start]
    gate = asyncio.Event()
    tasks = [asyncio.ensure_future(run.step("a", work_after, gate, "r097.a1")), asyncio.ensure_future(search_async("r097.a2"))]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    gate.set()
    seen += [[task.result() for task in done], await tasks[0]]
    return seen


@plan(args=[VALUES["dicts"]])
@durable.workflow
async def r098(run, start):
    seen = [start]
    gates = [asyncio.Event() for _ in range(3)]
    tasks = [asyncio.ensure_future(run.step(f"a{i}", work_after, gates[i], f"r098.a{i}")) for i in range(3)]
    for i, completed in zip((2, 0, 1), asyncio.as_completed(tasks)):
        gates[i].set()
        seen.append(await completed)
    return seen


@plan(args=["start"])
@durable.workflow
async def r099(run, start):
    seen = [start]
    semaphore = asyncio.Semaphore(2)
    async def limited_a(name):
        async with semaphore:
            return await search_async(name)
    seen += await asyncio.gather(*(limited_a(f"r099.a{i}") for i in range(3)))
    return seen


@plan(args=[VALUES["bytes"]])
@durable.workflow
async def r100(run, start):
    seen = [start]
    try:
        await asyncio.wait_for(run.step("a", hang, "r100.a"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r100.a"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r101(run, start):
    seen = [start]
    seen.append(await asyncio.wait_for(search_async("r101.a"), 3600))
    return seen


@plan(args=[VALUES["sets"]])
@durable.workflow
async def r102(run, start):
    seen = [start]
    try:
        await run.step("a", hang, "r102.a", timeout=0.05, retries=0)
    except TimeoutError:
        seen.append(await search_async("r102.a"))
    return seen


@plan(args=[VALUES["order"]])
@durable.workflow
async def r103(run, start):
    seen = [start]
    try:
        await asyncio.wait_for(run.sleep(NEVER, key="a"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r103.a"))
    return seen


@plan(args=[VALUES["dicts"]])
@durable.workflow
async def r104(run, start):
    seen = [start]
    await asyncio.sleep(0.01)
    seen.append(await search_async("r104.a"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r105(run, start):
    seen = [start]
    seen += await asyncio.gather(run.sleep(0.02), search_async("r105.a"))
    return seen


@plan(args=["start"], messages=[[0, VALUES["texts"]]], sends_early=False)
@durable.workflow
async def r106(run, start):
    seen = [start]
    seen += await asyncio.gather(run.receive(), search_async("r106.a"))
    return seen


@plan(limited_child, args=["start"])
@durable.workflow
async def r107(run, start):
    seen = [start]
    seen += await asyncio.gather(run.call(limited_child, "r107.a1"), run.call(limited_child, "r107.a2"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r108(run, start):
    seen = [start]
    seen.append(await asyncio.to_thread(run.sync.step, "a", work, "r108.a"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r109(run, start):
    seen = [start]
    seen.append(await run.receive(timeout=0.05, default="silence"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r110(run, start):
    seen = [start]
    run.on_cancel("undo", work_async, "r110.a", seen)
    await run.ask("Cancel it")
    return seen


@plan(asking_child, args=[VALUES["numbers"]])
@durable.workflow
async def r111(run, start):
    seen = [start]
    run.on_cancel("undo", work, "r111.a1", seen)
    await run.call(asking_child, "r111.a2", "Cancel the parent")
    return seen


@plan(args=["start"])
@durable.workflow
async def r112(run, start):
    seen = [start]
    await run.ask("Cancel it")
    return seen


@plan(args=["start"])
@durable.workflow
async def r113(run, start):
    seen = [start]
    raise ValueError(await search_async("r113.a", seen))
    return seen


@plan(child, args=["start"])
@durable.workflow
async def r114(run, start):
    seen = [start]
    seen.append(await summarize_async("r114.a"))
    seen.append(await run.call(child, "r114.b", VALUES["times"]))
    await run.ask("Cancel it")
    return seen


@plan(args=["start"])
@durable.workflow
async def r115(run, start):
    seen = [start]
    gates = [asyncio.Event() for _ in range(3)]
    tasks = [asyncio.ensure_future(run.step(f"a{i}", work_after, gates[i], f"r115.a{i}")) for i in range(3)]
    for i, completed in zip((2, 0, 1), asyncio.as_completed(tasks)):
        gates[i].set()
        seen.append(await completed)
    seen.append(await run.ask("Approve order b?"))
    seen.append(await run.receive(timeout=0.05, default="silence"))
    return seen


@plan(args=["start"])
@durable.workflow
def r116(run, start):
    seen = [start]
    run.sleep(RECORDED_AT)  # a
    seen.append(run.ask("Approve b?", choices=["no", Colour.RED], timeout=NEVER))
    return seen


@plan(args=[VALUES["dicts"]])
@durable.workflow
def r117(run, start):
    seen = [start]
    seen += in_pool(lambda key: [run.sleep(0.005, key=f"a{key}"), search(f"r117.a{key}")], "12")
    seen += [run.ask("Approve b?"), run.ask("Approve b?")]
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
def r118(run, start):
    seen = [start]
    seen.append(run.step("a", speak, run, "r118.a"))
    seen += [Shop("r118.b1").quote("rope"), Shop("r118.b2").quote("rope")]
    return seen


@plan(args=["start"])
@durable.workflow
async def r119(run, start):
    seen = [start]
    while "#2" not in (status := await run.step("a", work_async, "r119.a")):
        seen.append(status)
    try:
        await run.step("b", hang, "r119.b", timeout=0.05, retries=0)
    except TimeoutError:
        seen.append(await search_async("r119.b"))
    await run.ask("Cancel it")
    return seen


@plan(args=["start"])
@durable.workflow
def r120(run, start):
    seen = [start]
    seen.append(run.ask("Approve a?", choices=["no", Colour.RED], timeout=NEVER))
    seen += in_pool(lambda key: run.step(f"b{key}", work, f"r120.b{key}"), "12")
    run.on_cancel("undo", work, "r120.c", seen)
    run.ask("Cancel it")
    return seen


@plan(asking_child, args=["start"], messages=[[0, VALUES["bytes"]], [1, VALUES["order"]]], sends_early=True)
@durable.workflow
def r121(run, start):
    seen = [start]
    seen += [run.receive(timeout=NEVER), search("r121.a"), run.receive()]
    seen.append(run.call(asking_child, "r121.b", "Approve child b?"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r122(run, start):
    seen = [start]
    seen += [await run.ask("Approve a?"), await run.ask("Approve a?")]
    seen.append(await asyncio.to_thread(run.sync.step, "b", work, "r122.b"))
    return seen


@plan(asking_child, args=[VALUES["times"]])
@durable.workflow
def r123(run, start):
    seen = [start]
    seen.append(run.ask("Approve order a?"))
    seen.append(run.call(asking_child, "r123.b", "Approve child b?"))
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
async def r124(run, start):
    seen = [start]
    seen.append(await run.step("a", speak_async, run, "r124.a"))
    seen.append(await look_up_async("r124.b", 2))
    return seen


@plan(child, args=["start"])
@durable.workflow
def r125(run, start):
    seen = [start]
    seen += in_pool(search, ["r125.a1", "r125.a2", "r125.a3"])
    seen.append(run.call(child, "r125.b", VALUES["sets"]))
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
async def r126(run, start):
    seen = [start]
    await run.sleep(RECORDED_AT)  # a
    seen.append(await run.step("b", speak_async, run, "r126.b", 1, retries=1, pause=0.001))
    return seen


@plan(child, args=["start"], messages=[[0, VALUES["sets"]], [1, VALUES["bytes"]]], sends_early=False)
@durable.workflow
def r127(run, start):
    seen = [start]
    seen += [run.receive(timeout=NEVER), search("r127.a"), run.receive()]
    seen.append(run.call(child, "r127.b", VALUES["texts"]))
    return seen


@plan(args=["start"], messages=[[0, VALUES["numbers"]]], sends_early=False)
@durable.workflow
def r128(run, start):
    seen = [start]
    seen.append(run.receive())
    seen.append(look_up("r128.b", 2))
    return seen


@plan(args=["start"])
@durable.workflow
async def r129(run, start):
    seen = [start]
    await run.sleep(0.01)  # a
    tasks = [asyncio.ensure_future(run.step("slow b", hang, "r129.b2")), asyncio.ensure_future(search_async("r129.b1"))]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    tasks[0].cancel()
    seen.append(await search_async("r129.b2", [task.result() for task in done]))
    return seen


@plan(args=["start"])
@durable.workflow
def r130(run, start):
    seen = [start]
    seen += in_pool(lambda key: run.step(f"a{key}", work, f"r130.a{key}"), "12")
    seen += in_pool(lambda key: [run.sleep(0.005, key=f"b{key}"), search(f"r130.b{key}")], "12")
    return seen


@plan(args=["start"])
@durable.workflow
async def r131(run, start):
    seen = [start]
    gates = [asyncio.Event() for _ in range(3)]
    tasks = [asyncio.ensure_future(run.step(f"a{i}", work_after, gates[i], f"r131.a{i}")) for i in range(3)]
    for i, completed in zip((2, 0, 1), asyncio.as_completed(tasks)):
        gates[i].set()
        seen.append(await completed)
    seen.append(await run.step("b", crash, "r131.b"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r132(run, start):
    seen = [start]
    try:
        await asyncio.wait_for(run.step("a", hang, "r132.a"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r132.a"))
    gate = asyncio.Event()
    tasks = [asyncio.ensure_future(run.step("b", work_after, gate, "r132.b1")), asyncio.ensure_future(search_async("r132.b2"))]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    gate.set()
    seen += [[task.result() for task in done], await tasks[0]]
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
async def r133(run, start):
    seen = [start]
    seen += [await search_async("r133.a"), await search_async(name="r133.a")]
    await run.stream("before b")
    seen.append(await search_async("r133.b"))
    await run.stream(["after b"])
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
def r134(run, start):
    seen = [start]
    seen.append(run.step("a", speak, run, "r134.a"))
    for _ in range(2):
        run.sleep(0.005)  # b
        seen.append(search("r134.b"))
    return seen


@plan(args=[VALUES["times"]])
@durable.workflow
async def r135(run, start):
    seen = [start]
    seen.append(await run.ask("Nobody answers a", timeout=0.05, default=VALUES["order"]))
    seen.append(await run.step("b ä/#1", work, "r135.b", size=3, after=seen[-1]))
    return seen


@plan(args=["start"])
@durable.workflow
async def r136(run, start):
    seen = [start]
    try:
        await asyncio.wait_for(run.sleep(NEVER, key="a"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r136.a"))
    seen.append(await run.ask("Nobody answers b", timeout=0.05, default=VALUES["times"]))
    return seen


@plan(args=["start"], messages=[[0, VALUES["bytes"]]], sends_early=False)
@durable.workflow
async def r137(run, start):
    seen = [start]
    seen += await asyncio.gather(run.receive(), search_async("r137.a"))
    seen += map(str, await asyncio.gather(run.step("b", fail, "r137.b1", 1), look_up_async("r137.b2", 1), return_exceptions=True))
    return seen


@plan(args=["start"])
@durable.workflow
async def r138(run, start):
    seen = [start]
    try:
        await asyncio.wait_for(run.sleep(NEVER, key="a"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r138.a"))
    seen.append(await run.step("b", work_async, "r138.b", seen[-1]))
    return seen


@plan(child, args=[VALUES["numbers"]])
@durable.workflow
def r139(run, start):
    seen = [start]
    seen += in_pool(lambda key: [run.sleep(0.005, key=f"a{key}"), search(f"r139.a{key}")], "12")
    seen.append(run.call(child, "r139.b", VALUES["times"]))
    return seen


@plan(args=["start"])
@durable.workflow
async def r140(run, start):
    seen = [start]
    await asyncio.sleep(0.01)
    seen.append(await search_async("r140.a"))
    seen.append(await run.ask("Approve order b?"))
    return seen


@plan(args=[VALUES["texts"]])
@durable.workflow
async def r141(run, start):
    seen = [start]
    tasks = [asyncio.ensure_future(run.step("slow a", hang, "r141.a2")), asyncio.ensure_future(search_async("r141.a1"))]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    tasks[0].cancel()
    seen.append(await search_async("r141.a2", [task.result() for task in done]))
    seen += await asyncio.gather(run.sleep(0.02), search_async("r141.b"))
    return seen


@plan(args=[VALUES["sets"]], messages=[[0, VALUES["times"]], [1, VALUES["dicts"]]], sends_early=False)
@durable.workflow
def r142(run, start):
    seen = [start]
    seen.append(run.ask("Approve order a?"))
    seen += [run.receive(timeout=NEVER), search("r142.b"), run.receive()]
    return seen


@plan(args=["start"])
@durable.workflow
async def r143(run, start):
    seen = [start]
    seen.append(await run.step("a", work_async, "r143.a", seen[-1]))
    seen.append(await asyncio.wait_for(search_async("r143.b"), 3600))
    return seen


@plan(args=["start"])
@durable.workflow
def r144(run, start):
    seen = [start]
    seen.append(search("r144.a2", run.step("a", typed, "r144.a1", "bytes")))
    seen.append(run.ask("Nobody answers b", timeout=0.05, default=VALUES["numbers"]))
    return seen


@plan(args=["start"])
@durable.workflow
def r145(run, start):
    seen = [start]
    run.on_cancel("undo a", work, "r145.a2", search("r145.a1"))
    seen.append(charge("r145.b", VALUES["order"]))
    return seen


@plan(args=[VALUES["numbers"]])
@durable.workflow
async def r146(run, start):
    seen = [start]
    seen.append(await charge_async("r146.a", VALUES["order"]))
    try:
        await asyncio.wait_for(run.sleep(NEVER, key="b"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r146.b"))
    return seen


@plan(args=[VALUES["times"]])
@durable.workflow
def r147(run, start):
    seen = [start]
    try:
        run.step("a", fail, "r147.a", 9, retries=1, pause=0.001)
    except ValueError as error:
        seen.append(str(error))
    seen.append(run.step("b", lambda: work("r147.b", len(seen)), timeout=3600))
    return seen


@plan(args=["start"])
@durable.workflow
def r148(run, start):
    seen = [start]
    seen += [search("r148.a"), search(name="r148.a")]
    seen.append(run.step("b ä/#1", work, "r148.b", size=3, after=seen[-1]))
    return seen


@plan(args=["start"])
@durable.workflow
def r149(run, start):
    seen = [start]
    try:
        run.step("charge a", fail, "r149.a1", 1, "Declined", once=True)
    except Declined as error:
        seen.append(search("r149.a2", [str(error), error.amount, type(error.__cause__).__name__]))
    seen.append(look_up("r149.b", 2))
    return seen


@plan(args=[VALUES["bytes"]])
@durable.workflow
def r150(run, start):
    seen = [start]
    seen.append(charge("r150.a", VALUES["order"]))
    run.sleep(0.01)  # b
    return seen


@plan(child, args=["start"])
@durable.workflow
async def r151(run, start):
    seen = [start]
    seen.append(await run.call(child, "r151.a", VALUES["sets"]))
    try:
        await asyncio.wait_for(run.step("b", hang, "r151.b"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r151.b"))
    return seen


@plan(args=["start"])
@durable.workflow
def r152(run, start):
    seen = [start]
    remove = run.on_cancel("undo a", work, "r152.a2")
    seen.append(search("r152.a1"))
    remove()
    seen += in_pool(search, ["r152.b1", "r152.b2", "r152.b3"])
    return seen


@plan(asking_child, args=["start"], messages=[[0, VALUES["bytes"]], [1, VALUES["texts"]], [2, VALUES["dicts"]]], sends_early=False)
@durable.workflow
def r153(run, start):
    seen = [start]
    seen += [run.receive(timeout=NEVER), search("r153.a"), run.receive()]
    seen.append(run.receive())
    run.on_cancel("undo", work, "r153.c1", seen)
    run.call(asking_child, "r153.c2", "Cancel the parent")
    return seen


@plan(args=[VALUES["bytes"]])
@durable.workflow
async def r154(run, start):
    seen = [start]
    try:
        await asyncio.wait_for(run.sleep(NEVER, key="a"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r154.a"))
    await run.sleep(RECORDED_AT)  # b
    return seen


@plan(args=["start"])
@durable.workflow
async def r155(run, start):
    seen = [start]
    gates = [asyncio.Event() for _ in range(3)]
    tasks = [asyncio.ensure_future(run.step(f"a{i}", work_after, gates[i], f"r155.a{i}")) for i in range(3)]
    for i, completed in zip((2, 0, 1), asyncio.as_completed(tasks)):
        gates[i].set()
        seen.append(await completed)
    seen.append(await run.ask("Approve order b?"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r156(run, start):
    seen = [start]
    seen.append(await run.step("a", lambda: work("r156.a", len(seen)), timeout=3600))
    seen += [await run.ask("Approve b?"), await run.ask("Approve b?")]
    run.on_cancel("undo", work_async, "r156.c", seen)
    await run.ask("Cancel it")
    return seen


@plan(limited_child, args=["start"])
@durable.workflow
async def r157(run, start):
    seen = [start]
    seen.append(await run.step("a", typed, "r157.a", "order"))
    seen += await asyncio.gather(run.call(limited_child, "r157.b1"), run.call(limited_child, "r157.b2"))
    return seen


@plan(child, args=[VALUES["sets"]])
@durable.workflow
def r158(run, start):
    seen = [start]
    try:
        run.call(child, "r158.a", failures=1)
    except durable.RunFailed as error:
        seen.append(RECEIPT.findall(str(error)))
    seen.append(run.step("b", fail, "r158.b", 1, "ConnectionError", pause=0.001))
    return seen


@plan(named_child, args=[VALUES["texts"]])
@durable.workflow
def r159(run, start):
    seen = [start]
    seen += in_pool(lambda key: [run.sleep(0.005, key=f"a{key}"), search(f"r159.a{key}")], "12")
    spawned = run.spawn(named_child, name="r159.b1")
    seen += [search("r159.b2"), spawned.result()]
    return seen


@plan(args=[VALUES["sets"]])
@durable.workflow
async def r160(run, start):
    seen = [start]
    while "#2" not in (status := await run.step("a", work_async, "r160.a")):
        seen.append(status)
    try:
        await asyncio.wait_for(run.step("b", hang, "r160.b"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r160.b"))
    return seen


@plan(args=[VALUES["times"]])
@durable.workflow
def r161(run, start):
    seen = [start]
    seen += in_pool(search, ["r161.a1", "r161.a2", "r161.a3"])
    run.on_cancel("undo b", work, "r161.b2", search("r161.b1"))
    return seen


@plan(args=["start"])
@durable.workflow
def r162(run, start):
    seen = [start]
    seen.append(summarize("r162.a"))
    seen.append(run.step("b", crash, "r162.b"))
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
async def r163(run, start):
    seen = [start]
    async def outer_a():
        return [await run.step("inner", work, "r163.a1"), await run.step("charge", work, "r163.a2", once=True)]
    seen.append(await run.step("a", outer_a))
    await run.stream("before b")
    seen.append(await search_async("r163.b"))
    await run.stream(["after b"])
    return seen


@plan(args=["start"])
@durable.workflow
async def r164(run, start):
    seen = [start]
    seen.append(await run.step("a", typed, "r164.a", "dicts"))
    try:
        await asyncio.wait_for(run.sleep(NEVER, key="b"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r164.b"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r165(run, start):
    seen = [start]
    await asyncio.sleep(0.01)
    seen.append(await search_async("r165.a"))
    seen.append(await search_async("r165.b", seen[-1], limit=2))
    return seen


@plan(args=[VALUES["texts"]])
@durable.workflow
async def r166(run, start):
    seen = [start]
    seen += await asyncio.gather(run.sleep(0.02), search_async("r166.a"))
    seen.append(await asyncio.to_thread(run.sync.step, "b", work, "r166.b"))
    raise ValueError(await search_async("r166.c", seen))
    return seen


@plan(args=["start"])
@durable.workflow
async def r167(run, start):
    seen = [start]
    gates = [asyncio.Event() for _ in range(3)]
    tasks = [asyncio.ensure_future(run.step(f"a{i}", work_after, gates[i], f"r167.a{i}")) for i in range(3)]
    for i, completed in zip((2, 0, 1), asyncio.as_completed(tasks)):
        gates[i].set()
        seen.append(await completed)
    for _ in range(2):
        await run.sleep(0.005)  # b
        seen.append(await search_async("r167.b"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r168(run, start):
    seen = [start]
    seen += await asyncio.gather(run.sleep(0.02), search_async("r168.a"))
    seen.append(await asyncio.to_thread(run.sync.step, "b", work, "r168.b"))
    seen.append(await run.receive(timeout=0.05, default="silence"))
    return seen


@plan(args=["start"])
@durable.workflow
def r169(run, start):
    seen = [start]
    run.sleep(RECORDED_AT)  # a
    try:
        run.step("b", fail, "r169.b1", 1, "NotDone", retries=3)
    except NotDone as error:
        seen.append(RECEIPT.findall(str(error)))
    finally:
        seen.append(run.step("close b", work, "r169.b2"))
    return seen


@plan(child, middle_child, args=["start"])
@durable.workflow
async def r170(run, start):
    seen = [start]
    seen.append(await asyncio.wait_for(search_async("r170.a"), 3600))
    seen.append(await run.call(middle_child, "r170.b"))
    run.on_cancel("undo", work_async, "r170.c", seen)
    await run.ask("Cancel it")
    return seen


@plan(child, middle_child, args=[VALUES["numbers"]])
@durable.workflow
def r171(run, start):
    seen = [start]
    seen.append(run.call(middle_child, "r171.a"))
    seen.append(summarize("r171.b"))
    return seen


@plan(args=[VALUES["sets"]])
@durable.workflow
async def r172(run, start):
    seen = [start]
    seen.append(await run.step("charge a", crash, "r172.a", once=True))
    gates = [asyncio.Event() for _ in range(3)]
    tasks = [asyncio.ensure_future(run.step(f"b{i}", work_after, gates[i], f"r172.b{i}")) for i in range(3)]
    for i, completed in zip((2, 0, 1), asyncio.as_completed(tasks)):
        gates[i].set()
        seen.append(await completed)
    return seen


@plan(args=["start"])
@durable.workflow
async def r173(run, start):
    seen = [start]
    seen.append(await asyncio.wait_for(search_async("r173.a"), 3600))
    seen += map(str, await asyncio.gather(run.step("b", fail, "r173.b1", 1), look_up_async("r173.b2", 1), return_exceptions=True))
    return seen


@plan(args=["start"])
@durable.workflow
async def r174(run, start):
    seen = [start]
    seen.append(await summarize_async("r174.a"))
    seen += [await search_async("r174.b"), await search_async(name="r174.b")]
    run.on_cancel("undo", work_async, "r174.c", seen)
    await run.ask("Cancel it")
    return seen


@plan(args=[VALUES["bytes"]])
@durable.workflow
async def r175(run, start):
    seen = [start]
    seen.append(await asyncio.wait_for(search_async("r175.a"), 3600))
    seen.append(await run.ask("Approve b?", choices=["no", Colour.RED], timeout=NEVER))
    return seen


@plan(child, args=[VALUES["numbers"]])
@durable.workflow
async def r176(run, start):
    seen = [start]
    gate = asyncio.Event()
    tasks = [asyncio.ensure_future(run.step("a", work_after, gate, "r176.a1")), asyncio.ensure_future(search_async("r176.a2"))]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    gate.set()
    seen += [[task.result() for task in done], await tasks[0]]
    seen.append(await run.call(child, "r176.b", VALUES["times"]))
    return seen


@plan(args=["start"], messages=[[0, VALUES["numbers"]]], sends_early=True, streams=True)
@durable.workflow
async def r177(run, start):
    seen = [start]
    seen.append(await run.step("a", speak_async, run, "r177.a"))
    seen.append(await run.receive())
    return seen


@plan(args=["start"], messages=[[0, VALUES["sets"]], [1, VALUES["dicts"]]], sends_early=False)
@durable.workflow
def r178(run, start):
    seen = [start]
    seen += in_pool(search, ["r178.a1", "r178.a2", "r178.a3"])
    seen += [run.receive(timeout=NEVER), search("r178.b"), run.receive()]
    raise ValueError(search("r178.c", seen))
    return seen


@plan(args=["start"])
@durable.workflow
def r179(run, start):
    seen = [start]
    seen.append(run.step("a", typed, "r179.a", "numbers"))
    seen.append(run.step("b", lambda: work("r179.b", len(seen)), timeout=3600))
    return seen


@plan(args=[VALUES["texts"]])
@durable.workflow
async def r180(run, start):
    seen = [start]
    try:
        await run.step("a", fail, "r180.a1", 1, "NotDone", retries=3)
    except NotDone as error:
        seen.append(RECEIPT.findall(str(error)))
    finally:
        seen.append(await run.step("close a", work, "r180.a2"))
    try:
        await run.step("b", fail_async, "r180.b", 9, retries=1, pause=0.001)
    except ValueError as error:
        seen.append(str(error))
    return seen


@plan(args=["start"])
@durable.workflow
def r181(run, start):
    seen = [start]
    run.sleep(RECORDED_AT)  # a
    seen.append(search("r181.b", seen[-1], limit=2))
    return seen


@plan(child, args=["start"])
@durable.workflow
async def r182(run, start):
    seen = [start]
    seen.append(await run.step("charge a", work_async, "r182.a", seen[-1], once=True))
    try:
        await run.call(child, "r182.b", failures=1)
    except durable.RunFailed as error:
        seen.append(RECEIPT.findall(str(error)))
    return seen


@plan(args=["start"])
@durable.workflow
async def r183(run, start):
    seen = [start]
    seen.append(await asyncio.wait_for(search_async("r183.a"), 3600))
    seen.append(await run.step("b", fail_async, "r183.b", 1, "ConnectionError", pause=0.001))
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
async def r184(run, start):
    seen = [start]
    seen += [await search_async("r184.a"), await search_async(name="r184.a")]
    seen.append(await run.step("b", speak_async, run, "r184.b"))
    seen.append(await run.receive(timeout=0.05, default="silence"))
    return seen


@plan(args=[VALUES["order"]])
@durable.workflow
async def r185(run, start):
    seen = [start]
    seen.append(await run.step("a", fail_async, "r185.a", 1, "ConnectionError", pause=0.001))
    seen += [await search_async("r185.b"), await search_async(name="r185.b")]
    raise ValueError(await search_async("r185.c", seen))
    return seen


@plan(limited_child, args=["start"])
@durable.workflow
async def r186(run, start):
    seen = [start]
    seen.append(await run.step("a", fail_async, "r186.a", 1, "ConnectionError", pause=0.001))
    seen += await asyncio.gather(run.call(limited_child, "r186.b1"), run.call(limited_child, "r186.b2"))
    run.on_cancel("undo", work_async, "r186.c", seen)
    await run.ask("Cancel it")
    return seen


@plan(args=["start"])
@durable.workflow
async def r187(run, start):
    seen = [start]
    seen.append(await run.step("a", crash, "r187.a"))
    seen += await asyncio.gather(run.sleep(0.02), search_async("r187.b"))
    return seen


@plan(args=[VALUES["times"]], streams=True)
@durable.workflow
async def r188(run, start):
    seen = [start]
    try:
        await run.step("a", hang, "r188.a", timeout=0.05, retries=0)
    except TimeoutError:
        seen.append(await search_async("r188.a"))
    seen.append(await run.step("b", speak_async, run, "r188.b"))
    return seen


@plan(args=[VALUES["dicts"]])
@durable.workflow
def r189(run, start):
    seen = [start]
    seen.append(run.step("a", typed, "r189.a", "texts"))
    seen += [Shop("r189.b1").quote("rope"), Shop("r189.b2").quote("rope")]
    return seen


@plan(args=["start"])
@durable.workflow
async def r190(run, start):
    seen = [start]
    while "#2" not in (status := await run.step("a", work_async, "r190.a")):
        seen.append(status)
    seen.append(await run.step("b ä/#1", work, "r190.b", size=3, after=seen[-1]))
    return seen


@plan(args=[VALUES["dicts"]], streams=True)
@durable.workflow
def r191(run, start):
    seen = [start]
    seen += in_pool(lambda key: run.step(f"a{key}", work, f"r191.a{key}"), "12")
    seen.append(run.step("b", speak, run, "r191.b", 1, retries=1, pause=0.001))
    return seen


@plan(asking_child, args=[VALUES["times"]])
@durable.workflow
async def r192(run, start):
    seen = [start]
    seen.append(await asyncio.wait_for(search_async("r192.a"), 3600))
    seen.append(await summarize_async("r192.b"))
    run.on_cancel("undo", work, "r192.c1", seen)
    await run.call(asking_child, "r192.c2", "Cancel the parent")
    return seen


@plan(args=[VALUES["texts"]])
@durable.workflow
def r193(run, start):
    seen = [start]
    seen.append(run.ask("Nobody answers a", timeout=0.05, default=VALUES["numbers"]))
    seen += [fetcher("r193.b1")("index"), fetcher("r193.b2")("index")]
    return seen


@plan(child, args=["start"])
@durable.workflow
def r194(run, start):
    seen = [start]
    try:
        run.call(child, "r194.a", failures=1)
    except durable.RunFailed as error:
        seen.append(RECEIPT.findall(str(error)))
    seen += in_pool(lambda key: [run.sleep(0.005, key=f"b{key}"), search(f"r194.b{key}")], "12")
    return seen


@plan(args=[VALUES["order"]])
@durable.workflow
async def r195(run, start):
    seen = [start]
    await run.sleep(datetime.timedelta(milliseconds=10), key="a")
    try:
        await run.step("b", hang, "r195.b", timeout=0.05, retries=0)
    except TimeoutError:
        seen.append(await search_async("r195.b"))
    return seen


@plan(args=[VALUES["sets"]])
@durable.workflow
async def r196(run, start):
    seen = [start]
    tasks = [asyncio.ensure_future(run.step("slow a", hang, "r196.a2")), asyncio.ensure_future(search_async("r196.a1"))]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    tasks[0].cancel()
    seen.append(await search_async("r196.a2", [task.result() for task in done]))
    seen.append(await run.step("charge b", work_async, "r196.b", seen[-1], once=True))
    return seen


@plan(limited_child, args=[VALUES["numbers"]])
@durable.workflow
async def r197(run, start):
    seen = [start]
    seen += await asyncio.gather(run.call(limited_child, "r197.a1"), run.call(limited_child, "r197.a2"))
    seen.append(await charge_async("r197.b", VALUES["order"]))
    return seen


@plan(args=["start"])
@durable.workflow
def r198(run, start):
    seen = [start]
    seen.append(run.step("a", fail, "r198.a", 1, "ConnectionError", pause=0.001))
    run.sleep(RECORDED_AT)  # b
    return seen


@plan(args=[VALUES["dicts"]])
@durable.workflow
async def r199(run, start):
    seen = [start]
    await run.sleep(datetime.timedelta(milliseconds=10), key="a")
    run.on_cancel("undo b", work, "r199.b2", await search_async("r199.b1"))
    return seen


@plan(args=[VALUES["times"]], messages=[[0, VALUES["order"]], [1, VALUES["times"]]], sends_early=False, streams=True)
@durable.workflow
async def r200(run, start):
    seen = [start]
    seen.append(await run.step("a", speak_async, run, "r200.a", 1, retries=1, pause=0.001))
    seen += [await run.receive(timeout=NEVER), await search_async("r200.b"), await run.receive()]
    return seen


@plan(limited_child, args=["start"])
@durable.workflow
async def r201(run, start):
    seen = [start]
    seen += await asyncio.gather(run.call(limited_child, "r201.a1"), run.call(limited_child, "r201.a2"))
    seen.append(await charge_async("r201.b", VALUES["order"]))
    return seen


@plan(args=[VALUES["order"]], messages=[[0, VALUES["dicts"]], [1, VALUES["sets"]]], sends_early=False)
@durable.workflow
async def r202(run, start):
    seen = [start]
    seen += [await run.receive(timeout=NEVER), await search_async("r202.a"), await run.receive()]
    seen.append(await asyncio.wait_for(search_async("r202.b"), 3600))
    raise ValueError(await search_async("r202.c", seen))
    return seen


@plan(args=["start"])
@durable.workflow
def r203(run, start):
    seen = [start]
    seen += in_pool(lambda key: run.step(f"a{key}", work, f"r203.a{key}"), "12")
    seen.append(search("r203.b", seen[-1], limit=2))
    seen.append(run.receive(timeout=0.05, default="silence"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r204(run, start):
    seen = [start]
    seen += map(str, await asyncio.gather(run.step("a", fail, "r204.a1", 1), look_up_async("r204.a2", 1), return_exceptions=True))
    tasks = [asyncio.ensure_future(run.step("slow b", hang, "r204.b2")), asyncio.ensure_future(search_async("r204.b1"))]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    tasks[0].cancel()
    seen.append(await search_async("r204.b2", [task.result() for task in done]))
    return seen


@plan(child, args=["start"])
@durable.workflow
def r205(run, start):
    seen = [start]
    seen += [Shop("r205.a1").quote("rope"), Shop("r205.a2").quote("rope")]
    seen.append(run.call(child, "r205.b", VALUES["times"]))
    return seen


@plan(args=[VALUES["numbers"]])
@durable.workflow
async def r206(run, start):
    seen = [start]
    gates = [asyncio.Event() for _ in range(3)]
    tasks = [asyncio.ensure_future(run.step(f"a{i}", work_after, gates[i], f"r206.a{i}")) for i in range(3)]
    for i, completed in zip((2, 0, 1), asyncio.as_completed(tasks)):
        gates[i].set()
        seen.append(await completed)
    await run.sleep(0.01)  # b
    run.on_cancel("undo", work_async, "r206.c", seen)
    await run.ask("Cancel it")
    return seen


@plan(args=["start"], retries=1)
@durable.workflow
def r207(run, start):
    seen = [start]
    seen.append(run.step("a", typed, "r207.a", "numbers"))
    seen.append(run.step("b", fail, "r207.b", 1))  # the person retries
    raise ValueError(search("r207.c", seen))
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
def r208(run, start):
    seen = [start]
    seen.append(run.step("a", speak, run, "r208.a", 1, retries=1, pause=0.001))
    try:
        run.step("b", fail, "r208.b1", 1, "NotDone", retries=3)
    except NotDone as error:
        seen.append(RECEIPT.findall(str(error)))
    finally:
        seen.append(run.step("close b", work, "r208.b2"))
    run.on_cancel("undo", work, "r208.c", seen)
    run.ask("Cancel it")
    return seen


@plan(args=[VALUES["dicts"]])
@durable.workflow
async def r209(run, start):
    seen = [start]
    seen.append(await search_async("r209.a", seen[-1], limit=2))
    run.on_cancel("undo b", work, "r209.b2", await search_async("r209.b1"))
    return seen


@plan(asking_child, args=["start"])
@durable.workflow
def r210(run, start):
    seen = [start]
    seen += in_pool(lambda key: run.step(f"a{key}", work, f"r210.a{key}"), "12")
    seen.append(run.call(asking_child, "r210.b", "Approve child b?"))
    return seen


@plan(args=["start"])
@durable.workflow
def r211(run, start):
    seen = [start]
    seen += in_pool(lambda key: [run.sleep(0.005, key=f"a{key}"), search(f"r211.a{key}")], "12")
    seen.append(run.step("b", crash, "r211.b"))
    run.ask("Cancel it")
    return seen


@plan(args=["start"], messages=[[0, VALUES["dicts"]], [1, VALUES["sets"]]], sends_early=True)
@durable.workflow
async def r212(run, start):
    seen = [start]
    seen += [await Shop("r212.a1").quote_async("rope"), await Shop("r212.a2").quote_async("rope")]
    seen += [await run.receive(timeout=NEVER), await search_async("r212.b"), await run.receive()]
    return seen


@plan(limited_child, args=["start"])
@durable.workflow
async def r213(run, start):
    seen = [start]
    seen += await asyncio.gather(run.call(limited_child, "r213.a1"), run.call(limited_child, "r213.a2"))
    seen += await asyncio.gather(run.sleep(0.02), search_async("r213.b"))
    return seen


@plan(asking_child, args=[VALUES["texts"]])
@durable.workflow
async def r214(run, start):
    seen = [start]
    seen.append(await asyncio.wait_for(search_async("r214.a"), 3600))
    seen.append(await asyncio.to_thread(run.sync.step, "b", work, "r214.b"))
    run.on_cancel("undo", work, "r214.c1", seen)
    await run.call(asking_child, "r214.c2", "Cancel the parent")
    return seen


@plan(args=["start"])
@durable.workflow
async def r215(run, start):
    seen = [start]
    seen += map(str, await asyncio.gather(run.step("a", fail, "r215.a1", 1), look_up_async("r215.a2", 1), return_exceptions=True))
    while "#2" not in (status := await run.step("b", work_async, "r215.b")):
        seen.append(status)
    return seen


@plan(child, asking_child, middle_child, args=["start"])
@durable.workflow
def r216(run, start):
    seen = [start]
    seen.append(run.call(middle_child, "r216.a"))
    seen.append(run.step("b ä/#1", work, "r216.b", size=3, after=seen[-1]))
    run.on_cancel("undo", work, "r216.c1", seen)
    run.call(asking_child, "r216.c2", "Cancel the parent")
    return seen


@plan(asking_child, args=["start"])
@durable.workflow
async def r217(run, start):
    seen = [start]
    seen.append(await asyncio.to_thread(run.sync.step, "a", work, "r217.a"))
    try:
        await run.step("b", fail_async, "r217.b", 9, retries=1, pause=0.001)
    except ValueError as error:
        seen.append(str(error))
    run.on_cancel("undo", work, "r217.c1", seen)
    await run.call(asking_child, "r217.c2", "Cancel the parent")
    return seen


@plan(args=["start"], needs_python=(3, 12))
@durable.workflow
async def r218(run, start):
    seen = [start]
    seen.append(await asyncio.wait_for(search_async("r218.a"), 3600))
    await run.sleep(0.01)  # b
    return seen


@plan(args=[VALUES["times"]])
@durable.workflow
async def r219(run, start):
    seen = [start]
    seen.append(await run.step("a", work_async, "r219.a", seen[-1]))
    await run.sleep(0.01)  # b
    return seen


@plan(args=["start"], messages=[[0, VALUES["sets"]]], sends_early=False)
@durable.workflow
async def r220(run, start):
    seen = [start]
    seen += await asyncio.gather(run.receive(), search_async("r220.a"))
    seen += [await run.ask("Approve b?"), await run.ask("Approve b?")]
    return seen


@plan(args=["start"])
@durable.workflow
async def r221(run, start):
    seen = [start]
    async def branch_a(name):
        return await search_async(f"{name}.next", await search_async(name))
    seen += await asyncio.gather(branch_a("r221.a1"), branch_a("r221.a2"))
    seen += [await run.ask("Approve b?"), await run.ask("Approve b?")]
    return seen


@plan(asking_child, args=["start"])
@durable.workflow
async def r222(run, start):
    seen = [start]
    seen.append(await run.call(asking_child, "r222.a", "Approve child a?"))
    seen += [await run.ask("Approve b?"), await run.ask("Approve b?")]
    seen.append(await run.receive(timeout=0.05, default="silence"))
    return seen


@plan(args=["start"])
@durable.workflow
def r223(run, start):
    seen = [start]
    remove = run.on_cancel("undo a", work, "r223.a2")
    seen.append(search("r223.a1"))
    remove()
    run.sleep(datetime.timedelta(milliseconds=10), key="b")
    run.on_cancel("undo", work, "r223.c", seen)
    run.ask("Cancel it")
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
async def r224(run, start):
    seen = [start]
    seen.append(await run.step("a", speak_async, run, "r224.a", 1, retries=1, pause=0.001))
    try:
        await asyncio.wait_for(run.sleep(NEVER, key="b"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r224.b"))
    return seen


@plan(args=["start"])
@durable.workflow
def r225(run, start):
    seen = [start]
    seen += in_pool(lambda key: [run.sleep(0.005, key=f"a{key}"), search(f"r225.a{key}")], "12")
    seen.append(run.ask("Nobody answers b", timeout=0.05, default=VALUES["bytes"]))
    return seen


@plan(child, args=[VALUES["texts"]], streams=True)
@durable.workflow
def r226(run, start):
    seen = [start]
    seen.append(run.step("a", speak, run, "r226.a", 1, retries=1, pause=0.001))
    seen.append(run.call(child, "r226.b", VALUES["order"]))
    return seen


@plan(child, args=["start"])
@durable.workflow
async def r227(run, start):
    seen = [start]
    seen.append(await run.call(child, "r227.a", VALUES["order"]))
    await asyncio.sleep(0.01)
    seen.append(await search_async("r227.b"))
    return seen


@plan(args=[VALUES["order"]])
@durable.workflow
async def r228(run, start):
    seen = [start]
    seen += [await Shop("r228.a1").quote_async("rope"), await Shop("r228.a2").quote_async("rope")]
    tasks = [asyncio.ensure_future(run.step("slow b", hang, "r228.b2")), asyncio.ensure_future(search_async("r228.b1"))]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    tasks[0].cancel()
    seen.append(await search_async("r228.b2", [task.result() for task in done]))
    return seen


@plan(args=["start"])
@durable.workflow
def r229(run, start):
    seen = [start]
    run.sleep(0.01)  # a
    run.sleep(RECORDED_AT)  # b
    return seen


@plan(args=["start"])
@durable.workflow
async def r230(run, start):
    seen = [start]
    seen += [await search_async("r230.a"), await search_async(name="r230.a")]
    try:
        await asyncio.wait_for(run.step("b", hang, "r230.b"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r230.b"))
    return seen


@plan(args=["start"])
@durable.workflow
def r231(run, start):
    seen = [start]
    run.on_cancel("undo a", work, "r231.a2", search("r231.a1"))
    seen += [Shop("r231.b1").quote("rope"), Shop("r231.b2").quote("rope")]
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
def r232(run, start):
    seen = [start]
    seen.append(summarize("r232.a"))
    run.stream("before b")
    seen.append(search("r232.b"))
    run.stream(["after b"])
    return seen


@plan(args=[VALUES["texts"]])
@durable.workflow
def r233(run, start):
    seen = [start]
    seen += in_pool(lambda key: [run.sleep(0.005, key=f"a{key}"), search(f"r233.a{key}")], "12")
    seen += [search("r233.b"), search(name="r233.b")]
    return seen


@plan(args=[VALUES["times"]])
@durable.workflow
def r234(run, start):
    seen = [start]
    run.sleep(RECORDED_AT)  # a
    seen.append(run.ask("Approve b?", choices=["no", Colour.RED], timeout=NEVER))
    return seen


@plan(args=[VALUES["order"]])
@durable.workflow
def r235(run, start):
    seen = [start]
    seen += [run.ask("Approve a?"), run.ask("Approve a?")]
    seen.append(summarize("r235.b"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r236(run, start):
    seen = [start]
    seen.append(await run.ask("Approve a?", choices=["no", Colour.RED], timeout=NEVER))
    seen.append(await look_up_async("r236.b", 2))
    return seen


@plan(args=[VALUES["dicts"]], streams=True)
@durable.workflow
async def r237(run, start):
    seen = [start]
    seen.append(await look_up_async("r237.a", 2))
    seen.append(await run.step("b", speak_async, run, "r237.b"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r238(run, start):
    seen = [start]
    await asyncio.sleep(0.01)
    seen.append(await search_async("r238.a"))
    seen.append(await run.step("b", work_async, "r238.b", seen[-1]))
    return seen


@plan(limited_child, args=[VALUES["texts"]])
@durable.workflow
async def r239(run, start):
    seen = [start]
    seen += await asyncio.gather(run.call(limited_child, "r239.a1"), run.call(limited_child, "r239.a2"))
    seen.append(await run.step("b", lambda: work("r239.b", len(seen)), timeout=3600))
    raise ValueError(await search_async("r239.c", seen))
    return seen


@plan(named_child, args=["start"])
@durable.workflow
async def r240(run, start):
    seen = [start]
    spawned = await run.spawn(named_child, name="r240.a1")
    seen += [await search_async("r240.a2"), await spawned.result()]
    seen.append(await run.ask("Approve order b?"))
    run.on_cancel("undo", work_async, "r240.c", seen)
    await run.ask("Cancel it")
    return seen


@plan(child, args=["start"], streams=True)
@durable.workflow
async def r241(run, start):
    seen = [start]
    try:
        await run.call(child, "r241.a", failures=1)
    except durable.RunFailed as error:
        seen.append(RECEIPT.findall(str(error)))
    await run.stream("before b")
    seen.append(await search_async("r241.b"))
    await run.stream(["after b"])
    return seen


@plan(limited_child, args=["start"])
@durable.workflow
async def r242(run, start):
    seen = [start]
    seen += await asyncio.gather(run.call(limited_child, "r242.a1"), run.call(limited_child, "r242.a2"))
    seen.append(await search_async("r242.b2", await run.step("b", typed, "r242.b1", "times")))
    return seen


@plan(args=["start"])
@durable.workflow
async def r243(run, start):
    seen = [start]
    seen.append(await look_up_async("r243.a", 2))
    seen.append(await run.ask("Approve order b?"))
    return seen


@plan(child, middle_child, args=["start"])
@durable.workflow
async def r244(run, start):
    seen = [start]
    seen.append(await run.call(middle_child, "r244.a"))
    seen.append(await run.step("b", crash, "r244.b"))
    return seen


@plan(args=[VALUES["sets"]])
@durable.workflow
async def r245(run, start):
    seen = [start]
    seen += await asyncio.gather(run.sleep(0.02), search_async("r245.a"))
    seen.append(await run.step("b ä/#1", work, "r245.b", size=3, after=seen[-1]))
    return seen


@plan(args=["start"])
@durable.workflow
def r246(run, start):
    seen = [start]
    seen += in_pool(lambda key: run.step(f"a{key}", work, f"r246.a{key}"), "12")
    remove = run.on_cancel("undo b", work, "r246.b2")
    seen.append(search("r246.b1"))
    remove()
    raise ValueError(search("r246.c", seen))
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
async def r247(run, start):
    seen = [start]
    await run.stream("before a")
    seen.append(await search_async("r247.a"))
    await run.stream(["after a"])
    seen += await asyncio.gather(run.sleep(0.02), search_async("r247.b"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r248(run, start):
    seen = [start]
    try:
        await asyncio.wait_for(run.step("a", hang, "r248.a"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r248.a"))
    remove = run.on_cancel("undo b", work, "r248.b2")
    seen.append(await search_async("r248.b1"))
    remove()
    await run.ask("Cancel it")
    return seen


@plan(args=[VALUES["dicts"]], retries=1)
@durable.workflow
def r249(run, start):
    seen = [start]
    run.sleep(0.01)  # a
    seen.append(run.step("b", fail, "r249.b", 1))  # the person retries
    return seen


@plan(args=["start"], messages=[[0, VALUES["dicts"]]], sends_early=False)
@durable.workflow
async def r250(run, start):
    seen = [start]
    seen += await asyncio.gather(run.receive(), search_async("r250.a"))
    tasks = [asyncio.ensure_future(run.step("slow b", hang, "r250.b2")), asyncio.ensure_future(search_async("r250.b1"))]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    tasks[0].cancel()
    seen.append(await search_async("r250.b2", [task.result() for task in done]))
    await run.ask("Cancel it")
    return seen


@plan(args=["start"])
@durable.workflow
async def r251(run, start):
    seen = [start]
    await asyncio.sleep(0.01)
    seen.append(await search_async("r251.a"))
    seen.append(await run.step("b", work_async, "r251.b", seen[-1]))
    return seen


@plan(args=[VALUES["bytes"]])
@durable.workflow
def r252(run, start):
    seen = [start]
    seen += in_pool(lambda key: run.step(f"a{key}", work, f"r252.a{key}"), "12")
    seen += in_pool(lambda key: [run.sleep(0.005, key=f"b{key}"), search(f"r252.b{key}")], "12")
    return seen


@plan(args=[VALUES["order"]])
@durable.workflow
async def r253(run, start):
    seen = [start]
    seen += await asyncio.gather(search_async("r253.a1"), run.step("a", work, "r253.a2"), search_async("r253.a3"))
    semaphore = asyncio.Semaphore(2)
    async def limited_b(name):
        async with semaphore:
            return await search_async(name)
    seen += await asyncio.gather(*(limited_b(f"r253.b{i}") for i in range(3)))
    return seen


@plan(args=["start"], retries=1)
@durable.workflow
def r254(run, start):
    seen = [start]
    seen.append(run.step("a", fail, "r254.a", 1))  # the person retries
    seen += in_pool(lambda key: [run.sleep(0.005, key=f"b{key}"), search(f"r254.b{key}")], "12")
    raise ValueError(search("r254.c", seen))
    return seen


@plan(args=["start"])
@durable.workflow
def r255(run, start):
    seen = [start]
    seen.append(run.step("charge a", crash, "r255.a", once=True))
    run.sleep(datetime.timedelta(milliseconds=10), key="b")
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
def r256(run, start):
    seen = [start]
    seen.append(run.step("a", speak, run, "r256.a"))
    seen.append(run.ask("Approve b?", choices=["no", Colour.RED], timeout=NEVER))
    return seen


@plan(limited_child, args=["start"])
@durable.workflow
async def r257(run, start):
    seen = [start]
    seen += await asyncio.gather(run.call(limited_child, "r257.a1"), run.call(limited_child, "r257.a2"))
    seen.append(await summarize_async("r257.b"))
    return seen


@plan(args=["start"])
@durable.workflow
def r258(run, start):
    seen = [start]
    run.on_cancel("undo a", work, "r258.a2", search("r258.a1"))
    remove = run.on_cancel("undo b", work, "r258.b2")
    seen.append(search("r258.b1"))
    remove()
    return seen


@plan(args=["start"], retries=1)
@durable.workflow
async def r259(run, start):
    seen = [start]
    seen.append(await run.step("a", fail_async, "r259.a", 1))  # the person retries
    try:
        await asyncio.wait_for(run.step("b", hang, "r259.b"), 0.05)
    except asyncio.TimeoutError:
        seen.append(await search_async("r259.b"))
    return seen


@plan(asking_child, args=["start"], streams=True)
@durable.workflow
def r260(run, start):
    seen = [start]
    seen.append(search("r260.a", seen[-1], limit=2))
    seen.append(run.step("b", speak, run, "r260.b", 1, retries=1, pause=0.001))
    run.on_cancel("undo", work, "r260.c1", seen)
    run.call(asking_child, "r260.c2", "Cancel the parent")
    return seen


@plan(args=["start"])
@durable.workflow
def r261(run, start):
    seen = [start]
    seen.append(run.ask("Approve order a?"))
    seen += in_pool(lambda key: run.step(f"b{key}", work, f"r261.b{key}"), "12")
    return seen


@plan(named_child, args=["start"])
@durable.workflow
async def r262(run, start):
    seen = [start]
    spawned = await run.spawn(named_child, name="r262.a1")
    seen += [await search_async("r262.a2"), await spawned.result()]
    seen += map(str, await asyncio.gather(run.step("b", fail, "r262.b1", 1), look_up_async("r262.b2", 1), return_exceptions=True))
    raise ValueError(await search_async("r262.c", seen))
    return seen


@plan(args=["start"])
@durable.workflow
async def r263(run, start):
    seen = [start]
    gates = [asyncio.Event() for _ in range(3)]
    tasks = [asyncio.ensure_future(run.step(f"a{i}", work_after, gates[i], f"r263.a{i}")) for i in range(3)]
    for i, completed in zip((2, 0, 1), asyncio.as_completed(tasks)):
        gates[i].set()
        seen.append(await completed)
    seen.append(await run.step("charge b", crash, "r263.b", once=True))
    return seen


@plan(args=["start"])
@durable.workflow
async def r264(run, start):
    seen = [start]
    seen += map(str, await asyncio.gather(run.step("a", fail, "r264.a1", 1), look_up_async("r264.a2", 1), return_exceptions=True))
    seen.append(await summarize_async("r264.b"))
    return seen


@plan(args=[VALUES["texts"]])
@durable.workflow
async def r265(run, start):
    seen = [start]
    gate = asyncio.Event()
    tasks = [asyncio.ensure_future(run.step("a", work_after, gate, "r265.a1")), asyncio.ensure_future(search_async("r265.a2"))]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    gate.set()
    seen += [[task.result() for task in done], await tasks[0]]
    seen.append(await run.step("b", typed, "r265.b", "dicts"))
    return seen


@plan(asking_child, args=["start"], streams=True)
@durable.workflow
async def r266(run, start):
    seen = [start]
    seen.append(await run.call(asking_child, "r266.a", "Approve child a?"))
    seen.append(await run.step("b", speak_async, run, "r266.b", 1, retries=1, pause=0.001))
    return seen


@plan(child, args=[VALUES["numbers"]])
@durable.workflow
async def r267(run, start):
    seen = [start]
    seen += await asyncio.gather(search_async("r267.a1"), run.step("a", work, "r267.a2"), search_async("r267.a3"))
    try:
        await run.call(child, "r267.b", failures=1)
    except durable.RunFailed as error:
        seen.append(RECEIPT.findall(str(error)))
    raise ValueError(await search_async("r267.c", seen))
    return seen


@plan(child, args=["start"])
@durable.workflow
def r268(run, start):
    seen = [start]
    seen.append(run.ask("Nobody answers a", timeout=0.05, default=VALUES["bytes"]))
    seen.append(run.call(child, "r268.b", VALUES["numbers"]))
    return seen


@plan(args=[VALUES["sets"]], streams=True)
@durable.workflow
async def r269(run, start):
    seen = [start]
    seen.append(await run.step("a", speak_async, run, "r269.a", 1, retries=1, pause=0.001))
    await asyncio.sleep(0.01)
    seen.append(await search_async("r269.b"))
    return seen


@plan(args=["start"])
@durable.workflow
def r270(run, start):
    seen = [start]
    seen.append(run.step("a", fail, "r270.a", 1, "ConnectionError", pause=0.001))
    for _ in range(2):
        run.sleep(0.005)  # b
        seen.append(search("r270.b"))
    return seen


@plan(named_child, args=[VALUES["texts"]])
@durable.workflow
async def r271(run, start):
    seen = [start]
    spawned = await run.spawn(named_child, name="r271.a1")
    seen += [await search_async("r271.a2"), await spawned.result()]
    seen += await asyncio.gather(search_async("r271.b1"), run.step("b", work, "r271.b2"), search_async("r271.b3"))
    return seen


@plan(args=["start"], messages=[[0, VALUES["order"]], [1, VALUES["bytes"]]], sends_early=True)
@durable.workflow
async def r272(run, start):
    seen = [start]
    seen += [await run.receive(timeout=NEVER), await search_async("r272.a"), await run.receive()]
    while "#2" not in (status := await run.step("b", work_async, "r272.b")):
        seen.append(status)
    return seen


@plan(args=["start"])
@durable.workflow
def r273(run, start):
    seen = [start]
    for _ in range(2):
        run.sleep(0.005)  # a
        seen.append(search("r273.a"))
    seen.append(run.step("b", typed, "r273.b", "dicts"))
    return seen


@plan(args=["start"])
@durable.workflow
def r274(run, start):
    seen = [start]
    seen.append(look_up("r274.a", 2))
    try:
        run.step("charge b", fail, "r274.b1", 1, "Declined", once=True)
    except Declined as error:
        seen.append(search("r274.b2", [str(error), error.amount, type(error.__cause__).__name__]))
    run.on_cancel("undo", work, "r274.c", seen)
    run.ask("Cancel it")
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
def r275(run, start):
    seen = [start]
    seen.append(run.step("a", speak, run, "r275.a"))
    seen += [run.ask("Approve b?"), run.ask("Approve b?")]
    return seen


@plan(args=["start"], streams=True)
@durable.workflow
def r276(run, start):
    seen = [start]
    def outer_a():
        return [run.step("inner", work, "r276.a1"), run.step("charge", work, "r276.a2", once=True)]
    seen.append(run.step("a", outer_a))
    seen.append(run.step("b", speak, run, "r276.b", 1, retries=1, pause=0.001))
    return seen


@plan(args=["start"])
@durable.workflow
async def r277(run, start):
    seen = [start]
    seen.append(await run.step("a", typed, "r277.a", "sets"))
    try:
        await run.step("charge b", fail_async, "r277.b1", 1, "Declined", once=True)
    except Declined as error:
        seen.append(await search_async("r277.b2", [str(error), error.amount, type(error.__cause__).__name__]))
    return seen


@plan(args=["start"])
@durable.workflow
def r278(run, start):
    seen = [start]
    seen += [run.ask("Approve a?"), run.ask("Approve a?")]
    run.sleep(datetime.timedelta(milliseconds=10), key="b")
    return seen


@plan(args=["start"])
@durable.workflow
async def r279(run, start):
    seen = [start]
    seen.append(await run.step("a", fail_async, "r279.a", 1, "ConnectionError", pause=0.001))
    seen.append(await run.ask("Approve order b?"))
    return seen


@plan(args=["start"])
@durable.workflow
async def r280(run, start):
    seen = [start]
    seen.append(await run.step("a", crash, "r280.a"))
    seen.append(await run.ask("Nobody answers b", timeout=0.05, default=VALUES["texts"]))
    return seen


@plan(args=["start"])
@durable.workflow
async def r281(run, start):
    seen = [start]
    seen.append(await run.step("charge a", crash, "r281.a", once=True))
    await run.sleep(datetime.timedelta(milliseconds=10), key="b")
    raise ValueError(await search_async("r281.c", seen))
    return seen

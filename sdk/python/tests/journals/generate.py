# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates the source of workflows from blocks, which use the functions of workflows.py.

A block is written for a coroutine; its plain form lacks ``await``, ``async`` and the suffix
``_async``. ``$key`` is unique in the run, ``$name`` names a call, and ``$kind`` selects a typed
value. Each block appends what it has seen to ``seen``.
"""

from __future__ import annotations

import random
import re
import string
import textwrap
from collections.abc import Sequence

KINDS = ("order", "numbers", "times", "bytes", "sets", "dicts", "texts")
CHILDREN = ("child", "named_child", "limited_child", "asking_child", "middle_child")


def blocks(text: str) -> list[str]:
    return text.strip().split("\n\n")


COMMON = blocks("""
seen.append(await run.step("$key", work_async, "$name", seen[-1]))

seen.append(await run.step("$key ä/#1", work, "$name", size=3, after=seen[-1]))

seen.append(await run.step("$key", lambda: work("$name", len(seen)), timeout=3600))

while "#2" not in (status := await run.step("$key", work_async, "$name")):
    seen.append(status)

seen.append(await search_async("$name", seen[-1], limit=2))

seen += [await search_async("$name"), await search_async(name="$name")]

seen += [await Shop("${name}1").quote_async("rope"), await Shop("${name}2").quote_async("rope")]

seen += [await fetcher_async("${name}1")("index"), await fetcher_async("${name}2")("index")]

seen.append(await summarize_async("$name"))

async def outer_$key():
    return [await run.step("inner", work, "${name}1"), await run.step("charge", work, "${name}2", once=True)]
seen.append(await run.step("$key", outer_$key))

seen.append(await run.step("charge $key", work_async, "$name", seen[-1], once=True))

seen.append(await charge_async("$name", VALUES["order"]))

seen.append(await run.step("charge $key", crash, "$name", once=True))

seen.append(await run.step("$key", crash, "$name"))

seen.append(await run.step("$key", fail_async, "$name", 1, "ConnectionError", pause=0.001))

seen.append(await look_up_async("$name", 2))

try:
    await run.step("$key", fail_async, "$name", 9, retries=1, pause=0.001)
except ValueError as error:
    seen.append(str(error))

try:
    await run.step("charge $key", fail_async, "${name}1", 1, "Declined", once=True)
except Declined as error:
    seen.append(await search_async("${name}2", [str(error), error.amount, type(error.__cause__).__name__]))

try:
    await run.step("$key", fail, "${name}1", 1, "NotDone", retries=3)
except NotDone as error:
    seen.append(RECEIPT.findall(str(error)))
finally:
    seen.append(await run.step("close $key", work, "${name}2"))

seen.append(await run.step("$key", fail_async, "$name", 1))  # the person retries

seen.append(await run.step("$key", typed, "$name", "$kind"))

seen.append(await search_async("${name}2", await run.step("$key", typed, "${name}1", "$kind")))

await run.sleep(0.01)  # $key

await run.sleep(datetime.timedelta(milliseconds=10), key="$key")

await run.sleep(RECORDED_AT)  # $key

for _ in range(2):
    await run.sleep(0.005)  # $key
    seen.append(await search_async("$name"))

seen.append(await run.ask("Approve order $key?"))

seen.append(await run.ask("Approve $key?", choices=["no", Colour.RED], timeout=NEVER))

seen += [await run.ask("Approve $key?"), await run.ask("Approve $key?")]

seen.append(await run.ask("Nobody answers $key", timeout=0.05, default=VALUES["$kind"]))

seen.append(await run.receive())

seen += [await run.receive(timeout=NEVER), await search_async("$name"), await run.receive()]

seen.append(await run.call(child, "$name", VALUES["$kind"]))

spawned = await run.spawn(named_child, name="${name}1")
seen += [await search_async("${name}2"), await spawned.result()]

try:
    await run.call(child, "$name", failures=1)
except durable.RunFailed as error:
    seen.append(RECEIPT.findall(str(error)))

seen.append(await run.call(asking_child, "$name", "Approve child $key?"))

seen.append(await run.call(middle_child, "$name"))

seen.append(await run.step("$key", speak_async, run, "$name"))

seen.append(await run.step("$key", speak_async, run, "$name", 1, retries=1, pause=0.001))

await run.stream("before $key")
seen.append(await search_async("$name"))
await run.stream(["after $key"])

run.on_cancel("undo $key", work, "${name}2", await search_async("${name}1"))

remove = run.on_cancel("undo $key", work, "${name}2")
seen.append(await search_async("${name}1"))
remove()
""")  # noqa: E501

PLAIN = blocks("""
seen += in_pool(search, ["${name}1", "${name}2", "${name}3"])

seen += in_pool(lambda key: run.step(f"$key{key}", work, f"$name{key}"), "12")

seen += in_pool(lambda key: [run.sleep(0.005, key=f"$key{key}"), search(f"$name{key}")], "12")
""")

CONCURRENT = blocks("""
seen += await asyncio.gather(search_async("${name}1"), run.step("$key", work, "${name}2"), search_async("${name}3"))

seen += await asyncio.gather(*(run.step(f"charge $key{key}", work_async, f"$name{key}", once=True) for key in "12"))

async def branch_$key(name):
    return await search_async(f"{name}.next", await search_async(name))
seen += await asyncio.gather(branch_$key("${name}1"), branch_$key("${name}2"))

seen += map(str, await asyncio.gather(run.step("$key", fail, "${name}1", 1), look_up_async("${name}2", 1), return_exceptions=True))

tasks = [asyncio.ensure_future(run.step("slow $key", hang, "${name}2")), asyncio.ensure_future(search_async("${name}1"))]
done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
tasks[0].cancel()
seen.append(await search_async("${name}2", [task.result() for task in done]))

gate = asyncio.Event()
tasks = [asyncio.ensure_future(run.step("$key", work_after, gate, "${name}1")), asyncio.ensure_future(search_async("${name}2"))]
done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
gate.set()
seen += [[task.result() for task in done], await tasks[0]]

gates = [asyncio.Event() for _ in range(3)]
tasks = [asyncio.ensure_future(run.step(f"$key{i}", work_after, gates[i], f"$name{i}")) for i in range(3)]
for i, completed in zip((2, 0, 1), asyncio.as_completed(tasks)):
    gates[i].set()
    seen.append(await completed)

semaphore = asyncio.Semaphore(2)
async def limited_$key(name):
    async with semaphore:
        return await search_async(name)
seen += await asyncio.gather(*(limited_$key(f"$name{i}") for i in range(3)))

try:
    await asyncio.wait_for(run.step("$key", hang, "$name"), 0.05)
except asyncio.TimeoutError:
    seen.append(await search_async("$name"))

seen.append(await asyncio.wait_for(search_async("$name"), 3600))

try:
    await run.step("$key", hang, "$name", timeout=0.05, retries=0)
except TimeoutError:
    seen.append(await search_async("$name"))

try:
    await asyncio.wait_for(run.sleep(NEVER, key="$key"), 0.05)
except asyncio.TimeoutError:
    seen.append(await search_async("$name"))

await asyncio.sleep(0.01)
seen.append(await search_async("$name"))

seen += await asyncio.gather(run.sleep(0.02), search_async("$name"))

seen += await asyncio.gather(run.receive(), search_async("$name"))

seen += await asyncio.gather(run.call(limited_child, "${name}1"), run.call(limited_child, "${name}2"))

seen.append(await asyncio.to_thread(run.sync.step, "$key", work, "$name"))
""")  # noqa: E501

ENDINGS = blocks("""
seen.append(await run.receive(timeout=0.05, default="silence"))

run.on_cancel("undo", work_async, "$name", seen)
await run.ask("Cancel it")

run.on_cancel("undo", work, "${name}1", seen)
await run.call(asking_child, "${name}2", "Cancel the parent")

await run.ask("Cancel it")

raise ValueError(await search_async("$name", seen))
""")


def generate(seed: int, count: int) -> str:
    """Return the source of ``count`` workflows.

    The first ones contain each block alone, and the others combine blocks.
    """
    choices = {False: COMMON + PLAIN, True: COMMON + CONCURRENT}
    programs = [
        (is_async, [block]) for is_async in choices for block in choices[is_async] + ENDINGS
    ]
    chance = random.Random(seed)
    while len(programs) < count:
        is_async = chance.random() < 0.6
        parts = chance.sample(choices[is_async] + (CONCURRENT if is_async else PLAIN), 2)
        programs.append((is_async, parts + chance.sample(ENDINGS, chance.random() < 0.2)))
    return "".join(
        source_of(f"r{number:03}", *program, chance) for number, program in enumerate(programs)
    )


def source_of(run: str, is_async: bool, parts: Sequence[str], chance: random.Random) -> str:
    filled = (
        string.Template(part).substitute(key=key, name=f"{run}.{key}", kind=chance.choice(KINDS))
        for key, part in zip(string.ascii_lowercase, parts, strict=False)
    )
    body = "\n".join(["seen = [start]", *filled, "return seen"])
    function = f"async def {run}(run, start):\n{textwrap.indent(body, '    ')}"
    options = [
        name
        for name in CHILDREN
        if re.search(rf"\({name},", body) or (name == "child" and "middle_child" in body)
    ]
    options.append(
        f'args=[VALUES["{chance.choice(KINDS)}"]]' if chance.random() < 0.3 else 'args=["start"]'
    )
    if receives := body.count("run.receive(") - body.count('"silence"'):
        messages = ", ".join(
            f'[{number}, VALUES["{chance.choice(KINDS)}"]]' for number in range(receives)
        )
        options.append(f"messages=[{messages}], sends_early={chance.random() < 0.4}")
    if retries := body.count("the person retries"):
        options.append(f"retries={retries}")
    if re.search(r"speak|run\.stream", body):
        options.append("streams=True")
    if "run.sleep(" in body.partition("wait_for(search")[2]:
        # Before 3.12, wait_for runs the step in its own task, so the sleep follows another step
        # than in the recording.
        options.append("needs_python=(3, 12)")
    if not is_async:
        function = re.sub(r"await |async |_async", "", function)
    return f"\n\n@plan({', '.join(options)})\n@durable.workflow\n{function}\n"

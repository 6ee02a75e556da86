# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Renders the runs of a plan as a module, in one folder for each version."""

from __future__ import annotations

import string
import textwrap

from model.plans import Plan
from model.replays.grammar import WIDTH, Block

HEAD = """\
import asyncio, contextvars, queue, threading, time, uuid
from concurrent import futures
from hawserdb import durable
from model.replays import probe

@durable.step
def new_key(block):
    return uuid.uuid4().hex

@durable.step
def fetch(block, item):
    time.sleep(0.1 * item)
    return item

@durable.step
def book(order, variant):
    probe.pay(order)

@durable.workflow(name="booking")
def booking(run, order, variant):
    run.step("pay", probe.pay, order)
"""
SOURCES = {
    "random": 'value = at.random("$id").randrange(2)',
    "clock": "value = at.clock() % 2",
    "race": """
with futures.ThreadPoolExecutor() as pool:
    quotes = [pool.submit(lambda n: at.late(fetch("$id", n)), n) for n in range(2)]
    value = futures.wait(quotes, return_when=futures.FIRST_COMPLETED).done.pop().result()
""",
    "timeout": """
with futures.ThreadPoolExecutor() as pool:
    try:
        value = min(1, pool.submit(fetch, "$id", 5).result(timeout=0.3))
    except TimeoutError:
        value = 0
""",
    "to_thread": """
quotes = [asyncio.create_task(asyncio.to_thread(at.late, n)) for n in range(2)]
done, _ = await asyncio.wait(quotes, return_when=asyncio.FIRST_COMPLETED)
value = done.pop().result()
""",
}
BOOK = 'run.step(f"book $id {value}", probe.pay, "$id", value)'
GUARD = 'if value or %s == "yes":\n    await run.step("pay $id", probe.pay, "$id")'
USES = {
    "book": f"await {BOOK}",
    "book_in_task": f"await asyncio.create_task({BOOK})",
    "book_in_child": 'await run.call(booking, "$id", value)',
    "guard": GUARD % 'await run.ask("Pay $id")',
    "guard_in_task": GUARD % 'await asyncio.create_task(run.ask("Pay $id"))',
    "guard_in_step": GUARD % 'await run.step("guard $id", run.ask, "Pay $id")',
}
IS_FIRST = 'is_first = at.execution == at.first_execution_of("$id")'
REPLACE = """
if is_first:
    %s
await run.ask("Next: inside $id")
if not is_first:
    %s
"""
STYLES = {
    "once": 'await run.step(f"book $id {is_first}", probe.pay, "$id", is_first, once=is_first)',
    "decorated": 'book("$id", is_first)',
    "equal": 'await run.step(f"book $id {is_first}", probe.pay, "$id")',
    "child": 'await run.call(booking, "$id", is_first)',
}
TIMEOUT = """
gate, limit = threading.Event(), None if is_first else 0.01
def guard():
    is_first or gate.wait($delay)
    return run.sync.ask("Pay $id")
async def decide():
%s
    if answer == "yes":
        await run.step("pay $id", probe.pay, "$id")
await %s
"""
IN_POOL = """
with futures.ThreadPoolExecutor() as pool:
    future = pool.submit(contextvars.copy_context().run, guard)
    try:
        answer = %s
    except TimeoutError:
        answer = "yes"
    gate.set()
"""
IN_TASK = """
task = asyncio.create_task(asyncio.to_thread(guard))
try:
    answer = %s
except TimeoutError:
    answer = "yes"
asyncio.get_running_loop().call_soon(gate.set)
"""
BY_EVENT = """
decided = asyncio.Event()
task = asyncio.create_task(asyncio.to_thread(guard))
task.add_done_callback(lambda _: decided.set())
try:
    await asyncio.wait_for(decided.wait(), limit)
    answer = task.result()
except TimeoutError:
    answer = "yes"
gate.set()
await asyncio.wait([task])
"""
BY_QUEUE = """
with futures.ThreadPoolExecutor() as pool:
    ended = queue.Queue()
    pool.submit(contextvars.copy_context().run, guard).add_done_callback(ended.put)
    try:
        answer = ended.get(timeout=limit).result()
    except queue.Empty:
        answer = "yes"
    gate.set()
"""
BY_SLEEP = """
task = asyncio.create_task(asyncio.to_thread(guard))
timer = asyncio.create_task(asyncio.sleep(limit or 3600))
await asyncio.wait([task, timer], return_when=asyncio.FIRST_COMPLETED)
answer = task.result() if task.done() else "yes"
asyncio.get_running_loop().call_soon(gate.set)
"""
BY_THREAD = """
with futures.ThreadPoolExecutor() as pool:
    future = pool.submit(contextvars.copy_context().run, guard)
    decided = threading.Event()
    future.add_done_callback(lambda _: decided.set())
    watcher = threading.Thread(target=decided.wait)
    watcher.start()
    %s
    answer = future.result() if future.done() else "yes"
    gate.set()
"""
BY_QUEUES = """
with futures.ThreadPoolExecutor() as pool:
    boxes, answers = [queue.Queue(), queue.Queue()], []
    for box, work in zip(boxes, [guard, str]):
        pool.submit(contextvars.copy_context().run, work).add_done_callback(box.put)
    for box in boxes:
        try:
            answers.append(box.get(timeout=limit).result())
        except queue.Empty:
            answers.append("yes")
    answer = answers[0]
    gate.set()
"""
BY_STEP_TIMEOUT = """
async def review():
    await run.ask("Pay $id")
    await asyncio.Event().wait()
try:
    answer = await run.step("guard $id", review, timeout=limit and 0.2, retries=0)
except TimeoutError:
    answer = "yes"
"""
WAITS = {
    "thread_event": BY_THREAD % "decided.wait(limit)",
    "join": BY_THREAD % "watcher.join(limit)",
    "queues": BY_QUEUES,
    "step_timeout": BY_STEP_TIMEOUT,
    "sleep": BY_SLEEP,
    "event": BY_EVENT,
    "queue": BY_QUEUE,
    "step": IN_TASK.replace("asyncio.to_thread(", 'run.step("guard $id", ')
    % "await asyncio.wait_for(task, limit)",
    "result": IN_POOL % "future.result(limit)",
    "wait": IN_POOL % 'future.result() if futures.wait([future], limit).done else "yes"',
    "wait_for": IN_TASK % "await asyncio.wait_for(task, limit)",
    "asyncio_wait": IN_TASK
    % 'task.result() if (await asyncio.wait([task], timeout=limit))[0] else "yes"',
}
HOSTS = {
    "pool": "with futures.ThreadPoolExecutor() as pool:\n    list(pool.map($branch, $items))",
    "to_thread": "await asyncio.gather(*(asyncio.to_thread($branch, item) for item in $items))",
    "tasks": """
async def in_$branch(item):
    await asyncio.to_thread(at.late, item)
    $branch(item)
await asyncio.gather(*map(in_$branch, $items))
""",
}
BRANCHES = {
    "queue": """
orders = queue.$container()
for order in range(6):
    orders.put(f"$id {order}")
def $branch(item):
    for _ in range(2):
        at.late(item)
        order, key = orders.get(), new_key("$id")
        run.sync.step(f"charge {order} {key}", probe.pay, order, key)
""",
    "shares": """
orders = queue.$container()
for order in $items:
    orders.put(f"$id {order}")
def $branch(item):
    at.late(item)
    probe.saw(orders.get(), new_key("$id"))
""",
    "tickets": """
def $branch(item):
    probe.saw(f"$id {at.late(item)}", new_key("$id"))
""",
    "cache": """
def $branch(item):
    if at.execution == at.first_execution_of("$id"):
        run.sync.step(f"load $id {item}", str, ["$id", item])
""",
}
COLLECT = """
def $branch(item):
    return at.late(fetch("$id", item / 10))
%s
await run.step("summarize $id", probe.pay, "$id", pages)
"""
COLLECTORS = {
    "pool": """
with futures.ThreadPoolExecutor() as pool:
    fetches = {pool.submit($branch, item) for item in $items}
    pages = [each.result() for each in futures.as_completed(fetches)]
""",
    "to_thread": """
fetches = [asyncio.to_thread($branch, item) for item in $items]
pages = [await each for each in asyncio.as_completed(fetches)]
""",
    "tasks": """
fetches = [asyncio.get_running_loop().run_in_executor(None, $branch, item) for item in $items]
pages = [await each for each in asyncio.as_completed(fetches)]
""",
}
RACE = """
def $branch(item):
    return at.late(fetch("$id", item / 10))
%s
await run.step(f"book $id {pages[0]}", probe.pay, "$id", pages[0])
"""
RACERS = COLLECTORS | {
    "tasks": """
async def in_$branch(item):
    return await run.step(f"offer $id {item}", at.late, item)
pages = [await each for each in asyncio.as_completed([*map(in_$branch, $items)])]
""",
}
AGENTS = """
converse = ${framework}_clerk.make(run, probe.pay, $options)
async def $branch(item):
    await asyncio.to_thread(at.late, item)
    probe.saw(f"$id {item}", await converse(f"$id {item}", $prompt))
await asyncio.gather(*map($branch, $items))
"""


def sources(plan: Plan) -> dict[str, str]:
    return {"v0/app.py": _module(plan, ""), "v1/app.py": _module(plan, plan.get("deploy", ""))}


def _module(plan: Plan, deploy: str) -> str:
    blocks = [block for run in plan["runs"] for block in run["blocks"]]
    frameworks = sorted({block["framework"] for block in blocks if "framework" in block})
    lines = [*(f"from model.replays import {name}_clerk" for name in frameworks), HEAD]
    for number, run in enumerate(plan["runs"]):
        body = ["at = probe.Probe(run.id)", *(_block(block, deploy) for block in run["blocks"])]
        body.append('await run.ask("Next: the end")')
        lines += [f'@durable.workflow(name="run{number}")', f"async def run{number}(run):"]
        lines += [*map(_indent, body), ""]
    return "\n".join(lines)


def _block(block: Block, deploy: str) -> str:
    text = _template(block) + '\nawait run.ask("Next: after $id")'
    if block.get("nested"):
        text = f'async def $id():\n{_indent(text)}\nawait run.step("$id", $id)'
    text = string.Template(text).substitute(
        block,
        branch=("renamed_" if deploy == "rename" else "branch_") + block["id"],
        items=sorted(range(WIDTH), reverse=deploy == "reverse"),
        delay=0.3 if block.get("brief") else "",
        prompt='"Pay"' if block.get("equal") else 'f"Pay {item}"',
        options=f"approvals={'approvals' in block}, repeats={'repeats' in block}",
    )
    return "\n".join(line for line in text.splitlines() if line)


def _template(block: Block) -> str:
    match block["kind"]:
        case "choice":
            return f"{SOURCES[block['source']]}\n{USES[block['use']]}"
        case "replace":
            return IS_FIRST + REPLACE % ((STYLES[block["style"]],) * 2)
        case "timeout":
            call = "asyncio.create_task(decide())" if block.get("sibling") else "decide()"
            return IS_FIRST + TIMEOUT % (_indent(WAITS[block["wait"]]), call)
        case "race":
            return RACE % RACERS[block["host"]]
        case "collect":
            return COLLECT % COLLECTORS[block["host"]]
        case "agents":
            return AGENTS
    return BRANCHES[block["kind"]] + HOSTS[block["host"]]


def _indent(text: str) -> str:
    return textwrap.indent(text, "    ")

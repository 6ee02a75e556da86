# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Workflows that keep the contract, and pause by the means of common libraries.

Each asks about all NAMES, mails each decision once, and returns the mails. They run on 0.5.0 too.
"""

import asyncio
import contextlib
import queue
import threading
import time
from concurrent import futures

import aiolimiter
import anyio
import tenacity

from hawserdb import durable

NAMES = ["ann", "bob", "cy"]
PAUSE = 0.2


def mail(run_id, name, decision):
    with open(f"{run_id}.mails", "a") as file:  # noqa: PTH123
        file.write(f"{name} {decision}\n")
    return f"{name} {decision}"


def two_attempts(kind):
    return kind(
        wait=tenacity.wait_fixed(PAUSE),
        retry=lambda state: state.attempt_number == 1,
    )


async def on_event(_):
    with contextlib.suppress(asyncio.TimeoutError):
        await asyncio.wait_for(asyncio.Event().wait(), PAUSE)


async def on_deadline(_):
    with anyio.move_on_after(PAUSE):
        await anyio.sleep_forever()


def on_queue():
    with contextlib.suppress(queue.Empty):
        queue.Queue().get(timeout=PAUSE)


TASK_PAUSES = {
    "aiolimiter": lambda limiter: limiter.acquire(),
    "tenacity": lambda _: two_attempts(tenacity.AsyncRetrying)(asyncio.sleep, 0),
    "anyio-sleep": lambda _: anyio.sleep(PAUSE),
    "anyio-deadline": on_deadline,
    "event": on_event,
    "to-thread": lambda _: asyncio.to_thread(threading.Event().wait, PAUSE),
}
THREAD_PAUSES = {
    "sleep": lambda: time.sleep(PAUSE),
    "event": lambda: threading.Event().wait(PAUSE),
    "queue": on_queue,
    "tenacity": lambda: two_attempts(tenacity.Retrying)(int),
}
# Where a program pauses: as it starts each branch, or in each branch before an operation.
PLACES = ["start", "question", "mail", "end"]


async def decide_in_tasks(run, pause, place):
    limiter = aiolimiter.AsyncLimiter(1, PAUSE)
    mails = {}

    async def reach(here):
        if here == place:
            await TASK_PAUSES[pause](limiter)

    async def decide(name):
        await reach("question")
        decision = await run.ask(f"Accept {name}?")
        await reach("mail")
        mails[name] = await run.step(f"mail {name}", mail, run.id, name, decision)
        await reach("end")

    if pause.startswith("anyio"):
        async with anyio.create_task_group() as group:
            for name in NAMES:
                await reach("start")
                group.start_soon(decide, name)
    else:
        started = []
        for name in NAMES:
            await reach("start")
            started.append(asyncio.create_task(decide(name)))
        await asyncio.gather(*started)
    return [mails[name] for name in NAMES]


@durable.workflow
async def tasks(run, pause, place):
    mails = await decide_in_tasks(run, pause, place)
    await run.ask("Accept all?")
    return mails


@durable.workflow
async def tasks_in_step(run, pause, place):
    return await run.step("decide", decide_in_tasks, run, pause, place)


@durable.workflow
def threads(run, pause, place):
    def reach(here):
        if here == place:
            THREAD_PAUSES[pause]()

    def decide(name):
        reach("question")
        decision = run.ask(f"Accept {name}?")
        reach("mail")
        sent = run.step(f"mail {name}", mail, run.id, name, decision)
        reach("end")
        return sent

    with futures.ThreadPoolExecutor(2) as pool:
        started = []
        for name in NAMES:
            reach("start")
            started.append(pool.submit(decide, name))
        mails = [each.result() for each in started]
    run.ask("Accept all?")
    return mails


if __name__ == "__main__":
    for workflow in (tasks, tasks_in_step, threads):
        for pause in THREAD_PAUSES if workflow is threads else TASK_PAUSES:
            for place in PLACES:
                print(workflow.start(f"{workflow.name}-{pause}-{place}", pause, place).id)  # noqa: T201

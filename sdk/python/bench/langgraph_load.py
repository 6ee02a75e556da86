# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Compares one process of Hawser's LangGraph server with Aegra, under load.

The servers are those of ``langgraph_server``. ``WORKS`` lists the comparisons:

- ``users``: many users chat at once. A turn has a tool call, and an answer of 250 tokens in 5 s.
  ``USERS`` lists the numbers of users, and each user makes ``CHAT`` turns without a pause.
- ``floor``: LangGraph streams the same turns in one process, without a server or a checkpointer.
- ``first``: the time to the first token at turn 10, with one user.
- ``history``: a client reads the history of a thread with five images of 4 MB.

``SERVERS`` lists ``hawser``, ``other`` and ``aegra``, and the last one is the baseline. ``other``
is another release of Hawser: ``OTHER_TREE`` names its checkout, and ``OTHER_BINARY`` its program.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import functools
import json
import os
import random
import threading
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from _chat import LONG_PAUSE, LONG_SECONDS, LONG_TOKENS, Thread, chat_at_once, run_request
from _streaming_agent import graph
from common import (
    Figures,
    alternate,
    cpu_seconds,
    medians,
    megabytes,
    print_ratios,
    print_table,
    setting,
    settings,
    with_descendants,
)
from langgraph_server import SETTLE, Server, aegra, compare_turns, hawser
from langgraph_turns import text

CHAT = setting("CHAT", 2)  # turns of each user
FLOOR_USERS = 32
IMAGES, IMAGE_SIZE = 5, 4_000_000  # the size is in bytes of base64
PROBE_PERIOD = 0.02  # seconds between two health checks


def processes(server: Server) -> dict[str, list[int]]:
    """Return the process ids of the web server and of its store."""
    stores = (process.pid for process in server.servers if process is not server.web)
    return {"server": with_descendants([server.web.pid]), "store": with_descendants(stores)}


def totals(server: Server) -> Figures:
    """Return the figures that grow with each turn."""
    found = {f"{role} CPU ms": 1000 * cpu_seconds(pids) for role, pids in processes(server).items()}
    found = {"CPU ms": sum(found.values()), **found, "client CPU ms": 1000 * time.process_time()}
    if "HAWSER_URL" in server.env:
        found["log entries"] = server.log_entries()
    return found


def chat(server: Server, users: int) -> Figures:
    """Let users chat at once. Return the figures of a turn, and the memory at the end."""
    threads = [Thread(server.api) for _ in range(users)]
    before = totals(server)
    speed = chat_at_once(threads, CHAT)
    time.sleep(SETTLE)
    return {
        **speed,
        **{key: (total - before[key]) / (users * CHAT) for key, total in totals(server).items()},
        # The proportional set size counts the memory that PostgreSQL's processes share only once.
        **{
            f"{role} MB": megabytes(pids, "smaps_rollup", "Pss")
            for role, pids in processes(server).items()
        },
    }


def compare_users(servers: Sequence[Server]) -> None:
    """Print a table for each number of users, with the medians of alternating rounds."""
    for server in servers:
        Thread(server.api).talk()  # the first turn imports modules
    for users in map(int, settings("USERS", "1,8,16,32,64")):
        rounds = alternate(servers, functools.partial(chat, users=users))
        rows = {name: medians(results) for name, results in rounds.items()}
        print_table(f"A turn, with users at once: {users}", rows, "CPU ms", unit="")
        print_ratios(rounds)


async def measure_floor() -> None:
    """Print the CPU time that LangGraph and the scripted model need for a turn."""

    async def talk(number: int) -> None:
        await asyncio.sleep(LONG_SECONDS * number / FLOOR_USERS)
        request = run_request([{"type": "human", "content": text(20)}], LONG_PAUSE, LONG_TOKENS)
        modes = ["values", "messages"]
        async for _ in graph.astream(request["input"], request["config"], stream_mode=modes):
            pass

    before = time.process_time()
    await asyncio.gather(*map(talk, range(FLOOR_USERS)))
    row = {"CPU": 1000 * (time.process_time() - before) / FLOOR_USERS}
    print_table(f"A turn without a server, with users at once: {FLOOR_USERS}", {"LangGraph": row})


def thread_with_images(server: Server) -> str:
    """Return the id of a new thread that has an image in each turn."""
    thread, pixels = Thread(server.api), random.Random(1)
    for _ in range(IMAGES):
        image = base64.b64encode(pixels.randbytes(IMAGE_SIZE * 3 // 4)).decode()
        content = [{"type": "image_url", "image_url": {"url": f"data:image/png;base64,{image}"}}]
        request = run_request([{"type": "human", "content": content}], 0, 1)
        request["stream_mode"] = ["messages-tuple"]
        with server.api.post(f"/threads/{thread.id}/runs/stream", request) as response:
            _, has_failed, error = response.read().partition(b"event: error")
        if has_failed:
            raise RuntimeError(f"{server.name} has failed a turn with an image: {error[:4000]!r}")
    return thread.id


def slowest_health_check(server: Server, is_done: threading.Event) -> float:
    """Check a server's health until an event, and return the longest wait in milliseconds."""
    longest = 0.0
    while not is_done.wait(PROBE_PERIOD):
        started = time.monotonic()
        server.wait_for_url(server.health_url)
        longest = max(longest, time.monotonic() - started)
    return 1000 * longest


def read_history(server: Server) -> Figures:
    """Read a large history from a new process, whose heap has no free memory yet."""
    thread_id = thread_with_images(server)
    server.restart()
    Thread(server.api).talk()
    pids, is_done = [server.web.pid], threading.Event()
    Path(f"/proc/{server.web.pid}/clear_refs").write_text("5")  # resets the peak
    before, started = megabytes(pids, "status", "VmRSS"), time.monotonic()
    cpu = totals(server)["CPU ms"]
    with ThreadPoolExecutor(1) as pool:
        health = pool.submit(slowest_health_check, server, is_done)
        try:
            with server.api.post(f"/threads/{thread_id}/history", {}) as response:
                parts = list(iter(functools.partial(response.read, 1 << 20), b""))
        finally:
            is_done.set()
    wall = time.monotonic() - started
    body = b"".join(parts)
    states = json.loads(body)
    if len(states) != 10 or len(states[0]["values"]["messages"]) != 4 * IMAGES:
        raise RuntimeError(f"{server.name} has returned an incomplete history")
    growth = megabytes(pids, "status", "VmHWM") - before
    return {
        "response MB": len(body) / 1e6,
        "growth MB": growth,
        "growth / response": growth * 1e6 / len(body),
        "CPU ms": totals(server)["CPU ms"] - cpu,
        "wall ms": 1000 * wall,
        "slowest health check ms": health.result(),
    }


def main() -> None:
    """Start the servers, and run the comparisons."""
    works, tree = settings("WORKS", "first,users,floor,history"), os.environ.get("OTHER_TREE")
    starters = {
        "hawser": hawser,
        "other": lambda: hawser(
            "other release", os.environ["OTHER_TREE"], os.environ["OTHER_BINARY"]
        ),
        "aegra": aegra,
    }
    names = settings("SERVERS", "hawser,other,aegra" if tree else "hawser,aegra")
    if "floor" in works:
        asyncio.run(measure_floor())
    if works == ["floor"]:
        return
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(starters[name]()) for name in names]
        if "first" in works:
            compare_turns(servers, 10, 0, "first token")
        if "users" in works:
            compare_users(servers)
        if "history" in works:
            rows = {server.name: read_history(server) for server in servers}
            print_table(f"The history of a thread with {IMAGES} images", rows, "growth MB", unit="")


if __name__ == "__main__":
    main()

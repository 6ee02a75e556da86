# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The Python writers of run.py. sdk/typescript/test/upgrade-client.ts has the same calls."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

from common import serve

from hawserdb import Done, Hawser

TOKENS, INTERVAL = 10, 0.1  # tokens of a turn, and seconds between them
TIMEOUT = 120  # seconds; no claim may expire, so that no stream has a reset

is_finishing = threading.Event()
clients, runs = {}, []


class Counting(Hawser):
    """A client that counts its successful shared requests."""

    def __init__(self, url):
        super().__init__(url, timeout=TIMEOUT)
        self.shared = 0

    async def _request(self, method, path, **options):
        answer = await super()._request(method, path, **options)
        self.shared += path == "stream-appends"
        return answer


def step(turn):
    for _ in range(TOKENS):
        turn.stream(turn.state["count"])
        turn.state["count"] += 1
        time.sleep(INTERVAL)
    return Done if is_finishing.is_set() else None


def start(name, url, agents):
    """Create a client, and let its agents stream consecutive numbers."""
    client = clients[name] = Counting(url)
    pool = ThreadPoolExecutor(len(agents))
    runs.extend(
        pool.submit(client.run, agent, step, start={"count": 0}, ttl=TIMEOUT) for agent in agents
    )


def finish():
    """End all agents after their current turns."""
    is_finishing.set()
    for run in runs:
        run.result()


serve({"start": start, "shared": lambda name: clients[name].shared, "finish": finish})

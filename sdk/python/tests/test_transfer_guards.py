# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The limit on large transfers does not delay small calls."""

from __future__ import annotations

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from relay import Relay
from slow_node import HANG, SlowNode
from wait import until

from hawserdb import AsyncHawser, Hawser


@pytest.mark.parametrize("is_async", [False, True], ids=["threads", "asyncio"])
def test_small_states_are_loaded_concurrently(hawser, agent, is_async):
    """The node answers only when 32 loads are in flight, so a lower limit would hang."""
    names = [f"{agent.name}/{n}" for n in range(64)]
    hawser.save_all({hawser.agent(name): name for name in names})
    together = threading.Barrier(32, timeout=HANG)

    async def load_all(url):
        async with AsyncHawser(url, timeout=10 * HANG) as client:
            return await asyncio.gather(*(client.agent(name).load() for name in names))

    with Relay(hawser.url) as relay:
        relay.on_request = together.wait
        if is_async:
            loaded = asyncio.run(load_all(relay.url))
        else:
            with Hawser(relay.url, timeout=10 * HANG) as client, ThreadPoolExecutor(32) as pool:
                loaded = list(pool.map(lambda name: client.agent(name).load(), names))
    assert loaded == names
    assert len(relay.requests) == len(names)


def test_small_calls_pass_sixteen_stalled_downloads():
    with ThreadPoolExecutor(16) as pool, SlowNode() as node, node.client() as client:
        loads = [pool.submit(client.call, "GET", f"state/large{n}") for n in range(16)]
        until(lambda: len(set(node.begun)) == 16)
        assert client.call("PUT", "state/small", body=b"1", write=True).status == 200
        assert client.call("GET", "state/small").status == 200
        assert not any(load.done() for load in loads)
        node.finish.set()
        assert [load.result().status for load in loads] == [200] * 16

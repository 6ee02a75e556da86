# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The server's event loop is uvloop if that is installed. The model test uses the real uvloop."""

from __future__ import annotations

import asyncio

import pytest
from server_processes import Deployment

from hawserdb.langgraph.server._storage.periods import PERIOD, Periods

UVLOOP = "import asyncio\nclass new_event_loop(asyncio.SelectorEventLoop): pass"
AGENT = """
import asyncio
from langgraph.graph import StateGraph

async def report(_):
    return {"loop": type(asyncio.get_running_loop()).__module__}

graph = StateGraph(dict).add_node(report).set_entry_point("report")
"""


@pytest.mark.parametrize(
    ("flags", "module"), [([], "uvloop"), (["--no-uvloop"], "asyncio.unix_events")]
)
def test_a_flag_selects_the_loop_of_the_graphs(hawser, tmp_path, flags, module):
    (tmp_path / "agent.py").write_text(AGENT)
    (tmp_path / "uvloop.py").write_text(UVLOOP)
    with Deployment(tmp_path, hawser, graphs={"agent": "./agent.py:graph"}) as deployment:
        result = deployment.start(*flags).sdk.runs.wait(None, "agent", input={})
    assert result == {"loop": module}


def test_a_timer_that_fires_early_ends_its_period(monkeypatch):
    delays = []

    async def sleep(seconds):
        delays.append(seconds)

    async def wait_twice():
        asyncio.get_running_loop().time = lambda: 1 + 0.999 * sum(delays)
        periods = Periods()
        await periods.wait()
        await periods.wait()

    monkeypatch.setattr(asyncio, "sleep", sleep)
    asyncio.run(wait_twice())
    assert delays == pytest.approx([PERIOD, PERIOD])

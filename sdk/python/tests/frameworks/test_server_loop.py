# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The server's event loop is uvloop, unless the project needs asyncio's own."""

from __future__ import annotations

import asyncio

import pytest
from server_processes import Deployment

from hawserdb.langgraph.server._command import _event_loop
from hawserdb.langgraph.server._storage.periods import PERIOD, Periods

AGENT = """
import asyncio
from langgraph.graph import StateGraph

async def report(_):
    child = await asyncio.create_subprocess_shell("exit 7")
    return {"loop": type(asyncio.get_running_loop()).__module__, "code": await child.wait()}

graph = StateGraph(dict).add_node(report).set_entry_point("report")
"""


@pytest.mark.parametrize(
    ("flags", "module"), [([], "uvloop"), (["--no-uvloop"], "asyncio.unix_events")]
)
def test_a_flag_selects_the_loop_of_the_graphs(hawser, tmp_path, flags, module):
    (tmp_path / "agent.py").write_text(AGENT)
    with Deployment(tmp_path, hawser, graphs={"agent": "./agent.py:graph"}) as deployment:
        result = deployment.start(*flags).sdk.runs.wait(None, "agent", input={})
    assert result == {"loop": module, "code": 7}


def test_a_project_that_can_import_nest_asyncio_gets_the_loop_of_asyncio(tmp_path, monkeypatch):
    (tmp_path / "nest_asyncio.py").touch()
    monkeypatch.syspath_prepend(tmp_path)
    assert _event_loop(may_use_uvloop=True) == "asyncio"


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

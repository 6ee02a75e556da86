# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The server's event loop is uvloop if that is installed. The model test uses the real uvloop."""

from __future__ import annotations

import pytest
from server_processes import Deployment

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

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A graph that counts to 20, one step per second."""

import asyncio

from langgraph.graph import END, START, StateGraph
from typing_extensions import TypedDict


class State(TypedDict):
    count: int


async def step(state: State) -> State:
    await asyncio.sleep(1)  # call your model here
    print("step", state["count"] + 1, flush=True)
    return {"count": state["count"] + 1}


builder = StateGraph(State).add_node(step).add_edge(START, "step")
graph = builder.add_conditional_edges(
    "step", lambda state: "step" if state["count"] < 20 else END
).compile()

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Builds the graph of one version from its blocks. The user "admin" may use all records."""

import itertools
from collections.abc import Callable
from typing import Any

from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware, before_model
from langchain_core.messages import AIMessage
from langgraph.errors import GraphInterrupt
from langgraph.func import task
from langgraph.graph import END, START, MessagesState, StateGraph
from langgraph.types import Command, Send, interrupt
from langgraph_sdk import Auth
from langgraph_sdk.runtime import ServerRuntime

from model.graphs.grammar import Part
from model.graphs.kit import Model, areport, texts

Path = tuple[str, ...]  # the name of a node, after those of the nodes that enclose it

auth = Auth()


@auth.authenticate
async def authenticate(authorization: str) -> str:
    return authorization.split()[0]


@auth.on
async def own_records(ctx: Any, value: Any) -> Any:
    if ctx.user.identity == "admin":
        return None
    value.setdefault("metadata", {})["owner"] = ctx.user.identity
    return {"owner": ctx.user.identity}


def served(blocks: list[Part], version: str, reads: str | None) -> Any:
    """Return a graph, or with ``reads`` a factory that returns a smaller graph for reads."""
    whole = Code(blocks, version).graph
    if not reads:
        return whole
    smaller = Code([] if reads == "empty" else blocks, version, has_tools=False).graph

    def factory(runtime: ServerRuntime) -> Any:
        return whole if runtime.execution_runtime else smaller

    return factory


def _name(block: Part) -> str:
    return block.get("renamed", block["name"])


async def _fail(_: MessagesState) -> None:
    raise ValueError("the node needs its error handler")


def _handler(node: Callable[..., Any], following: Part | None) -> Callable[..., Any]:
    """Return an error handler that executes a node. LangGraph follows no edge of a failed node."""
    targets = [END]
    if following:
        branches = following["body"] if following["kind"] == "parallel" else []
        targets = [_name(block) for block in branches or [following]]

    async def handle(state: MessagesState) -> Any:
        return Command(update=await node(state), goto=targets)

    return handle


class Code:
    """A graph with a description of its parts. A question is the text "ASKER VERSION"."""

    def __init__(self, blocks: list[Part], version: str, *, has_tools: bool = True) -> None:
        self.version, self._has_tools = version, has_tools
        self.nodes: set[Path] = set()
        self.askers: set[str] = set()
        self.calls: dict[str, list[str]] = {}  # the calls before a question, by asker
        self.joins: dict[Path, set[Path]] = {}  # the nodes for which a node waits
        self._hidden: dict[Path, Any] = {}  # the subgraphs that LangGraph cannot discover
        is_agent = [block["kind"] for block in blocks] == ["agent"]
        self.graph = self._agent(blocks[0], ()) if is_agent else self._sequence(blocks, ())

    def _sequence(self, blocks: list[Part], path: Path) -> Any:
        builder = StateGraph(MessagesState).add_node("begin", self._begin).add_edge(START, "begin")
        last = "begin"
        for block, following in itertools.zip_longest(blocks, blocks[1:]):
            name = _name(block)
            node = self._node(block, (*path, name))
            if "handler" in block:
                builder.add_node(name, _fail, error_handler=_handler(node, following))
            else:
                builder.add_node(name, node)
            if block["kind"] == "send":
                builder.add_conditional_edges(last, lambda state, to=name: [Send(to, state)])
            elif block["kind"] == "parallel" and block["body"]:
                for branch in block["body"]:
                    builder.add_node(_name(branch), self._branch(branch))
                    builder.add_edge(last, _name(branch))
                builder.add_edge([_name(branch) for branch in block["body"]], name)
                self.joins[(*path, name)] = {(*path, _name(each)) for each in block["body"]}
            else:
                builder.add_edge(last, name)
            last = name
        self.nodes |= {(*path, name) for name in builder.nodes}
        return builder.compile()

    async def _begin(self, _: MessagesState) -> None:
        pass

    async def _report(self, name: str, messages: Any, *, may_hold: bool = True) -> None:
        await areport(f"{name} {self.version}", messages, may_hold=may_hold)

    def _node(self, block: Part, path: Path) -> Any:
        async def act(state: MessagesState) -> Part:
            await self._report(block["name"], state["messages"])
            return {"messages": [AIMessage(f"{path[-1]} has acted")]}

        if block["kind"] == "subgraph":
            return self._sequence(block["body"], path)
        if block["kind"] == "agent":
            return self._agent(block, path)
        if block["kind"] == "call":
            return self._call(block, path)
        return self._ask(block) if block["kind"] == "ask" else act

    def _branch(self, block: Part) -> Callable[..., Any]:
        async def act(state: MessagesState) -> None:
            await self._report(block["name"], state["messages"], may_hold=False)

        return self._ask(block) if block["kind"] == "ask" else act

    def _question(self, asker: str) -> str:
        self.askers.add(asker)
        return f"{asker} {self.version}"

    def _ask(self, block: Part) -> Callable[..., Any]:
        question = "waived" not in block and self._question(block["name"])
        names = []
        if "pays" in block:
            names += ["screen"] if "screens" in block else []
            names.append("charge_card" if "renames_call" in block else "charge")
        self.calls[block["name"]] = names
        calls = [self._payment(block, name, is_first=name == names[0]) for name in names]

        async def ask(state: MessagesState) -> Part:
            for call in calls:
                await call(state)
            return {"messages": [AIMessage(str(question and interrupt(question)))]}

        return ask

    def _payment(self, block: Part, name: str, *, is_first: bool) -> Callable[..., Any]:
        """Return a task or a subgraph. A fault at a later call would race the first call's save."""
        is_task = block["pays"] == "task"

        async def pay(state: MessagesState) -> None:
            may_hold = is_task and is_first
            await self._report(f"{block['name']}_{name}", state["messages"], may_hold=may_hold)

        if is_task:
            return task(name=name)(pay)
        return StateGraph(MessagesState).add_node(name, pay).add_edge(START, name).compile().ainvoke

    def _call(self, block: Part, path: Path) -> Callable[..., Any]:
        self._hidden[path] = self._sequence(block["body"], path)

        async def call(state: MessagesState) -> Any:
            try:
                return await self._hidden[path].ainvoke(state)
            except Exception as error:
                if isinstance(error, GraphInterrupt) or "catches" not in block:
                    raise
                return await self._report("fallback", state["messages"])

        return call

    def _agent(self, block: Part, path: Path) -> Any:
        name, middleware = block["name"], []

        @before_model(name=f"{_name(block)}_audit")
        async def audit(state: Any, _: Any) -> None:
            await self._report(f"{name}_audit", state["messages"])

        if "audit" in block:
            middleware.append(audit)
        if "reviewer" in block:
            rules: Any = {"refund": True}
            if "approval" in block:
                question = self._question(f"{name}_reviewer")
                rules["pay"] = {"allowed_decisions": ["approve", "reject"], "description": question}
            middleware.append(HumanInTheLoopMiddleware(rules))
        tools = [self._tool(block, (*path, "tools"))] if self._has_tools else []
        model = Model(name=name, tool="pay", is_cached=True)
        graph = create_agent(model, tools, middleware=middleware)
        self.nodes |= {(*path, node) for node in graph.nodes}
        return graph

    def _tool(self, block: Part, path: Path) -> Callable[..., Any]:
        name = f"{block['name']}_tool"
        question = "asks" in block and self._question(name)
        if "body" in block:
            self._hidden[path] = self._sequence(block["body"], path)

        async def pay() -> str:
            """Pay, or let a subagent do so."""
            if "body" in block:
                result = await self._hidden[path].ainvoke({"messages": [("human", "pay")]})
                return str(texts(result["messages"]))
            answer = question and interrupt(question)
            await self._report(name, [], may_hold=False)
            return f"paid after {answer}"

        return pay

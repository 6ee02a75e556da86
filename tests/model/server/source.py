# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Renders a plan's graph as a module.

It adds the constructs of real projects to those of the subject ``graphs``.
"""

from __future__ import annotations

from model.graphs import source
from model.graphs.grammar import Part
from model.plans import Plan

KIT = [
    "UNUSUAL",
    "Amount",
    "about",
    "budget_of",
    "caller",
    "configured",
    "recalled",
    "summary",
    "titles",
]
STATES = {
    "": "DictState",
    "delta": "DeltaState",
    "dataclass": "DataState",
    "pydantic": "ModelState",
}
CONTEXTS = {"": "Context", "dataclass": "DataContext", "pydantic": "ModelContext"}
MIDDLEWARE_NAMES = ["ModelCallLimitMiddleware", "wrap_model_call", "wrap_tool_call"]
IMPORTS = {
    **source.IMPORTS,
    "asyncio": ["gather", "to_thread"],
    "contextlib": ["asynccontextmanager"],
    "langchain.agents.middleware": [
        *source.IMPORTS["langchain.agents.middleware"],
        *MIDDLEWARE_NAMES,
    ],
    "langchain.tools": ["ToolRuntime", "tool"],
    "langchain_core.messages": [*source.IMPORTS["langchain_core.messages"], "ToolMessage"],
    "langchain_core.runnables": ["RunnableConfig"],
    "langgraph.config": ["get_store", "get_stream_writer"],
    "langgraph.errors": ["GraphBubbleUp"],
    "langgraph.func": ["entrypoint"],
    "langgraph.prebuilt": ["ToolNode", "tools_condition"],
    "langgraph.runtime": ["get_runtime"],
    "langgraph.store.base": ["GetOp", "SearchOp"],
    "langgraph.types": [*source.IMPORTS["langgraph.types"], "Command", "Overwrite"],
    "langgraph_sdk.runtime": ["ServerRuntime"],
    "model.server.kit": [
        *KIT,
        *STATES.values(),
        "DataContext",
        "ModelContext",
        "report_task",
        "areport_task",
    ],
}

# As in the subject ``graphs``, "~" stands for "await " in an async graph, and "^" for the "a" of an
# async function's name.
ACTIONS = {
    **source.ACTIONS,
    "call": ['new += (~{name}.^invoke({{"messages": messages}}))["messages"]'],
    "unsaved": ['new += (~{name}.^invoke({{"messages": messages}}))["messages"]'],
    "watch": [
        '{async_}for values in {name}.^stream({{"messages": messages}}, stream_mode="values"):',
        "    pass",
        'new += values["messages"]',
    ],
    "workflow": ['new.append(AIMessage(f"<{name} in event {{~{name}.^invoke(messages)}}>"))'],
    "count": [
        'update["count"] = state.get("count", 0) + 1',
        "new.append(AIMessage(f\"<counts {{update['count']}}>\"))",
    ],
    "catch": [
        "try:",
        '    new += (~{name}.^invoke({{"messages": messages}}))["messages"]',
        "except Exception:",
        '    new.append(AIMessage("<{name} has found nothing>"))',
    ],
    "form": [
        'amount = interrupt({{"form": "{name}"}}, response_schema=Amount).amount',
        'new.append(HumanMessage(f"pay {{amount}}"))',
        '~^report("{name}", [*messages, new[-1]])',
    ],
    "review": [
        'verdict = interrupt({{"review": "{name}"}})',
        'verdict.setdefault("comment", "none")',
        'new.append(HumanMessage(f"reviewed {{sorted(verdict.items())}}"))',
        '~^report("{name}", [*messages, new[-1]])',
    ],
    "rule": [
        'if ~^report("{name}", messages) != UNUSUAL:',
        '    new.append(HumanMessage(interrupt("{name}?")))',
    ],
    "remember": [
        'number, store = ~^report("{name}", messages), get_store()',
        '~store.^put({memories}, key := f"{name} {{about(messages)}}", {{"event": number}})',
        '~store.^put({memories}, f"draft of {{key}}", {{"event": number}})',
        '~store.^delete({memories}, f"draft of {{key}}")',
    ],
    "recall": [
        "store = get_runtime().store",
        (
            'items = [~store.^get({memories}, "profile"), *~store.^search({memories}, '
            "query={query}, limit=100)]"
        ),
        "new.append(recalled(items, messages))",
    ],
    "batch": [
        (
            'profile, others = ~get_store().^batch([GetOp({memories}, "profile"), '
            "SearchOp({memories}, limit=100)])"
        ),
        "new.append(recalled([profile, *others], messages))",
    ],
    "browse": ['new.append(AIMessage(f"<browses {{~get_store().^list_namespaces({listed})}}>"))'],
    "client": ['new.append(AIMessage(f"<finds {{~titles()}}>"))'],
    "task": ['new.append(AIMessage(f"<{name} in event {{{result}}}>"))'],
    "thread": ['{in_thread}"{name}", messages)'],
    "progress": ['get_stream_writer()({{"{name}": about(messages)}})'],
    "summarize": ["new[:0] = summary(messages)"],
    "note": ['update["notes"] = [f"{name} {{about(messages)}}"]'],
    "overwrite": ['update["notes"] = Overwrite(["{name}"])'],
    "estimate": ['update["budget"] = budget_of(~^report("{name}", messages))'],
}
# The decorator and the statements of each middleware that wraps a call.
WRAPPERS = {
    "errors": (
        "@wrap_tool_call\n",
        [
            "try:",
            "    return ~handler(request)",
            "except GraphBubbleUp:",
            "    raise",
            "except Exception:",
            '    return ToolMessage("the tool has failed", tool_call_id=request.tool_call["id"])',
        ],
    ),
    "trim": (
        "@wrap_model_call\n",
        ["return ~handler(request.override(messages=request.messages[-6:]))"],
    ),
}
FACTORIES = {
    "": "graph = build(None)",
    "function": "def graph(config):\n    return configured(build(None), config)",
    "coroutine": (
        "async def graph(config: RunnableConfig):\n    return configured(build(None), config)"
    ),
    "manager": (
        "@asynccontextmanager\n"
        "async def graph(config: RunnableConfig, runtime: ServerRuntime):\n"
        "    yield configured(build(None), config)"
    ),
}


def has_own_prefix(plan: Plan) -> bool:
    """Report whether the graph puts its user before its namespaces.

    Otherwise the store's handler does.
    """
    return plan.get("store_handler") not in ("prefix", "always") or "own_prefix" in plan


class Module(source.Module):
    """The module with the graph of a plan."""

    imports = IMPORTS
    middleware = source.MIDDLEWARE | {"limit": "ModelCallLimitMiddleware(run_limit=1)"}

    def __init__(self, plan: Plan) -> None:
        super().__init__(plan, {})
        self._is_async = "async" in plan
        # The server runs every graph with astream, which LangChain refuses for a sync wrapper.
        if self._is_async:
            self.middleware = self.middleware | dict.fromkeys(WRAPPERS, "{name}")

    def _exports(self) -> list[str]:
        return [FACTORIES[self._plan.get("factory", "")]]

    def _state_arguments(self) -> str:
        schemas = ", input_schema=MessagesState, output_schema=MessagesState" * (
            "schemas" in self._plan
        )
        return STATES[self._plan.get("state", "")] + schemas

    def _context_argument(self) -> str:
        return f", context_schema={CONTEXTS[self._plan.get('context_schema', '')]}"

    def _node_options(self, block: Part) -> str:
        return super()._node_options(block) + ", defer=True" * ("defer" in block)

    def _add(self, block: Part, targets: list[str]) -> list[str]:
        goto = f"goto=[{', '.join(targets)}]"
        if block["kind"] == "node":
            self._node(block, f"Command(update=update, {goto})" if "goto" in block else "update")
        elif block["kind"] == "react":
            self._react(block["name"])
        elif block["kind"] == "handoff":
            self._function(
                f"{block['name']}(state)",
                [f"return Command(graph=Command.PARENT, update=state, {block['to']})"],
            )
        elif block["kind"] == "subgraph" and "goto" in block:
            handoff = {"kind": "handoff", "name": f"{block['name']}_handoff", "to": goto}
            self._subgraph({**block, "body": [*block["body"], handoff]})
        else:
            self._define(block)
        return [] if "goto" in block else targets

    def _node(self, block: Part, result: str) -> None:
        name = block["name"]
        lines = [
            'messages, new, update = state["messages"], [], {}',
            f'~^report("{name}", messages)',
        ]
        for action in block["body"]:
            lines += self._action(action)
        self._function(f"{name}(state)", [*lines, 'update["messages"] = new', f"return {result}"])

    def _action(self, action: Part) -> list[str]:
        kind, name = action["kind"], action["name"]
        if kind == "gather":
            return self._gather(action["body"])
        task = f"^report_task({name!r}, messages)"
        result = f"await {task}" if self._is_async else f"{task}.result()"
        if kind in ("call", "catch", "watch"):
            self._subgraph(action)
        elif kind == "unsaved":
            self._builder(name, "MessagesState", action["body"])
            self._definitions[-1] += f"\n{name} = {name}.compile(checkpointer=False)"
        elif kind == "workflow":
            self._function(f"{name}(messages)", [f"return {result}"], "@entrypoint()\n")
        prefixed = has_own_prefix(self._plan)
        words = {
            "memories": '(caller(), "memories")' if prefixed else '("memories",)',
            "listed": "prefix=(caller(),)" if prefixed else "",
            "query": "about(messages)" if "index" in self._plan else "None",
            "result": result,
            "async_": "async " * self._is_async,
            "in_thread": "await to_thread(report, " if self._is_async else "report(",
        }
        return [line.format(name=name, **words) for line in ACTIONS[kind]]

    def _gather(self, subgraphs: list[Part]) -> list[str]:
        """Return statements that call subgraphs concurrently, or in turn in a sync graph."""
        for subgraph in subgraphs:
            self._subgraph(subgraph)
        calls = "".join(f'{each["name"]}.^invoke({{"messages": messages}}), ' for each in subgraphs)
        results = f"await gather({calls})" if self._is_async else f"[{calls}]"
        return [
            (
                f"new += [message for result in {results} for message in "
                'result["messages"][len(messages) :]]'
            )
        ]

    def _react(self, name: str) -> None:
        """Define an agent from a model's node and a ToolNode."""
        tool, model = f"{name}_tool", f"{name}_model"
        super()._tool(tool, {})
        answer = f'~Model(name="{name}", tool="{tool}").^invoke(state["messages"])'
        self._function(f"{model}(state)", [f'return {{"messages": [{answer}]}}'])
        lines = [
            (
                f'{name} = StateGraph(MessagesState).add_node("model", {model}).add_node("tools", '
                f"ToolNode([{tool}]))"
            ),
            (
                f'{name}.add_edge(START, "model").add_conditional_edges("model", '
                'tools_condition).add_edge("tools", "model")'
            ),
            f"{name} = {name}.compile()",
        ]
        self._definitions.append("\n".join(lines))

    def _agent(self, block: Part) -> str:
        for part in block["body"]:
            if part["kind"] in WRAPPERS and self._is_async:
                decorator, lines = WRAPPERS[part["kind"]]
                self._function(f"{part['name']}(request, handler)", lines, decorator)
        return super()._agent(block)

    def _tool(self, name: str, agent: Part) -> None:
        subagent = next((part for part in agent["body"] if part["kind"] == "subagent"), None)
        if not subagent:
            super()._tool(name, agent)
            if "direct" in agent:
                self._definitions.append(f"{name} = tool(return_direct=True)({name})")
            return
        self._subgraph(subagent)
        lines = [
            '"""Delegate a task to a subagent."""',
            f'result = ~{subagent["name"]}.^invoke({{"messages": runtime.state["messages"][:-1]}})',
            'answer = ToolMessage(result["messages"][-1].text, tool_call_id=runtime.tool_call_id)',
            'return Command(update={"messages": [answer]})',
        ]
        self._function(f"{name}(runtime: ToolRuntime[object])", lines)

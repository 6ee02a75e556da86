# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Renders a plan's graph as a source module for each deploy."""

from __future__ import annotations

import copy

from model.graphs.grammar import Part, walk
from model.plans import Invalid, Plan

# Each import appears only in the modules that use its name.
IMPORTS = {
    "langchain.agents": ["create_agent"],
    "langchain.agents.middleware": ["HumanInTheLoopMiddleware", "PIIMiddleware", "after_model"],
    "langchain_core.messages": ["AIMessage", "HumanMessage", "RemoveMessage"],
    "langgraph.cache.memory": ["InMemoryCache"],
    "langgraph.graph": ["END", "START", "MessagesState", "StateGraph"],
    "langgraph.types": ["CachePolicy", "RetryPolicy", "Send", "interrupt"],
    "model.graphs.kit": ["Context", "Model", "State", "last_answer", "report", "areport", "topic"],
}

# The statements of each action. "~" stands for "await " in an async graph, and "^" for the "a" of
# an async function's name.
ACTIONS = {
    "say": ['new.append(~Model(name="{name}").^invoke(messages))'],
    "draft": ['~Model(name="{name}").^invoke(messages)'],
    "whisper": ['~Model(name="{name}", tags=["nostream"], is_private=True).^invoke(messages)'],
    "redact": [
        'answer = ~Model(name="{name}", tags=["nostream"], is_private=True).^invoke(messages)',
        (
            'new.append(AIMessage(answer.text.replace("ada@example.com", "[REDACTED_EMAIL]"), '
            "id=answer.id))"
        ),
    ],
    "write": ['new.append(AIMessage("<written by {name}>"))'],
    "replace": [
        'new += [AIMessage("<written by {name}>", id=old.id) for old in last_answer(messages)]'
    ],
    "remove": ["new += [RemoveMessage(old.id) for old in last_answer(messages)]"],
    "ask": [
        'new.append(HumanMessage(interrupt("{name}?")))',
        '~^report("{name}", [*messages, new[-1]])',
    ],
    "flaky": ['~^report("{name}", messages, is_flaky=True)'],
    "call": ['new += (~{name}.^invoke(state))["messages"]'],
}
MIDDLEWARE = {
    "pii": 'PIIMiddleware("email", apply_to_output=True)',
    "approval": 'HumanInTheLoopMiddleware({{"{agent}_tool": True}})',
    "guardrail": "{name}",
}
RETRY = (
    "RetryPolicy(initial_interval=0.01, backoff_factor=1, jitter=False, max_attempts=20, "
    "retry_on=ConnectionError)"
)


def sources(plan: Plan) -> dict[str, str]:
    """Return the module of each version."""
    blocks, names = copy.deepcopy(plan["graph"]), dict[str, str]()
    modules = [Module(plan, names).render(blocks)]
    for event in plan["events"]:
        if event["kind"] == "deploy":
            version = len(modules)
            if event["change"] == "rename":
                names[event["node"]] = f"{event['node']}_v{version}"
            else:
                place = next(
                    (i for i, block in enumerate(blocks) if block["name"] == event["node"]),
                    len(blocks),
                )
                blocks.insert(
                    place,
                    {
                        "kind": "node",
                        "name": f"added{version}",
                        "body": [{"kind": "say", "name": f"new{version}"}],
                    },
                )
            modules.append(Module(plan, names).render(blocks))
    return {f"v{version}/app.py": text for version, text in enumerate(modules)}


class Module:
    """One version of the program.

    ``names`` has the new names of the nodes that a deploy has renamed.
    """

    imports, middleware = IMPORTS, MIDDLEWARE

    def __init__(self, plan: Plan, names: dict[str, str]) -> None:
        self._plan, self._names = plan, names
        self._definitions: list[str] = []
        self._def = "async def" if plan.get("async") else "def"

    def render(self, blocks: list[Part]) -> str:
        plan = self._plan
        options = 'checkpointer=saver, name="app"' + ", cache=InMemoryCache()" * any(
            part.get("cache") for part in walk(blocks)
        )
        context = self._context_argument()
        if len(blocks) == 1 and blocks[0]["kind"] == "agent":
            result = f"create_agent({self._agent(blocks[0])}{context}, {options})"
        else:
            self._builder("builder", f"{self._state_arguments()}{context}", blocks)
            nodes = {part["name"] for part in walk(blocks)}
            for side in ("before", "after"):
                if names := [
                    self._names.get(name, name) for name in plan.get(side, []) if name in nodes
                ]:
                    options += f", interrupt_{side}={names!r}"
            result = f"builder.compile({options})"
        self._definitions.append(f"def build(saver):\n    return {result}")
        text = "\n\n\n".join([*self._definitions, *self._exports()])
        text = text.replace("~", "await " if plan.get("async") else "").replace(
            "^", "a" if plan.get("async") else ""
        )
        words = set(
            "".join(letter if letter.isalnum() or letter == "_" else " " for letter in text).split()
        )
        used = {
            module: [name for name in names if name in words]
            for module, names in self.imports.items()
        }
        return (
            "".join(
                f"from {module} import {', '.join(names)}\n"
                for module, names in used.items()
                if names
            )
            + f"\n\n{text}\n"
        )

    def _exports(self) -> list[str]:
        """Return the definitions that follow ``build``."""
        return []

    def _state_arguments(self) -> str:
        return "State"

    def _context_argument(self) -> str:
        return ", context_schema=Context" * any(
            "context" in event for event in self._plan["events"]
        )

    def _builder(self, name: str, schema: str, blocks: list[Part]) -> None:
        lines: list[str] = []
        first = self._chain(name, blocks, ["END"], lines)
        if first == ["END"]:
            raise Invalid
        edges = [f"{name}.add_edge(START, {target})" for target in first]
        self._definitions.append("\n".join([f"{name} = StateGraph({schema})", *edges, *lines]))

    def _subgraph(self, part: Part) -> None:
        self._builder(part["name"], "MessagesState", part["body"])
        self._definitions[-1] += (
            f"\n{part['name']} = {part['name']}.compile({'checkpointer=True' * ('memory' in part)})"
        )

    def _chain(
        self, builder: str, blocks: list[Part], targets: list[str], lines: list[str]
    ) -> list[str]:
        """Prepend the statements for blocks that lead to ``targets``.

        Return the first nodes as expressions.
        """
        for block in reversed(blocks):
            name = block["name"]
            if block["kind"] == "parallel":
                branches = [
                    self._chain(builder, [branch], targets, lines)[0] for branch in block["body"]
                ]
                if branches and "send" in block:
                    sends = ", ".join(f"Send({branch}, state)" for branch in branches)
                    route = f'{builder}.add_conditional_edges("{name}", lambda state: [{sends}])'
                    lines[:0], branches = (
                        [f'{builder}.add_node("{name}", lambda state: None)', route],
                        [f'"{name}"'],
                    )
                targets = branches or targets
            elif block["kind"] == "loop":
                body: list[str] = []
                first = self._chain(builder, block["body"], [f'"{name}"'], body)
                route = (
                    f'lambda state: [{", ".join(first)}] if state["laps"] % 2 else '
                    f"[{', '.join(targets)}]"
                )
                body.append(
                    f'{builder}.add_node("{name}", lambda state: {{"laps": state.get("laps", '
                    f"0) + 1}})"
                )
                lines[:0] = [*body, f'{builder}.add_conditional_edges("{name}", {route})']
                targets = first
            else:
                node = f'"{self._names.get(name, name)}"'
                edges = [
                    f"{builder}.add_edge({node}, {target})" for target in self._add(block, targets)
                ]
                lines[:0] = [
                    f"{builder}.add_node({node}, {name}{self._node_options(block)})",
                    *edges,
                ]
                targets = [node]
        return targets

    def _node_options(self, block: Part) -> str:
        options = f", retry_policy={RETRY}" * ("retry" in block)
        return (
            options
            + ', cache_policy=CachePolicy(key_func=lambda state: topic(state["messages"]))'
            * ("cache" in block)
        )

    def _add(self, block: Part, targets: list[str]) -> list[str]:
        """Define a block that leads to ``targets``, and return the targets that need an edge."""
        self._define(block)
        return targets

    def _define(self, block: Part) -> None:
        name = block["name"]
        if block["kind"] == "subgraph":
            self._subgraph(block)
        elif block["kind"] == "agent":
            self._definitions.append(f"{name} = create_agent({self._agent(block)})")
        elif "cache" in block:  # a crash empties the cache, so the node does not report its calls
            answer = f'~Model(name="{name}", is_cached=True).^invoke(state["messages"])'
            self._function(f"{name}(state)", [f'return {{"messages": [{answer}]}}'])
        else:
            lines = ['messages, new = state["messages"], []', f'~^report("{name}", messages)']
            for action in block["body"]:
                if action["kind"] == "call":
                    self._subgraph(action)
                lines += [line.format(name=action["name"]) for line in ACTIONS[action["kind"]]]
            self._function(f"{name}(state)", [*lines, 'return {"messages": new}'])

    def _agent(self, block: Part) -> str:
        """Define an agent's tool and middleware, and return the arguments of ``create_agent``."""
        name, tool = block["name"], f"{block['name']}_tool" * ("tool" in block)
        if tool:
            self._tool(tool, block)
        for part in block["body"]:
            if part["kind"] == "guardrail":
                blocked = f'AIMessage("<written by {part["name"]}>", id=old.id)'
                lines = [
                    'old = state["messages"][-1]',
                    (
                        f'return None if old.type != "ai" or old.tool_calls else {{"messages": '
                        f"[{blocked}]}}"
                    ),
                ]
                self._function(f"{part['name']}(state, runtime)", lines, "@after_model\n")
        parts = [part for part in block["body"] if part["kind"] in self.middleware]
        middleware = ", ".join(
            self.middleware[part["kind"]].format(name=part["name"], agent=name) for part in parts
        )
        private = ", is_private=True" * any(part["kind"] == "pii" for part in block["body"])
        return f'Model(name="{name}", tool="{tool}"{private}), [{tool}], middleware=[{middleware}]'

    def _tool(self, name: str, agent: Part) -> None:
        self._function(
            f"{name}()", ['"""Look up an order."""', f'~^report("{name}", [])', 'return "found"']
        )

    def _function(self, signature: str, lines: list[str], decorator: str = "") -> None:
        self._definitions.append("\n    ".join([f"{decorator}{self._def} {signature}:", *lines]))

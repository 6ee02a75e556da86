# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import pathlib
import re
from typing import Any

import pytest
from agents import (
    Agent,
    ApplyPatchTool,
    Computer,
    ComputerProvider,
    ComputerTool,
    CustomTool,
    LocalShellTool,
    ModelProvider,
    Runner,
    ShellCommandOutput,
    ShellResult,
    ShellTool,
    SQLiteSession,
    function_tool,
    handoff,
    set_tracing_disabled,
)
from agents.items import TResponseOutputItem
from agents.mcp import MCPServer
from agents.testing import ScriptedModel, assistant_message, function_call
from continuing import finish
from mcp.types import CallToolResult, TextContent, Tool
from openai._models import construct_type
from openai.types.responses import ResponseTextDeltaEvent

from hawserdb import durable, testing
from hawserdb.durable.run import Stopped
from hawserdb.openai import HawserSession, run_agent, run_agent_streamed

GUIDE = pathlib.Path(__file__).parents[4] / "docs/durable-agents.md"
GOOD = ("Good?", "yes")


@pytest.fixture(autouse=True)
def _no_tracing() -> None:
    set_tracing_disabled(True)


def test_the_guide_runs(hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run the program of the guide with a model that needs no key.

    The second run does not call the model.
    """
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("HAWSER_NAMESPACE", "guide")
    [program] = [
        found
        for found in re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL)
        if "run_agent" in found
    ]
    names = {"agent": Agent(name="writer", model=ScriptedModel([[assistant_message("a rope")]]))}
    exec(program, names)
    for _ in range(2):
        assert names["research"].run("research-7", "What is a hawser?") == "a rope"  # type: ignore[attr-defined]


def test_hands_over(hawser: testing.Server) -> None:
    """Continue a run in which one agent handed over to another, and each was asked once."""
    writer = Agent(name="writer", model=ScriptedModel([[assistant_message("a poem")]]))
    editor = Agent(
        name="editor",
        model=ScriptedModel([[function_call("transfer_to_writer", {}, call_id="t1")]]),
        handoffs=[handoff(writer)],
    )

    @durable.workflow
    async def write(run: durable.AsyncRun) -> list[str]:
        result = await run_agent(run, editor, "Write!")
        return [result.last_agent.name, result.final_output, await run.ask("Is it good?")]

    write.start("write", hawser=hawser)
    with pytest.raises(Stopped), hawser.agent("runs/write").claim(ttl=60) as own:
        write._continue(own)
    durable.answer("write", "yes", hawser=hawser)
    assert write.run("write", hawser=hawser) == ["writer", "a poem", "yes"]


def test_a_tool_asks(hawser: testing.Server) -> None:
    """A tool waits for a person while another one runs, whose result is kept."""
    made: list[str] = []
    calls = [function_call(name, {}, call_id=name) for name in ("count", "choose")]
    model = ScriptedModel([calls, [assistant_message("done")]])

    @durable.workflow
    async def decide(run: durable.AsyncRun) -> list[str]:
        counting = asyncio.Event()

        @function_tool
        async def count() -> int:
            """Count."""
            counting.set()
            await asyncio.sleep(0.05)
            made.append("count")
            return 7

        @function_tool
        async def choose() -> str:
            """Ask somebody."""
            if not made:
                await counting.wait()
            answer: str = await run.ask("Which one?")
            made.append(answer)
            return answer

        result = await run_agent(
            run, Agent(name="decider", model=model, tools=[count, choose]), "Decide!"
        )
        return [
            item["output"]
            for item in result.to_input_list()
            if item.get("type") == "function_call_output"
        ]

    decide.start("decide", hawser=hawser)
    with pytest.raises(Stopped), hawser.agent("runs/decide").claim(ttl=60) as own:
        decide._continue(own)
    assert made == ["count"]
    durable.answer("decide", "this", hawser=hawser)
    assert decide.run("decide", hawser=hawser) == ["7", "this"]
    assert made == ["count", "this"]


def calling(*calls: Any) -> ScriptedModel:
    """Return a model that makes calls one after the other, and then says "done".

    It fails if it is asked more often.
    """
    return ScriptedModel([*([call] for call in calls), [assistant_message("done")]])


def item(kind: str, **fields: Any) -> Any:
    return construct_type(
        type_=TResponseOutputItem,
        value={"type": kind, "id": kind, "call_id": kind, "status": "completed", **fields},
    )


def workflow_of(agent: Agent[Any], **more: Any) -> Any:
    @durable.workflow
    async def work(run: durable.AsyncRun) -> Any:
        output = (await run_agent(run, agent, "Go!", **more)).final_output
        await run.ask("Good?")
        return output

    return work


@pytest.mark.parametrize(("answer", "streams"), [("yes", False), ("yes", True), ("no", False)])
def test_an_agent_that_is_a_tool_asks(hawser: testing.Server, answer: str, streams: bool) -> None:
    """The payment is a tool of a nested agent. That agent's earlier calls are not repeated."""
    made: list[str] = []

    @function_tool
    def look() -> None:
        made.append("look")

    @function_tool(needs_approval=True)
    def pay() -> None:
        made.append("pay")

    agent = Agent(
        name="clerk",
        tools=[look, pay],
        model=calling(*(function_call(name, {}, call_id=name) for name in ("look", "pay"))),
    )
    for name in ("manager", "boss"):
        tool = agent.as_tool(
            "inner",
            "Does it.",
            on_stream=(lambda event: None) if streams else None,
            failure_error_function=None,
        )
        agent = Agent(
            name=name,
            tools=[tool],
            model=calling(function_call("inner", {"input": "pay"}, call_id=name)),
        )
    result = finish(hawser, workflow_of(agent), ("Agent 'clerk' wants to call pay", answer), GOOD)
    assert result == "done"
    assert made == (["look", "pay"] if answer == "yes" else ["look"])


def test_a_policy_asks_about_what_it_cannot_see(hawser: testing.Server) -> None:
    """The policy allows small amounts, and cannot see the default value."""
    made: list[int] = []

    async def is_big(context: Any, arguments: dict[str, Any], call_id: str) -> bool:
        return bool(arguments.get("amount", 0) > 100)

    @function_tool(needs_approval=is_big, strict_mode=False)
    def pay(amount: int = 1000) -> None:
        made.append(amount)

    model = calling(
        function_call("pay", {"amount": 5}, call_id="small"),
        function_call("pay", {}, call_id="big"),
    )
    finish(
        hawser,
        workflow_of(Agent(name="a", tools=[pay], model=model)),
        ("Agent 'a' wants to call pay with {} (big)", "no"),
        GOOD,
    )
    assert made == [5]


def test_no_kind_of_tool_runs_again(hawser: testing.Server) -> None:
    made: list[str] = []

    def did(name: str, result: Any = "ok") -> Any:
        return lambda *_: (made.append(name), result)[1]

    def time_out(request: Any) -> str:
        made.append("patch")
        raise TimeoutError

    @function_tool(timeout=0.01)
    async def hang() -> None:
        made.append("hang")
        await asyncio.Event().wait()

    async def nothing(*_: Any) -> Any:
        pass

    async def list_tools(*_: Any) -> list[Tool]:
        return [Tool(name="remote", input_schema={"type": "object"})]

    async def call_tool(*_: Any, **__: Any) -> CallToolResult:
        made.append("remote")
        return CallToolResult(content=[TextContent(type="text", text="half \ud83d")])

    methods = {
        **dict.fromkeys(MCPServer.__abstractmethods__, nothing),
        "name": "server",
        "list_tools": list_tools,
        "call_tool": call_tool,
    }
    computer = type("Desk", (Computer,), {name: did(name) for name in Computer.__abstractmethods__})
    disposed: list[Any] = []
    tools: list[Any] = [
        ShellTool(did("shell", ShellResult([ShellCommandOutput("pushed")])), needs_approval=True),
        LocalShellTool(did("local")),
        CustomTool("note", "Note.", did("note")),
        ApplyPatchTool(type("Editor", (), {"update_file": staticmethod(time_out)})()),
        ComputerTool(
            ComputerProvider(
                lambda run_context: computer(),
                lambda run_context, computer: disposed.append(computer),
            )
        ),
        hang,
    ]
    model = calling(
        item("shell_call", action={"commands": ["git push"]}),
        item("local_shell_call", action={"type": "exec", "command": ["ls"], "env": {}}),
        item("custom_tool_call", name="note", input="this"),
        item("apply_patch_call", operation={"type": "update_file", "path": "a", "diff": "+"}),
        item(
            "computer_call",
            action={"type": "click", "x": 1, "y": 2, "button": "left"},
            pending_safety_checks=[],
        ),
        function_call("remote", {}, call_id="remote"),
        function_call("hang", {}, call_id="hang"),
    )
    agent = Agent(
        name="a", tools=tools, model=model, mcp_servers=[type("Server", (MCPServer,), methods)()]
    )
    outcome = finish(
        hawser,
        workflow_of(agent),
        ("""Agent 'a' wants to call shell with {"commands": ["git push"]}""", "yes"),
        GOOD,
    )
    assert outcome == "done"
    assert made == ["shell", "local", "note", "patch", "click", "screenshot", "remote", "hang"]
    assert {type(one) for one in disposed} == {computer}


def test_a_named_model_is_asked_as_by_the_runner(hawser: testing.Server) -> None:
    """The model gets the default settings for its name, and its earlier responses unchanged."""
    call = item("function_call", name="look", arguments="{}", **{"async": False})
    model = ScriptedModel([[call], [assistant_message("half \ud83d")]] * 2)
    agent = Agent(name="a", tools=[function_tool(lambda: "a rope", name_override="look")])
    config = {
        "model": "gpt-5",
        "model_provider": type("Provider", (ModelProvider,), {"get_model": lambda *_: model})(),
    }
    asyncio.run(Runner.run(agent, "Go!", run_config=config))
    assert finish(hawser, workflow_of(agent, run_config=config), GOOD) == "half \ud83d"
    plain, recorded = model.calls[1], model.calls[3]
    assert plain.model_settings.reasoning
    assert (recorded.model_settings, recorded.input) == (plain.model_settings, plain.input)


def test_streams(hawser: testing.Server) -> None:
    """Deltas arrive while the model writes.

    After an approval and a question the text is the same, and the session has it once.
    """
    arrived: list[str] = []

    class Model(ScriptedModel):
        async def stream_response(self, *args: Any, **more: Any) -> Any:
            async for event in super().stream_response(*args, **more):
                if not isinstance(event, ResponseTextDeltaEvent):
                    yield event
                    continue
                for letter in event.delta:
                    yield event.model_copy(update={"delta": letter})
                    while arrived[-1:] != [letter]:
                        await asyncio.sleep(0.001)

    @function_tool(needs_approval=True)
    def pay() -> str:
        return "paid"

    agent = Agent(
        name="a",
        tools=[pay],
        model=Model([[function_call("pay", {}, call_id="p")], [assistant_message("done")]]),
    )
    session = HawserSession("streamed", hawser)

    @durable.workflow
    async def work(run: durable.AsyncRun) -> list[str]:
        result = run_agent_streamed(run, agent, "Go!", session=session)
        async for event in result.stream_events():
            if event.type == "raw_response_event" and isinstance(
                event.data, ResponseTextDeltaEvent
            ):
                arrived.append(event.data.delta)  # noqa: PERF401
        return [result.final_output, await run.ask("Good?")]

    assert finish(hawser, work, ("Agent 'a' wants to call pay", "yes"), GOOD) == ["done", "yes"]
    assert arrived == [*"done", "done"]
    kinds = [one.get("role") or one.get("type") for one in asyncio.run(session.get_items())]
    assert kinds == ["user", "function_call", "function_call_output", "assistant"]


@pytest.mark.parametrize("has_added", [True, False])
def test_a_session_gets_each_item_once(hawser: testing.Server, has_added: bool) -> None:
    """The first attempt to add the input fails before or after it has added.

    The history ends with the same input.
    """
    failures = [ConnectionResetError()]

    class Session(SQLiteSession):
        async def add_items(self, items: list[Any]) -> None:
            if has_added or not failures:
                await super().add_items(items)
            if failures:
                raise failures.pop()

    session, model = Session("s", session_settings={"limit": 1}), calling()
    asyncio.run(
        SQLiteSession.add_items(
            session, [{"content": "Old", "role": "user"}, {"content": "Go!", "role": "user"}]
        )
    )
    result = finish(hawser, workflow_of(Agent(name="a", model=model), session=session), GOOD)
    assert result == "done"
    assert [one["content"] for one in model.calls[0].input] == ["Go!", "Go!"]
    assert [one["role"] for one in asyncio.run(session.get_items(9))] == [
        "user",
        "user",
        "user",
        "assistant",
    ]
    session.close()

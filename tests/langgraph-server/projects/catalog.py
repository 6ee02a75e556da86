# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The public projects that ``make suite NAME=projects`` serves, each with a conversation."""

from __future__ import annotations

import pathlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from mock_apis import ANSWER, Json

HELLO = {"input": {"messages": [{"role": "user", "content": "I am Ada. Tell me about ropes."}]}}
EMAIL = {
    "author": "bob@example.com",
    "to": "ada@example.com",
    "subject": "Ropes",
    "email_thread": "Which rope do you need?",
}
USER = "USER"  # in a request, stands for a name that differs between conversations
OWN_MEMORY = {"config": {"configurable": {"user_id": USER}}}
DEER_FLOW_MODEL = "\nmodels:\n  - {name: mock, use: 'langchain_openai:ChatOpenAI', model: gpt-4o}\n"


@dataclass(frozen=True)
class Case:
    """A conversation with one graph of the ``langgraph.json`` in ``folder``."""

    graph: str
    folder: str = "."
    runs: Sequence[Json] = (HELLO,)
    tools: Sequence[str] = ()
    """The tools that the model calls, in this order."""
    values: Json = field(default_factory=dict)
    """The model's values for the fields of tools and of structured output."""
    expected: Sequence[str] = (ANSWER,)
    """Texts that the final state must contain."""
    memory: Sequence[str] = ()
    """A namespace in which the conversation must leave an item."""
    flags: Sequence[str] = ()
    """The flags that the server must ask for."""
    env: dict[str, str] = field(default_factory=dict)
    routes: dict[str, int] = field(default_factory=dict)
    """The statuses of the project's own routes."""


@dataclass(frozen=True)
class Project:
    repository: str
    commit: str
    cases: Sequence[Case]
    tree: str = ""
    """The folder of the repository that contains the project."""
    requirements: str = "pyproject.toml"
    prepare: Callable[[pathlib.Path], None] = lambda _: None
    """Does the steps of the project's own setup guide."""

    @property
    def name(self) -> str:
        return self.repository.partition("/")[2]


def configure_deer_flow(root: pathlib.Path) -> None:
    (root / "config.yaml").write_text(
        (root / "config.example.yaml").read_text().replace("\nmodels:\n", DEER_FLOW_MODEL)
    )
    # uv cannot change the lock while the index lacks the package of this unused extra.
    harness = root / "backend/packages/harness/pyproject.toml"
    harness.write_text(harness.read_text().replace('["tenki-sandbox>=0.4.0"]', "[]"))


PROJECTS = (
    Project(
        "langchain-ai/react-agent", "d89d249c2a768e8b166c7c4e3bfeff2c73acb00f", [Case("agent")]
    ),
    Project(
        "langchain-ai/memory-agent",
        "09bf577731b4d5a35157cf4e18aa5af3c7a5095d",
        [
            Case(
                "agent",
                runs=[{**HELLO, "context": {"user_id": USER}}],
                tools=["upsert_memory"],
                memory=["memories", USER],
            )
        ],
    ),
    Project(
        "langchain-ai/open_deep_research",
        "408da442a661ea5e40a6163329f82e3f22628949",
        [
            Case(
                "Deep Researcher",
                tools=["ConductResearch", "think_tool", "ResearchComplete"],
                expected=[ANSWER, "Reflection"],
            )
        ],
    ),
    Project(
        "langchain-ai/agents-from-scratch",
        "edf2c479191d89bf96e6dceb6ee952a618979fc6",
        [
            Case(
                "email_assistant_hitl_memory",
                runs=[
                    {"input": {"email_input": EMAIL}},
                    {"command": {"resume": [{"type": "accept"}]}},
                ],
                tools=["write_email", "Done"],
                values={"classification": "respond"},
                expected=["Email sent"],
                memory=["email_assistant"],
            )
        ],
    ),
    Project(
        "langchain-ai/langchain-academy",
        "fa15bec4a51c541c40c261586b037c9d134977b1",
        [
            Case(
                "agent",
                "module-1/studio",
                tools=["multiply"],
                values={"a": 6, "b": 7},
                expected=[ANSWER, "42"],
            ),
            Case("chatbot", "module-2/studio", runs=[HELLO] * 4),
            Case(
                "agent",
                "module-3/studio",
                runs=[{**HELLO, "interrupt_before": ["tools"]}, {}],
                tools=["add"],
            ),
            Case(
                "map_reduce",
                "module-4/studio",
                runs=[{"input": {"topic": "ropes"}}],
                expected=["best_selected_joke"],
            ),
            Case(
                "memory_agent",
                "module-5/studio",
                [HELLO | OWN_MEMORY],
                ["UpdateMemory"],
                memory=["profile", USER],
            ),
            Case(
                "task_maistro",
                "module-6/deployment",
                runs=[HELLO | OWN_MEMORY],
                tools=["UpdateMemory"],
                values={"update_type": "todo", "time_to_complete": 5},
                memory=["todo", "general", USER],
            ),
        ],
        requirements="requirements.txt",
    ),
    Project(
        "langchain-ai/deepagents",
        "23b83ad50f63d241d0069a3dc426d43b211adf2e",
        [
            Case(
                "research",
                tools=["task", "think_tool", "write_file"],
                values={"subagent_type": "research-agent", "file_path": "/report.md"},
                expected=[ANSWER, "/report.md"],
            )
        ],
        tree="examples/deep_research",
    ),
    Project(
        "google-gemini/gemini-fullstack-langgraph-quickstart",
        "e34e569de465340e42f36cd3cab4fac0c3ce7036",
        # 503: the frontend is not built.
        [Case("agent", values={"is_sufficient": True}, routes={"/app/": 503})],
        tree="backend",
    ),
    Project(
        "bytedance/deer-flow",
        "f1f4af99bbf1cffb83a80744bf6e4a44ee8f24be",
        [
            Case(
                "lead_agent",
                "backend",
                runs=[
                    {
                        **HELLO,
                        "context": {"model_name": "mock", "is_plan_mode": True},
                        "config": {"recursion_limit": 200},
                    }
                ],
                tools=["write_todos", "ls"],
                values={"path": "/mnt/user-data/workspace", "status": "completed"},
                expected=[ANSWER, "Updated todo list"],  # only the plan mode has that tool
                flags=["--replace-storage"],
                env={"DEER_FLOW_AUTH_DISABLED": "1"},
            )
        ],
        requirements="backend/pyproject.toml",
        prepare=configure_deer_flow,
    ),
)

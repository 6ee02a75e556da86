# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The LangGraph server accepts unusual factories and contexts, and locates a broken edit."""

from __future__ import annotations

import asyncio
import dataclasses
import types

import pydantic
import pytest
from server_processes import TIMEOUT, Deployment
from test_server_projects import load  # noqa: F401  # a fixture
from wait import until

from hawserdb import Invalid
from hawserdb.langgraph.server._project.factory import Factory, typed_context
from hawserdb.langgraph.server._resources.state import _graph_key


@pytest.mark.parametrize(
    ("function", "takes_config"),
    [
        (lambda cfg=None: None, True),
        (lambda run_config=None: None, True),
        (lambda runtime, configuration=types.MappingProxyType({}): None, True),
        (lambda require_confirmation=False: None, False),
        (lambda config_path=None: None, False),
        (lambda llm_config=None: None, False),
        (lambda conf=0.5: None, False),
    ],
)
def test_an_optional_parameter_with_another_meaning_keeps_its_default(function, takes_config):
    assert Factory(function).takes_config is takes_config


@dataclasses.dataclass
class Plain:
    model_name: str = "default"
    derived: int = dataclasses.field(default=0, init=False)


@dataclasses.dataclass
class OwnConstructor:
    model_name: str = "default"

    def __init__(self, **options):
        self.model_name = options.get("model_name", "default")


@pydantic.dataclasses.dataclass(config=pydantic.ConfigDict(populate_by_name=True))
class Aliased:
    model_name: str = pydantic.Field("default", alias="modelName")


@pytest.mark.parametrize("schema", [Plain, OwnConstructor, Aliased])
def test_a_dataclass_receives_the_keys_that_it_accepts(schema):
    given = {"model_name": "large", "derived": 1, "other": 2}
    assert typed_context(schema, given, {}).model_name == "large"
    assert typed_context(schema, {}, given).model_name == "large"


def test_a_factory_without_parameters_builds_a_graph_for_each_assistant_and_config():
    backend = types.SimpleNamespace(
        project=types.SimpleNamespace(graphs={"agent": Factory(lambda: None)})
    )

    def key(**changes):
        thread = {
            "thread_id": "1",
            "graph_id": "agent",
            "assistant_id": "a",
            "config": {},
            "status": "idle",
        }
        return asyncio.run(_graph_key(backend, {**thread, **changes}))

    assert key() == key(thread_id="2", status="interrupted")
    assert len({key(), key(assistant_id="b"), key(config={"configurable": {"mode": "deep"}})}) == 3


def test_the_key_author_is_no_misspelling_of_auth(load):  # noqa: F811
    assert load({}, author="Ada").notes == [
        "author in langgraph.json has no effect on Hawser's server"
    ]


def test_a_syntax_error_names_its_own_file(load):  # noqa: F811
    files = {"my_graph.py": "import my_tools", "my_tools/__init__.py": "\n\nWORD = ("}
    with pytest.raises(
        Invalid, match=r": my_tools/__init__.py, line 3, raises SyntaxError: .*; correct the code$"
    ):
        load(files, ["my_graph.py"])


def test_reload_waits_after_a_malformed_address(tmp_path):
    (tmp_path / "agent.py").write_text(
        "import os\nos.environ['HAWSER_URL'] = 'ftp://127.0.0.1'\ndef graph(): pass"
    )
    with Deployment(tmp_path, None, graphs={"agent": "./agent.py:graph"}) as deployment:
        process = deployment.spawn("--reload")
        until(
            lambda: process.poll() is not None or "waiting for a change" in process.log.read_text()
        )
        assert process.poll() is None, process.log.read_text()
        assert "ftp" in process.log.read_text()
        process.kill()
        process.wait(TIMEOUT)

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A project starts as it is, or gets one message with all obstacles."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import json
import os
import pathlib
import re
import subprocess
import textwrap
from typing import Any

import pytest
from container import SLOW_MODULE, TERMINATED, container
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph_sdk import get_sync_client
from langgraph_sdk.runtime import ServerRuntime
from server_factories import Settings, models
from server_processes import TIMEOUT, Deployment
from test_server_projects import load  # noqa: F401  # a fixture
from wait import until

from hawserdb import Invalid
from hawserdb.dev import binary
from hawserdb.langgraph.server._project.aegra import HANDLERS
from hawserdb.langgraph.server._project.config import (
    CannotStart,
    Findings,
    HeaderPatterns,
    Http,
    read_config,
)
from hawserdb.langgraph.server._project.factory import Factory
from hawserdb.langgraph.server._startup import log_notes

Alias = ServerRuntime[Settings]
ECHO = """
import os
from langgraph.graph import StateGraph
from words import WORD
graph = StateGraph(dict).add_node("echo", lambda _: {"seen": WORD + os.environ["MARK"]}).set_entry_point("echo")
"""  # noqa: E501


def read(tmp_path, **config):
    (tmp_path / "langgraph.json").write_text(json.dumps({"graphs": {}, **config}))
    return read_config(tmp_path, findings := Findings()), findings


def test_one_message_has_all_obstacles(tmp_path):
    files = {
        "keyed.py": "import os\nos.environ['MY_KEY']",
        "needy.py": "import my_missing_package",
        "private.py": "raise ModuleNotFoundError('no module', name='aegra_api')",
        "exits.py": "raise SystemExit(2)",
        "other.py": "def graph(first, second): pass\nnumber = 1",
    }
    graphs = {
        name: f"./{name}.py:graph"
        for name in ("keyed", "needy", "private", "exits", "other", "absent")
    }
    graphs |= {
        "again": "./keyed.py:second",
        "script": "./graph.ts:graph",
        "number": "./other.py:number",
        "empty": {},
    }
    config = {
        "ui": {"agent": "./ui.tsx"},
        "auht": {"path": "./auth.py:auth"},
        "env": {"LANGGRAPH_AES_KEY": "the-secret"},
        "http": {"app": "./other.py:app", "middleware_order": "last"},
        "checkpointer": {"backend": "mongo", "ttl": {"default_ttl": 0}},
        "store": {"path": "./store.py:store", "scopes": {"orgs": ["org"]}, "index": {"dims": 2}},
    }
    expected = [
        "auht is unknown; rename the key to auth",
        "ui is not supported; remove",
        "checkpointer.backend.*--replace-storage",
        "graphs.empty.path is required",
        "http.middleware_order must be one of",
        "store.path.*--replace-storage",
        "store.scopes is not supported; remove",
        "default_ttl must be above 0",
        "store.index.embed: the key must be",
        "http.app: .* does not define 'app'",
        (
            "graphs.keyed, graphs.again: keyed.py, line 2, raises KeyError: 'MY_KEY'; "
            "set the variables"
        ),
        "graphs.needy: .*my_missing_package.*install",
        "graphs.private: .*aegra_api.*get_client",
        "graphs.exits: .*SystemExit",
        "graphs.other: .*'second'; annotate",
        "graphs.absent: .*does not exist",
        "graphs.script: JavaScript is not supported",
        "graphs.number: .*neither a graph",
        "LANGGRAPH_AES_KEY: .*remove the variable",
        "--host 0.0.0.0 .*--allow-unauthenticated",
    ]
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    with Deployment(tmp_path, None, graphs=graphs, **config) as deployment:
        process = deployment.spawn("--host", "0.0.0.0")
        assert process.wait(TIMEOUT) == 1
    _, *obstacles = (message := process.log.read_text()).split("\n- ")
    assert len(obstacles) == len(expected), message
    assert [
        pattern
        for pattern, obstacle in zip(expected, obstacles, strict=True)
        if not re.search(pattern, obstacle)
    ] == []
    assert "the-secret" not in message
    assert "Traceback" not in message


def test_harmless_keys_get_notes(tmp_path):
    config, findings = read(
        tmp_path,
        name="agents",
        config={"recursion_limit": 100},
        ui={},
        env=["OPENAI_API_KEY"],
        auth={"path": "./auth.py:auth", "cache": {"ttl_seconds": 60}},
        http={"allow_origins": "*", "disable_studio_auth": True, "logging_headers": {}},
        checkpointer={
            "backend": "default",
            "durability": "async",
            "ttl": {"default_ttl": 5, "sweep_limit": 10},
        },
    )
    assert findings.obstacles == []
    keys = [
        "name",
        "config",
        "auth.cache",
        "http.allow_origins",
        "http.disable_studio_auth",
        "http.logging_headers",
    ]
    assert [note.split()[0] for note in findings.notes] == keys
    assert (config.durability, config.thread_ttl) == ("async", {"strategy": "delete", "ttl": 5})


def test_the_sections_http_and_serde(tmp_path):
    headers = {"include": ["X-User"], "includes": ["my-*"]}
    http = {
        "configurable_headers": headers,
        "mount_prefix": "api/",
        "disable_store": True,
        "disable_runs": False,
    }
    serde = {"allowed_json_modules": [["my", "Plan"]], "allowed_msgpack_modules": None}
    config, findings = read(tmp_path, http=http, checkpointer={"serde": serde})
    assert findings == Findings()
    assert config.http == Http(
        configurable_headers=HeaderPatterns(("my-*", "x-user")),
        mount_prefix="/api",
        disabled={"store"},
    )
    assert config.serde == {
        "allowed_json_modules": [("my", "Plan")],
        "allowed_msgpack_modules": None,
    }


SIGN_IN = """
from langgraph_sdk import Auth
auth = Auth()
@auth.authenticate
def check(): return "ada"
"""
AUTH = {"path": "./my_auth.py:auth"}


@pytest.mark.parametrize(
    ("handler", "shared"),
    [
        ("", r"threads \(read, search, update, delete, create_run\), assistants"),
        ("@auth.on.threads.read", r"threads \(search,"),
        ("@auth.on.threads", r"assistants \(.*\), crons \(.*\), store \("),
    ],
)
def test_a_project_from_aegra_must_not_share_by_default(load, handler, shared):  # noqa: F811
    code = f"{SIGN_IN}{handler}\nasync def allow(ctx, value): pass"
    with pytest.raises(CannotStart, match=f"no @auth.on handler covers {shared}"):
        load({"my_auth.py": code, "aegra.json": "{}"}, auth=AUTH)


@pytest.mark.parametrize("handlers", [HANDLERS, "@auth.on\nasync def share(ctx, value): pass"])
def test_a_project_from_aegra_starts_with_handlers(load, caplog, handlers):  # noqa: F811
    code = SIGN_IN + textwrap.dedent(handlers)
    log_notes(load({"my_auth.py": code, "aegra.json": "{}"}, auth=AUTH))
    assert "each handler returns a filter" in caplog.text
    assert "pass --config aegra.json" in caplog.text


def test_a_project_from_aegra_must_name_its_auth_file(load):  # noqa: F811
    with pytest.raises(CannotStart, match=r"would authenticate no user; add .*\./auth\.py:auth"):
        load({"auth.py": SIGN_IN, "aegra.json": "{}"})
    assert not load({"auth.py": "def sign_in_to_mail(): pass", "aegra.json": "{}"}).auth


def test_another_project_starts_without_handlers(load):  # noqa: F811
    assert load({"my_auth.py": SIGN_IN}, auth=AUTH).auth


def test_the_note_on_a_function_that_imports_another_server(load, caplog):  # noqa: F811
    log_notes(
        load(
            {"my_graph.py": "def graph():\n    from aegra_api.core import database"},
            ["my_graph.py"],
        )
    )
    assert "my_graph.py imports aegra_api" in caplog.text


def any_name(settings): ...
def optional(cfg: dict[str, Any] | None = None): ...
def annotated(model="small", options: RunnableConfig | None = None): ...
def positional(a, /, b: Alias): ...
def keywords(*, server: ServerRuntime[Settings] | None = None, config=None): ...
def unrelated(checkpointer=None): ...
def own_class(app_config: Settings | None = None): ...
def needs_a_saver(saver: BaseCheckpointSaver): ...


@pytest.mark.parametrize(
    ("function", "args", "kwargs"),
    [
        (any_name, (), {"settings": "config"}),
        (optional, (), {"cfg": "config"}),
        (annotated, (), {"options": "config"}),
        (positional, ("config",), {"b": "runtime"}),
        (keywords, (), {"server": "runtime", "config": "config"}),
        (unrelated, (), {}),
        (own_class, (), {}),
    ],
)
def test_the_arguments_of_a_factory(function, args, kwargs):
    received = []

    @functools.wraps(function)
    def spy(*args, **kwargs):
        received.append((args, kwargs))
        return models

    factory = Factory(spy)
    assert asyncio.run(factory.call(contextlib.AsyncExitStack(), "config", "runtime")) is models
    assert received == [(args, kwargs)]
    assert factory.context_schema is (Settings if "runtime" in kwargs.values() else None)
    assert bool(factory.ignored) == (not kwargs)


def test_a_factory_that_needs_another_object_is_refused():
    with pytest.raises(Invalid, match="'saver'; annotate"):
        Factory(needs_a_saver)


@pytest.mark.parametrize("package", ["langgraph", "uvicorn"])
def test_a_missing_extra_has_its_name(tmp_path, package):
    (tmp_path / f"{package}.py").write_text(
        f"raise ModuleNotFoundError('No module named {package}', name={package!r})"
    )
    with Deployment(tmp_path, None) as deployment:
        process = deployment.spawn()
        assert process.wait(TIMEOUT) == 1
    [line] = process.log.read_text().splitlines()
    assert "[langgraph-server]" in line


def test_the_summary_and_reload(hawser, tmp_path):
    for name, text in {"agent.py": ECHO, ".env": "MARK=?", "words.py": "WORD = "}.items():
        (tmp_path / name).write_text(text)

    def replace(name, text):
        (tmp_path / "new").write_text(text)
        (tmp_path / "new").replace(tmp_path / name)

    def answer_of_start(number):
        until(lambda: process.log.read_text().count("Console:") == number)
        url = re.findall(r"URL: +(\S+)", process.log.read_text())[-1]
        with get_sync_client(url=url, api_key=None, timeout=TIMEOUT) as client:
            return client.runs.wait(None, "agent", input={})["seen"]

    with Deployment(
        tmp_path, hawser, graphs={"agent": "./agent.py:graph"}, env=".env"
    ) as deployment:
        process = deployment.spawn("--reload")
        until(lambda: "waiting for a change" in process.log.read_text())
        assert "SyntaxError" in process.log.read_text()
        replace("words.py", "WORD = 'rope'")
        assert answer_of_start(1) == "rope?"
        replace(".env", "MARK=!")
        assert answer_of_start(2) == "rope!"
        for file in pathlib.Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError):
                assert f") Z {process.pid} " not in file.read_text(), "a child is a zombie"
        process.terminate()
        assert process.wait(TIMEOUT) == 0

    log = process.log.read_text()
    assert "Graphs:   agent\n" in log
    assert f"Data:     {hawser.url}, namespace {deployment.hawser.namespace}\n" in log
    command = re.findall(r"Console: +(.*) hawser console", log)[0] + ' "$0" console --print'
    program = os.environ.get("TEST_PROGRAM") or binary()  # the aged wrapper needs its environment
    printed = subprocess.run(
        ["sh", "-c", command, program], capture_output=True, text=True, env={"HOME": os.devnull}
    )
    assert hawser.url in printed.stdout, printed.stderr


def test_process_1_obeys_sigterm_while_it_imports_the_graphs(tmp_path, hawser, monkeypatch):
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    (tmp_path / "slow.py").write_text(SLOW_MODULE)
    (tmp_path / "langgraph.json").write_text(json.dumps({"graphs": {"slow": "./slow.py:graph"}}))
    with container("-m", "hawserdb.langgraph", "serve", "--port", "0", folder=tmp_path) as server:
        assert server.read_line() == "importing"
        server.terminate()
        assert server.exit_code() == TERMINATED

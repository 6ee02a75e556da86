# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The LangGraph server loads projects in their usual layouts and encodings."""

from __future__ import annotations

import importlib.metadata
import json
import os
import sys

import pytest
from test_private_names import CLEAR_ERROR, error_of_import, remove

from hawserdb import Invalid
from hawserdb.langgraph.server._project.loader import Project
from hawserdb.langgraph.server._startup import log_notes

GRAPH = "def graph(): return __name__"


@pytest.fixture
def load(tmp_path, monkeypatch):
    def load(files, graphs=(), **config):
        config["graphs"] = {path: f"./{path}:graph" for path in graphs}
        for name, text in {"langgraph.json": "\ufeff" + json.dumps(config), **files}.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_bytes(text if isinstance(text, bytes) else text.encode())
        return Project(tmp_path / "langgraph.json")

    monkeypatch.setattr(sys, "path", list(sys.path))
    monkeypatch.setattr(os, "environ", dict(os.environ))
    yield load
    for name in [name for name in sys.modules if name.startswith("my_")]:
        del sys.modules[name]


@pytest.mark.parametrize(
    ("folder", "dependency"),
    [
        ("src/my_app", "."),
        ("my_app", "."),
        ("my_app", "./my_app"),
        ("libs/my_app", "./libs/my_app"),
    ],
)
@pytest.mark.parametrize("module", ["graph", "my_app"])
def test_a_package_has_its_ordinary_name(load, folder, dependency, module):
    path, text = f"{folder}/{module}.py", f"from . import tools\nimport my_app.tools\n{GRAPH}"
    project = load(
        {f"{folder}/__init__.py": "", f"{folder}/tools.py": "", path: text},
        [path],
        dependencies=[dependency, "httpx"],
    )
    assert project.graphs[path].function() == f"my_app.{module}"


@pytest.mark.parametrize(
    ("paths", "dependencies"),
    [
        (["my_a/my_graph.py", "my_b/my_graph.py"], ["./my_a", "./my_b"]),
        (["v1.0/my_a.py", "my_other folder/my-b.py"], ["."]),
    ],
)
def test_files_outside_of_packages(load, paths, dependencies):
    project = load(
        {path: f"def graph(): return {path!r}" for path in paths}, paths, dependencies=dependencies
    )
    assert [graph.function() for graph in project.graphs.values()] == paths


def test_the_environment_file_of_a_windows_editor(load):
    load(
        {".env": '\ufeffMY_A=ü\r\n# a comment\r\nexport MY_B="b c"  # another\r\n'},
        env=".env",
        python_version="3.12",
    )
    assert (os.environ["MY_A"], os.environ["MY_B"]) == ("ü", "b c")


@pytest.mark.parametrize(
    ("files", "message"),
    [
        ({".env": "MY_A=1".encode("utf-16")}, "save it as UTF-8"),
        ({"langgraph.json": "// a comment\n{}"}, "without comments"),
        ({"json.py": GRAPH}, "rename the file"),
        ({}, "does not exist"),
    ],
)
def test_an_error_names_its_cause(load, files, message):
    with pytest.raises(Invalid, match=message):
        load(files, ["json.py"], env=".env")


def test_an_untested_minor_release_of_langgraph_is_refused(monkeypatch):
    version = importlib.metadata.version
    monkeypatch.setattr(
        importlib.metadata,
        "version",
        lambda name: "1.4.0" if name == "langgraph" else version(name),
    )
    assert CLEAR_ERROR.fullmatch(error := error_of_import(monkeypatch, "langgraph.server"))
    assert "langgraph>=1.2.21,<1.4" in error


@pytest.mark.parametrize("name", ["langgraph.stream", "langgraph.runtime.RunControl"])
def test_a_missing_part_of_langgraph_gives_one_clear_error(monkeypatch, name):
    remove(monkeypatch, name)
    assert CLEAR_ERROR.fullmatch(error_of_import(monkeypatch, "langgraph.server"))


def test_an_encryption_key_is_refused(load):
    with pytest.raises(Invalid, match="LANGGRAPH_AES_KEY") as raised:
        load({".env": "LANGGRAPH_AES_KEY=the-secret"}, env=".env")
    assert "the-secret" not in str(raised.value)


@pytest.mark.parametrize("handler", ["", "@auth.on.store\nasync def allow(ctx, value): pass"])
def test_notes_name_variables_without_effect_and_missing_handlers(load, caplog, handler):
    code = (
        "from langgraph_sdk import Auth\nauth = Auth()\n@auth.authenticate\ndef check(): "
        f"return 'ada'\n{handler}"
    )
    log_notes(
        load(
            {"my_auth.py": code},
            env={"DATABASE_URI": "the-secret"},
            auth={"path": "./my_auth.py:auth"},
        )
    )
    assert "DATABASE_URI has no effect" in caplog.text
    assert "the-secret" not in caplog.text
    assert ("all users share all threads" in caplog.text) == (not handler)

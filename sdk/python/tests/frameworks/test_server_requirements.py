# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The server names wrong releases, with the command for the project's tool."""

import os
import pathlib
import subprocess
import sys
import tomllib

import pytest
from packaging.requirements import Requirement
from packaging.version import Version
from server_processes import PATH
from test_server_projects import GRAPH, load  # noqa: F401  # a fixture

from hawserdb import Invalid
from hawserdb._base.installer import install_command
from hawserdb.langgraph._common.requirements import refuse_old_packages
from hawserdb.langgraph.compat import CHECKPOINT
from hawserdb.langgraph.server.compat import LANGGRAPH, SDK

HERE = pathlib.Path(__file__).parent
FOR_SERVER = ' ; extra == "langgraph-server"'


@pytest.fixture
def install(tmp_path, monkeypatch):
    """Adds the metadata of a package, which hides an installed release."""

    def install(name, version, *requirements):
        folder = tmp_path / "packages" / f"{name}-{version}.dist-info"
        folder.mkdir(parents=True)
        lines = [f"Name: {name}", f"Version: {version}"]
        lines += [f"Requires-Dist: {each}" for each in requirements]
        (folder / "METADATA").write_text("\n".join(lines))
        monkeypatch.syspath_prepend(folder.parent)
        return folder

    return install


def test_the_oldest_environment_has_exactly_the_lower_bounds():
    manifest = tomllib.loads((HERE.parents[1] / "pyproject.toml").read_text())
    extra = [*map(Requirement, manifest["project"]["optional-dependencies"]["langgraph-server"])]
    lines = (HERE / "requirements-oldest.lock").read_text().splitlines()
    locked = dict(line.split()[0].split("==") for line in lines if "==" in line)
    for requirement in (each for each in extra if each.specifier):
        [bound] = (each.version for each in requirement.specifier if each.operator == ">=")
        assert Version(locked[requirement.name]) == Version(bound), requirement
    for release in (LANGGRAPH, SDK, CHECKPOINT):
        assert Version(locked[release.distribution]) == Version(release.oldest)


@pytest.mark.parametrize(
    ("environment", "settings", "has_lock", "expected"),
    [
        ("project/.venv", "home = /usr", False, "pip install"),
        ("project/.venv", "home = /usr", True, "uv add"),
        ("project/.venv", "home = /usr\nuv = 0.14.0", False, "uv pip install"),
        ("elsewhere", "uv = 0.14.0", True, "uv add"),
        ("elsewhere", "home = /usr", True, "pip install"),
        ("system", None, True, "pip install"),
    ],
)
def test_a_command_uses_the_tool_of_the_environment(
    tmp_path, monkeypatch, environment, settings, has_lock, expected
):
    (tmp_path / "project/agent").mkdir(parents=True)
    (tmp_path / environment).mkdir()
    if settings:
        (tmp_path / environment / "pyvenv.cfg").write_text(settings)
    if has_lock:
        (tmp_path / "project/uv.lock").touch()
    monkeypatch.chdir(tmp_path / "project/agent")
    monkeypatch.setattr(sys, "prefix", str(tmp_path / environment))
    assert install_command("a>=1,<2", "b") == f"{expected} 'a>=1,<2' b"


def test_one_message_names_all_old_packages(install, tmp_path):
    install("hawserdb", "1", "langgraph>=1.2,<1.4" + FOR_SERVER, "uvicorn>=0.29" + FOR_SERVER)
    install("langgraph", "1.0.10rc1")
    packages = install("uvicorn", "0.28.1").parent
    (packages / "langgraph.py").touch()  # an old release lacks modules
    ended = subprocess.run(
        [sys.executable, "-m", "hawserdb.langgraph", "serve"],
        env={**os.environ, "PYTHONPATH": f"{packages}{os.pathsep}{PATH}"},
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
    )
    assert ended.returncode == 1
    assert ended.stderr == (
        "these packages are too old for Hawser's server: langgraph 1.0.10rc1, uvicorn 0.28.1; "
        "run: pip install 'langgraph>=1.2,<1.4' 'uvicorn>=0.29'\n"
    )


@pytest.mark.parametrize("release", ["1.0", "3"])
def test_only_the_lower_bounds_of_the_server_prevent_a_start(install, release):
    install("hawserdb", "1", "my_web>=1,<2" + FOR_SERVER, 'my_web>=9 ; extra == "other"')
    install("my_web", release)
    refuse_old_packages()


def test_a_failed_import_names_the_conflicts(load, install):  # noqa: F811
    install("hawserdb", "1", "my_web>=0.4,<2" + FOR_SERVER)
    install("my_web", "1.1")
    install("my_api", "0.1", "my_web<0.5,>=0.4", 'my_web<0.1 ; extra == "test"', "not valid")
    install("my_tool", "3")
    # An index can have another package with the name of a local project.
    (install("my_project", "1", "my_tool<3") / "direct_url.json").write_text("{}")
    (install("my_removed", "1") / "METADATA").unlink()
    load({"my_good.py": GRAPH, "my_bad.py": "raise TypeError('on_startup')"}, ["my_good.py"])
    with pytest.raises(Invalid) as raised:
        load({}, ["my_bad.py"])
    cause, conflicts = raised.value.obstacles
    assert "TypeError: on_startup" in cause
    assert conflicts.partition(": ")[2] == (
        "my_api 0.1 needs my_web>=0.4,<0.5, but 1.1 is installed; "
        "my_project 1 needs my_tool<3, but 3 is installed; "
        "run: pip install my_api 'my_tool<3' 'my_web>=0.4,<2'"
    )

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Installs a project, and then adds Hawser with the commands of the server's guide."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from catalog import Project

CHECKOUT = Path(__file__).resolve().parents[3]
GUIDE = CHECKOUT / "docs/langgraph-server.md"
# The licence of LangGraph's own server forbids its use here, and no graph needs a notebook.
NOT_INSTALLED = (
    "langgraph-api",
    "langgraph-runtime-inmem",
    "langgraph-cli",
    "jupyter",
    "notebook",
    "ipykernel",
)


def check_out(project: Project, target: Path) -> None:
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as work:
        if folder := os.environ.get("PROJECTS_GIT"):
            git = ["git", "-C", Path(folder, project.name)]
        else:
            git = ["git", "-C", work]
            subprocess.run([*git, "init", "-q", "--bare"], check=True)
            subprocess.run(
                [
                    *git,
                    "fetch",
                    "-q",
                    "--depth=1",
                    f"https://github.com/{project.repository}",
                    project.commit,
                ],
                check=True,
            )
        subprocess.run(
            [*git, "archive", "-o", f"{work}/tree.tar", f"{project.commit}:{project.tree}"],
            check=True,
        )
        subprocess.run(["tar", "-xf", f"{work}/tree.tar", "-C", target], check=True)
    project.prepare(target)


class Installation:
    """A project's source and environment. It uses uv if the project has a lock, and else pip."""

    def __init__(self, project: Project, cache: Path) -> None:
        self.project = project
        self.source = cache / project.name / "source"
        self._requirements = self.source / project.requirements
        self._venv = self._requirements.with_name(".venv")
        folders = [self._venv / "bin", Path(sys.executable).parent, os.environ["PATH"]]
        self.variables = {
            "HAWSER": str(CHECKOUT),
            "PATH": os.pathsep.join(map(str, folders)),
            "UV_CACHE_DIR": str(cache / "uv"),
            "UV_PYTHON": str(Path(sys.executable).resolve()),
            "UV_PYTHON_DOWNLOADS": "never",
        }

    @property
    def tool(self) -> str:
        return "uv" if self._requirements.with_name("uv.lock").exists() else "pip"

    def serve_command(self) -> list[str]:
        return shlex.split(self._guide()[1])

    def release_of(self, package: str) -> str | None:
        found = self._venv.glob(f"lib/*/site-packages/{package.replace('-', '_')}-*.dist-info")
        return next((folder.stem.partition("-")[2] for folder in found), None)

    def install(self) -> None:
        check_out(self.project, self.source)
        if self.tool == "uv":
            self._install_from_lock()
        else:
            self._install_newest()
        assert not any(map(self.release_of, NOT_INSTALLED))

    def _install_from_lock(self) -> None:
        # The omitted packages still restrict the releases that uv chooses, as they do for a user.
        omit = " ".join(f"--no-install-package {name}" for name in NOT_INSTALLED)
        self._run(f"uv sync --frozen {omit}")
        self._run(f"{self._guide()[0]} {omit}")
        # `uv run` lacks that flag.
        before, _, after = self._requirements.read_text().partition("[tool.uv]\n")
        setting = f"exclude-dependencies = {json.dumps(NOT_INSTALLED)}"
        self._requirements.write_text(f"{before}\n[tool.uv]\n{setting}\n{after}")
        self._run("uv sync")

    def _install_newest(self) -> None:
        # pip cannot omit a dependency.
        self._requirements.with_name("omit.txt").write_text("\n".join(NOT_INSTALLED))
        self._run("uv venv --seed")
        self._run(f"uv pip install -p .venv --excludes omit.txt -r {self._requirements.name}")
        self._run(self._guide()[0])

    def _guide(self) -> tuple[str, str]:
        """Return the guide's commands that install and serve with the project's tool."""
        [(install, serve)] = re.findall(rf"```sh\n({self.tool} .*)\n(.*)\n```", GUIDE.read_text())
        return install, serve

    def _run(self, command: str) -> None:
        env = {**os.environ, **self.variables, "PYTHONPATH": ""}
        done = subprocess.run(
            command,
            shell=True,
            cwd=self._requirements.parent,
            env=env,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, f"{self.project.name}: {command}\n{done.stdout}{done.stderr}"

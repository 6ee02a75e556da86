# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Installs the packages outside the checkout, and runs the agents of the first pages.

`make suite NAME=install` runs this file.
"""

from __future__ import annotations

import base64
import contextlib
import hashlib
import http.server
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import stat
import subprocess
import sys
import tarfile
import threading
import zipfile
from urllib.parse import unquote

import pytest
from wait import until

from hawserdb import __version__

CHECKOUT = pathlib.Path(__file__).parents[3]
PIP = (sys.executable, "-m", "pip", "--disable-pip-version-check")
ENVIRONMENT = {
    name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "HAWSER"))
}
NO_PATH = ENVIRONMENT | {"PATH": "/nowhere"}  # only the installed package can supply the program


def run(*command, cwd="/", env=ENVIRONMENT):
    """Run a command that must succeed, and return its output."""
    done = subprocess.run(
        [str(c) for c in command],
        capture_output=True,
        text=True,
        cwd=cwd,
        env=env,
        timeout=1200,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def blocks(page, language):
    return re.findall(rf"```{language}\n(.*?)```", (CHECKOUT / page).read_text(), re.DOTALL)


@pytest.fixture
def project(tmp_path):
    """An empty project. The node of its folder is stopped after the test."""
    folder = tmp_path / "my project é"
    folder.mkdir()
    yield folder
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        os.kill(json.loads((folder / "agents.hawser/address").read_text())["pid"], signal.SIGKILL)


@pytest.fixture
def python(project):
    """The Python of an empty environment."""
    run(sys.executable, "-m", "venv", "--without-pip", project / "venv")
    return project / "venv/bin/python"


def assert_survives_kill(project, interpreter, file, source):
    """Run an agent twice, kill the working process, and check that the other continues."""
    (project / file).write_text(source)
    with contextlib.ExitStack() as stack:

        def start(name):
            log = stack.enter_context((project / name).open("w"))
            process = stack.enter_context(
                subprocess.Popen(
                    [interpreter, file], cwd=project, env=NO_PATH, stdout=log, stderr=log
                )
            )
            stack.callback(process.kill)
            return process

        def steps(process, name):
            output = (project / name).read_text()
            assert process.poll() in (None, -signal.SIGKILL), output
            return [
                int(step) for step in re.findall(rf"step (\d+) in process {process.pid}\n", output)
            ]

        first = start("first.log")
        until(lambda: 2 in steps(first, "first.log"))
        second = start("second.log")
        first.kill()
        first.wait()
        until(lambda: steps(second, "second.log"))
        last = steps(first, "first.log")[-1]
        # The kill may come after the step was saved.
        assert steps(second, "second.log")[0] in (last, last + 1)


def assert_python_works(project, python):
    agent = blocks("docs/quickstart.md", "python")[0]
    assert_survives_kill(project, python, "agent.py", agent)
    saved = run(
        python.with_name("hawser"),
        "state",
        "restore",
        "counter",
        "--endpoints",
        "file:agents.hawser",
        cwd=project,
    )
    assert json.loads(saved)["step"] >= 1


def assert_node_works(project):
    [agent] = blocks("sdk/typescript/README.md", "js")
    assert_survives_kill(project, run("node", "-p", "process.execPath").strip(), "agent.mjs", agent)
    assert run("npx", "--offline", "--no", "--", "hawser", "version", cwd=project).startswith(
        f"hawser {__version__} "
    )


def test_ci_runs_the_first_commands_of_the_readme():
    commands = blocks("README.md", "sh")[0].splitlines()
    assert commands == ["make demo", "make test"]
    assert set(commands) <= set((CHECKOUT / ".ci/run").read_text().splitlines())


@pytest.mark.full
def test_python_from_a_git_url(project, python):
    [requirements] = blocks("sdk/python/README.md", "text")
    library, program = requirements.replace(
        "https://github.com/hawserdb/hawser", f"file://localhost{CHECKOUT}"
    ).splitlines()
    run(*PIP, "--python", python, "install", library)
    alone = subprocess.run(
        [python, "-m", "hawserdb.dev"], env=NO_PATH, capture_output=True, text=True, check=False
    )
    assert alone.returncode == 1
    assert alone.stderr.startswith("the hawser program is not installed; run `pip install")
    run(*PIP, "--python", python, "install", program)
    assert list(project.glob("venv/lib/*/site-packages/hawserdb/py.typed"))
    assert_python_works(project, python)


@pytest.mark.full
def test_the_git_form_of_the_readme_with_pip_23(python):
    readme = (CHECKOUT / "README.md").read_text()
    [command] = re.findall(r"`(pip install [^`]*\$URL[^`]*)`", readme)
    [url] = re.findall(r"`URL=(\S+)/path/to/hawser`", readme)
    run(*PIP, "--python", python, "install", "--no-compile", "pip==23.2.1")
    run(python, "-m", *shlex.split(command.replace("$URL", f"{url}{CHECKOUT}")), "--no-deps")
    assert run(python.with_name("hawser"), "version").startswith(f"hawser {__version__} ")
    run(python, "-c", "import hawserdb")


def test_python_from_wheels(project, python, tmp_path):
    # make wheel builds the folders that the README passes to pip.
    assert "`pip install ./sdk/python ./sdk/python/server`" in (CHECKOUT / "README.md").read_text()
    run("make", "-C", CHECKOUT, "wheel", f"PYTHON={sys.executable}", f"DIST={tmp_path}")
    wheels = sorted(tmp_path.glob("*.whl"))
    assert [wheel.name.split("-")[:2] for wheel in wheels] == [
        ["hawserdb", __version__],
        ["hawserdb_server", __version__],
    ]
    for wheel in wheels:  # other users can read the file and everything in it
        assert stat.S_IMODE(wheel.stat().st_mode) == 0o644
        with zipfile.ZipFile(wheel) as archive:
            assert all(entry.external_attr >> 16 & stat.S_IROTH for entry in archive.infolist())
    with zipfile.ZipFile(wheels[0]) as archive:
        assert "hawserdb/langgraph/server/_page/page.js" in archive.namelist()
    run(
        *PIP,
        "--python",
        python,
        "install",
        "--no-index",
        "--find-links",
        tmp_path,
        "hawserdb[server]",
    )
    assert run(python.with_name("hawser"), "version").startswith(f"hawser {__version__} ")
    assert_python_works(project, python)
    [counter] = blocks("sdk/python/README.md", "python")
    assert run(python, "-c", counter, cwd=project, env=NO_PATH) == "{'step': 10}\n"
    guide = blocks("docs/python.md", "python")[0]
    assert run(python, "-c", guide, cwd=project, env=NO_PATH | {"HAWSER_URL": "file:agents.hawser"})


@pytest.fixture(scope="module")
def tarballs(tmp_path_factory):
    """The files of `make npm`."""
    dist = tmp_path_factory.mktemp("dist")
    run("make", "-C", CHECKOUT, "npm", f"PYTHON={sys.executable}", f"DIST={dist}")
    return sorted(dist.glob("npm/*.tgz"))


class Registry(http.server.ThreadingHTTPServer):
    """An npm registry on loopback, which records the requested paths."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.server.requests.append(self.path)
            body = self.server.pages.get(unquote(self.path), b"")
            self.send_response(200 if body else 404)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def __init__(self, cache):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.url, self.cache, self.pages, self.requests = (
            f"http://127.0.0.1:{self.server_port}",
            cache,
            {},
            [],
        )

    def publish(self, file):
        with tarfile.open(file) as tar:
            manifest = json.load(tar.extractfile("package/package.json"))
        content = self.pages[f"/{file.name}"] = file.read_bytes()
        digest = base64.b64encode(hashlib.sha512(content).digest()).decode()
        manifest["dist"] = {"tarball": f"{self.url}/{file.name}", "integrity": f"sha512-{digest}"}
        page = {
            "name": manifest["name"],
            "dist-tags": {"latest": __version__},
            "versions": {__version__: manifest},
        }
        self.pages[f"/{manifest['name']}"] = json.dumps(page).encode()

    def npm(self, project, *arguments):
        options = [
            "--registry",
            self.url,
            "--cache",
            self.cache,
            "--noproxy",
            "127.0.0.1",
            "--offline=false",
        ]
        run(
            "npm",
            *arguments,
            *options,
            "--prefix",
            project,
            "--no-audit",
            "--no-fund",
            "--no-update-notifier",
            cwd=project,
        )


@pytest.fixture
def registry(tmp_path):
    with Registry(tmp_path / "npm-cache") as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield server
        server.shutdown()
        thread.join()


def test_npm_from_a_checkout_fetches_nothing(project, tarballs, registry):
    registry.npm(project, "install", *tarballs)
    registry.npm(project, "ci")
    assert registry.requests == []
    assert_node_works(project)


def test_npm_release_installs_the_program_of_this_platform(project, tarballs, registry, tmp_path):
    """The packages of other platforms contain a placeholder, because compiling takes minutes."""
    release = tmp_path / "release"
    release.mkdir()
    library, program = tarballs
    shutil.copy(library, release)
    (tmp_path / "placeholder").write_text("not a program")
    script = """
import npm, pathlib, sys
library, placeholder = map(pathlib.Path, sys.argv[1:])
npm.add_platforms(library)
for platform in npm.SYSTEMS:
    npm.pack_program(library.parent, placeholder, *platform)
"""
    run(
        sys.executable,
        "-B",
        "-c",
        script,
        release / library.name,
        tmp_path / "placeholder",
        cwd=CHECKOUT / "deploy/packaging",
    )
    shutil.copy(program, release)
    for file in release.iterdir():
        registry.publish(file)

    registry.npm(project, "install", "hawserdb")
    locked = json.loads((project / "package-lock.json").read_text())["packages"]
    platforms = {
        path.removeprefix("node_modules/@hawserdb/server-")
        for path in locked
        if "@hawserdb" in path
    }
    assert platforms == {"linux-x64", "linux-arm64", "darwin-x64", "darwin-arm64", "win32-x64"}
    [installed] = (project / "node_modules/@hawserdb").iterdir()
    assert (installed / "LICENSE").exists()
    assert list(installed.glob("licenses/github.com/hashicorp/raft/LICENSE*"))
    assert_node_works(project)

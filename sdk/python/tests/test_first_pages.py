# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the programs of the first pages, and checks what the pages promise.

These are the Python and Go programs of the quickstart and the guides, and the README's program.

sdk/typescript/test/docs.test.ts does the same for the TypeScript programs.
"""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import aged
import pytest
from wait import until

import hawserdb
from hawserdb import Hawser, NotFound, dev, testing

CHECKOUT = pathlib.Path(__file__).parents[3]
QUICKSTART = "docs/quickstart.md"
GUIDES = [
    "agents",
    "effects",
    "messages",
    "several-agents",
    "ownership",
    "history",
    "resilience",
    "health",
    "registry",
    "python",
]
GUIDES += ["serve", "streams", "tags", "agent-deploy"]
HAWSER = "github.com/hawserdb/hawser"
GO_IMPORTS = ["context", "encoding/json", "errors", "fmt", "os", "time"]
GO_IMPORTS += [HAWSER, f"{HAWSER}/client"]
GO_IMPORTS += [
    f"{HAWSER}/client/{name}" for name in ("agent", "call", "health", "recovery", "registry")
]
GO_MAIN = """
func main() {
	config, err := client.ConfigFromEnv()
	if err != nil {
		panic(err)
	}
	c, err := client.Dial(config)
	if err != nil {
		panic(err)
	}
	for _, sample := range samples[config.Namespace] {
		if err := sample(context.Background(), c); err != nil {
			panic(err)
		}
	}
}
"""


def blocks(page: str, language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", (CHECKOUT / page).read_text(), re.DOTALL)


def compile_go(program: str, folder: pathlib.Path) -> str:
    """Build the program as mine/main.go of the checkout, and return the executable's path."""
    source, overlay, executable = folder / "source", folder / "overlay.json", str(folder / "mine")
    source.write_text(program)
    overlay.write_text(json.dumps({"Replace": {str(CHECKOUT / "mine/main.go"): str(source)}}))
    build = ["build", "-ldflags=-s -w", "-overlay", str(overlay), "-o", executable, "mine/main.go"]
    subprocess.run([os.environ.get("GO", "go"), *build], cwd=CHECKOUT, check=True)
    return executable


def environment(cluster: testing.Server, namespace: str) -> dict[str, str]:
    """Return an environment that selects the cluster and the namespace, from any directory."""
    ports = [(urlsplit(url).port or 0) - testing.PORTS for url in cluster.url.split(",")]
    endpoints = ",".join(f"127.0.0.1:{port}" for port in ports)
    binary = str(pathlib.Path(shutil.which(dev.binary()) or "").absolute())
    variables = {
        "URL": cluster.url,
        "ENDPOINTS": endpoints,
        "NAMESPACE": namespace,
        "TIMEOUT": "2m",
        "BINARY": binary,
    }
    package = {"PYTHONPATH": str(pathlib.Path(hawserdb.__file__).absolute().parents[1])}
    return os.environ | package | {f"HAWSER_{name}": value for name, value in variables.items()}


class Reader:
    """Runs a page's program for the named agent, in a separate namespace and directory."""

    def __init__(
        self,
        cluster: testing.Server,
        folder: pathlib.Path,
        name: str,
        language: str,
        page: str = QUICKSTART,
    ) -> None:
        [program] = [block for block in blocks(page, language) if f'"{name}"' in block]
        self.name = name
        namespace = aged.namespace()
        self.db = Hawser(cluster.url, namespace=namespace, timeout=120)
        self.environment = environment(cluster, namespace)
        endpoints = self.environment["HAWSER_ENDPOINTS"].replace(",", '", "')
        settings = f'Endpoints: []string{{"{endpoints}"}}, Namespace: "{namespace}"'
        program = re.sub(r"Endpoints: .*?}", settings + ", RequestTimeout: time.Minute", program)
        self.folder = folder / namespace
        self.folder.mkdir()
        self.command = (
            [sys.executable, "-c", program]
            if language == "python"
            else [compile_go(program, self.folder)]
        )

    @contextlib.contextmanager
    def terminal(self, name: str, *args: str) -> Iterator[subprocess.Popen[bytes]]:
        """Run the program until the block ends."""
        with (
            (self.folder / name).open("w") as log,
            subprocess.Popen(
                [*self.command, *args],
                cwd=self.folder,
                env=self.environment,
                stdout=log,
                stderr=log,
            ) as process,
        ):
            try:
                yield process
            finally:
                process.kill()
                print(self.folder.name, name, self.output(name))  # noqa: T201  # pytest shows it after a failure

    def output(self, terminal: str) -> str:
        return (self.folder / terminal).read_text()

    def head(self) -> int:
        with contextlib.suppress(NotFound):
            return self.db.agent(self.name).show().head
        return 0

    def has_paid(self) -> bool:
        with contextlib.suppress(NotFound):
            return any(
                effect["state"] == "done"
                for effect in self.db.call("GET", f"effects/{self.name}").json()["effects"]
            )
        return False


def follow_counter(reader: Reader) -> None:
    try:
        with reader.terminal("first") as first:
            until(lambda: first.poll() is not None or "step 2 " in reader.output("first"))
            assert first.poll() is None
            with reader.terminal("second") as second:
                first.kill()
                until(lambda: second.poll() is not None or "in process" in reader.output("second"))
    finally:  # the folder's node outlives its clients
        with contextlib.suppress(OSError):
            os.kill(
                json.loads((reader.folder / "agents.hawser/address").read_text())["pid"],
                signal.SIGKILL,
            )
    steps = re.findall(rf"step (\d+) in process {second.pid}", reader.output("second"))
    assert int(steps[0]) > 1


def follow_shopper(reader: Reader) -> None:
    with reader.terminal("first") as first:
        until(lambda: first.poll() is not None or reader.has_paid())
        assert first.poll() is None
        with reader.terminal("second") as second:
            first.kill()
            until(
                lambda: (
                    second.poll() is not None
                    or ("in process" in reader.output("second") and reader.head())
                )
            )
    assert "paying for order-1\n" in reader.output("first")
    assert "paying for order-1\n" not in reader.output("second")
    assert re.search(rf"receipt of order-\d+.? in process {second.pid}", reader.output("second"))
    commands = re.findall(r"^\$ (hawser .*)", "".join(blocks(QUICKSTART, "console")), re.MULTILINE)
    assert commands
    for line in commands:
        subprocess.run(
            [dev.binary(), *shlex.split(line, comments=True)[1:]],
            env=reader.environment,
            check=True,
        )


def test_the_programs_survive_their_kills(tmp_path: pathlib.Path) -> None:
    with testing.server(3) as cluster, contextlib.ExitStack() as clients:
        agents = {"counter": follow_counter, "shopper": follow_shopper}
        readers = {
            Reader(cluster, tmp_path, name, language): agents[name]
            for name in agents
            for language in ("python", "go")
        }
        for reader in readers:
            clients.enter_context(reader.db)
        with ThreadPoolExecutor(len(readers)) as pool:
            list(pool.map(lambda reader: readers[reader](reader), readers))


def test_the_readme_shows_a_takeover_and_a_transfer(tmp_path: pathlib.Path) -> None:
    [session] = blocks("README.md", "console")
    pay, save, show = (shlex.split(line, comments=True) for line in re.findall(r"\$ (.*)", session))

    def run(*command: str) -> str:
        return subprocess.check_output(command, cwd=tmp_path, env=reader.environment, text=True)

    with testing.server(3) as cluster:
        reader = Reader(cluster, tmp_path, "alice", "go", "README.md")
        binary = reader.environment["HAWSER_BINARY"]
        with reader.db, reader.terminal("bob", "bob"), reader.terminal("active", "alice") as active:
            until(lambda: all("Steps:2 " in reader.output(name) for name in ("active", "bob")))
            with reader.terminal("passive", "alice"):
                active.kill()
                for _ in range(2):
                    run(*reader.command, *pay[3:])
                until(lambda: "Credits:70}" in reader.output("passive"))
            assert "Steps:1 " not in reader.output("passive")
            assert reader.db.agent("bob").load()["Credits"] == 130
        run(binary, *save[1:])
    assert "txn       order-17\nstate     COMMITTED" in run(binary, *show[1:])


def check_output(hawser: testing.Server, page: str, command: list[str], namespace: str) -> None:
    """Check that the command prints the text blocks of the page."""
    done = subprocess.run(
        command,
        env=environment(hawser, namespace),
        stdout=subprocess.PIPE,
        text=True,
        timeout=120,
        check=True,
    )
    assert done.stdout == "".join(blocks(page, "text")), page


@pytest.mark.parametrize("guide", GUIDES)
def test_the_python_samples_print_what_the_guide_shows(hawser: testing.Server, guide: str) -> None:
    samples = blocks(f"docs/{guide}.md", "python")
    assert samples
    check_output(
        hawser, f"docs/{guide}.md", [sys.executable, "-c", "".join(samples)], f"python-{guide}"
    )


def test_the_go_samples_print_what_the_guides_show(
    hawser: testing.Server, tmp_path: pathlib.Path
) -> None:
    """Each sample is the body of a function. The namespace selects the guide whose samples run."""
    pages = {guide: f"docs/{guide}.md" for guide in [*GUIDES, "go", "restarts"]}
    guides = {guide: samples for guide, page in pages.items() if (samples := blocks(page, "go"))}
    assert {"go", "health", "history", "registry", "restarts"} <= guides.keys()
    assert len(guides) > 6
    lines = ["package main", *(f'import "{path}"' for path in GO_IMPORTS), GO_MAIN]
    lines.append("var samples = map[string][]func(context.Context, *client.Client) error{")
    for guide, samples in guides.items():
        functions = [
            f"func(ctx context.Context, c *client.Client) error {{\n{sample}return nil\n}},"
            for sample in samples
        ]
        lines += [f'"go-{guide}": {{', *functions, "},"]
    executable = compile_go("\n".join([*lines, "}"]), tmp_path)
    for guide in guides:
        check_output(hawser, pages[guide], [executable], f"go-{guide}")

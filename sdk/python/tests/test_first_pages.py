# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the Python and Go programs of the quickstart, with the kills that the page describes.

sdk/typescript/test/docs.test.ts does the same for the TypeScript program.
"""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

from wait import until

from hawserdb import Hawser, NotFound, dev, testing

CHECKOUT = pathlib.Path(__file__).parents[3]
QUICKSTART = "docs/quickstart.md"


def blocks(page: str, language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", (CHECKOUT / page).read_text(), re.DOTALL)


class Reader:
    """Runs one program of a page, in a separate namespace."""

    def __init__(self, cluster: testing.Server, folder: pathlib.Path, page: str, language: str) -> None:
        [program] = blocks(page, language)
        [self.name] = re.findall(r'(?:\.run\(|Name: )"(\w+)"', program)
        namespace = f"{pathlib.Path(page).stem.lower()}-{language}"
        self.db = Hawser(cluster.url, namespace=namespace, timeout=120)
        ports = [(urlsplit(url).port or 0) - testing.PORTS for url in cluster.url.split(",")]
        endpoints = ",".join(f"127.0.0.1:{port}" for port in ports)
        variables = {"URL": cluster.url, "ENDPOINTS": endpoints, "NAMESPACE": namespace, "TIMEOUT": "2m"}
        self.environment = os.environ | {f"HAWSER_{name}": value for name, value in variables.items()}
        self.folder = folder / namespace
        self.folder.mkdir()
        source = self.folder / "source"
        source.write_text(program)
        self.command = [sys.executable, str(source)] if language == "python" else [self._compile(source)]

    def _compile(self, source: pathlib.Path) -> str:
        """Build the program as if it were mine/main.go in the checkout."""
        overlay, program = self.folder / "overlay.json", str(self.folder / "mine")
        overlay.write_text(json.dumps({"Replace": {str(CHECKOUT / "mine/main.go"): str(source)}}))
        build = ["build", "-ldflags=-s -w", "-overlay", str(overlay), "-o", program, "mine/main.go"]
        subprocess.run([os.environ.get("GO", "go"), *build], cwd=CHECKOUT, check=True)
        return program

    @contextlib.contextmanager
    def terminal(self, name: str) -> Iterator[subprocess.Popen[bytes]]:
        """Run the program until the block ends."""
        with (
            (self.folder / name).open("w") as log,
            subprocess.Popen(self.command, env=self.environment, stdout=log, stderr=log) as process,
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
            return any(effect["state"] == "done" for effect in self.db.call("GET", f"effects/{self.name}").json()["effects"])
        return False


def follow_quickstart(reader: Reader) -> None:
    with reader.terminal("first") as first:
        until(lambda: first.poll() is not None or reader.has_paid())
        assert first.poll() is None
        with reader.terminal("second") as second:
            first.kill()
            until(lambda: second.poll() is not None or ("in process" in reader.output("second") and reader.head()))
    assert "paying for order-1\n" in reader.output("first")
    assert "paying for order-1\n" not in reader.output("second")
    assert re.search(rf"receipt of order-\d+.? in process {second.pid}", reader.output("second"))
    [looks] = [block for block in blocks(QUICKSTART, "sh") if block.startswith("hawser state")]
    for line in looks.splitlines():
        subprocess.run([dev.binary(), *shlex.split(line, comments=True)[1:]], env=reader.environment, check=True)


def test_the_programs_survive_their_kills(tmp_path: pathlib.Path) -> None:
    with testing.server(3) as cluster, contextlib.ExitStack() as clients:
        readers = [Reader(cluster, tmp_path, QUICKSTART, language) for language in ("python", "go")]
        for reader in readers:
            clients.enter_context(reader.db)
        with ThreadPoolExecutor(len(readers)) as pool:
            list(pool.map(follow_quickstart, readers))

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Copies agents without going through an adapter, as an operator does."""

from __future__ import annotations

import contextlib
import subprocess
import tempfile

from hawserdb import testing
from hawserdb.dev import binary


def command(hawser: testing.Server, *args: str) -> None:
    host, _, port = hawser.url.removeprefix("http://").partition(":")
    endpoint = f"{host}:{int(port) - testing.PORTS}"
    subprocess.run(
        [binary(), *args, "--endpoints", endpoint, "--timeout", "60s"], check=True, timeout=120
    )


def fork(hawser: testing.Server, name: str, to: str) -> None:
    hawser.agent(name).fork(to)


def restore(hawser: testing.Server, name: str, to: str, flag: str = "--agent") -> None:
    with tempfile.TemporaryDirectory() as folder:
        command(hawser, "snapshot", "save", f"{folder}/archive", "--prefix", name)
        command(hawser, "snapshot", "restore", f"{folder}/archive", flag, name, "--as", to, "--yes")


def restore_prefix(hawser: testing.Server, name: str, to: str) -> None:
    restore(hawser, name, to, "--prefix")


def fork_and_undelete(hawser: testing.Server, name: str, to: str) -> None:
    hawser.agent(name).fork(to).delete()
    hawser.agent(to).undelete()


COPIES = [fork, restore, restore_prefix, fork_and_undelete]


@contextlib.contextmanager
def unchanged(hawser: testing.Server, prefix: str):
    """Fail if the block saves, creates or deletes an agent below a prefix, or removes a version."""

    def versions():
        return {
            agent.name: [v.number for v in hawser.agent(agent.name).versions()]
            for agent in hawser.agents(prefix)
        }

    before = versions()
    assert before
    yield
    assert versions() == before

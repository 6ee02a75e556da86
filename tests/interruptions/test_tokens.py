# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The end of a token stops exactly the programs that have no new one."""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from cluster import TokenFile
from faults import SETTLE, UNDISTURBED
from pages import blocks
from play import Stage, staged
from rows import LANGUAGES, PROGRAMS, Row

from hawserdb import Hawser, HawserError
from hawserdb._store.several import load_all

EXPIRY = 20  # seconds
# Owners, a passive twin, a worker, a voter, and the other programs that wait for their peers.
WAITING = ("run", "run_standby", "serve", "participate", "lock", "watch", "follow", "workflow")
ROWS = [
    Row(language, name, "")
    for name in WAITING
    for language in LANGUAGES
    if language in PROGRAMS[name].languages
]


@contextlib.contextmanager
def waiting(cluster, token: TokenFile) -> Iterator[list[Stage]]:
    """Start the programs, and keep them waiting until their peers may act."""
    with contextlib.ExitStack() as stack:
        stages = [
            stack.enter_context(staged(cluster, row, UNDISTURBED, token, holds_peer=True))
            for row in ROWS
        ]
        for stage in stages:
            stage.scene.until(stage.interruption.cued.is_set, "the program waits")
        time.sleep(SETTLE)
        yield stages


def outcomes(stages: list[Stage]) -> dict[Row, dict]:
    with ThreadPoolExecutor(len(stages)) as pool:
        return dict(zip(ROWS, pool.map(Stage.await_outcome, stages), strict=True))


def finish(stages: list[Stage]) -> dict[Row, dict]:
    for stage in stages:
        stage.scene.may_act = True
    return outcomes(stages)


@pytest.fixture(scope="module")
def undisturbed(cluster):
    with waiting(cluster, cluster.shared_token) as stages:
        found = finish(stages)
    assert [outcome for outcome in found.values() if "error" in outcome] == []
    return found


def test_the_manual_replaces_a_token_while_agents_work(cluster, undisturbed, tmp_path):
    """The commands run as the manual has them. Only ID is filled in, from the first command."""
    [script] = [block for block in blocks("access.md", "sh") if "mv new.token" in block]
    commands = [line.partition("#")[0].strip() for line in script.splitlines()]

    def run(command: str) -> str:
        variables = {**cluster.variables(), "PATH": f"{os.environ['BUILT']}:{os.environ['PATH']}"}
        return subprocess.run(
            command, shell=True, cwd=tmp_path, env=variables, check=True, stdout=subprocess.PIPE
        ).stdout.decode()

    token = TokenFile(cluster, identity="ci-runner", path=tmp_path / "ci-runner.token")
    with waiting(cluster, token) as stages:
        [old] = re.findall(r"\b[0-9a-f]{16}\b", run(commands[0]))
        for command in commands[1:]:
            run(re.sub(r"\bID\b", old, command))
        cluster.await_rejection(token.token["token"])
        assert finish(stages) == undisturbed


def test_the_expiry_of_a_replaced_token_stops_no_program(cluster, undisturbed):
    token = TokenFile(cluster)
    with waiting(cluster, token) as stages:
        # The token expires only after the programs have started, however long that takes.
        expiring = token.write_new(ttl=EXPIRY)
        token.revoke()
        time.sleep(2)  # the programs reopen their waits with the expiring token
        token.write_new()
        cluster.await_rejection(expiring["token"])
        time.sleep(2)  # a node ends the streams of expired tokens once per second
        assert finish(stages) == undisturbed


def test_a_revoked_program_without_a_new_token_stops(cluster):
    # A durable worker logs the rejection and keeps trying, but its program also waits for a result.
    token = TokenFile(cluster)
    with waiting(cluster, token) as stages:
        token.revoke()
        errors = {row: outcome.get("error") for row, outcome in outcomes(stages).items()}
    assert errors == dict.fromkeys(ROWS, "unauthenticated")


def test_a_batch_read_replaces_its_token_or_fails(cluster):
    """The node reports the rejection inside a successful response."""
    token = TokenFile(cluster)
    with Hawser(cluster.urls[-1], token_file=str(token.path), timeout=120) as db:
        db.agent("batch").save(1)
        new = token.write_new()
        token.revoke()
        token.token = new
        assert [state for _, _, state in load_all(db, [("batch", 1)], 0)] == [b"1"]
        token.revoke()
        with pytest.raises(HawserError) as rejection:
            list(load_all(db, [("batch", 1)], 0))
    assert rejection.value.code == "unauthenticated"

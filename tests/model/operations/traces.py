# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Searches everything that a cluster or an archive returns for the marker of an erased user."""

from __future__ import annotations

import contextlib
import json
import pathlib
from collections.abc import Iterator

from hawserdb import Hawser, Invalid, NotFound, VersionGone
from model.invariants import Invariant, Violation
from model.node import TIMEOUT, Node
from model.operations import memories
from model.stage import Stage

NOTHING_FOUND = 3  # an exit code


def if_found(node: Node, *arguments: str | pathlib.Path) -> None:
    """Run a command that may find no agent."""
    try:
        node.cli(*arguments)
    except RuntimeError as error:
        if f"exited with {NOTHING_FOUND}" not in str(error):
            raise


def try_command(stage: Stage, *arguments: str | pathlib.Path) -> str | None:
    """Run a command, and return its output, or None if it refuses."""
    try:
        return stage.node.cli(*arguments)
    except RuntimeError as error:
        stage.note(f"  {error}")
        stage.count(f"operator: refused {arguments[0]} {arguments[1]}")
        return None


def exists(hawser: Hawser, name: str) -> bool:
    try:
        return bool(hawser.agent(name).show().version)
    except NotFound:
        return False


def check_stays_deleted(stage: Stage, name: str) -> None:
    """Check that an undelete refuses as its dry run predicts, and leaves the trash unchanged."""
    dry_run = "agent", "undelete", "--prefix", name, "--dry-run", "--output", "json"
    before = json.loads(stage.node.cli(*dry_run))["agents"]
    is_refused = try_command(stage, "agent", "undelete", name) is None
    after = json.loads(stage.node.cli(*dry_run))["agents"]
    if not (is_refused and "left_out" in before[0] and after == before):
        raise Violation(Invariant.RESTORES, "joined", f"the trash had {before}, and has {after}")


def holders_of(hawser: Hawser, marker: str) -> list[str]:
    """Return the agents with a marker in a version, a label, a tag, a message or a stream."""
    return [
        info.name
        for info in hawser.agents()
        if any(marker.encode() in data for data in _contents(hawser, info.name))
    ]


def check_cluster(hawser: Hawser, marker: str, place: str = "the cluster") -> None:
    """Raise a violation if an agent contains a marker."""
    if holders := holders_of(hawser, marker):
        raise Violation(
            Invariant.ERASURE,
            "left",
            f"after the erasure, {place} has the user's data in {holders}",
        )


def check_trash(node: Node, hawser: Hawser, marker: str) -> None:
    """Undelete all agents, and check the cluster. Nothing else may use the cluster afterwards."""
    for prefix in ("langgraph", "server", memories.PREFIX):
        if_found(node, "agent", "undelete", "--prefix", prefix, "--yes", "--force")
    check_cluster(hawser, marker, "the trash")


def check_archive(archive: pathlib.Path, marker: str, folder: pathlib.Path) -> None:
    """Restore an archive or an increment into another node below a folder, and check that node."""
    with contextlib.closing(Node(folder / f"{archive.name}.{marker}")) as node:
        node.restore(archive)
        with Hawser(node.url, timeout=TIMEOUT) as hawser:
            check_cluster(hawser, marker, archive.name)


def _contents(hawser: Hawser, name: str) -> Iterator[bytes]:
    agent = hawser.agent(name)
    with contextlib.suppress(NotFound):  # the server may delete an agent meanwhile
        for version in agent.versions():
            yield repr((version.labels, version.tags)).encode()
            with contextlib.suppress(VersionGone):
                yield agent.load(version=version.number, as_=bytes)
        yield hawser.call("GET", f"messages/{name}").body
    offset = "-1"
    with contextlib.suppress(Invalid, NotFound):  # the agent has no stream
        while (page := hawser.call("GET", f"streams/{name}", query={"offset": offset})).json():
            yield page.body
            offset = page.headers["Stream-Next-Offset"]

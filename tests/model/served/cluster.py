# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the node: versions, inboxes, streams, the queue and the time."""

from __future__ import annotations

import collections
import datetime
import json
import time
from dataclasses import dataclass, field
from typing import Any

from hawserdb import NotFound
from model.served.program import PREFIX
from model.served.reference import Saved
from model.stage import Stage


@dataclass
class Reader:
    """A reader of an agent's stream, which keeps its position.

    It has the chunks of each step, and the committed steps.
    """

    offset: str = "-1"
    chunks: dict[str, list[str]] = field(default_factory=dict)
    committed: set[str] = field(default_factory=set)
    resets: int = 0

    def shown(self) -> list[str]:
        """Return the text. A chunk without a commit ends with a question mark."""
        return [
            chunk + "?" * (step not in self.committed)
            for step, chunks in self.chunks.items()
            for chunk in chunks
        ]


class Cluster:
    def __init__(self, stage: Stage) -> None:
        self._stage, self._hawser = stage, stage.hawser
        self.advance(0)

    def advance(self, seconds: float) -> None:
        self._offset = self._stage.node.advance(seconds) - time.monotonic()

    def now(self) -> float:
        """Estimate the cluster's time.

        A call of the test clock could wake the dispatcher, and hide a lost wake-up.
        """
        return time.monotonic() + self._offset

    def queue(self) -> collections.Counter[str]:
        """Return the numbers of agents that are ``due``, ``running`` and ``sleeping``."""
        queues = self._hawser.call("GET", "queues", query={"prefix": PREFIX}).json()["queues"]
        return collections.Counter(
            {key: sum(queue[key] for queue in queues) for key in ("due", "running", "sleeping")}
        )

    def heads(self) -> dict[str, int]:
        """Return the number of each agent's newest version, at one revision."""
        return {agent.name.rpartition("/")[2]: agent.head for agent in self._hawser.agents(PREFIX)}

    def versions(self, heads: dict[str, int], known: dict[str, int]) -> list[Saved]:
        """Return the versions after ``known`` and up to ``heads``, in the order of their saves."""
        found = []
        for name, head in heads.items():
            if head > known.get(name, 0):
                listed = self._hawser.call(
                    "GET", f"versions/{PREFIX}/{name}", query={"limit": 1000}
                ).json()["versions"]
                found += [
                    version for version in listed if known.get(name, 0) < version["version"] <= head
                ]
        return [
            self._load(version)
            for version in sorted(
                found, key=lambda version: (version["revision"], version["version"])
            )
        ]

    def _load(self, version: dict[str, Any]) -> Saved:
        data, labels = (
            self._hawser.agent(version["agent"]).load(version=version["version"], as_=bytes),
            version["labels"],
        )
        seconds, _, fraction = version["created_at"].rstrip("Z").partition(".")
        return Saved(
            agent=version["agent"].rpartition("/")[2],
            number=version["version"],
            time=datetime.datetime.fromisoformat(f"{seconds}+00:00").timestamp()
            + float(f"0.{fraction}0"),
            writer=version["instance"],
            schema=version["schema"],
            wake=float(labels["hawser.wake"]) / 1000 if "hawser.wake" in labels else None,
            is_finished="hawser.finished" in labels,
            is_rollback="origin" in version,
            state=json.loads(data or "{}"),
        )

    def inbox(self, name: str) -> list[str]:
        """Return the ids of an agent's messages, without questions and answers."""
        try:
            messages = self._hawser.call("GET", f"messages/{PREFIX}/{name}").json()["messages"]
        except NotFound:
            return []
        return [
            json.loads(each["payload"])["id"]
            for each in messages
            if not {"hawser.answers", "hawser.answer-to"} & {*each["labels"]}
        ]

    def read(self, name: str, reader: Reader) -> None:
        """Apply the new events of an existing agent's stream to a reader."""
        while True:
            page = self._hawser.call(
                "GET", f"streams/{PREFIX}/{name}", query={"offset": reader.offset}
            )
            reader.offset = page.headers["Stream-Next-Offset"]
            for event in page.json():
                if event["type"] == "chunk":
                    reader.chunks.setdefault(event["step"], []).append(event["value"])
                elif event["type"] == "reset":
                    reader.chunks.pop(event["step"], None)
                    reader.resets += 1
                elif event["type"] == "commit":
                    reader.committed.add(event["step"])
            if page.headers.get("Stream-Up-To-Date"):
                return

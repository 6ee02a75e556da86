# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A project for tests of the LangGraph server, with its processes and their clients."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import uuid

import aged
import httpx
from langgraph_sdk import get_sync_client
from starter import ServerProcess
from wait import until

import hawserdb

NAMES = (
    "chat",
    "approval",
    "nested",
    "deep",
    "blocking",
    "crowd",
    "flood",
    "memory",
    "pair",
    "factory",
    "research",
    "edited",
)
GRAPHS = {name: f"server_project:{name}" for name in NAMES}
PATH = os.pathsep.join(
    str(path.resolve())
    for path in (pathlib.Path(hawserdb.__file__).parents[1], pathlib.Path(__file__).parent)
)
TIMEOUT = 120


class Deployment(contextlib.ExitStack):
    """A project in a folder, with its own namespace.

    Without a node, the server uses its default folder.
    """

    def __init__(self, folder, node, **config):
        super().__init__()
        self.folder, self.env = folder, {**os.environ, "PYTHONPATH": PATH, "HAWSER_URL": ""}
        if node:
            self.hawser = self.enter_context(hawserdb.Hawser(node.url, namespace=aged.namespace()))
            self.env.update(HAWSER_URL=node.url, HAWSER_NAMESPACE=self.hawser.namespace)
        (folder / "langgraph.json").write_text(json.dumps({"graphs": GRAPHS, **config}))

    def spawn(self, *flags, **options):
        log = self.folder / f"{uuid.uuid4()}.log"
        process = ServerProcess(log, *flags, cwd=self.folder, env=self.env, **options)
        return self.enter_context(process)

    def start(self, *flags):
        """Return a process that listens, with its ``url`` and its clients ``sdk`` and ``http``."""
        process = self.spawn(*flags)
        process.url, process.deployment = process.await_url(), self
        process.sdk = self.client(process)
        process.http = self.enter_context(httpx.Client(base_url=process.url, timeout=TIMEOUT))
        return process

    def client(self, process, **headers):
        return self.enter_context(
            get_sync_client(url=process.url, api_key=None, headers=headers, timeout=TIMEOUT)
        )

    def hold(self, suffix=""):
        return Hold(self.folder, suffix)


class Hold:
    """A message whose answer stops after its first token, until ``release``."""

    def __init__(self, folder, suffix):
        self.text, self._folder = f"hold-{uuid.uuid4()}{suffix}", folder
        (folder / self.text).touch()

    def await_workers(self, count=1):
        """Wait until ``count`` processes have begun the answer, and return their pids."""
        until(lambda: len(list(self._folder.glob(self.text + ".*"))) >= count)
        return [int(file.suffix[1:]) for file in self._folder.glob(self.text + ".*")]

    def release(self):
        (self._folder / self.text).unlink()


def say(text):
    return {"messages": [{"role": "user", "content": text}]}


def texts(values):
    contents = (message["content"] for message in values["messages"])
    return [
        each if isinstance(each, str) else "".join(block["text"] for block in each)
        for each in contents
    ]


def turns(*said):
    return [each for text in said for each in (text, f"re: {text}")]


def command(server, thread, method, **params):
    return server.http.post(
        f"/threads/{thread}/commands", json={"id": 1, "method": method, "params": params}
    )


def subscribe(server, thread, **options):
    """Yield the events of the thread protocol, up to the end of a run."""
    body = {"channels": ["values", "messages", "lifecycle", "input"], **options}
    with server.http.stream("POST", f"/threads/{thread}/stream/events", json=body) as response:
        heartbeats = 0
        for line in response.raise_for_status().iter_lines():
            assert (heartbeats := heartbeats + line.startswith(":")) < TIMEOUT / 5
            if line.startswith("data: "):
                event = json.loads(line.removeprefix("data: "))
                yield (event := event | event["params"])
                if (
                    event["method"] == "lifecycle"
                    and not event["namespace"]
                    and event["data"]["event"] != "running"
                ):
                    return

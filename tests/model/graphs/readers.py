# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks that the readers of a thread's stream show the thread's answers."""

from __future__ import annotations

import collections
import itertools
import os
import pathlib
import re
import subprocess
from typing import Any

from hawserdb import Agent, Invalid, NotFound, StreamEvent
from hawserdb.langgraph import HawserSaver
from model.graphs.application import View
from model.graphs.kit import SECRET
from model.invariants import Invariant, Violation
from model.served.toolchain import typescript_package

MANUAL = pathlib.Path(__file__).parents[3] / "docs" / "streams.md"
BROWSER = pathlib.Path(__file__).with_name("browser.mjs")
PAGE_TIMEOUT = 300  # seconds


def check(saver: HawserSaver, thread: Any, stored_as: str, view: View) -> None:
    """Compare a stream with its thread's messages.

    The thread has no run, and ``stored_as`` is the name of its agent. A run stores all its events
    before it ends, so this function waits for nothing.
    """
    answers = [
        text
        for message in view.messages
        if message.startswith("ai: ") and (text := message.removeprefix("ai: "))
    ]
    agent = saver.agent(thread)
    count = _count(saver, agent.name)
    if not count and _count(saver, stored_as):
        raise Violation(
            Invariant.STREAMS,
            "name",
            f"the stream {agent.name!r} is empty; the text is in {stored_as!r}",
        )
    events = _follow(agent, count)
    if any(SECRET in event.value for event in events if event.type == "chunk"):
        raise Violation(
            Invariant.STREAMS,
            "leak",
            "the stream contains the text of a model with the tag nostream",
        )
    steps: dict[str, str] = {}
    for event in events:
        if event.type == "chunk":
            steps[event.step] = steps.get(event.step, "") + event.value
        elif event.type == "reset":
            steps.pop(event.step, None)
    last = {event.step: event.type for event in events}
    # The text of an unfinished step of the graph is still a preview.
    if view.failed or view.questions:
        _compare("".join(text for step, text in steps.items() if last[step] == "commit"), answers)
        return
    _compare("".join(steps.values()), answers)
    if count and (shown := _page(agent, count)) != "".join(answers):
        raise Violation(
            Invariant.STREAMS,
            "page",
            f"the manual's page shows {shown!r} for the answers {answers}",
        )
    if uncommitted := [step for step in steps if last[step] != "commit"]:
        raise Violation(
            Invariant.STREAMS,
            "commit",
            f"the thread has saved the steps {uncommitted}, which have no commit",
        )


def _compare(shown: str, answers: list[str]) -> None:
    """Check the text of a reader that keeps the steps apart."""
    message = f"a reader that keeps steps apart shows {shown!r} for the answers {answers}"
    pieces, saved = collections.Counter(_pieces(shown)), collections.Counter(answers)
    if saved - pieces:
        raise Violation(Invariant.STREAMS, "missing", message)
    if pieces - saved:
        raise Violation(Invariant.STREAMS, "stale", message)
    if shown != "".join(answers):
        raise Violation(Invariant.STREAMS, "order", message)


def _pieces(shown: str) -> list[str]:
    return re.findall(r"<[^<>]*>?|[^<]+", shown)


def _count(saver: HawserSaver, name: str) -> int:
    """Return the number of stored events."""
    count, offset = 0, "-1"
    while True:
        try:
            response = saver.hawser.call("GET", f"streams/{name}", query={"offset": offset})
        except Invalid, NotFound:
            return 0
        count += len(page := response.json())
        if not page:
            return count
        offset = response.headers["Stream-Next-Offset"]


def _follow(agent: Agent, count: int) -> list[StreamEvent]:
    if not count:
        return []
    with agent.follow_stream() as reader:
        return list(itertools.islice(reader, count))


def _page(agent: Agent, count: int) -> str:
    """Run the manual's page in Node.js, and return its text after ``count`` events."""
    page = (
        MANUAL.read_text(encoding="utf-8")
        .split("## Read in a browser")[1]
        .split("```js\n")[1]
        .split("```")[0]
    )
    env = {**os.environ, "STREAM_URL": agent.sign_stream().url, "STREAM_EVENTS": str(count)}
    command = ["node", "--import", BROWSER.as_uri(), "--input-type=module"]
    result = subprocess.run(
        command,
        input=page,
        cwd=typescript_package(),
        env=env,
        capture_output=True,
        text=True,
        timeout=PAGE_TIMEOUT,
        check=False,
    )
    if result.returncode:
        raise RuntimeError(f"the page of {MANUAL} has failed: {result.stderr}")
    return result.stdout

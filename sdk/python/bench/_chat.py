# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The users of a LangGraph server that serves ``_streaming_agent`` as the graph "agent"."""

from __future__ import annotations

import contextlib
import http.client
import json
import statistics
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from common import Figures
from langgraph_turns import earlier_messages, text

TOKENS = 80  # of a short answer
LONG_TOKENS, LONG_PAUSE = 250, 20  # the tokens of a long answer, and the milliseconds per token
LONG_SECONDS = LONG_TOKENS * LONG_PAUSE / 1000


@dataclass(frozen=True)
class Api:
    """A user's access to a server on this machine. Errors quote the end of ``log``."""

    port: int
    headers: Mapping[str, str] = field(default_factory=dict)
    log: Path | None = None

    @contextlib.contextmanager
    def post(self, path: str, body: object) -> Iterator[http.client.HTTPResponse]:
        """Send a request, and yield its successful response."""
        headers = {"Content-Type": "application/json", **self.headers}
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)
        with contextlib.closing(connection):
            connection.request("POST", path, json.dumps(body), headers)
            if (response := connection.getresponse()).status != 200:
                raise RuntimeError(f"the server has refused {path}: {response.read()!r}")
            yield response


def run_request(messages: list[Any], pause: int, tokens: int) -> dict[str, Any]:
    """Return the body of a request for a turn. ``pause`` is in milliseconds per token."""
    return {
        "assistant_id": "agent",
        "stream_mode": ["values", "messages-tuple"],
        "input": {"messages": messages},
        "config": {"configurable": {"pause": pause / 1000, "tokens": tokens}},
    }


class Chunk(NamedTuple):
    """A chunk of the model, with the time at which the client received it."""

    time: float
    text: str


class Thread:
    """A new thread, whose first input contains the messages of ``earlier`` turns."""

    def __init__(self, api: Api, earlier: int = 0) -> None:
        self._api, self._turns = api, earlier
        self._input = [message.model_dump() for message in earlier_messages(earlier)]
        self.delays: list[float] = []
        """The milliseconds from the model to the client, for each token of the answers."""
        self.arrivals: list[float] = []
        """The times at which those tokens have arrived."""
        with api.post("/threads", {}) as response:
            self.id: str = json.load(response)["thread_id"]

    def talk(self, pause: int = 0, tokens: int = TOKENS) -> Figures:
        """Stream a turn, check that it is complete, and return its times."""
        body = run_request([*self._input, {"type": "human", "content": text(20)}], pause, tokens)
        self._input, self._turns = [], self._turns + 1
        chunks: list[Chunk] = []
        problems: list[bytes] = []  # the events "gap" and "error"
        started, event, values = time.monotonic(), b"", b'{"messages": []}'
        with self._api.post(f"/threads/{self.id}/runs/stream", body) as response:
            for line in response:
                name, _, value = line.rstrip().partition(b": ")
                if name == b"event":
                    event = value
                elif name == b"data" and event in (b"gap", b"error"):
                    problems.append(event + b" " + value)
                elif name == b"data" and event == b"values":
                    values = value
                elif name == b"data" and event == b"messages" and b'"AIMessageChunk"' in value:
                    chunks.append(Chunk(time.monotonic(), json.loads(value)[0]["content"]))
        ended = time.monotonic()
        answer, messages = [chunk for chunk in chunks if chunk.text], json.loads(values)["messages"]
        is_complete = (
            len(answer) == tokens
            and len(messages) == 4 * self._turns
            and messages[-1]["content"] == "".join(chunk.text for chunk in answer)
        )
        if not is_complete:
            log = self._api.log.read_text(errors="replace")[-4000:] if self._api.log else ""
            raise RuntimeError(
                f"a turn of thread {self.id} is incomplete after {ended - started:.1f} s: "
                f"it has {len(answer)} of {tokens} tokens, {len(messages)} of {4 * self._turns} "
                f"messages, and the events {problems}\n{log}"
            )
        began = float(answer[0].text)
        self.delays += [1000 * (each.time - began) - n * pause for n, each in enumerate(answer)]
        self.arrivals += [each.time for each in answer]
        return {"first token": 1000 * (chunks[0].time - started), "wall": 1000 * (ended - started)}


def chat_at_once(threads: Sequence[Thread], turns: int) -> Figures:
    """Let one user per thread request long answers without a pause. Return the rate and delays."""

    def talk(number: int) -> list[Figures]:
        time.sleep(LONG_SECONDS * number / len(threads))  # real users do not start together
        return [threads[number].talk(LONG_PAUSE, LONG_TOKENS) for _ in range(turns)]

    # The rate counts only the time in which all users are active.
    start = time.monotonic() + LONG_SECONDS * (len(threads) - 1) / len(threads)
    with ThreadPoolExecutor(len(threads)) as pool:
        times = [turn for of_user in pool.map(talk, range(len(threads))) for turn in of_user]
    end = min(thread.arrivals[-1] for thread in threads)
    tokens = sum(start <= arrival <= end for thread in threads for arrival in thread.arrivals)
    delays = [delay for thread in threads for delay in thread.delays]
    return {
        "turns per second": tokens / LONG_TOKENS / (end - start),
        "first token ms": statistics.median(turn["first token"] for turn in times),
        "p99 delay ms": statistics.quantiles(delays, n=100)[-1],
    }

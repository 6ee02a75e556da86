# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads output streams as a page does."""

import threading

from hawserdb import Hawser, HawserError

LIMIT = 120  # seconds
APPENDS = ("streams/", "stream-appends")  # the routes of appends begin like this


def read(agent, until="end", count=1, after=None):
    """Return the events up to the n-th one of a type."""
    events = []
    with agent.follow_stream(after=after) as reader:
        timer = threading.Timer(LIMIT, reader.close)
        timer.start()
        try:
            for event in reader:
                events.append(event)
                count -= event.type == until
                if not count:
                    break
        finally:
            timer.cancel()
    assert not count, f"the stream has only {trace(events)}"
    return events


def trace(events):
    """Return the value of each chunk, and the type of each other event in angle brackets."""
    return [event.value if event.type == "chunk" else f"<{event.type}>" for event in events]


def shown(events):
    """Return the text that remains after all resets."""
    chunks = []
    for event in events:
        if event.type == "reset":
            chunks = [chunk for chunk in chunks if chunk.step != event.step]
        elif event.type == "chunk":
            chunks.append(event)
    return "".join(chunk.value for chunk in chunks)


def remaining(agent, is_last=None):
    """Return the values that remain after all resets, up to a value or to the end."""
    chunks = []
    with agent.follow_stream() as reader:
        (timer := threading.Timer(LIMIT, reader.close)).start()
        try:
            for event in reader:
                chunks = [
                    chunk for chunk in chunks if event.type != "reset" or chunk.step != event.step
                ]
                chunks += [event] * (event.type == "chunk")
                if (
                    (event.type == "chunk" and is_last(event.value))
                    if is_last
                    else event.type == "end"
                ):
                    return [chunk.value for chunk in chunks]
        finally:
            timer.cancel()
    raise AssertionError(f"the stream has only {trace(chunks)}")


def fill_streams(monkeypatch):
    """Return an event after which each append of values fails as it does on a full stream."""
    request, is_full = Hawser._request, threading.Event()

    async def refuse(self, method, path, **options):
        if (
            is_full.is_set()
            and method == "POST"
            and path.startswith(APPENDS)
            and b'"values"' in options["body"]
        ):
            raise HawserError("the stream is full", code="storage_full")
        return await request(self, method, path, **options)

    monkeypatch.setattr(Hawser, "_request", refuse)
    return is_full

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The clients through which workers call the world."""

from __future__ import annotations

import asyncio
import json
import os
import socket
from typing import Any


def address() -> tuple[str, int]:
    return "127.0.0.1", int(os.environ["WORLD"])


def encode(message: dict[str, Any]) -> bytes:
    return json.dumps({**message, "pid": os.getpid()}).encode() + b"\n"


def send(message: dict[str, Any]) -> Any:
    """Send a message on a new connection, and return the response."""
    with socket.create_connection(address()) as world, world.makefile() as response:
        world.sendall(encode(message))
        return json.loads(response.readline())


class Pool:
    """An async client that keeps its connections.

    As in httpx, a connection works only on the loop that opened it.
    """

    def __init__(self) -> None:
        self.idle: list[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = []
        self.in_flight: list[str] = []  # the run of each request

    async def send(self, message: dict[str, Any]) -> Any:
        """Send a message on an idle connection if there is one, and return the response."""
        self.in_flight.append(run := message.get("run", ""))
        try:
            is_reused = bool(self.idle)
            reader, writer = (
                self.idle.pop() if is_reused else await asyncio.open_connection(*address())
            )
            try:
                writer.write(encode({**message, "reused": is_reused}))
                response = json.loads(await reader.readline())
            except BaseException:
                writer.close()
                raise
            self.idle.append((reader, writer))
            return response
        finally:
            self.in_flight.remove(run)


POOL = Pool()

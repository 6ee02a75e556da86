# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The outside world: a server that responds to the programs' JSON messages, one per line."""

from __future__ import annotations

import contextlib
import json
import socketserver
import threading
from collections.abc import Callable
from typing import Any

Handler = Callable[[dict[str, Any]], Any]


class Closed(Exception):
    """The plan has ended, so a held call gets no response."""


class _Connection(socketserver.StreamRequestHandler):
    server: World
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # The caller was killed or cancelled.
        with contextlib.suppress(ConnectionError, json.JSONDecodeError, Closed):
            for line in self.rfile:
                self.wfile.write(
                    json.dumps(self.server.dispatch(json.loads(line))).encode() + b"\n"
                )


class World(socketserver.ThreadingTCPServer):
    """Calls ``handler`` for each message while it holds ``lock``.

    The handler's first exception ends the plan.
    """

    daemon_threads, request_queue_size = True, 256

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Connection)
        self.lock = threading.Condition()
        self.handler: Handler = lambda _: None
        self.error: Exception | None = None
        self._is_closed = False
        self._thread = threading.Thread(target=self.serve_forever, args=(0.02,))
        self._thread.start()

    def dispatch(self, message: dict[str, Any]) -> Any:
        """Return the handler's response to a message."""
        with self.lock:
            try:
                if self.error is None and not self._is_closed:
                    self.lock.notify_all()
                    return self.handler(message)
            except Closed:
                raise
            except Exception as error:
                self.error = self.error or error
            finally:
                self.lock.notify_all()
            return self.hold(lambda: False)

    def hold(self, is_released: Callable[[], object]) -> None:
        """Keep a handler waiting until a condition is true.

        Code that makes it true calls ``lock.notify_all``.
        """
        self.lock.wait_for(lambda: self._is_closed or is_released())
        if self._is_closed:
            raise Closed

    def close(self) -> None:
        with self.lock:
            self._is_closed = True
            self.lock.notify_all()
        self.shutdown()
        self._thread.join()
        self.server_close()

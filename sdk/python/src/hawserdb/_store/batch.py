# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Combines concurrent saves of several agents into one request, round trip and log entry."""

from __future__ import annotations

import json
import threading
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from .._base.errors import HawserError, OutcomeUnknown, from_problem
from .._transport.connection import Connection
from .._transport.http import query_string

MAX_PARTS, MAX_PART = 48, 16 << 10  # saves in a request, and bytes of each; a node accepts 1 MiB
MAX_DELAY = 0.02  # seconds for which a save waits for the request before it


@dataclass(frozen=True)
class Saved:
    """The result of one save of a request. It can be read like the response to a single save."""

    _fields: Mapping[str, str]
    version: Any

    def json(self) -> Any:
        """Return the new version."""
        return self.version


@dataclass(eq=False)
class _Save:
    head: dict[str, Any]
    body: bytes
    result: Any = None  # stays None if the save was not part of a successful request
    # gevent may patch Lock after this import.
    signal: threading.Lock = field(default_factory=lambda: threading.Lock())


class SaveBatcher:
    """Sends a save at once if no request is in flight. Otherwise the save joins the next request.

    It has no thread of its own: the thread of the first waiting save sends the request. Each save
    succeeds or fails on its own.
    """

    def __init__(self, db: Connection) -> None:
        self._db = db
        self._lock = threading.Lock()  # guards the fields below
        self._waiting: list[_Save] = []
        self._in_flight = 0  # requests

    def send(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None,
        headers: Mapping[str, str],
        body: bytes,
    ) -> Any:
        """Send a save with an idempotency key; return or raise as :meth:`Hawser.call` does."""
        with self._lock:
            is_alone = not self._in_flight and not self._waiting
            self._in_flight += is_alone
        if is_alone:
            try:
                return self._db.call(
                    method, path, query=query, headers=headers, body=body, write=True
                )
            finally:
                self._finish([])
        route, _, agent = path.partition("/")
        save = _Save({"agent": agent, "size": len(body), "headers": headers}, body)
        batch = self._join(save, query if route == "append" else None)
        try:
            if len(batch) == 1:
                return self._db.call(
                    method, path, query=query, headers=headers, body=body, write=True
                )
            if batch:
                self._send_all(batch)
        finally:
            if batch:
                self._finish(batch)
        result = save.result or {}
        if "version" in result:
            return Saved({"hawser-seen": result["seen"]}, result["version"])
        problem = result.get("problem")
        # After "unauthenticated", a new request may have a new token.
        if problem and problem["retry"] == "never" and problem["code"] != "unauthenticated":
            raise from_problem(problem)
        try:
            return self._db.call(
                method,
                path,
                query=query,
                headers={**headers, "Hawser-Attempt": "2"},
                body=body,
                write=True,
            )
        except HawserError as error:
            if error.retry == "never" or isinstance(error, OutcomeUnknown):
                raise
            raise OutcomeUnknown(
                f"{error.detail}; an earlier attempt may have been executed"
            ) from error

    def _join(self, save: _Save, append: Mapping[str, str] | None) -> list[_Save]:
        """Return the saves that the caller must send.

        The list is empty after another thread has sent the caller's save.
        """
        if append:
            save.head["append"] = query_string(append)
        save.signal.acquire()
        with self._lock:
            if not self._waiting or len(self._waiting) >= MAX_PARTS:
                self._waiting = []
            batch = self._waiting
            batch.append(save)
            is_first, is_blocked = len(batch) == 1, self._in_flight > 0
        if not is_first:
            save.signal.acquire()
            return []
        if is_blocked:
            save.signal.acquire(timeout=MAX_DELAY)
        with self._lock:
            self._in_flight += 1
            if self._waiting is batch:
                self._waiting = []
        return batch

    def _send_all(self, batch: list[_Save]) -> None:
        body = b"".join(json.dumps(save.head).encode() + b"\n" + save.body for save in batch)
        try:
            results = self._db.call("POST", "save-each", body=body, write=True).json()["results"]
        except HawserError:
            return  # each save is then retried on its own, and gets its own error
        for save, result in zip(batch, results, strict=True):
            save.result = result

    def _finish(self, batch: list[_Save]) -> None:
        """Wake the threads whose saves were sent, and the thread that sends the next request."""
        for save in batch[1:]:
            save.signal.release()
        with self._lock:
            self._in_flight -= 1
            if self._waiting and self._waiting[0].signal.locked():
                self._waiting[0].signal.release()

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Accepts the calls that set up LangGraph's checkpointer and store for PostgreSQL."""

from __future__ import annotations

import re
from collections.abc import Callable, Generator
from typing import Any, Generic, TypeVar

from ..._base.errors import Invalid
from ..._client.aio import _call
from ..._client.client import Hawser

T = TypeVar("T")

# This matches database URLs, such as postgresql+psycopg://..., and the key=value form of libpq.
DATABASE = re.compile(
    r"\s*(postgres(ql)?(\+\w+)?:|(host|hostaddr|port|dbname|user|password|service|sslmode)\s*=)",
    re.IGNORECASE,
)


def connect(conn_string: str) -> Hawser:
    """Return a client for a connection string.

    An error never quotes a PostgreSQL string, which may contain a password.
    """
    if not isinstance(conn_string, str):
        raise TypeError(f"the connection string must be a string, not {type(conn_string).__name__}")
    if DATABASE.match(conn_string):
        raise Invalid(
            "the connection string is for PostgreSQL; "
            'pass the URL of a Hawser node, such as "http://127.0.0.1:7480", or a '
            'folder, such as "file:agents.hawser". '
            'To copy existing threads, run "python -m hawserdb.langgraph --help"'
        )
    return Hawser(conn_string)


class Connection(Generic[T]):
    """A sync and async context manager that yields a saver or a store, and closes its client."""

    def __init__(self, value: T, close: Callable[[], object]) -> None:
        self._value, self._close = value, close

    def __enter__(self) -> T:
        return self._value

    def __exit__(self, *_: object) -> None:
        self._close()

    async def __aenter__(self) -> T:
        return self._value

    async def __aexit__(self, *_: object) -> None:
        await _call(self._close)


class Ready:
    """The result of ``setup()``. Async programs can await it, and sync programs can ignore it."""

    def __await__(self) -> Generator[Any]:
        yield from ()

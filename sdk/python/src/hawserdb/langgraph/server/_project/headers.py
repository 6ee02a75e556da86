# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Passes the headers of a request to graphs, in ``configurable``.

Only the request of an open run stores them.
"""

from __future__ import annotations

import fnmatch
from collections.abc import Sequence

from starlette.datastructures import Headers

from ..._runs.request import UNSTORED
from .._common.wire import Json, listed
from .._schema.run import RunRequest

DEFAULT_INCLUDES = ("x-*",)
# Every client sends its LangSmith key in this header, so the default omits it.
API_KEY = "x-api-key"
# The server and the saver read these keys of ``configurable``. A header must neither set them, nor
# hide them from checkpoints.
SERVER_KEYS = ("thread_id", "run_id", "task_id", "assistant_id", "graph_id", "thread_tags")


def _matches(name: str, patterns: Sequence[str]) -> bool:
    return any(fnmatch.fnmatchcase(name, pattern.lower()) for pattern in patterns)


def select_headers(
    headers: Headers, includes: Sequence[str] | None, excludes: Sequence[str] | None
) -> Json:
    """Return the headers that ``http.configurable_headers`` selects, with names in lower case."""
    if includes is None:
        includes = DEFAULT_INCLUDES
        excludes = (*(excludes or ()), API_KEY)
    names = [
        name for name in headers if _matches(name, includes) and not _matches(name, excludes or ())
    ]
    return {name: ", ".join(headers.getlist(name)) for name in names if name not in SERVER_KEYS}


def with_headers(configurable: Json, headers: Json) -> Json:
    """Add headers to a graph's ``configurable`` under unused names. Checkpoints omit them."""
    added = {name: value for name, value in headers.items() if name not in configurable}
    return {**configurable, **added, UNSTORED: list(added)} if added else configurable


def merge_headers(request: Json, headers: Json) -> Json:
    """Put headers into a request's ``configurable``, for the run's authorization handler.

    Return the added entries.
    """
    configurable = request["config"]["configurable"]
    # RemoteGraph forwards the headers of its own run.
    names = listed(configurable.pop(UNSTORED, []))
    forwarded = {
        name: value
        for name, value in configurable.items()
        if name in names and name not in SERVER_KEYS
    }
    added = {name: value for name, value in headers.items() if configurable.get(name) != value}
    configurable.update(added)
    return {**forwarded, **added}


def split_headers(request: RunRequest, merged: Json) -> RunRequest:
    """Return a request with its headers outside of its config.

    A value that the handler has replaced stays in the config.
    """
    configurable = request["config"].get("configurable", {})
    headers = {name: value for name, value in merged.items() if configurable.get(name) == value}
    rest = {name: value for name, value in configurable.items() if name not in headers}
    return {**request, "config": {**request["config"], "configurable": rest}, "headers": headers}

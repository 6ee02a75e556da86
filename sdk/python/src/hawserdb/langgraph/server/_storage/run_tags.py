# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The tags of a run's record, by which an operator finds and erases the data of a user."""

from __future__ import annotations

from starlette.exceptions import HTTPException

from .._common.wire import Json, listed
from .._schema.run import StoredRun, has_request

MAX_THREAD_TAGS = 15  # items of thread_tags; an open run also has the tag of its thread
MAX_THREAD_TAG = 117  # bytes of each item


def thread_tags(config: Json) -> list[str]:
    """Return the ``thread_tags`` of a config. Raise 422 if they cannot be tags."""
    tags = config.get("configurable", {}).get("thread_tags")
    if tags is None:
        return []
    if isinstance(tags, list) and len(tags) <= MAX_THREAD_TAGS and all(map(_is_tag, tags)):
        return tags
    limits = f"at most {MAX_THREAD_TAGS} printable strings of 1 to {MAX_THREAD_TAG} bytes"
    raise HTTPException(
        422, f'config.configurable.thread_tags must be a list of {limits}, such as ["user=anna"]'
    )


def stored_thread_tags(config: Json) -> list[str]:
    """Return the valid ``thread_tags`` of a stored config. Old configs may have any value."""
    return list(filter(_is_tag, listed(config.get("configurable", {}).get("thread_tags"))))


def _is_tag(tag: object) -> bool:
    return isinstance(tag, str) and tag.isprintable() and 0 < len(tag.encode()) <= MAX_THREAD_TAG


def run_tags(run: StoredRun) -> list[str]:
    """Return the tags of a run.

    An open run has its ``thread_tags``, because its thread may have no checkpoint yet.
    """
    given = thread_tags(run["request"]["config"]) if has_request(run) else []
    return [f"thread:{run['thread_id']}", *(tag for tag in given if not tag.startswith("thread:"))]

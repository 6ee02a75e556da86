# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The record of an assistant, in the agent ``server/assistants/ID``."""

from __future__ import annotations

from typing import NotRequired, TypedDict

from .._common.wire import Json
from .attribution import Attributed


class AssistantVersion(TypedDict):
    """One version of an assistant's settings."""

    assistant_id: str
    """A UUID."""
    version: int
    """The number of the version, from 1."""
    graph_id: str
    """The name of the graph in ``langgraph.json``."""
    name: str
    """The name that clients display."""
    description: str | None
    """The description that clients display."""
    config: Json
    """The defaults for the config of each run."""
    context: Json
    """The defaults for the runtime context of each run."""
    metadata: Json
    """The client's metadata, to which searches and authorization filters apply."""
    created_at: str
    """The timestamp of the creation of this version, or of the assistant in its own record."""


class StoredAssistant(AssistantVersion, Attributed):
    """An assistant. The inherited fields are those of its selected version."""

    updated_at: NotRequired[str]
    """The timestamp of the last change. Saving the record sets it."""
    versions: NotRequired[list[AssistantVersion]]
    """All versions, oldest first. The default assistant of a graph is not stored, and has none."""
    user_id: NotRequired[object]
    """The identity of the creator, or None. Old records lack it."""

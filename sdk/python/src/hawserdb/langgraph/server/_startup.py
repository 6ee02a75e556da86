# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks a project's environment and its namespace when the server starts."""

from __future__ import annotations

import contextlib
import json
import os
from typing import Any

from ...errors import Conflict, Fenced, OwnershipLost
from .._common.recovery import unless_full
from ._common.log import log
from ._project.aegra import is_from_aegra
from ._project.config import AEGRA_FILE
from ._project.imports import imports_of_other_servers
from ._project.loader import Project
from ._resources.state import OWN_TIMEOUT
from ._storage.records import ASSISTANT_IDS, PREFIX, ServerRecords
from .compat import has_handlers

MAX_STALLS = 5  # pauses of a starting process that outlast its claim
STORAGE = "the server stores all data in Hawser; see HAWSER_URL"
NO_EFFECT = {  # the documented variables of LangGraph's licensed server, with advice
    **dict.fromkeys(
        ("DATABASE_URI", "POSTGRES_URI", "POSTGRES_URI_CUSTOM", "LANGGRAPH_POSTGRES_POOL_MAX_SIZE"),
        STORAGE,
    ),
    **dict.fromkeys(
        (
            "REDIS_URI",
            "REDIS_URI_CUSTOM",
            "REDIS_CLUSTER",
            "REDIS_KEY_PREFIX",
            "REDIS_MAX_CONNECTIONS",
        ),
        STORAGE,
    ),
    **dict.fromkeys(
        ("LOG_LEVEL", "LOG_JSON", "LOG_COLOR"), "configure Python's logging in your project"
    ),
    **dict.fromkeys(("DD_API_KEY", "LS_OTEL_INSTRUMENT"), "the server starts no tracer"),
    "BG_JOB_ISOLATED_LOOPS": "all async nodes share one event loop",
    "BG_JOB_SHUTDOWN_GRACE_PERIOD_SECS": "use --grace",
    "BG_JOB_TIMEOUT_SECS": "use --run-timeout",
    "CORS_ALLOW_ORIGINS": "use --allow-origin",
    "LANGGRAPH_AES_JSON_KEYS": "the server encrypts nothing",
    "LANGGRAPH_CLOUD_LICENSE_KEY": "the server needs no licence key",
    "MOUNT_PREFIX": "remove the prefix at your proxy",
    "N_JOBS_PER_WORKER": "a process executes up to 100 runs",
    "RESUMABLE_STREAM_TTL_SECONDS": "every stream is resumable for 24 hours",
}


def log_notes(project: Project) -> None:
    """Log the settings that have no effect, or protect less than they seem to. Log no values."""
    for note in (*project.notes, *imports_of_other_servers(project.config)):
        log.warning("%s", note)
    for name, advice in NO_EFFECT.items():
        if os.environ.get(name):
            log.warning("%s has no effect on Hawser's server: %s", name, advice)
    if project.auth and not has_handlers(project.auth):
        log.warning(
            "all users share all threads, assistants, crons and items, "
            "because auth has no @auth.on handler; add one"
        )
    if is_from_aegra(project.config):
        _log_differences_from_aegra(project)


def _log_differences_from_aegra(project: Project) -> None:
    if not project.config.is_for_aegra and (project.folder / AEGRA_FILE).exists():
        log.warning(
            "the server has read %s; to use %s instead, pass --config %s",
            project.config.file.name,
            AEGRA_FILE,
            AEGRA_FILE,
        )
    if not project.auth:
        return
    log.warning(
        "Aegra isolates users by itself, "
        "but Hawser isolates them only through the filters of @auth.on handlers. "
        "Check that each handler returns a filter for the user, or limits the store's namespace"
    )


async def has_common_ids(records: ServerRecords) -> bool:
    """Report whether the namespace shows the common ids of default assistants.

    The first start in an unused namespace saves a mark, so call this before any other save. The
    mark has an agent of its own.
    """
    # The listing comes first: if it has a record of a concurrent start, the mark exists too.
    is_used = await _is_used(records)
    mark: Any = records.agent(ASSISTANT_IDS)
    if not is_used:
        with unless_full(), contextlib.suppress(Conflict):
            await mark.save({"common": True})
    return bool((await mark.load(default={})).get("common"))


async def _is_used(records: ServerRecords) -> bool:
    async for info in records.hawser.agents(PREFIX):
        if info.version:
            return True
    return False


async def record_project(records: ServerRecords, project: Project) -> None:
    """Store the project's graphs in the namespace, and warn if it had other graphs.

    The claim also reports the cluster's time, which a process without a worker would otherwise
    never learn.
    """
    for _ in range(MAX_STALLS):
        with contextlib.suppress(Fenced, OwnershipLost):
            return await _record_project(records, project)
    return await _record_project(records, project)


async def _record_project(records: ServerRecords, project: Project) -> None:
    async with records.agent("project").claim(timeout=OWN_TIMEOUT) as own:
        claimed: Any = own
        earlier = (await claimed.load(default={})).get("graphs")
        if earlier == project.paths:
            return
        if earlier is not None:
            log.warning(
                "the namespace %r was last served with other graphs: "
                "%s. If they belong to another project, the two projects "
                "execute each other's runs; "
                "give each project its own HAWSER_NAMESPACE. After a deploy, ignore this warning",
                records.hawser.namespace,
                json.dumps(earlier),
            )
        with unless_full():  # the server must start, because it can free space
            await claimed.save({"graphs": project.paths})

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks a project's environment and its namespace when the server starts."""

from __future__ import annotations

import json
import os
from typing import Any

from ...errors import Invalid
from ._project import Project
from ._records import Records, log
from ._state import OWN_TIMEOUT
from .compat import has_handlers

ENCRYPTION_KEY = "LANGGRAPH_AES_KEY"
STORAGE = "the server stores all data in Hawser; see HAWSER_URL"
NO_EFFECT = {  # the documented variables of LangGraph's licensed server, with advice
    **dict.fromkeys(("DATABASE_URI", "POSTGRES_URI", "POSTGRES_URI_CUSTOM", "LANGGRAPH_POSTGRES_POOL_MAX_SIZE"), STORAGE),
    **dict.fromkeys(("REDIS_URI", "REDIS_URI_CUSTOM", "REDIS_CLUSTER", "REDIS_KEY_PREFIX", "REDIS_MAX_CONNECTIONS"), STORAGE),
    **dict.fromkeys(("LOG_LEVEL", "LOG_JSON", "LOG_COLOR"), "configure Python's logging in your project"),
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


def check_environment() -> None:
    """Raise Invalid if the environment asks for encryption."""
    if os.environ.get(ENCRYPTION_KEY):
        raise Invalid(
            f"{ENCRYPTION_KEY} is set, but this server would store checkpoints, requests and events unencrypted; "
            "encrypt the nodes' disks and backups instead, and remove the variable from the environment and the env file"
        )


def log_notes(project: Project) -> None:
    """Log the settings that have no effect, or that protect less than they seem to. Values are never logged."""
    for name, advice in NO_EFFECT.items():
        if os.environ.get(name):
            log.warning("%s has no effect on Hawser's server: %s", name, advice)
    if project.auth and not has_handlers(project.auth):
        log.warning("all users share all threads, assistants, crons and items, because auth has no @auth.on handler; add one")


async def record_project(records: Records, project: Project) -> None:
    """Store the project's graphs in the namespace, and warn if it had other graphs.

    The claim also reports the cluster's time, which a process without a worker would otherwise never learn.
    """
    async with records.agent("project").claim(timeout=OWN_TIMEOUT) as own:
        claimed: Any = own
        earlier = (await claimed.load(default={})).get("graphs")
        if earlier == project.paths:
            return
        if earlier is not None:
            log.warning(
                "the namespace %r was last served with other graphs: %s. If they belong to another project, the two projects "
                "execute each other's runs; give each project its own HAWSER_NAMESPACE. After a deploy, ignore this warning",
                *(records.hawser.namespace, json.dumps(earlier)),
            )
        await claimed.save({"graphs": project.paths})

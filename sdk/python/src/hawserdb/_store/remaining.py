# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reports the agents of a conversation that a purge or an undelete has not reached."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from typing import Any
from urllib.parse import unquote

from .._base.errors import HawserError

log = logging.getLogger("hawserdb")


def check_purge(name: str, headers: Mapping[str, str]) -> None:
    """Raise an error if parts of a purged agent remain.

    Other related agents only cause a warning, because the program may purge them next.
    """
    count = headers.get("hawser-remaining")
    if not count:
        return
    listed = headers.get("hawser-remaining-agents", "").split(",")
    names = [unquote(each) for each in listed if each]
    if parts := names[: int(headers.get("hawser-remaining-parts", 0))]:
        error = HawserError(
            f"{name} is purged, but its conversation also has the agents {', '.join(parts)}; "
            "purge them too",
            code="refused",
        )
        error.reason_code, error.remaining = "erasure_incomplete", tuple(parts)
        raise error
    rest = f"{','.join(names)} ({count} in total)" if names else "erase() reports any that remain"
    log.warning("the purge of %s has not reached all related agents: %s", name, rest)


def check_undelete(name: str, answer: Mapping[str, Any]) -> None:
    """Raise an error if an undeleted conversation needs an agent that is permanently gone."""
    if lost := answer.get("lost"):
        raise HawserError(
            f"{name} is undeleted, but its conversation is incomplete, because these agents are "
            f"no longer in the trash: {', '.join(lost)}; restore the thread from an archive",
            code="refused",
        )
    if missing := answer.get("missing"):
        log.warning("the conversation %s still lacks %s", name, ", ".join(missing))

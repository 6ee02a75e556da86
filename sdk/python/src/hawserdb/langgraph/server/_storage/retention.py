# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The retention policies that the server's agents need.

With them, the cluster removes large events together with their streams. It also removes the
requests of ended runs, which can contain secrets.
"""

from __future__ import annotations

import asyncio
import datetime

from ....aio import AsyncHawser
from ....errors import HawserError, Invalid
from .._common.log import log
from .._common.wire import Json
from .records import ASSISTANT_IDS, DUE, PREFIX

KEEP_LARGE = datetime.timedelta(hours=25)  # a stream keeps its events for 24 hours
RUNS = f"{PREFIX}/runs"
POLICIES: dict[str, Json] = {
    f"{PREFIX}/large": {"keep_within": KEEP_LARGE, "expire_after": KEEP_LARGE},
    **{f"{PREFIX}/{kind}": {"keep_last": 1} for kind in ("runs", "work", "crons", DUE)},
    f"{PREFIX}/{ASSISTANT_IDS}": {"keep_last": 1},  # a wider policy must not let it expire
}


async def set_missing_policies(hawser: AsyncHawser) -> None:
    """Set the policy of each prefix that has none.

    If the server's role forbids that, raise Invalid for the policy that removes secrets, and warn
    about the others, which only free space.
    """
    denied = []
    for prefix, rules in POLICIES.items():
        try:
            await _set_if_missing(hawser, prefix, rules)
        except HawserError as error:
            if error.code != "permission_denied":
                raise
            denied.append(prefix)
    if RUNS in denied:
        raise Invalid(
            f"the secrets of ended runs would stay stored, because {RUNS} has no retention policy; "
            f"grant the server the role operate, or run: hawser retention set {RUNS} --keep-last 1 "
            f"--namespace {hawser.namespace}"
        )
    if denied:
        log.warning(
            "cannot set retention for %s without the role operate; "
            "an operator must set the policies in the server's reference",
            ", ".join(denied),
        )


async def _set_if_missing(hawser: AsyncHawser, prefix: str, rules: Json) -> None:
    answer = await asyncio.to_thread(hawser.sync.call, "GET", "retention", query={"prefix": prefix})
    source = answer.json().get("source")
    if source and source["prefix"] == prefix:
        return
    await hawser.set_retention(prefix, **rules)
    if source:
        log.warning(
            "the server has set a retention policy for %s, which overrides the policy for %s; "
            "to choose other rules, run: hawser retention set %s",
            prefix,
            source["prefix"] or "the namespace",
            prefix,
        )

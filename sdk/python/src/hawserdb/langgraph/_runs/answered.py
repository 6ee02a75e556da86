# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the threads whose questions were answered in the console."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Iterator

from langchain_core.runnables import RunnableConfig

from ..._base.errors import Busy, NotFound
from .._checkpoints.decode import decode_value
from .._checkpoints.interrupts import ANSWERED
from .._checkpoints.thread import CheckpointLog
from ..errors import CannotResume
from ..place import place_at
from .identity import Identity, last_topic, topic_of
from .request import Request
from .takeover import Saver, decline


def answered_threads(saver: Saver, identity: Identity) -> Iterator[RunnableConfig]:
    """Yield the configs of a graph's answered threads: the existing ones, and then each new one."""
    hawser = saver.hawser
    with hawser.watch(saver._prefix, kinds=["VERSION_SAVED"]) as events:
        names = (
            agent.name
            for agent in hawser.agents(saver._prefix)
            if agent.version and ANSWERED in agent.version.labels
        )
        saved = (event.name for event in events if event.instance != hawser.instance)
        for name in itertools.chain(names, saved):
            with contextlib.suppress(NotFound):
                if config := _config_if_answered(saver, identity, name):
                    yield config


def _config_if_answered(saver: Saver, identity: Identity, name: str) -> RunnableConfig | None:
    agent, place = saver.hawser.agent(name), place_at(saver._prefix, name)
    version = agent.show().version
    if not version or ANSWERED not in version.labels or not place or place.ns:
        return None
    log = CheckpointLog(saver.hawser.agent(name), place)
    record = log.read(None)
    if not record:
        return None
    try:
        request = Request.load(saver.serde, record)
    except CannotResume as error:
        # Another graph may have another serializer.
        if last_topic(agent) in identity.topics:
            with contextlib.suppress(Busy):  # the thread's owner continues it
                decline(log, version.number, error)
        return None
    topic = topic_of(request.graph) if request.graph else last_topic(agent)
    channels = decode_value(saver.serde, record.checkpoint).get("updated_channels") or []
    if not identity.may_continue(topic, channels):
        return None
    return request.config_for(log.place.thread, identity.name)

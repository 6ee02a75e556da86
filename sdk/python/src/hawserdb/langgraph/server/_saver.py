# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The server's checkpointer. This is the only module of the server that uses private parts of ``HawserSaver``."""

from __future__ import annotations

import datetime

from ...agent import Owned
from .._request import RESUMED_ID, Request
from .._request import is_by_id as is_by_id
from ..saver import HawserSaver

# With this in ``configurable``, the input None continues the stored request: it passes no breakpoint, and reuses no answer.
CONTINUE = {RESUMED_ID: None}


class ServerSaver(HawserSaver):
    """A saver whose crashed runs only the server continues."""

    _offers_takeover = False

    def position(self, thread_id: str) -> tuple[str, str]:
        """Return the id of the run whose input the thread has last stored, and the newest checkpoint id, including subgraphs."""
        name = self.agent(thread_id).name
        record = self._logs[name].read(None)
        config = Request.load(self.serde, record).config if record and record.request else {}
        ids = (agent.version.labels.get("checkpoint", "") for agent in self.hawser.agents(name) if agent.version)
        return config.get("configurable", {}).get("run_id", ""), max(ids, default="")

    def newest(self, thread_id: str) -> str:
        """Return the id of the newest checkpoint that this process has read or saved, without a request."""
        return self._logs[self.agent(thread_id).name].newest

    def roll_back(self, own: Owned, moment: datetime.datetime) -> None:
        """Restore a thread and its subgraphs to their versions at a time of the cluster's clock."""
        for info in reversed(list(self.hawser.agents(own.name))):
            if not info.version or info.version.created_at <= moment:
                continue
            agent = own if info.name == own.name else self.hawser.agent(info.name)
            agent.load(as_=bytes)
            own.check()
            if before := next((each for each in agent.versions() if each.created_at <= moment), None):
                agent.rollback(before.number)
            elif not self._logs[info.name].is_truncated():  # otherwise retention has removed the earlier state
                agent.delete()

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The server's checkpointer and store. This is the only module of the server that uses private parts of the adapter."""

from __future__ import annotations

import datetime

from ...agent import Owned
from .._interrupts import ASKS, SERVED
from .._request import RESUMED_ID, Request, is_storable
from .._request import is_by_id as is_by_id
from ..saver import HawserSaver
from ..store import HawserStore
from ._local import check_run
from ._wire import Json

# With this in ``configurable``, the input None continues the stored request: it passes no breakpoint, and reuses no answer.
CONTINUE = {RESUMED_ID: None}


class ServerSaver(HawserSaver):
    """A saver whose crashed runs and open questions only the server continues."""

    _is_served = True

    def adopt(self, own: Owned) -> None:
        """Reserve the open question of another saver's thread for the server."""
        if (version := own.show().version) and ASKS in version.labels:
            own._save_encoded(own.load(as_=bytes), version.content_type, labels={**version.labels, SERVED: "true"})

    def without_secrets(self, config: Json) -> Json:
        """Return a run's config without the entries that checkpoints omit."""
        return config | {
            section: {key: value for key, value in config.get(section, {}).items() if is_storable(self.serde, key, value)}
            for section in ("configurable", "metadata")
        }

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


class ServerStore(HawserStore):
    """A store that rejects the writes of a run that this process has lost."""

    def _check_write(self) -> None:
        check_run.get()()

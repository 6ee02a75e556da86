# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Hawser keeps the state of agents when processes, machines and networks fail."""

from ._agents.registry import AsyncService, Instance, Service
from ._agents.run import Done, Turn
from ._agents.serve import ServeTurn
from ._agents.votes import TxnRequest
from ._base.errors import (
    Aborted,
    Busy,
    CallFailed,
    Conflict,
    Corrupt,
    EffectFailed,
    EffectResultGone,
    EffectSkipped,
    EffectUnknown,
    Fenced,
    HawserError,
    Invalid,
    NotDone,
    NotFound,
    OutcomeUnknown,
    OwnershipLost,
    TooLarge,
    Unavailable,
    VersionGone,
    VoteNo,
)
from ._base.version import AgentInfo, Change, Diff, Version
from ._client.aio import (
    AsyncAgent,
    AsyncHawser,
    AsyncOwned,
    AsyncServeTurn,
    AsyncStreamReader,
    AsyncTransaction,
    AsyncTurn,
    AsyncWatch,
)
from ._client.client import Hawser
from ._leases.hold import Hold
from ._store.agent import Agent, Owned
from ._store.message import Message
from ._store.several import Transaction
from ._store.streams import StreamEvent, StreamReader, StreamURL
from ._store.watch import Event, Watch
from ._tasks.calls import CallPolicy
from ._workers.health import Check, probe, serve_probes

__version__ = "0.4.0"

__all__ = [
    "Aborted",
    "Agent",
    "AgentInfo",
    "AsyncAgent",
    "AsyncHawser",
    "AsyncOwned",
    "AsyncServeTurn",
    "AsyncService",
    "AsyncStreamReader",
    "AsyncTransaction",
    "AsyncTurn",
    "AsyncWatch",
    "Busy",
    "CallFailed",
    "CallPolicy",
    "Change",
    "Check",
    "Conflict",
    "Corrupt",
    "Diff",
    "Done",
    "EffectFailed",
    "EffectResultGone",
    "EffectSkipped",
    "EffectUnknown",
    "Event",
    "Fenced",
    "Hawser",
    "HawserError",
    "Hold",
    "Instance",
    "Invalid",
    "Message",
    "NotDone",
    "NotFound",
    "OutcomeUnknown",
    "Owned",
    "OwnershipLost",
    "ServeTurn",
    "Service",
    "StreamEvent",
    "StreamReader",
    "StreamURL",
    "TooLarge",
    "Transaction",
    "Turn",
    "TxnRequest",
    "Unavailable",
    "Version",
    "VersionGone",
    "VoteNo",
    "Watch",
    "probe",
    "serve_probes",
]

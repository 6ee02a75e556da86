# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Hawser keeps the state of agents when processes, machines and networks fail."""

from ._base.public import import_published
from .agent import Agent, Owned
from .aio import (
    AsyncAgent,
    AsyncHawser,
    AsyncOwned,
    AsyncServeTurn,
    AsyncStreamReader,
    AsyncTransaction,
    AsyncTurn,
    AsyncWatch,
)
from .calls import CallPolicy
from .client import Hawser
from .errors import (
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
    Undone,
    VersionGone,
    VoteNo,
)
from .health import Check, probe, serve_probes
from .hold import Hold
from .message import Message
from .registry import AsyncService, Instance, Service
from .run import Done, Turn
from .serve import ServeTurn
from .several import Transaction
from .streams import StreamEvent, StreamReader, StreamURL
from .version import AgentInfo, Change, Diff, Version
from .votes import Committed, TxnInfo, TxnParticipant, TxnRequest
from .watch import Event, Watch

__version__ = "0.10.0"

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
    "Committed",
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
    "TxnInfo",
    "TxnParticipant",
    "TxnRequest",
    "Unavailable",
    "Undone",
    "Version",
    "VersionGone",
    "VoteNo",
    "Watch",
    "probe",
    "serve_probes",
]

import_published()

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Hawser keeps the state of agents when processes, machines and networks fail."""

from .agent import Agent, Owned
from .aio import AsyncAgent, AsyncHawser, AsyncTurn
from .client import Hawser
from .errors import (
    Busy,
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
)
from .hold import Hold
from .message import Message
from .run import Done, Turn
from .several import Transaction
from .version import AgentInfo, Change, Diff, Version
from .watch import Event, Watch

__all__ = [
    "Agent",
    "AgentInfo",
    "AsyncAgent",
    "AsyncHawser",
    "AsyncTurn",
    "Busy",
    "Change",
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
    "Invalid",
    "Message",
    "NotDone",
    "NotFound",
    "OutcomeUnknown",
    "Owned",
    "OwnershipLost",
    "TooLarge",
    "Transaction",
    "Turn",
    "Unavailable",
    "Version",
    "VersionGone",
    "Watch",
]

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The exceptions of this package."""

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
    Undone,
    VersionGone,
    VoteNo,
)
from ._base.public import publish

__all__ = [
    "Aborted",
    "Busy",
    "CallFailed",
    "Conflict",
    "Corrupt",
    "EffectFailed",
    "EffectResultGone",
    "EffectSkipped",
    "EffectUnknown",
    "Fenced",
    "HawserError",
    "Invalid",
    "NotDone",
    "NotFound",
    "OutcomeUnknown",
    "OwnershipLost",
    "TooLarge",
    "Unavailable",
    "Undone",
    "VersionGone",
    "VoteNo",
]

publish(__name__, "_base.errors")

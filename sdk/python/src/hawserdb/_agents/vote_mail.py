# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The messages of a voting session. api/hawser/v1/voting.proto describes their fields."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal, NotRequired, TypedDict


class _FromLeader(TypedDict):
    agent: str
    fence: NotRequired[str]
    machine_time: str
    """The cluster's time, which the client copies from the response."""


class AskMail(_FromLeader):
    """Requests a vote."""

    type: Literal["ask"]
    ask: int
    txn: str
    attempt: NotRequired[int]
    payload: NotRequired[str]
    payload_base64: NotRequired[str]
    head: NotRequired[int]
    schema: NotRequired[str]
    whole: NotRequired[bool]
    failures: NotRequired[int]


class DoneMail(_FromLeader):
    """Ends the agent's oldest open vote. ``version`` and ``seen`` come with a commit."""

    type: Literal["done"]
    ask: int
    committed: NotRequired[bool]
    version: NotRequired[int]
    seen: NotRequired[str]


class VoidMail(_FromLeader):
    """Withdraws an ask, all later asks, and their votes."""

    type: Literal["void"]
    ask: int


class ReadyMail(_FromLeader):
    """Confirms an attach."""

    type: Literal["ready"]
    head: NotRequired[int]


class RefusedMail(_FromLeader):
    """Rejects an attach, or ends it."""

    type: Literal["refused"]
    code: str
    detail: str


type ChainMail = AskMail | DoneMail | VoidMail
type LeaderMail = ChainMail | ReadyMail | RefusedMail


class Response(TypedDict):
    """The body of a response."""

    messages: list[LeaderMail] | None
    machine_time: str


class OpenVote(TypedDict):
    """Identifies an undecided vote from an earlier session."""

    ask: int
    txn: str
    attempt: int


class Offer(TypedDict):
    """Begins or ends the votes of a claim or a served prefix."""

    type: Literal["attach", "detach"]
    open: NotRequired[Sequence[OpenVote]]


class Vote(TypedDict, total=False):
    """The content of a ballot."""

    base: int
    reason: str
    schema: str
    content_type: str
    sha256: str
    patch_base64: str
    state_base64: str


type BallotKind = Literal["yes", "no", "failed"]


class Ballot(Vote):
    """Answers an ask."""

    type: BallotKind
    agent: str
    ask: int
    took_ms: float

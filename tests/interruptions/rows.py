# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The rows of the table: each request that is interrupted, and the program that sends it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

import scenes
from scenes import Scene

LANGUAGES = ("go", "python", "typescript")


class Requests(NamedTuple):
    """The names of requests over HTTP and over gRPC, separated by commas."""

    http: str = ""
    grpc: str = ""

    def of(self, language: str) -> list[str]:
        names = self.grpc if language == "go" else self.http
        return names.split(", ") if names else []


@dataclass(frozen=True)
class Program:
    """A function of the programs in the folder client, in one scene.

    Each of its ``targets`` is a row. ``peer`` acts beside the program when it sends its ``cue``.
    """

    function: str
    targets: Requests
    before: Callable[[Scene], None] = scenes.nothing
    peer: Callable[[Scene], None] = scenes.nothing
    cue: Requests = Requests()  # noqa: RUF009
    after: Callable[[Scene], None] = scenes.nothing
    probe: Callable[[Scene], object] = scenes.nothing
    # The seconds for which the program may wait, besides the timeout of its interrupted call.
    waits: float = 0
    # Whether the node has the answer to the program's wait before the peer acts.
    is_answered_at_once: bool = False
    has_test_clock: bool = False
    sends_delta: bool = False  # whether the program must send a part of save-all as a delta
    languages: tuple[str, ...] = LANGUAGES


SAVE = Requests("PUT state", "Save")
STEP_SAVE = Requests("POST save-all", "Save")
DELETE = Requests("DELETE state", "Delete")
INBOX = Requests("GET messages", "Inbox")
TRANSACT = Requests("POST transactions", "Transact")
CLAIM_DUE = Requests("POST queues/claim", "ClaimDue")
FOLLOW = Requests("GET streams", "FollowStream")
RENEW = Requests("POST renew", "KeepAlive")
PARTICIPATE = Requests("GET votes", "Participate")
YES = Requests("PUT votes", "Save")
NO = Requests("POST votes", "Vote")
FAILURE = Requests("POST vote-failures", "ReportFailure")
# The requests of a voting session: the first, the one that attaches, and the first with a vote.
OPEN_SESSION = Requests("POST votes at once", "ExchangeVotes")
ATTACH = Requests("POST votes")
BALLOT = Requests("POST votes+ballot", "ExchangeVotes+ballot")


def vote(request: Requests, peer: Callable[[Scene], None]) -> Program:
    return Program("vote", request, peer=peer, cue=request, waits=scenes.EXPIRY)


def served_vote(request: Requests, peer: Callable[[Scene], None]) -> Program:
    return Program(
        "served_vote", request, peer=peer, cue=request, waits=scenes.TTL, is_answered_at_once=True
    )


def memory_vote(
    request: Requests, peer: Callable[[Scene], None], function: str = "memory_vote"
) -> Program:
    return Program(function, request, peer=peer, cue=request, waits=scenes.EXPIRY)


PROGRAMS = {
    "load": Program("load", Requests("GET state", "Restore")),
    "save": Program("save", SAVE),
    "save_large": Program("save_large", Requests("PUT state", "SaveParts")),
    "save_all": Program("save_all", Requests("POST save-all", "SaveAll")),
    "rollback": Program("rollback", Requests("POST rollback", "Rollback")),
    "fork": Program("fork", Requests("POST fork", "Fork")),
    "pin": Program("pin", Requests("POST pin", "Pin"), after=scenes.unpin),
    "remove": Program("remove", Requests("POST remove", "RemoveVersions")),
    "delete": Program("delete", DELETE),
    "purge": Program("purge", DELETE),
    "purge_deleted": Program("purge", DELETE, before=scenes.delete),
    "erase": Program("erase", Requests("POST erase", "Delete")),
    "undelete": Program(
        "undelete",
        Requests("POST undelete", "Undelete"),
        before=scenes.delete,
        after=scenes.delete_if_live,
    ),
    "unclaim": Program(
        "unclaim", Requests("POST open", "Unclaim"), before=scenes.hold_agent, after=Scene.release
    ),
    "resolve_effect": Program(
        "resolve_effect",
        Requests("POST resolve", "ResolveEffect"),
        before=scenes.abandon_effect,
        after=scenes.begin_effect_again,
    ),
    "set_retention": Program(
        "set_retention", Requests("PUT retention", "SetRetention"), after=scenes.keep_nine
    ),
    "remove_retention": Program(
        "remove_retention",
        Requests("DELETE retention", "SetRetention"),
        before=scenes.keep_five,
        after=scenes.keep_nine,
    ),
    "advance": Program(
        "advance",
        Requests("POST clock/advance"),
        before=scenes.note_time,
        probe=scenes.hours_advanced,
        has_test_clock=True,
    ),
    "observe": Program(
        "observe",
        Requests("POST metrics", "ObserveMetrics"),
        before=scenes.observe_usual_metrics,
        probe=scenes.finds_anomaly,
    ),
    "send": Program(
        "send", Requests("POST messages, DELETE sessions", "OpenSession, Send, CloseSession")
    ),
    "effect": Program("effect", Requests("POST effects, PUT effects", "BeginEffect, FinishEffect")),
    "forget_effects": Program("forget_effects", Requests(grpc="ForgetEffects")),
    "lock": Program(
        "lock",
        Requests("PUT leases, POST locks, DELETE leases", "OpenLease, Acquire, Observe, EndLease"),
        before=scenes.hold_lock,
        peer=scenes.release,
        cue=Requests("POST locks", "Observe"),
    ),
    "shared_lock": Program("shared_lock", Requests(grpc="Acquire, Release")),
    "watch": Program(
        "watch",
        Requests("GET events", "Watch"),
        peer=scenes.save,
        cue=Requests("GET state", "Restore"),
    ),
    "follow": Program("follow", FOLLOW, peer=scenes.stream, cue=FOLLOW),
    "transact": Program("transact", TRANSACT, peer=scenes.vote_for_p, cue=TRANSACT),
    "decide": Program("decide", Requests(grpc="Decide"), peer=scenes.vote_for_p, cue=TRANSACT),
    "run": Program(
        "run",
        Requests(
            "GET messages, POST effects, POST streams, POST save-all",
            "Inbox, BeginEffect, AppendStream, Save",
        ),
        peer=scenes.send,
        cue=INBOX,
    ),
    "run_delta": Program(
        "chat",
        Requests("POST save-all"),
        before=scenes.lengthen_conversation,
        peer=scenes.send,
        cue=INBOX,
        sends_delta=True,
        languages=("python", "typescript"),
    ),
    "run_standby": Program(
        "step",
        Requests("POST claims", "Observe"),
        before=scenes.hold_agent,
        peer=scenes.release,
        cue=Requests("POST claims", "Observe"),
    ),
    "run_renew": Program("run", RENEW, peer=scenes.send_after_ttl, cue=RENEW, waits=2 * scenes.TTL),
    "run_ask": Program(
        "ask", Requests("POST messages, DELETE sessions", "Send, CloseSession"), peer=scenes.answer
    ),
    "send_question": Program(
        "send_question", STEP_SAVE, peer=scenes.answer, probe=scenes.withdrawals
    ),
    "withdraw_question": Program(
        "withdraw_question", STEP_SAVE, before=scenes.send_question, probe=scenes.withdrawals
    ),
    "serve": Program(
        "serve",
        Requests(
            "POST queues/claim, POST queues/postpone, POST step-errors",
            "ClaimDue, Postpone, ReportStepError",
        ),
        peer=scenes.send_to_crew,
        cue=CLAIM_DUE,
        waits=scenes.TTL,  # the claims in a lost response must expire
    ),
    "serve_crowd": Program("crowd", Requests("POST stream-appends"), before=scenes.wake_crowd),
    "pool": Program("pool", Requests(grpc="ClaimAny"), before=scenes.create_member),
    "participate": Program("vote", PARTICIPATE, peer=scenes.ask_for_vote, cue=PARTICIPATE),
    "yes_commit": vote(YES, scenes.commit),
    "yes_abort": vote(YES, scenes.abort),
    "yes_expire": vote(YES, scenes.expire),
    "no_abort": vote(NO, scenes.abort_after_no),
    "no_expire": vote(NO, scenes.expire_after_no),
    "failure_expire": vote(FAILURE, scenes.expire_after_failure),
    "served_request": served_vote(Requests("GET votes at once", "Participate"), scenes.commit),
    "served_commit": served_vote(YES, scenes.commit),
    "served_abort": served_vote(YES, scenes.abort),
    "served_release": served_vote(Requests("DELETE leases", "EndLease"), scenes.commit),
    "memory_open": memory_vote(OPEN_SESSION, scenes.commit),
    "memory_attach": memory_vote(ATTACH, scenes.commit),
    "memory_commit": memory_vote(BALLOT, scenes.commit),
    "memory_abort": memory_vote(BALLOT, scenes.abort),
    "memory_expire": memory_vote(BALLOT, scenes.expire),
    "memory_refusal": memory_vote(BALLOT, scenes.abort_after_no),
    "unclaimed_attach": memory_vote(ATTACH, scenes.commit, "unclaimed_vote"),
    "unclaimed_commit": memory_vote(BALLOT, scenes.commit, "unclaimed_vote"),
    "acknowledge": Program(
        "vote",
        Requests("DELETE votes", "Acknowledge"),
        before=scenes.commit_without_acknowledgement,
        peer=scenes.commit_and_stop,
    ),
    "workflow": Program(
        "workflow",
        Requests("POST append, POST queues/admit, GET wait"),
        peer=scenes.answer_run,
        cue=Requests("GET wait"),
        languages=("python",),
    ),
    "workflow_crowd": Program("workflows", Requests("POST save-each"), languages=("python",)),
}


class Row(NamedTuple):
    language: str
    program: str
    target: str


ROWS = [
    Row(language, name, target)
    for name, program in PROGRAMS.items()
    for language in program.languages
    for target in program.targets.of(language)
]

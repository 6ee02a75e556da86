# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The errors of this package. Each says what happened and what to do next."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .version import Version


class HawserError(Exception):
    """An error of a node or of this package.

    ``code`` names what happened, such as ``"conflict"``; the codes are those of the HTTP API.
    ``retry`` says whether the same call may succeed later: ``"never"``, ``"elsewhere"``,
    ``"backoff"`` or ``"same-id"``. The package has retried before it raises.
    """

    code = "internal"
    retry = "never"
    advice = ""

    def __init__(self, detail: str, *, code: str = "", retry: str = "") -> None:
        self.detail = detail
        self.code = code or self.code
        self.retry = retry or self.retry
        super().__init__(detail)

    def __str__(self) -> str:
        return f"{self.detail}. {self.advice}" if self.advice else self.detail


class Invalid(HawserError, ValueError):
    """An argument or a state that cannot be used. The message names it."""

    code = "invalid"


class NotFound(HawserError):
    """There is no such agent or version. ``agent`` names one to which a message could not be sent."""

    code = "not_found"
    agent: str = ""


class VersionGone(HawserError):
    """The version was removed, mostly by retention."""

    code = "version_gone"
    advice = "versions() lists those that are left; pin the ones to keep"


class Conflict(HawserError):
    """Somebody else has saved since this handle loaded the agent. Nothing was saved.

    ``head`` is the number of the version that was found, 0 for none, and ``version`` that version.
    """

    code = "conflict"
    advice = "Call load(), make your change again, and save; or save(..., overwrite=True)"
    head: int = 0
    version: Version | None = None


class OwnershipLost(HawserError):
    """The claim or lock is over, so nothing was written."""

    code = "ownership_lost"
    advice = "Claim the agent again and load it: somebody else may have continued"


class Fenced(HawserError):
    """Another process owns the agent, so nothing was written. ``owner`` is its instance."""

    code = "fenced"
    advice = "Write under agent.claim(), or open the agent with `hawser agent unclaim`"
    owner: str = ""


class Busy(HawserError):
    """Somebody else owns the agent or the lock, and did not give it back in time."""

    code = "busy"


class TooLarge(HawserError):
    """A state, message or result is above its limit."""

    code = "too_large"


class Unavailable(HawserError):
    """No node could serve the call in time. Nothing was executed."""

    code = "unavailable"
    retry = "backoff"


class OutcomeUnknown(HawserError):
    """A write was sent and its answer was lost: it may have been executed.

    The handle finds out at its next save. To know now, load the agent.
    """

    code = "outcome_unknown"
    retry = "same-id"


class Corrupt(HawserError):
    """What came back does not have the SHA-256 with which it was saved."""

    code = "corrupt"
    advice = "load(version=...) has the versions before"


class EffectUnknown(HawserError):
    """An effect began and nobody knows whether it happened. It is not run again."""

    code = "effect_unknown"
    advice = "Find out at the other side, then record it with `hawser effect resolve` or agent.resolve_effect"
    _effect: tuple[str, str, str] | None = None  # the namespace, the agent and the id


class EffectSkipped(HawserError):
    """An effect with the policy "skip" may have happened, and is not run again."""

    code = "effect_skipped"


class NotDone(Exception):
    """Raised by the function of an effect to say that the call did not happen, and must not."""


class EffectFailed(HawserError):
    """An effect has failed for good: the journal says that it did not happen and must not."""

    code = "effect_failed"


class EffectResultGone(HawserError):
    """An effect has happened and is not run again, but its result was dropped as old or could not be kept."""

    code = "effect_result_gone"


class Done(Exception):
    """Raised or returned by a step to say that it was the last one. What it has done to the state is saved."""


class CallFailed(HawserError):
    """A call under a :class:`CallPolicy` has failed, and may succeed later. ``__cause__`` is the last error.

    With ``attempts`` 0 nothing was sent.
    """

    code = "call_failed"
    retry = "backoff"
    attempts: int = 0


class VoteNo(Exception):
    """Raised by ``prepare`` to abort a transaction. Whoever began the transaction gets the text."""


class Aborted(HawserError):
    """A transaction has changed nothing. ``agent`` voted no for a ``reason``; both are empty if an owner was away or busy."""

    code = "txn_aborted"
    agent: str = ""
    reason: str = ""


_BY_CODE: dict[str, type[HawserError]] = {
    kind.code: kind
    for kind in (
        Invalid, NotFound, VersionGone, Conflict, OwnershipLost, Fenced, Busy, TooLarge, Unavailable, OutcomeUnknown, Corrupt,
        EffectUnknown, EffectSkipped, EffectFailed, EffectResultGone,
    )
}  # fmt: skip
_BY_CODE["lease_expired"] = OwnershipLost


def from_problem(problem: Mapping[str, Any]) -> HawserError:
    """Return the error for what a node answered."""
    code = str(problem["code"])
    detail = str(problem.get("detail") or problem.get("title") or code)
    error = _BY_CODE.get(code, HawserError)(detail, code=code, retry=str(problem.get("retry", "never")))
    if isinstance(error, Conflict):
        error.head = int(problem.get("head") or 0)
        error.version = Version.of(problem["version"]) if problem.get("version") else None
    if isinstance(error, NotFound):
        error.agent = str(problem.get("agent") or "")
    if isinstance(error, Fenced):
        error.owner = str(problem.get("owner") or "")
    return error

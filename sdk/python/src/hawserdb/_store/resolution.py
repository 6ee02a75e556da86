# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Waits for the resolution of an effect with an unknown outcome."""

from __future__ import annotations

from .._base.errors import EffectUnknown, HawserError
from .._base.transient import causes, field
from .agent import Owned


def unknown_effect(error: BaseException, depth: int = 10) -> EffectUnknown | None:
    """Return the EffectUnknown that an error is, wraps, or contains as an exception group."""
    for cause in causes(error):
        if isinstance(cause, EffectUnknown):
            return cause
        members = field(cause, "exceptions")
        for member in members if depth and isinstance(members, tuple) else ():
            if isinstance(member, BaseException) and (found := unknown_effect(member, depth - 1)):
                return found
    return None


class ResolutionWait:
    """Polls one unknown effect for the owner of an agent."""

    def __init__(self, own: Owned, unknown: EffectUnknown) -> None:
        self._own, self._effect = own, unknown._effect
        self.reason = (
            f'the resolution of effect "{self._effect[2]}"'
            if self._effect
            else "the resolution of an effect"
        )
        """The reason for the wait, for the agent's health report."""
        self._began_here = False

    def is_open(self) -> bool:
        """Report whether the effect may still be open.

        Otherwise the repeated step gets the outcome, or the error.
        """
        if not self._effect:
            return False
        own, (namespace, agent, name) = self._own, self._effect
        try:
            answer = own._db.call(
                "GET",
                "effects/" + agent,
                query={"namespace": namespace, "id": name},
                timeout=own.hold.ttl,
            )
        except HawserError as error:
            return error.retry != "never"
        [effect] = answer.json()["effects"]
        is_own = (namespace, agent) == (own._db.namespace, own.name) and not effect["inherited"]
        self._began_here = is_own and effect["epoch"] == own.hold._epoch
        return bool(effect["state"] == "open")

    @property
    def needs_release(self) -> bool:
        """Whether to release the claim now.

        The cluster refuses a resolution while the claim that began the effect lasts. Other effects
        finish first, because a new claim would reject their results. The claim of
        `hawser agent run` has no lease in this process, and cannot be released.
        """
        hold = self._own.hold
        return self._began_here and bool(hold.lease) and not hold._hang_detector.has_effects

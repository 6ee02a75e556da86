# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Votes that the cluster stores one by one, for an agent that this process owns.

A stored vote outlasts its claim, and is always made on a committed state.
"""

from __future__ import annotations

import contextlib
import json
import math
import secrets
import time
from collections.abc import Callable, Mapping
from typing import Any

from .._base.errors import (
    Conflict,
    HawserError,
    NotFound,
    OutcomeUnknown,
    OwnershipLost,
    rejects_fence,
)
from .._base.monotonic import now
from .._base.scrub import scrub
from .._base.transient import is_transient
from .._base.version import LAST_SAVE, Version, header_of, moment
from .._leases.hold import LONG_POLL
from .._store.message import payload_of
from .._tasks.scheduler import blocking
from .._tasks.waits import Wait
from .attempt import Attempt, FailureReporter
from .decisions import decisions_of, is_undecided
from .prepare import NextStates, TxnRequest, failure_text, log, reason_against
from .transact import cluster_time
from .votes import Voter

RETRY_PAUSE = 0.25  # seconds after a transient error
DECISION_WAIT = 0.1  # max seconds for which a vote claim waits for a decision
POLL_DELAY = 0.05  # seconds after a round of votes in which a served agent begins no long poll


class StoredVotes:
    """Polls for the transactions of one claim, and casts a stored vote in each."""

    def __init__(self, voter: Voter) -> None:
        self._voter = voter
        self._own = voter.own
        self._reporter = FailureReporter(voter.own)
        self._interrupt = voter.interrupt
        # The end of a served agent's last round. It is None during a long poll, and under run.
        # The voter's lock guards it.
        self._idle_since: float | None = None

    async def run(self, *, is_served: bool, should_end: Callable[[], bool] = lambda: False) -> None:
        """Vote until the claim ends, or until ``should_end`` is true between two polls."""
        own, voter = self._own, self._voter
        voter.needs_round = self._needs_round
        is_first = True
        while is_first or not should_end():
            try:
                if is_first or (await self._poll_requests(await self._await_poll())).get("turn"):
                    await self._vote_round()
            except Exception as error:
                is_lost = isinstance(error, OwnershipLost) or rejects_fence(error)
                if is_lost or not is_transient(error):
                    voter.fail(error)
                    return
                log.warning("agent %r will retry voting shortly: %s", own.name, scrub(str(error)))
                await Wait(RETRY_PAUSE)
            finally:
                is_first = False
                with voter.lock:
                    self._idle_since = now() if is_served else None
                    voter.end_round()
        with voter.lock:
            self._idle_since = None

    def _needs_round(self, is_between_steps: bool) -> bool:
        """Report whether a served agent must poll before its step continues."""
        since = self._idle_since
        return since is not None and (is_between_steps or now() - since >= POLL_DELAY)

    async def _await_poll(self) -> float:
        """Wait until the next poll for requests is needed, and return the seconds that it may wait.

        The release of a claim aborts a long poll, which closes its connection. A served agent
        therefore begins a long poll only for a step that transacts, or that is still waiting after
        POLL_DELAY. Before a step, and for a wait that begins later, it polls without waiting. A
        save that waits for an inbox needs the long poll too.
        """
        own, voter = self._own, self._voter
        if self._idle_since is not None:
            await voter.changed.wait_for(
                lambda: voter.is_wanted or voter.expects_request or own.hold._reason, POLL_DELAY
            )
            await voter.until(lambda: voter.is_open or voter.is_blocked)
            with voter.lock:
                if voter.is_wanted:
                    return 0
                self._idle_since, voter.expects_request = None, False
        return min(own._poll, LONG_POLL)

    async def vote_on_demand(self, may_wait: Callable[[], bool], limit: float | None) -> None:
        """Vote in the queued transactions, under a claim that runs no step.

        A vote outlasts the claim. The voter therefore waits for a decision only briefly, if another
        transaction follows, and if ``may_wait``. Each vote may take ``limit`` seconds.
        """
        duties = await self._poll_requests(0)
        left = duties.get("queued", 0)
        while duties.get("turn") and duties["head"] == self._own.head:
            left -= 1
            wait = DECISION_WAIT if left > 0 and may_wait() else 0
            self._own.hold.progress(limit)
            await self._vote(duties, wait)
            if not wait:
                return
            duties = await self._poll_requests(0)

    async def _poll_requests(self, wait: float) -> Any:
        """Return the agent's pending transaction requests.

        Also acknowledge the decisions that an earlier owner left open.
        """
        own = self._own
        own.check()
        try:
            answer = await own._db._request(
                "GET",
                "votes/" + own.name,
                query={"wait_ms": int(1000 * wait)},
                wait=wait,
                interrupt=self._interrupt,
            )
        except HawserError:
            own.check()  # the end of the claim interrupts the request
            raise
        duties = answer.json()
        for txn in duties["decided"]:
            query = {
                **Attempt.of(txn).query(),
                "committed": json.dumps(txn["state"] == "COMMITTED"),
            }
            with contextlib.suppress(NotFound):
                own._db.call("DELETE", "votes/" + own.name, query=query, headers=own._fence())
        return duties

    async def _vote_round(self) -> None:
        """Wait for access to the states, and hold it until the queued transactions are decided.

        Once a step waits for the state, transactions that begin after the next decision are left
        for the next round, so neither side starves.
        """
        await self._await_states()
        cutoff = None
        has_voted = False
        while True:
            duties = await self._poll_requests(0)  # the step may have outlasted the transaction
            self._voter.require_head(duties["head"])
            turn = duties.get("turn")
            if not turn:
                return
            if has_voted and self._voter.is_closing:
                cutoff = cutoff or cluster_time(self._own._db)
                if moment(turn["begun_at"]) > cutoff:
                    return
            await self._vote(duties)
            has_voted = True

    async def _await_states(self) -> None:
        """Wait until the step allows transactions, and withholds no vote."""
        voter = self._voter
        while delay := voter.begin_round():
            if delay == math.inf:
                await voter.until(lambda: voter.is_open)
            else:
                await voter.changed.wait_for(
                    lambda: voter.begin_round() in (0, math.inf) or self._own.hold._reason, delay
                )
            self._own.check()

    async def _vote(self, duties: Any, wait: float = math.inf) -> None:
        """Vote in the first transaction, and wait up to ``wait`` seconds for its decision."""
        attempt = Attempt.of(duties["turn"])
        payload = payload_of(duties, "payload")
        request = TxnRequest(attempt.txn, payload, attempt.number, agent=self._own.name)
        with blocking():  # prepare may depend on other agents of this process
            states = self._prepare_and_cast(attempt, request)
        if states and wait:
            is_last = sum(part["vote"] != "yes" for part in duties["turn"]["participants"]) == 1
            await self._settle(attempt, states, now() + wait, is_last=is_last)

    def _prepare_and_cast(self, attempt: Attempt, request: TxnRequest) -> NextStates | None:
        """Cast a vote, and return the next states after a yes."""
        try:
            states = self._voter.preparer.apply(request, self._voter.states())
        except Exception as error:
            self._own.check()
            reason = reason_against(error, self._own.name)
            if reason is None:
                self._reporter.report(attempt, failure_text(error))
                raise
            self._cast("POST", attempt, {}, json.dumps({"reason": reason}).encode())
            return None
        self._vote_yes(attempt, states.saved)
        return states

    def _vote_yes(self, attempt: Attempt, state: bytes) -> None:
        own = self._own
        headers = {
            **self._voter.preparer.headers(),
            "Hawser-Instance": own._db.instance,
            "Idempotency-Key": secrets.token_hex(16),
            **own._condition(),
            **header_of({**self._voter.labels, LAST_SAVE: str(own._last_save)}),
        }
        self._cast("PUT", attempt, headers, state)

    def _cast(self, method: str, attempt: Attempt, headers: Mapping[str, str], body: bytes) -> None:
        """Retry a vote until a node accepts it, or the transaction has ended."""
        own = self._own
        while True:
            try:
                all_headers = {**headers, **own._fence()}
                own._db.call(
                    method,
                    "votes/" + own.name,
                    query=attempt.query(),
                    headers=all_headers,
                    body=body,
                    write=method == "PUT",
                    retries_unknown=False,  # this loop first checks for a decision
                )
            except HawserError as error:
                final_codes = ("refused", "not_found", "request_mismatch", "request_expired")
                if isinstance(error, Conflict) or error.code in final_codes:
                    return
                if error.retry == "never" and error.code not in ("txn_locked", "storage_full"):
                    raise
                if isinstance(error, OutcomeUnknown) and method == "PUT":
                    headers = {**headers, "Hawser-Attempt": "2"}
                with contextlib.suppress(HawserError):  # the next attempt raises a lasting error
                    if not is_undecided(own._db, attempt):
                        return
                time.sleep(RETRY_PAUSE)
            else:
                return

    async def _settle(
        self, attempt: Attempt, states: NextStates, end: float, *, is_last: bool
    ) -> bool:
        """Wait for the decision until the time ``end``, and report whether it was a commit.

        After a commit, move the handle to the new version, which has ``states``. The last yes has
        usually made the commit, so a busy agent needs no request for the decision.
        """
        own = self._own
        while True:
            own.check()
            try:
                if is_last and self._follow_commit(attempt, states):
                    return True
                if await decisions_of(own._db).wait(own._db, attempt, end, self._interrupt):
                    return self._follow_commit(attempt, states)
            except HawserError as error:
                if error.retry == "never":
                    raise
            if now() + RETRY_PAUSE > end:
                return False
            await self._interrupt.wait(RETRY_PAUSE)

    def _follow_commit(self, attempt: Attempt, states: NextStates) -> bool:
        """Move the handle to the transaction's version, and report whether there is one."""
        own = self._own
        answer = own._db.call("GET", "agents/" + own.name)
        newest = Version.of(answer.json()["version"])
        if newest.number == own.head:
            return False
        if newest.txn != attempt.txn:
            raise OwnershipLost(f"version {newest.number} must be loaded first")
        self._voter.commit(states, newest.number, answer.headers["Hawser-Seen"], newest.labels)
        return True

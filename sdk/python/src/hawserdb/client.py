# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The client: where the nodes are, and what is there."""

from __future__ import annotations

import datetime
import json
import os
import secrets
import socket
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from typing import TYPE_CHECKING, Any, TypeVar

from . import _state
from ._http import DEFAULT_URL, Answer, Transport
from ._proof import Proof, environment
from ._setting import parse_addresses
from .agent import Agent
from .calls import CallPolicy
from .errors import Invalid
from .health import Checks, Vitals
from .hold import TTL, Hold, Keeper, held
from .message import Message, Sender
from .question import Questions
from .registry import Registration, Service
from .run import Runner, Turn, is_transient
from .several import Saving, Transaction, save_all
from .version import AgentInfo, Version
from .votes import TIMEOUT, TxnRequest, transact
from .watch import Watch

if TYPE_CHECKING:
    from typing_extensions import Self

S = TypeVar("S")
ASKER_TTL = 30.0  # seconds that a program may stand still without losing its answer


class Hawser:
    """A cluster. It is for all threads of a process, and works on after a fork.

    ``url`` has the addresses of nodes, separated by commas; the default is ``$HAWSER_URL``, or
    the node on this machine. ``timeout`` is the time of one call with all its repetitions;
    time in which a state is being sent or received does not count.

    ``token``, or the one in ``token_file``, proves who calls, as does a certificate. ``tls_ca`` has
    the certificates to trust for https. Files are read again when they change. What is not given
    comes from ``$HAWSER_TOKEN``, ``$HAWSER_TOKEN_FILE``, ``$HAWSER_TLS_CA`` and so on, or from a
    ``context`` of the command ``hawser context``.
    """

    def __init__(
        self,
        url: str | None = None,
        *,
        namespace: str | None = None,
        token: str | None = None,
        timeout: float = 10,
        token_file: str | None = None,
        tls_ca: str | None = None,
        tls_client_cert: str | None = None,
        tls_client_key: str | None = None,
        context: str | None = None,
    ) -> None:
        said = environment(context, is_placed=bool(url))
        self.namespace = namespace or said("HAWSER_NAMESPACE") or "default"
        if not token and not token_file:
            token, token_file = said("HAWSER_TOKEN"), said("HAWSER_TOKEN_FILE")
        proof = Proof(
            token,
            token_file,
            tls_ca or said("HAWSER_TLS_CA"),
            tls_client_cert or said("HAWSER_TLS_CLIENT_CERT"),
            tls_client_key or said("HAWSER_TLS_CLIENT_KEY"),
        )
        self._transport = Transport(parse_addresses(url or said("HAWSER_URL") or DEFAULT_URL), timeout=timeout, proof=proof)
        self._keeper = Keeper(self._transport)
        self._sender = Sender(self)
        self._pid, self._instance = 0, ""
        # "hawser agent run" owns an agent for its command, and says so.
        self._given = {os.environ.get("HAWSER_AGENT"): os.environ.get("HAWSER_FENCE")}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the connections that are kept. The client can be used again."""
        self._transport.close()

    @property
    def instance(self) -> str:
        """The name of this process for others, such as in lists of owners."""
        given = os.environ.get("HAWSER_INSTANCE")
        if given:
            return given
        if self._pid != os.getpid():
            self._pid, self._instance = os.getpid(), f"{socket.gethostname()}-{os.getpid()}-{secrets.token_hex(4)}"
        return self._instance

    def call(self, method: str, path: str, *, query: Mapping[str, Any] | None = None, **more: Any) -> Answer:
        """Call a route of the HTTP API within the namespace, for what this package has no method for."""
        return self._transport.call(method, path, query={"namespace": self.namespace, **(query or {})}, **more)

    def _pages(self, path: str, key: str, query: Mapping[str, Any], limit: int | None) -> Iterator[Any]:
        """Yield the items of a list in the HTTP API."""
        page, left = "", limit
        while left is None or left > 0:
            size = 100 if left is None else min(left, 1000)
            answer = self.call("GET", path, query={**query, "limit": size, "page": page}).json()
            found = answer[key][:left]
            yield from found
            if left is not None:
                left -= len(found)
            page = answer["next"]
            if not page:
                return

    def agent(self, name: str) -> Agent:
        """Return a new handle for an agent, which need not exist."""
        return Agent(self, name)

    def agents(self, prefix: str = "", *, limit: int | None = None) -> Iterator[AgentInfo]:
        """Yield the agents below a prefix, by name."""
        return map(AgentInfo.of, self._pages("agents", "agents", {"prefix": prefix}, limit))

    def set_retention(
        self,
        prefix: str = "",
        *,
        keep_last: int = 0,
        keep_within: datetime.timedelta | None = None,
        keep_hourly: int = 0,
        keep_daily: int = 0,
        keep_weekly: int = 0,
        keep_all: bool = False,
        expire_after: datetime.timedelta | None = None,
        dry_run: bool = False,
    ) -> int:
        """Set which versions of the agents below a prefix are kept, and return how many versions that removes.

        The rules are those of ``hawser retention set``. A version stays if any rule keeps it. ``expire_after``
        deletes agents that nobody has changed for that time. ``dry_run`` changes nothing.
        """
        counts = {"keep_last": keep_last, "keep_hourly": keep_hourly, "keep_daily": keep_daily, "keep_weekly": keep_weekly}
        if keep_all == any([*counts.values(), keep_within]):
            raise Invalid("name either rules, such as keep_last=100, or keep_all=True")
        times = {"keep_within": keep_within, "expire_after": expire_after}
        if not all(time is None or isinstance(time, datetime.timedelta) for time in times.values()):
            raise Invalid(f"keep_within and expire_after are a datetime.timedelta, not {keep_within!r} and {expire_after!r}")
        body = json.dumps({**counts, **{name: f"{time.total_seconds():f}s" for name, time in times.items() if time}}).encode()
        query = {"prefix": prefix, "dry_run": json.dumps(dry_run)}
        return int(self.call("PUT", "retention", query=query, body=body).json()["versions"])

    def remove_retention(self, prefix: str = "") -> None:
        """Remove the rules of a prefix, so that those of the next shorter prefix count."""
        self.call("DELETE", "retention", query={"prefix": prefix}, write=True)

    def save_all(self, states: Mapping[Agent, Any]) -> list[Version]:
        """Save several agents at once, each on top of what its handle has loaded, or none.

        All differences together may have 192 KiB.

        >>> alice, bob = hawser.agent("alice"), hawser.agent("bob")
        >>> [version.number for version in hawser.save_all({alice: {"balance": 100}, bob: {"balance": 0}})]
        [1, 1]
        """
        return save_all(self, [Saving(agent, *_state.encode(state)) for agent, state in states.items()])

    @contextmanager
    def transaction(self) -> Iterator[Transaction]:
        """Change several agents together or not at all.

        >>> with hawser.transaction() as t:
        ...     t["alice"], t["bob"] = {"balance": 100}, {"balance": 0}
        >>> with hawser.transaction() as t:
        ...     t["alice"]["balance"] -= 30
        ...     t["bob"]["balance"] += 30
        >>> hawser.agent("bob").load()
        {'balance': 30}

        If somebody else has saved one of them meanwhile, the end of the block raises
        :class:`Conflict` and nothing is changed. If the block fails, nothing is changed either.
        """
        transaction = Transaction(self)
        yield transaction
        transaction._commit()

    def watch(self, prefix: str = "", *, kinds: Sequence[str] = (), after: str | None = None) -> Watch:
        """Yield what happens to agents and locks below a prefix, from now on or ``after`` a cursor.

        Close it, or use it in a ``with`` block.

        >>> with hawser.watch("crew", kinds=["VERSION_SAVED"]) as events:
        ...     version = hawser.agent("crew/new").save({"step": 1})
        ...     next(events).name
        'crew/new'
        """
        return Watch(self, prefix, list(kinds), after)

    def run(
        self,
        name: str,
        step: Callable[[Turn[S]], object],
        *,
        start: S,
        ttl: float = TTL,
        once: bool = False,
        step_limit: float | None = None,
        transient: Callable[[Exception], bool] = is_transient,
        schema: str = "",
        migrations: Mapping[str, Callable[[Any], Any]] | None = None,
        check: Callable[[S], object] | None = None,
        prepare: Callable[[S, TxnRequest], S | None] | None = None,
        checks: Checks | None = None,
        failover: bool = True,
        wait_for_resolution: bool = False,
    ) -> S:
        """Run an agent in steps until one raises :class:`Done`, and return its state.

        >>> def step(turn):
        ...     turn.state["count"] += 1
        ...     if turn.state["count"] == 3:
        ...         raise Done
        >>> hawser.run("counter", step, start={"count": 0})
        {'count': 3}

        Call it in as many processes as you like: one owns the agent, the others wait. ``step``
        changes ``turn.state``, which is saved when it returns. If it fails or its process dies,
        its changes are dropped, and it is done again from the last save, there or elsewhere.

        Args:
            name: The name of the agent.
            step: The function that does one step. It gets a :class:`Turn`.
            start: The state of a new agent.
            ttl: The seconds after the death of the owner until another process takes over.
            once: Whether an agent that is done stays done for processes that start later.
            step_limit: The seconds that a step may show no progress before another process takes over. Saves,
                messages, the start and end of an effect, and ``turn.progress()`` are progress. By default the
                limit adapts to the agent: it is at least 20 s, and at least 10 minutes during an effect.
            transient: Reports whether a step that raised an error is retried. The pause lasts at most 3 s, or
                as long as the service requests with ``Retry-After``.
            schema: The name of the state's format, which is stored with each version.
            migrations: A function for each older schema, which converts a state to ``schema``.
            check: Gets a restored state, and raises or returns False if the steps cannot use it. The agent
                then rolls back to the newest version that ``check`` accepts.
            prepare: Votes in transactions (:meth:`Hawser.transact`), between steps and while a step waits. It
                changes a copy of the state or returns the next state, or raises :class:`VoteNo`. It may be
                called more than once for a transaction, and must change nothing else.
            checks: Health checks of this process, by name; see :class:`Check`.
            failover: Whether a healthy standby takes over if a check fails or a step hangs.
            wait_for_resolution: Whether to wait when a step raises :class:`EffectUnknown`, and to repeat the
                step after the effect is resolved. By default the owner raises that error, and then each standby.

        Returns:
            The state that the last step saved.

        Raises:
            Corrupt: The agent has no version that can be used.
            Exception: Any error of a step that is not transient.
        """
        vitals = Vitals(self.agent(name), checks, failover, step_limit)
        options: dict[str, Any] = {"check": check, "prepare": prepare, "vitals": vitals, "wait_for_resolution": wait_for_resolution}
        return Runner(self, name, step, start, ttl, once, step_limit, transient, schema, migrations or {}, **options).run()

    def transact(self, payloads: Mapping[str, Any], *, timeout: float = TIMEOUT) -> dict[str, int]:
        """Ask the owners of agents to change them together, and return the new versions by agent.

        Each owner gets its payload in ``prepare`` of :meth:`Hawser.run`, in any language, and votes.
        A no, or a vote that is missing after ``timeout`` seconds, raises :class:`Aborted` and changes
        nothing. After :class:`OutcomeUnknown` the states of the agents tell what happened. A step
        uses :meth:`Turn.transact`.
        """
        return transact(self, payloads, timeout)

    @contextmanager
    def register(
        self,
        service: str,
        address: str,
        *,
        labels: Mapping[str, str] | None = None,
        load: Callable[[], float] | None = None,
        check: Callable[[], object] | None = None,
        ttl: float = TTL,
    ) -> Iterator[None]:
        """Be an instance of a service for the time of a block, under the name of :meth:`Hawser.instance`.

        >>> with hawser.register("search", "10.0.0.7:8080"):
        ...     hawser.service("search").call(lambda instance: "asked " + instance.address)
        'asked 10.0.0.7:8080'

        ``load`` says how busy the instance is. While ``check`` raises or returns False, callers go
        to other instances. Both are called once a second on a thread of the package. The instance
        registers again by itself after an outage.
        """
        registration = Registration(self, service, address, labels or {}, load, check, ttl)
        try:
            registration.start()
            yield
        finally:
            registration.stop()

    def service(self, name: str, **policy: Any) -> Service:
        """Return a caller of a service's instances. Keep it. The keywords are those of :class:`CallPolicy`."""
        return Service(self, name, CallPolicy(name, **policy))

    def _name_of(self, agent: str) -> str:
        """Return the name of an agent. $HAWSER_AGENT of `hawser agent run` has the namespace before the name."""
        return agent.removeprefix(self.namespace + "/") if self._given.get(agent) else agent

    def _asker(self) -> Agent:
        """Return an agent for the inbox that the answer to a program needs."""
        return self.agent(f"questions/{secrets.token_hex(16)}")

    def ask(self, agent: str, question: Any, *, timeout: float | None = None) -> Message | None:
        """Ask an agent, and wait for its answer; None when the time is over.

        This is for programs. The answer is lost with this process; :meth:`Turn.ask` finds it again.
        """
        with self._asker().claim(ttl=ASKER_TTL) as own:
            questions = Questions(own)
            try:
                return questions.ask(agent, question, timeout)
            finally:
                questions.close()

    def lock(self, name: str, *, ttl: float = TTL, timeout: float | None = None, capacity: int = 1) -> AbstractContextManager[Hold]:
        """Hold a lock for the time of a block: one process at a time, or ``capacity`` of them.

        When this process dies the next one gets it after ``ttl`` seconds. ``timeout`` bounds the
        wait, which then ends with :class:`Busy`.

        >>> with hawser.lock("report"):
        ...     print("nobody else writes the report")
        nobody else writes the report
        """
        return held(Hold(self, "locks", name, ttl, {"capacity": capacity}), timeout)


def client_of(given: Hawser | None) -> Hawser:
    """Return the client that an adapter of a framework was given, or a new one for $HAWSER_URL."""
    if given is None:
        return Hawser()
    if not isinstance(given, Hawser):
        raise TypeError(f"this takes a Hawser(...), in async programs too, not {given!r}")
    return given

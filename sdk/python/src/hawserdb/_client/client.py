# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The synchronous client of a Hawser cluster."""

from __future__ import annotations

import datetime
import json
import os
import secrets
import socket
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Self, TypeVar, overload

from .._agents.prepare import TxnRequest
from .._agents.question import Questions
from .._agents.registry import Registration, Service
from .._agents.run import Runner, Turn, is_transient
from .._agents.serve import ServeTurn
from .._agents.step_call import StepCall
from .._agents.transact import TIMEOUT, Committed, TxnInfo, show_transaction, transact
from .._agents.worker import GRACE, STEP_LIMIT, Worker
from .._base.errors import Invalid
from .._base.setting import parse_addresses
from .._base.tags import Tagging, tag_filter
from .._base.version import AgentInfo, Version
from .._codec import state as _state
from .._leases.hold import TTL, Hold, Keeper, held
from .._store.agent import Agent, Client
from .._store.message import Message, Sender
from .._store.several import Saving, save_all
from .._store.step import current_scope
from .._store.streams import MAX_STREAM_DAYS, ttl_millis
from .._store.transaction import Transaction
from .._store.watch import Watch
from .._tasks.calls import CallPolicy
from .._tasks.waits import block, can_suspend
from .._transport.credentials import Credentials, environment
from .._transport.exchange import Answer
from .._transport.folder import Folder, is_folder
from .._transport.http import DEFAULT_URL, Transport
from .._transport.pin import parse_cluster
from .._workers.health import Checks, HealthMonitor

S = TypeVar("S")
ASKER_TTL = 30.0  # seconds for which a program may be paused without losing its answer
CONCURRENCY = 8  # the default of serve


class Hawser:
    """A client of a Hawser cluster.

    All threads of a process can share it, and it keeps working after a fork. Token and certificate
    files are read again when they change. Credentials that you omit come from ``$HAWSER_TOKEN``,
    ``$HAWSER_TOKEN_FILE``, ``$HAWSER_TLS_CA`` and so on, or from a context.

    Args:
        url: The addresses of nodes, separated by commas, or ``file:PATH`` to run a node on a local
            folder. A folder ignores all credentials. The default is ``$HAWSER_URL``, or the node on
            this machine.
        namespace: The namespace of all calls.
        token: The token that authenticates the caller.
        timeout: The seconds for one call, including its retries. Time spent sending or receiving a
            state does not count.
        token_file: A file that contains the token.
        tls_ca: A file with the certificates to trust for https.
        tls_client_cert: A file with a client certificate that authenticates the caller.
        tls_client_key: A file with the key of that certificate.
        context: The name of a context of the command ``hawser context``.
        stream_ttl: The seconds for which the output streams that this client writes keep each
            event, at most 30 days. The default is 24 hours.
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
        stream_ttl: float | None = None,
    ) -> None:
        self._stream_ttl_ms = (
            0 if stream_ttl is None else ttl_millis(stream_ttl, "stream_ttl", MAX_STREAM_DAYS)
        )
        setting = environment(context, has_url=bool(url))
        self.namespace = namespace or setting("HAWSER_NAMESPACE") or "default"
        cluster = None if url else setting("HAWSER_CLUSTER")  # an explicit URL may name any cluster
        url = url or setting("HAWSER_URL") or DEFAULT_URL
        if is_folder(url):
            self._transport = Transport(
                "", timeout=timeout, credentials=Credentials(), folder=Folder(url)
            )
        else:
            if not token and not token_file:
                token, token_file = setting("HAWSER_TOKEN"), setting("HAWSER_TOKEN_FILE")
            credentials = Credentials(
                token,
                token_file,
                tls_ca or setting("HAWSER_TLS_CA"),
                tls_client_cert or setting("HAWSER_TLS_CLIENT_CERT"),
                tls_client_key or setting("HAWSER_TLS_CLIENT_KEY"),
            )
            self._transport = Transport(
                parse_addresses(url),
                timeout=timeout,
                credentials=credentials,
                cluster=parse_cluster(cluster),
            )
        self._clock = self._transport.clock
        self._keeper = Keeper(self._transport)
        self._sender = Sender(self)
        self._pid, self._instance = 0, ""
        # "hawser agent run" claims an agent for its command, and passes the name and fence in the
        # environment.
        self._given = {os.environ.get("HAWSER_AGENT"): os.environ.get("HAWSER_FENCE")}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """End the sender session, the watches and stream readers, and close the connections.

        The client also stops keeping a folder's node running. A call in progress continues, and
        closes its connection when it ends. The client can be used again.

        If the client has sent messages, ``close`` waits up to two seconds for the cluster.
        """
        try:
            self._sender.close()
        finally:
            self._transport.close()

    @property
    def instance(self) -> str:
        """The name that identifies this process to others, for example in lists of owners."""
        given = os.environ.get("HAWSER_INSTANCE")
        if given:
            return given
        if self._pid != os.getpid():
            self._pid, self._instance = (
                os.getpid(),
                f"{socket.gethostname()}-{os.getpid()}-{secrets.token_hex(4)}",
            )
        return self._instance

    def call(
        self, /, method: str, path: str, *, query: Mapping[str, Any] | None = None, **kwargs: Any
    ) -> Answer:
        """Call a route of the HTTP API within the namespace.

        Use it for routes that have no method in this package.

        Args:
            method: The HTTP method.
            path: The route, such as ``agents/writer``.
            query: The query parameters.
            **kwargs: Further options of the request, such as ``headers`` and ``body``.

        Returns:
            The node's response.

        Raises:
            HawserError: The node returned an error, or no node responded in time.
        """
        return self._transport.call(
            method, path, query={"namespace": self.namespace, **(query or {})}, **kwargs
        )

    async def _request(
        self, /, method: str, path: str, *, query: Mapping[str, Any] | None = None, **kwargs: Any
    ) -> Answer:
        """Do what :meth:`call` does, for a request that the node may hold for long.

        See the module _tasks.waits.
        """
        if not await can_suspend():
            return self.call(method, path, query=query, **kwargs)
        return await self._transport.request(
            method, path, query={"namespace": self.namespace, **(query or {})}, **kwargs
        )

    def _pages(
        self, path: str, key: str, query: Mapping[str, Any], limit: int | None
    ) -> Iterator[Any]:
        """Yield the items of a list in the HTTP API."""
        page, remaining = "", limit
        while remaining is None or remaining > 0:
            # A caller that reads past the first page usually wants everything.
            usual = 1000 if page else 100
            size = usual if remaining is None else min(remaining, 1000)
            answer = self.call("GET", path, query={**query, "limit": size, "page": page}).json()
            items = answer[key][:remaining]
            yield from items
            if remaining is not None:
                remaining -= len(items)
            page = answer["next"]
            if not page:
                return

    def agent(self, name: str) -> Agent:
        """Return a new handle for an agent, without contacting the cluster.

        Args:
            name: The name of the agent, which need not exist.

        Returns:
            A handle that has loaded nothing yet.

        Raises:
            TypeError: ``name`` is not a string.
        """
        return Agent(self, name)

    def agents(
        self, prefix: str = "", *, limit: int | None = None, tags: Iterable[str] | None = None
    ) -> Iterator[AgentInfo]:
        """List the agents below a prefix.

        Args:
            prefix: The first segments of their names; by default all agents are listed.
            limit: The maximum number of agents.
            tags: One to four tags that the agents must all have. Put the rarest tag first.

        Yields:
            Information about each agent, sorted by name. With ``tags``, the highest order is first:
            by default the newest agent.

        Raises:
            Invalid: ``tags`` is empty or exceeds a limit.
        """
        return map(
            AgentInfo.of,
            self._pages("agents", "agents", {"prefix": prefix, **tag_filter(tags)}, limit),
        )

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
        expire_finished_after: datetime.timedelta | None = None,
        dry_run: bool = False,
    ) -> int:
        """Set which versions of the agents below a prefix are kept.

        The rules are those of ``hawser retention set``. A version stays if any rule keeps it.

        Args:
            prefix: The first segments of the agents' names.
            keep_last: The number of newest versions to keep.
            keep_within: Keep the versions of this period.
            keep_hourly: The number of hours for which to keep one version each.
            keep_daily: The number of days for which to keep one version each.
            keep_weekly: The number of weeks for which to keep one version each.
            keep_all: Keep every version. It excludes the other ``keep_`` arguments.
            expire_after: Delete agents that nobody has changed for this time.
            expire_finished_after: Delete only finished agents after this time, such as runs that
                are done or cancelled.
            dry_run: Only count the versions, and change nothing.

        Returns:
            The number of versions that the rules remove.

        Raises:
            Invalid: Both or neither of ``keep_all`` and a rule are given, or a period is not a
                ``timedelta``.
        """
        counts = {
            "keep_last": keep_last,
            "keep_hourly": keep_hourly,
            "keep_daily": keep_daily,
            "keep_weekly": keep_weekly,
        }
        if keep_all == any([*counts.values(), keep_within]):
            raise Invalid("pass either rules, such as keep_last=100, or keep_all=True")
        times = {
            "keep_within": keep_within,
            "expire_after": expire_after,
            "expire_finished_after": expire_finished_after,
        }
        for name, time in times.items():
            if not (time is None or isinstance(time, datetime.timedelta)):
                raise Invalid(f"{name} must be a datetime.timedelta, not {time!r}")
        body = json.dumps(
            {
                **counts,
                **{name: f"{time.total_seconds():f}s" for name, time in times.items() if time},
            }
        ).encode()
        query = {"prefix": prefix, "dry_run": json.dumps(dry_run)}
        return int(self.call("PUT", "retention", query=query, body=body).json()["versions"])

    def remove_retention(self, prefix: str = "") -> None:
        """Remove a prefix's retention rules, so that those of the next shorter prefix apply.

        Args:
            prefix: The prefix that was given to :meth:`Hawser.set_retention`.

        Raises:
            OutcomeUnknown: No response arrived, and the call may still be executed.
        """
        self.call("DELETE", "retention", query={"prefix": prefix}, write=True)

    def save_all(
        self,
        states: Mapping[Agent, Any],
        *,
        tags: Mapping[Agent, Iterable[str]] | None = None,
        order: Mapping[Agent, int] | None = None,
    ) -> list[Version]:
        """Save several agents atomically, each on top of the version that its handle has loaded.

        >>> alice, bob = hawser.agent("alice"), hawser.agent("bob")
        >>> versions = hawser.save_all({alice: {"balance": 100}, bob: {"balance": 0}})
        >>> [version.number for version in versions]
        [1, 1]

        Args:
            states: The new state for each handle. All differences together are limited to 192 KiB.
            tags: New tags for some of the handles, as for :meth:`Agent.save`.
            order: The order for some of the handles in ``tags``.

        Returns:
            The new versions.

        Raises:
            Conflict: Another writer has saved one of the agents since it was loaded. Nothing is
                saved.
            TooLarge: The differences exceed the limit.
        """
        tags, order = {} if tags is None else tags, {} if order is None else order
        are_by_handle = all(
            isinstance(given, Mapping) and given.keys() <= states.keys() for given in (tags, order)
        )
        if not are_by_handle:
            raise TypeError(
                "tags and order must be dicts whose keys are handles in states, "
                "such as tags={agent: ['user=anna']}"
            )
        taggings = {agent: Tagging.of(tags.get(agent), order.get(agent)) for agent in states}
        for agent in states:
            agent._check_position()
        savings = [
            Saving(
                agent,
                *_state.encode_state(state),
                labels=agent._kept_wake(),
                schema=agent._known.schema,
                tagging=taggings[agent],
            )
            for agent, state in states.items()
        ]
        return save_all(self, savings)

    @contextmanager
    def transaction(self) -> Iterator[Transaction]:
        """Change several agents atomically in a ``with`` block.

        If the block raises an exception, nothing is changed. Each agent keeps its schema, labels
        and wake time. An agent that the block only reads gets a version with the same bytes.
        A missing agent reads as None, and is created only by an assignment, even of None.

        >>> with hawser.transaction() as t:
        ...     t["alice"], t["bob"] = {"balance": 100}, {"balance": 0}
        >>> with hawser.transaction() as t:
        ...     t["alice"]["balance"] -= 30
        ...     t["bob"]["balance"] += 30
        >>> hawser.agent("bob").load()
        {'balance': 30}

        Yields:
            The states of the agents, by name. They are saved at the end of the block.

        Raises:
            Conflict: Another writer has saved or created one of the agents in the meantime.
                Nothing is changed.
        """
        transaction = Transaction(self)
        yield transaction
        transaction._commit()

    def watch(
        self, prefix: str = "", *, kinds: Sequence[str] = (), after: str | None = None
    ) -> Watch:
        """Watch the events of agents and locks below a prefix.

        >>> with hawser.watch("crew", kinds=["VERSION_SAVED"]) as events:
        ...     version = hawser.agent("crew/new").save({"step": 1})
        ...     next(events).name
        'crew/new'

        Args:
            prefix: The first segments of their names.
            kinds: The kinds of events to report, such as ``"VERSION_SAVED"``; by default all.
            after: The cursor after which to continue. By default the watch starts now.

        Returns:
            An iterator of events. Close it, or use it in a ``with`` block.
        """
        watch = Watch(self, prefix, list(kinds), after)
        block(watch._connect())
        return watch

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
        stored_votes: bool = False,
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
            step_limit: The seconds that a step may show no progress before another process takes
                over. Saves, messages, the start and end of an effect, and ``turn.progress()`` are
                progress. By default the limit adapts to the agent: it is at least 20 s, and at
                least 10 minutes during an effect.
            transient: Reports whether a step that raised an error is retried. The pause lasts at
                most 3 s, or as long as the service requests with ``Retry-After``.
            schema: The name of the state's format, which is stored with each version.
            migrations: A function for each older schema, which converts a state to ``schema``.
            check: Gets a restored state, and raises or returns False if the steps cannot use it.
                The agent then rolls back to the newest version that ``check`` accepts.
            prepare: Votes in transactions (:meth:`Hawser.transact`), between steps and while a step
                waits. It changes a copy of the state or returns the next state, or raises
                :class:`VoteNo`. It may be called more than once for a transaction, also with a
                state that never commits, and must change nothing else.
            stored_votes: Store each vote in the cluster, which is slower. ``prepare`` then gets
                no result of an undecided transaction, and a yes outlasts this process. Set it if
                ``prepare`` calls a service.
            checks: Health checks of this process, by name; see :class:`Check`.
            failover: Whether a healthy standby takes over if a check fails or a step hangs.
            wait_for_resolution: Whether to wait when a step raises :class:`EffectUnknown`, and to
                repeat the step after the effect is resolved. By default the owner raises that
                error, and then each standby.

        Returns:
            The state that the last step saved.

        Raises:
            Corrupt: The agent has no version that can be used.
            Exception: Any error of a step that is not transient.
        """
        health = HealthMonitor(self.agent(name), checks, failover, step_limit)
        options: dict[str, Any] = {
            "check": check,
            "prepare": prepare,
            "stored_votes": stored_votes,
            "health": health,
            "wait_for_resolution": wait_for_resolution,
        }
        runner = Runner(
            self,
            name,
            step,
            start,
            ttl,
            once,
            step_limit,
            transient,
            schema,
            migrations or {},
            **options,
        )
        return block(runner.run())

    def serve(
        self,
        prefix: str,
        step: Callable[[ServeTurn[S]], object],
        *,
        start: S,
        concurrency: int | None = None,
        ttl: float = TTL,
        step_limit: float | None = STEP_LIMIT,
        schema: str = "",
        migrations: Mapping[str, Callable[[Any], Any]] | None = None,
        check: Callable[[S], object] | None = None,
        prepare: Callable[[S, TxnRequest], S | None] | None = None,
        stored_votes: bool = False,
        stop: threading.Event | None = None,
        grace: float = GRACE,
    ) -> None:
        """Run a step whenever an agent below a prefix gets a message or reaches its wake time.

        Idle agents need no process.

        >>> import threading
        >>> stop = threading.Event()
        >>> def step(turn):
        ...     turn.state.append(turn.receive().json())
        ...     stop.set()
        >>> number = hawser.agent("chat/ada").send("hello", create=True)
        >>> hawser.serve("chat", step, start=[], stop=stop)
        >>> hawser.agent("chat/ada").load()
        ['hello']

        Call it in any number of processes. Each agent runs one step at a time, which is saved as in
        :meth:`Hawser.run`. A step that raises is logged, and retried after a delay that grows to a
        minute.

        The call keeps up to 64 MiB of its agents' last states, and about as much of their decoded
        objects. Each step still gets the state as a load would return it.

        Args:
            prefix: The first segments of the agents' names.
            step: The function that does one step. It gets a :class:`ServeTurn`, and is called on
                several threads.
            start: The state of an agent that a message has created.
            concurrency: The number of agents that this call runs at a time. The default is 8, or
                100 for async steps.
            ttl: The seconds after the death of this process until another process repeats its
                steps.
            step_limit: The seconds that a step may show no progress before it loses the agent and
                is repeated. None sets no limit.
            schema: The name of the state's format, which is stored with each version.
            migrations: A function for each older schema, which converts a state to ``schema``.
            check: Validates a restored state, as in :meth:`Hawser.run`.
            prepare: Votes in transactions, as in :meth:`Hawser.run`. Idle agents vote too. Their
                votes cause no step, and ignore the agents' limits.
            stored_votes: Store each vote in the cluster, as in :meth:`Hawser.run`. Each vote of an
                idle agent then needs a claim.
            stop: Set this event to stop. ``KeyboardInterrupt`` stops in the same way, and is then
                raised.
            grace: The seconds that running steps get to finish after a stop.

        Raises:
            Invalid: An argument is out of range, or ``start`` cannot be stored.
            HawserError: The cluster permanently refuses to hand out the agents, for example without
                a permission.
        """
        options: dict[str, Any] = {
            "start": start,
            "limit": step_limit,
            "schema": schema,
            "migrations": migrations or {},
        }
        worker = Worker(
            self,
            prefix,
            step,
            CONCURRENCY if concurrency is None else concurrency,
            ttl,
            grace,
            check=check,
            prepare=prepare,
            stored_votes=stored_votes,
            **options,
        )
        worker.run((stop or threading.Event()).is_set)

    @overload
    def transact(
        self,
        payloads: Mapping[str, Any],
        *,
        timeout: float = TIMEOUT,
        id: str,
    ) -> Committed: ...
    @overload
    def transact(
        self,
        payloads: Mapping[str, Any],
        *,
        timeout: float = TIMEOUT,
        id: str | None = None,
    ) -> dict[str, int]: ...
    def transact(
        self,
        payloads: Mapping[str, Any],
        *,
        timeout: float = TIMEOUT,
        id: str | None = None,  # noqa: A002
    ) -> dict[str, int]:
        """Ask the owners of agents to change them atomically.

        Each owner, in any language, gets its payload in ``prepare`` of :meth:`Hawser.run` and
        votes. In a step whose own agent takes part, use :meth:`Turn.transact` instead.

        Inside a step, an effect of a step, or a durable step, a call without an ``id`` commits
        once, however often that step is repeated.

        Args:
            payloads: The payload for each agent, by name.
            timeout: The seconds to wait for the votes.
            id: Makes the transaction commit at most once. A repeat returns the first commit, and
                an abort may be tried again. The guarantee lasts as long as the transaction log
                (seven days by default), and ends at a restore from a backup.

        Returns:
            The number of each agent's new version, by name. In a step or with an ``id``, the dict
            is a :class:`Committed`, which has the attribute ``repeated``.

        Raises:
            Aborted: An owner voted no, or did not vote in time. Nothing is changed.
            OutcomeUnknown: The transaction may have committed. In a step or with an ``id``, repeat
                the call.
            Undone: A rollback has undone the commit of this ``id``.
            HawserError: With the code ``"request_mismatch"``, if the ``id`` belongs to other agents
                or payloads.
            NotFound: One of the agents does not exist.
            Invalid: ``timeout`` is out of range, or ``id`` is not valid.
        """
        with StepCall(current_scope()) as call, call.calling():
            return block(transact(self, payloads, timeout, id, call))

    def show_transaction(self, id: str) -> TxnInfo:  # noqa: A002
        """Look up a transaction of :meth:`Hawser.transact`.

        Args:
            id: The id of the transaction.

        Returns:
            The transaction's state and votes.

        Raises:
            NotFound: The transaction never began, or is older than the transaction log.
        """
        return show_transaction(self, id)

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
        """Register this process as an instance of a service during a ``with`` block.

        The instance is named by :meth:`Hawser.instance`, and registers again automatically after an
        outage. ``load`` and ``check`` are called once per second on a background thread.

        >>> with hawser.register("search", "10.0.0.7:8080"):
        ...     hawser.service("search").call(lambda instance: "asked " + instance.address)
        'asked 10.0.0.7:8080'

        Args:
            service: The name of the service.
            address: The address at which callers reach this instance.
            labels: Labels that callers can read.
            load: Returns how busy the instance is.
            check: A health check. While it raises or returns False, callers use other instances.
            ttl: The seconds after the death of this process until the registration expires.

        Raises:
            TypeError: ``address`` or a label is not a string, or ``check`` is a coroutine function.
            Invalid: The address is empty, or the address or the labels are too long.
        """
        registration = Registration(self, service, address, labels or {}, load, check, ttl)
        try:
            registration.start()
            yield
        finally:
            registration.stop()

    def service(self, name: str, **policy: Any) -> Service:
        """Return a client that calls the instances of a service.

        Args:
            name: The name of the service.
            **policy: The options of :class:`CallPolicy`.

        Returns:
            The client. Create it once and reuse it.

        Raises:
            Invalid: An option is out of range.
        """
        return Service(self, name, CallPolicy(name, **policy))

    def _name_of(self, agent: str) -> str:
        """Return the name of an agent.

        `hawser agent run` puts the namespace before the name in $HAWSER_AGENT.
        """
        return agent.removeprefix(self.namespace + "/") if self._given.get(agent) else agent

    def _asker(self) -> Agent:
        """Return a temporary agent whose inbox receives the answer to a program's question."""
        return self.agent(f"questions/{secrets.token_hex(16)}")

    def ask(self, agent: str, question: Any, *, timeout: float | None = None) -> Message | None:
        """Send a question to an agent from an ordinary program, and wait for the answer.

        The answer is lost if this process dies. In a step, use :meth:`Turn.ask`, which finds the
        answer again.

        Args:
            agent: The name of the agent to ask.
            question: The payload of the question.
            timeout: The seconds to wait; by default there is no limit.

        Returns:
            The answer, or None after the timeout.
        """
        with self._asker().claim(ttl=ASKER_TTL) as own:
            questions = Questions(own)
            try:
                return block(questions.ask(agent, question, timeout))
            finally:
                questions.close()

    def lock(
        self, name: str, *, ttl: float = TTL, timeout: float | None = None, capacity: int = 1
    ) -> AbstractContextManager[Hold]:
        """Hold a lock during a ``with`` block.

        >>> with hawser.lock("report"):
        ...     print("nobody else writes the report")
        nobody else writes the report

        Args:
            name: The name of the lock.
            ttl: The seconds after the death of this process until the next process gets the lock.
            timeout: The seconds to wait for the lock; by default there is no limit.
            capacity: The number of processes that may hold the lock at a time.

        Returns:
            A context manager that yields the :class:`Hold`.

        Raises:
            Busy: The lock did not become free within ``timeout``.
            Invalid: ``ttl`` is out of range.
        """
        return held(Hold(self, "locks", name, ttl, {"capacity": capacity}), timeout)


def client_of(given: Client | None) -> Hawser:
    """Return the client that was passed to a framework adapter, or a new client for $HAWSER_URL."""
    if given is None:
        return Hawser()
    if not isinstance(given, Hawser):
        raise TypeError(f"expected a Hawser client, also in async programs, but got {given!r}")
    return given

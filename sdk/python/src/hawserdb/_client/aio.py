# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The asyncio API.

It shares all logic with the synchronous client, and runs that logic in the module _tasks.scheduler.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import inspect
from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Coroutine,
    Iterable,
    Iterator,
    Mapping,
    Sequence,
)
from typing import (
    Any,
    Concatenate,
    Generic,
    ParamSpec,
    Self,
    TypeVar,
    cast,
    overload,
)

from .._agents.prepare import TxnRequest
from .._agents.question import Questions
from .._agents.registry import AsyncService, Registration
from .._agents.run import Runner, Turn, is_transient, require_functions
from .._agents.serve import ServeTurn
from .._agents.step_call import StepCall
from .._agents.transact import TIMEOUT, Committed, TxnInfo, transact
from .._agents.worker import GRACE, STEP_LIMIT, Worker
from .._base.errors import OwnershipLost
from .._base.version import Version
from .._leases.hold import TTL, Hold
from .._store.agent import Agent, Owned
from .._store.effect import Policy, Scalar, bind
from .._store.message import Message
from .._store.receipt import GRACE_PERIOD
from .._store.step import current_scope
from .._store.stream_sender import sender_of
from .._store.stream_writer import Encoded, StreamWriter
from .._store.streams import StreamEvent, StreamReader
from .._store.transaction import Transaction
from .._store.watch import Event, Watch
from .._tasks import on_loop as _on_loop
from .._tasks.calls import in_thread
from .._tasks.scheduler import MAX_WORKERS as MAX_WORKERS
from .._tasks.scheduler import Task, blocking, scheduler
from .._tasks.waits import Pending, block, resolve
from .._transport.connection import Connection
from .._transport.interrupt import Interrupt
from .._workers.health import Checks, HealthMonitor
from .aio_effect import LoopCall
from .client import ASKER_TTL, Hawser

P = ParamSpec("P")
T = TypeVar("T")
S = TypeVar("S")

CONCURRENCY = 100  # the default of serve


async def _call(function: Callable[..., T], *args: Any, always: bool = False) -> T:
    """Await a short call, which waits only for a node's response.

    Unless ``always``, a cancellation drops a queued call.
    """
    loop, context = asyncio.get_running_loop(), contextvars.copy_context()
    done: asyncio.Future[None] = loop.create_future()
    results: list[T] = []
    errors: list[BaseException] = []

    def finish() -> None:
        if not done.cancelled():
            done.set_result(None)

    def run() -> None:
        if done.cancelled() and not always:
            return
        try:
            results.append(context.run(function, *args))
        except BaseException as error:
            errors.append(error)
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(finish)

    scheduler().calls.submit(run)
    await done
    if errors:
        raise errors.pop()
    return results.pop()


async def _finish(
    outcome: concurrent.futures.Future[T], stop: Callable[[], object] | None, *, leave: bool = False
) -> T:
    """Await work of another thread.

    A cancellation calls ``stop``, and waits until the work has ended unless ``leave``.
    """
    try:
        # A cancellation ends only the wrapper, because ``outcome`` is running. A wrapper that
        # outlived this call could get the work's error just before the loop stops, and asyncio
        # would log that error as never retrieved.
        return await asyncio.wrap_future(outcome)
    except asyncio.CancelledError:
        if stop:
            await _call(stop, always=True)
        if not leave:
            ended: concurrent.futures.Future[object] = concurrent.futures.Future()
            ended.set_running_or_notify_cancel()
            outcome.add_done_callback(ended.set_result)
            await asyncio.wrap_future(ended)
        raise


async def _wait(function: Callable[[], T], stop: Callable[[], object], *, leave: bool = False) -> T:
    """Await a call that may block for long, on a dedicated thread.

    See :func:`_finish` for ``stop`` and ``leave``.
    """
    return cast("T", await _finish(in_thread(function), stop, leave=leave))


async def _run(
    coroutine: Coroutine[Any, Any, T],
    stop: Callable[[], object] | None = None,
    *,
    leave: bool = False,
) -> T:
    """Await a coroutine of the package as a task of the scheduler.

    See :func:`_finish` for ``stop`` and ``leave``.
    """
    return await _finish(Task(coroutine).outcome, stop, leave=leave)


async def _poll(coroutine: Coroutine[Any, Any, T], *, leave: bool = True) -> T:
    """Do what :func:`_run` does for a coroutine that a cancellation may interrupt at any wait."""
    task = Task(coroutine)
    return await _finish(task.outcome, task.cancel, leave=leave)


async def _transact(
    db: Connection,
    payloads: Mapping[str, Any],
    timeout: float,
    once_id: str | None,
    call: StepCall,
    interrupt: Interrupt | None = None,
) -> dict[str, int]:
    """Await a transaction.

    A call that is cancelled while it waits for its id, or for its step's save, begins nothing.
    """
    work = transact(db, payloads, timeout, once_id, call, interrupt)
    return await (_poll(work) if once_id or call.has_scope else _run(work, leave=True))


async def _throttle(writer: StreamWriter) -> None:
    """Wait until a stream's writer accepts more values."""
    if writer.is_full:
        await _poll(writer.await_capacity())


class _LoopBridge:
    """Calls user functions from this package's threads.

    Their coroutines run on the user's event loop.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop | None = None) -> None:
        self.loop = loop or asyncio.get_running_loop()
        self._running: concurrent.futures.Future[Any] | None = None
        self._closed = False

    def call(self, function: Callable[..., Any], *args: Any) -> Any:
        """Call a function, and block until its coroutine has ended."""
        with blocking():
            return block(resolve(self.start(function, *args)))

    def start(self, function: Callable[..., Any], *args: Any) -> Any:
        """Call a function, and return its result, or :class:`Pending` for a coroutine."""
        if self._closed:
            raise concurrent.futures.CancelledError
        with contextlib.nullcontext() if inspect.iscoroutinefunction(function) else blocking():
            result = function(*args)
        if not inspect.iscoroutine(result):
            return result
        running = self._running = asyncio.run_coroutine_threadsafe(result, self.loop)
        if self._closed:
            running.cancel()
        return Pending(running)

    def start_step(self, step: Callable[..., Any], turn: AsyncTurn[Any]) -> Any:
        """Call a step like :meth:`start`, and cancel its coroutine when its claim is lost."""
        # The future keeps a loss that happens before the coroutine is scheduled.
        claim: concurrent.futures.Future[None] = concurrent.futures.Future()
        turn.agent.hold.on_lost = claim.cancel
        turn.check()
        started = self.start(step, turn)
        if isinstance(started, Pending):
            claim.add_done_callback(lambda _: started.future.cancel())
        return started

    def close(self) -> None:
        """Cancel the running coroutine, and refuse further calls."""
        self._closed = True
        if self._running:
            self._running.cancel()


def _awaited(
    method: Callable[Concatenate[Any, P], T],
) -> Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]:
    """Return the async version of a method."""

    @functools.wraps(method)
    async def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await _call(functools.partial(method, self.sync, *args, **kwargs))

    return call


def _iterated(
    method: Callable[Concatenate[Any, P], Iterator[T]],
) -> Callable[Concatenate[Any, P], AsyncIterator[T]]:
    """Return the async version of a method that returns an iterator."""
    end = object()

    @functools.wraps(method)
    async def each(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> AsyncIterator[T]:
        items = method(self.sync, *args, **kwargs)
        while (item := await _call(next, items, end)) is not end:
            yield cast("T", item)

    return each


@contextlib.asynccontextmanager
async def _held(hold: Hold, timeout: float | None) -> AsyncIterator[None]:
    """Hold a claim or lock during a block. If it is lost, cancel the task that runs the block."""
    loop, task = asyncio.get_running_loop(), asyncio.current_task()
    assert task is not None  # noqa: S101
    is_inside = is_lost = False

    def cancel() -> None:
        nonlocal is_lost
        if is_inside:
            is_lost = True
            task.cancel()

    try:
        try:
            await _poll(hold._await_ownership(timeout), leave=False)
            hold.on_lost = lambda: loop.call_soon_threadsafe(cancel)
            is_inside = True
            hold.check()  # the loop may have been blocked since the grant
            yield
        finally:
            is_inside = False
            await _call(hold.release, always=True)
    except asyncio.CancelledError:
        if not is_lost:
            raise
        task.uncancel()
        hold.check()


class AsyncAgent:
    """An :class:`Agent` whose methods are awaited."""

    def __init__(self, sync: Agent) -> None:
        self.sync = sync
        self.name = sync.name

    @property
    def head(self) -> int:
        """The version that this handle last loaded or saved, or 0 for none.

        The next save builds on it.
        """
        return self.sync.head

    save = _awaited(Agent.save)
    load = _awaited(Agent.load)
    show = _awaited(Agent.show)
    versions = _iterated(Agent.versions)
    delete = _awaited(Agent.delete)
    erase = _awaited(Agent.erase)
    undelete = _awaited(Agent.undelete)
    unclaim = _awaited(Agent.unclaim)
    resolve_effect = _awaited(Agent.resolve_effect)
    rollback = _awaited(Agent.rollback)
    pin = _awaited(Agent.pin)
    remove = _awaited(Agent.remove)
    diff = _awaited(Agent.diff)
    send = _awaited(Agent.send)
    observe = _awaited(Agent.observe)
    sign_stream = _awaited(Agent.sign_stream)

    def follow_stream(self, *, after: str | None = None) -> AsyncStreamReader:
        """Read the agent's output stream, with ``async for``.

        See :meth:`Agent.follow_stream` for parameters and errors.
        """
        return AsyncStreamReader(self.sync.follow_stream(after=after))

    async def fork(self, name: str, *, version: int | None = None) -> AsyncAgent:
        """Create a new agent from a version of this agent.

        See :meth:`Agent.fork` for parameters, result and errors.
        """
        return AsyncAgent(await _call(functools.partial(self.sync.fork, name, version=version)))

    async def receive(self, *, timeout: float | None = None) -> Message | None:
        """Wait for the agent's next message.

        See :meth:`Agent.receive` for parameters and result.
        """
        message = await _poll(self.sync._next_message(timeout))
        if message:
            self.sync._taken = message.number
        return message

    @overload
    async def effect(
        self,
        id: str,
        call: Callable[..., object],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: type[T],
        **kwargs: Any,
    ) -> T: ...
    @overload
    async def effect(
        self,
        id: str,
        call: Callable[..., Awaitable[Scalar]],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: None = None,
        **kwargs: Any,
    ) -> Scalar: ...
    @overload
    async def effect(
        self,
        id: str,
        call: Callable[..., Scalar],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: None = None,
        **kwargs: Any,
    ) -> Scalar: ...
    @overload
    async def effect(
        self,
        id: str,
        call: Callable[..., object],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: object = None,
        **kwargs: Any,
    ) -> Any: ...
    async def effect(
        self,
        id: str,  # noqa: A002
        call: Callable[..., Any],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: Any = None,
        **kwargs: Any,
    ) -> Any:
        """Make a call that must not happen twice.

        See :meth:`Agent.effect`; ``call`` may be a coroutine function. When the claim is lost, a
        running call gets 30 seconds to end before it is cancelled, so that its result can be
        recorded.
        """
        on_loop = LoopCall(bind(id, call, args, kwargs, key_as))

        def stop() -> None:
            try:
                self.sync._fence()
            except OwnershipLost:
                on_loop.cancel(GRACE_PERIOD)
            else:
                on_loop.cancel(0)

        return await _run(self.sync._effect(id, on_loop, args, on_unknown, key_as, as_), stop)

    @contextlib.asynccontextmanager
    async def claim(
        self, *, ttl: float = TTL, timeout: float | None = None, priority: int = 0
    ) -> AsyncIterator[AsyncOwned]:
        """Own the agent during an ``async with`` block. See :meth:`Agent.claim`.

        When the ownership is lost, the block is cancelled and raises :class:`OwnershipLost`.
        """
        hold = Hold(self.sync._db, "claims", self.name, ttl, {"priority": priority})
        async with _held(hold, timeout):
            yield AsyncOwned(Owned(self.sync._db, hold, self.sync._known))


class AsyncOwned(AsyncAgent):
    """An :class:`Owned` whose methods are awaited, from :meth:`AsyncAgent.claim`."""

    sync: Owned

    @property
    def hold(self) -> Hold:
        """The claim on the agent."""
        return self.sync.hold

    def check(self) -> None:
        """Check that this process still owns the agent. See :meth:`Owned.check` for errors."""
        self.sync.check()


class AsyncTurn(Generic[S]):
    """The argument of a step of :meth:`AsyncHawser.run`; see :class:`Turn`.

    It is valid until the step returns.
    """

    def __init__(self, turn: Turn[S]) -> None:
        self.sync = turn
        self.agent = AsyncOwned(turn.agent)
        self.send = turn.send
        self.send_question = turn.send_question
        self.withdraw_question = turn.withdraw_question
        self.answer = turn.answer
        self.now = turn.now
        self.progress = turn.progress

    @property
    def state(self) -> S:
        """The agent's state, for the step to change."""
        return self.sync.state

    @state.setter
    def state(self, state: S) -> None:
        self.sync.state = state

    @contextlib.asynccontextmanager
    async def _allow_transactions(self, *, is_receive: bool = False) -> AsyncIterator[None]:
        """Allow transactions during a block."""
        state = self.sync._state
        state.begin_wait(is_receive=is_receive)
        try:
            yield
        finally:
            state.end_wait()
            await self._resume()

    async def _resume(self) -> None:
        """Apply the commits on the event loop, where no other task of the step is running."""
        state = self.sync._state
        if state.voter:
            with self.sync._waiting("a transaction"):
                while not state.try_to_resume():
                    await _run(state.close())

    async def wait(
        self, call: Awaitable[Any] | Callable[..., Awaitable[Any]] | None = None, *args: Any
    ) -> Any:
        """Let transactions change the state while a call or a coroutine is awaited.

        See :meth:`Turn.wait`.
        """
        if call is not None:
            async with self._allow_transactions():
                return await (call(*args) if callable(call) else call)
        voter, head = self.sync._voting(), self.agent.head
        if self.sync._step.take_wakeup():
            return None
        async with self._allow_transactions():
            with self.sync._awaiting_commit():
                return await _poll(voter.await_change(head))

    async def transact(
        self,
        payloads: Mapping[str, Any],
        *,
        timeout: float = TIMEOUT,
        id: str | None = None,  # noqa: A002
    ) -> Committed:
        """Start a transaction in which this agent may take part. See :meth:`Turn.transact`."""
        db = self.sync.agent._db
        with StepCall(self.sync._caller_scope()) as call:
            async with self._allow_transactions():
                with self.sync._transacting() as interrupt:
                    result = await _transact(db, payloads, timeout, id, call, interrupt)
        return cast("Committed", result)

    @overload
    async def effect(
        self,
        id: str,
        call: Callable[..., object],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: type[T],
        **kwargs: Any,
    ) -> T: ...
    @overload
    async def effect(
        self,
        id: str,
        call: Callable[..., Awaitable[Scalar]],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: None = None,
        **kwargs: Any,
    ) -> Scalar: ...
    @overload
    async def effect(
        self,
        id: str,
        call: Callable[..., Scalar],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: None = None,
        **kwargs: Any,
    ) -> Scalar: ...
    @overload
    async def effect(
        self,
        id: str,
        call: Callable[..., object],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: object = None,
        **kwargs: Any,
    ) -> Any: ...
    async def effect(
        self,
        id: str,  # noqa: A002
        call: Callable[..., Any],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: Any = None,
        **kwargs: Any,
    ) -> Any:
        """Make an external call once for all repetitions of the step. See :meth:`Turn.effect`."""
        with self.sync._effect():
            return await self.agent.effect(
                id, call, *args, on_unknown=on_unknown, key_as=key_as, as_=as_, **kwargs
            )

    def check(self) -> None:
        """Check that this process still owns the agent. See :meth:`Turn.check` for errors."""
        self.sync.check()

    async def receive(self, *, timeout: float | None = None) -> Message | None:
        """Wait for the agent's next message, which the save after this step consumes.

        See :meth:`Turn.receive`.
        """
        async with self._allow_transactions(is_receive=True):
            with self.sync._receiving():
                message = await _poll(self.sync._next_message(timeout))
        return self.sync._consume(message)

    async def ask(
        self, agent: str, question: Any, *, timeout: float | None = None
    ) -> Message | None:
        """Send a question to another agent, and wait for the answer.

        See :meth:`Turn.ask` for parameters, result and errors.
        """
        questions = self.sync._questions
        with self.sync._asking(), questions.asking(agent, question) as call:
            call.answer = await _poll(questions.answer_to(call, timeout))
        return call.answer

    async def stream(self, value: Any) -> None:
        """Append a value to the agent's output stream.

        See :meth:`Turn.stream` for parameters and errors.
        """
        await _throttle(self.sync._stream.add(value))

    async def _stream_batch(
        self, data: bytes, on_stored: Callable[[], object], *, is_urgent: bool
    ) -> None:
        """Stream JSON, and call ``on_stored`` once the cluster has confirmed it.

        The calls follow the order of the stream. They run on a thread of the package, and must not
        block. A reset can still follow.

        An urgent batch is sent without a pause, so the caller must observe ``_stream_pause``.
        """
        writer = self.sync._stream.add(Encoded(data), on_stored)
        if is_urgent:
            writer.hurry()
        await _throttle(writer)

    @property
    def _stream_pause(self) -> float:
        """The seconds that the cluster has last requested between two appends."""
        return sender_of(self.sync.agent._db).pause

    async def save(self) -> None:
        """Save the state in the middle of the step.

        See :meth:`Turn.save` for details and errors.
        """
        if self.sync._step.in_flight:
            await _poll(self.sync._await_transactions(), leave=False)
        with self.sync._state.saving():
            await self._resume()
            # A cancelled step must not run again while its save is in flight.
            await _run(self.sync._save_now())


class AsyncServeTurn(AsyncTurn[S]):
    """The argument of a step of :meth:`AsyncHawser.serve`; see :class:`ServeTurn`."""

    sync: ServeTurn[S]

    def __init__(self, turn: ServeTurn[S]) -> None:
        super().__init__(turn)
        self.woke = turn.woke
        """Whether the agent's wake time has come.

        The save after this step clears that wake time.
        """
        self.sleep_until = turn.sleep_until
        self.sleep_for = turn.sleep_for

    async def receive(self, *, timeout: float | None = None) -> Message | None:
        """Return the agent's next message, by default without waiting.

        See :meth:`ServeTurn.receive`.
        """
        if self.sync._receives_at_once():  # another thread would only add a delay
            return self.sync.receive(timeout=timeout)
        return await super().receive(timeout=timeout or 0)


class AsyncWatch:
    """A :class:`Watch` for ``async for``. It ends when the task that waits for it is cancelled."""

    def __init__(self, begin: Callable[[], Watch]) -> None:
        self._begin = begin
        self._watch: Watch | None = None

    async def __aenter__(self) -> Self:
        watch = self._begin()
        try:
            await _poll(watch._connect())
        except BaseException:
            watch.close()
            raise
        self._watch = watch
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """End the watch."""
        if self._watch:
            self._watch.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Event:
        if self._watch is None:
            await self.__aenter__()
        watch = cast("Watch", self._watch)
        try:
            event = (
                watch._events.popleft()
                if watch._events
                else await _poll(watch._next(), leave=False)
            )
        except asyncio.CancelledError:
            watch.close()
            raise
        if event is None:
            raise StopAsyncIteration
        return event


class AsyncStreamReader:
    """A :class:`StreamReader` for ``async for`` and ``async with``.

    After a cancelled wait, it continues without loss.
    """

    def __init__(self, sync: StreamReader) -> None:
        self.sync = sync

    async def __aenter__(self) -> Self:
        try:
            await _poll(self.sync._connect())
        except BaseException:
            self.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    @property
    def position(self) -> str:
        """The id of the last event that has arrived.

        With ``after="now"``, a block starts with the stream's last id.
        """
        return self.sync.position

    def close(self) -> None:
        """Stop reading."""
        self.sync.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> StreamEvent:
        reader = self.sync
        while not (reader._events or reader._closed):
            if not reader._stream:
                await _poll(reader._connect(), leave=False)
            elif _on_loop.IS_AVAILABLE:
                await _on_loop.run(reader._read())
            else:
                await _poll(reader._read(), leave=False)
        if not reader._events:
            raise StopAsyncIteration
        return reader._events.popleft()


class AsyncTransaction:
    """The states of agents, which are saved together at the end of the block."""

    def __init__(self, sync: Transaction) -> None:
        self.sync = sync

    async def load(self, name: str) -> Any:
        """Load the state of an agent; changes to it are saved.

        See :meth:`Transaction.load` for parameters and result.
        """
        return await _call(self.sync.__getitem__, name)

    async def save(self, name: str, state: Any) -> None:
        """Save a state at the end of the block. See :meth:`Transaction.save` for parameters."""
        await _call(self.sync.__setitem__, name, state)


class AsyncHawser:
    """A :class:`Hawser` whose methods are awaited. It takes the same arguments."""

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
        self.sync = Hawser(
            url,
            namespace=namespace,
            token=token,
            timeout=timeout,
            token_file=token_file,
            tls_ca=tls_ca,
            tls_client_cert=tls_client_cert,
            tls_client_key=tls_client_key,
            context=context,
            stream_ttl=stream_ttl,
        )

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        if not self.sync._sender.must_end:
            self.close()
            return
        try:
            await _call(self.sync._sender.close, always=True)
        finally:
            self.sync._transport.close()

    def close(self) -> None:
        """End the sender session, the watches and stream readers, and close the connections.

        See :meth:`Hawser.close`. Prefer ``async with``, which does not block the event loop.
        """
        self.sync.close()

    @property
    def namespace(self) -> str:
        """The namespace of all calls."""
        return self.sync.namespace

    @property
    def instance(self) -> str:
        """The name that identifies this process to others, for example in lists of owners."""
        return self.sync.instance

    call = _awaited(Hawser.call)

    def agent(self, name: str) -> AsyncAgent:
        """Return a new handle for an agent, which need not exist.

        See :meth:`Hawser.agent` for parameters and errors.
        """
        return AsyncAgent(self.sync.agent(name))

    agents = _iterated(Hawser.agents)
    set_retention = _awaited(Hawser.set_retention)
    remove_retention = _awaited(Hawser.remove_retention)

    async def save_all(
        self,
        states: Mapping[AsyncAgent, Any],
        *,
        tags: Mapping[AsyncAgent, Iterable[str]] | None = None,
        order: Mapping[AsyncAgent, int] | None = None,
    ) -> list[Version]:
        """Save several agents at once or none. See :meth:`Hawser.save_all`."""

        def unwrap(given: Any) -> Any:
            # Hawser.save_all rejects the arguments that have another form.
            return (
                {getattr(key, "sync", key): value for key, value in given.items()}
                if isinstance(given, Mapping)
                else given
            )

        return await _call(
            functools.partial(
                self.sync.save_all, unwrap(states), tags=unwrap(tags), order=unwrap(order)
            )
        )

    @contextlib.asynccontextmanager
    async def transaction(self) -> AsyncIterator[AsyncTransaction]:
        """Change several agents together or not at all. See :meth:`Hawser.transaction`.

        >>> async def pay():
        ...     async with AsyncHawser() as hawser, hawser.transaction() as t:
        ...         await t.save("alice", {"balance": 70})
        ...         await t.save("bob", {"balance": 30})
        >>> asyncio.run(pay())
        """
        transaction = Transaction(self.sync)
        yield AsyncTransaction(transaction)
        await _call(transaction._commit)

    @overload
    async def transact(
        self,
        payloads: Mapping[str, Any],
        *,
        timeout: float = TIMEOUT,
        id: str,
    ) -> Committed: ...
    @overload
    async def transact(
        self,
        payloads: Mapping[str, Any],
        *,
        timeout: float = TIMEOUT,
        id: str | None = None,
    ) -> dict[str, int]: ...
    async def transact(
        self,
        payloads: Mapping[str, Any],
        *,
        timeout: float = TIMEOUT,
        id: str | None = None,  # noqa: A002
    ) -> dict[str, int]:
        """Ask the owners of agents to change them together. See :meth:`Hawser.transact`."""
        with StepCall(current_scope()) as call, call.calling():
            return await _transact(self.sync, payloads, timeout, id, call)

    async def show_transaction(self, id: str) -> TxnInfo:  # noqa: A002
        """Look up a transaction. See :meth:`Hawser.show_transaction`."""
        return await _call(self.sync.show_transaction, id)

    @contextlib.asynccontextmanager
    async def register(
        self,
        service: str,
        address: str,
        *,
        labels: Mapping[str, str] | None = None,
        load: Callable[[], float] | None = None,
        check: Callable[[], object] | None = None,
        ttl: float = TTL,
    ) -> AsyncIterator[None]:
        """Register as an instance of a service during a block.

        See :meth:`Hawser.register`; ``check`` may be async.
        """
        bridge = _LoopBridge()
        registration = Registration(
            self.sync,
            service,
            address,
            labels or {},
            load,
            check and (lambda: bridge.call(check)),
            ttl,
        )
        try:
            await _wait(registration.start, lambda: None, leave=True)
            yield
        finally:
            await _call(registration.stop, always=True)
            bridge.close()

    def service(self, name: str, **policy: Any) -> AsyncService:
        """Return a client that calls the instances of a service. See :meth:`Hawser.service`."""
        return AsyncService(self.sync.service(name, **policy))

    def watch(
        self, prefix: str = "", *, kinds: Sequence[str] = (), after: str | None = None
    ) -> AsyncWatch:
        """Watch the events of agents and locks, with ``async for``.

        See :meth:`Hawser.watch` for parameters.
        """
        return AsyncWatch(functools.partial(Watch, self.sync, prefix, list(kinds), after))

    async def ask(
        self, agent: str, question: Any, *, timeout: float | None = None
    ) -> Message | None:
        """Send a question to an agent, and wait for the answer.

        See :meth:`Hawser.ask` for parameters and result.
        """
        async with AsyncAgent(self.sync._asker()).claim(ttl=ASKER_TTL) as own:
            questions = Questions(own.sync)
            try:
                return await _poll(questions.ask(agent, question, timeout), leave=False)
            finally:
                await _call(questions.close)

    @contextlib.asynccontextmanager
    async def lock(
        self, name: str, *, ttl: float = TTL, timeout: float | None = None, capacity: int = 1
    ) -> AsyncIterator[Hold]:
        """Hold a lock during an ``async with`` block. See :meth:`Hawser.lock`."""
        hold = Hold(self.sync, "locks", name, ttl, {"capacity": capacity})
        async with _held(hold, timeout):
            yield hold

    async def run(
        self,
        name: str,
        step: Callable[[AsyncTurn[S]], Awaitable[object]],
        *,
        start: S,
        ttl: float = TTL,
        once: bool = False,
        step_limit: float | None = None,
        transient: Callable[[Exception], bool] = is_transient,
        schema: str = "",
        migrations: Mapping[str, Callable[[Any], Any]] | None = None,
        check: Callable[[S], object] | None = None,
        prepare: Callable[[S, TxnRequest], Awaitable[S | None] | S | None] | None = None,
        stored_votes: bool = False,
        checks: Checks | None = None,
        failover: bool = True,
        wait_for_resolution: bool = False,
    ) -> S:
        """Run an agent in steps, which are coroutines. See :meth:`Hawser.run`.

        When the claim is lost, the step is cancelled. Checks may be coroutine functions.
        """
        require_functions(check=check, prepare=prepare)
        bridge, callback_bridge = _LoopBridge(), _LoopBridge()

        def start_step(turn: Turn[S]) -> object:
            return bridge.start_step(step, AsyncTurn(turn))

        def finish(check: Coroutine[Any, Any, object], timeout: float) -> object:
            return Pending(
                asyncio.run_coroutine_threadsafe(asyncio.wait_for(check, timeout), bridge.loop)
            )

        options: dict[str, Any] = {
            "wait_for_resolution": wait_for_resolution,
            "stored_votes": stored_votes,
            "check": check and (lambda state: callback_bridge.call(check, state)),
            "prepare": prepare
            and (lambda state, request: callback_bridge.call(prepare, state, request)),
            "health": HealthMonitor(self.sync.agent(name), checks, failover, step_limit, finish),
        }
        runner = Runner(
            self.sync,
            name,
            start_step,
            start,
            ttl,
            once,
            step_limit,
            transient,
            schema,
            migrations or {},
            **options,
        )

        def stop() -> None:
            bridge.close()
            runner.stop()
            callback_bridge.close()

        return await _run(runner.run(), stop)

    async def serve(
        self,
        prefix: str,
        step: Callable[[AsyncServeTurn[S]], Awaitable[object]],
        *,
        start: S,
        concurrency: int | None = None,
        ttl: float = TTL,
        step_limit: float | None = STEP_LIMIT,
        schema: str = "",
        migrations: Mapping[str, Callable[[Any], Any]] | None = None,
        check: Callable[[S], object] | None = None,
        prepare: Callable[[S, TxnRequest], Awaitable[S | None] | S | None] | None = None,
        stored_votes: bool = False,
        stop: asyncio.Event | None = None,
        grace: float = GRACE,
    ) -> None:
        """Run a coroutine step whenever an agent below a prefix is due. See :meth:`Hawser.serve`.

        A step is cancelled when it loses its claim or exceeds ``step_limit``. ``stop`` lets the
        running steps finish, and cancelling this call cancels them at once.
        """
        require_functions(step=step, check=check, prepare=prepare)
        loop = asyncio.get_running_loop()

        def start_step(turn: ServeTurn[S]) -> object:
            return _LoopBridge(loop).start_step(step, AsyncServeTurn(turn))

        options: dict[str, Any] = {
            "start": start,
            "limit": step_limit,
            "schema": schema,
            "migrations": migrations or {},
            "stored_votes": stored_votes,
        }
        options["check"] = check and (lambda state: _LoopBridge(loop).call(check, state))
        options["prepare"] = prepare and (
            lambda state, request: _LoopBridge(loop).call(prepare, state, request)
        )
        concurrency = CONCURRENCY if concurrency is None else concurrency
        worker = Worker(
            self.sync, prefix, start_step, concurrency, ttl, grace, is_scheduled=True, **options
        )
        await _wait(functools.partial(worker.run, (stop or asyncio.Event()).is_set), worker.abort)

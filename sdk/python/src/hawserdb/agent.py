# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Handles to agents."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import json
import logging
import math
import secrets
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal, SupportsFloat, TypeVar, overload

from . import _delta, _pulse, _state
from ._http import BYTES_PER_SECOND
from .effect import Policy, Scalar, bind, resolution_of, run_once
from .errors import Conflict, Corrupt, HawserError, Invalid, NotFound, OutcomeUnknown
from .hold import LONG_POLL, TTL, Hold, held, now
from .message import ANSWERS, NO_MESSAGES, Message, Messages
from .several import Saving, save_all
from .version import LAST_SAVE, AgentInfo, Diff, Version, header_of

if TYPE_CHECKING:
    from ._http import Answer
    from .client import Hawser

T = TypeVar("T")
D = TypeVar("D")
log = logging.getLogger("hawserdb")

# A handle keeps the last state if its bytes are in this range, and sends other machines what differs.
# Both sides together work 1 ms longer for 64 KiB and 4 ms for 1 MiB, of which some hundred bytes are sent.
LEAST_DELTA, MOST_DELTA = 64 << 10, 64 << 20


def time_for(size: int) -> float:
    """Return the whole seconds that a node may work on a state of that size before it answers."""
    return 2 * size // BYTES_PER_SECOND


class Unchanged(Exception):
    """The newest version is still the one that the caller has."""


class _Missing:
    """Says that no default was given: None may be one."""


MISSING = _Missing()


@dataclass(frozen=True)
class _Lost:
    """A save whose answer was lost. The next save finds out whether it was executed."""

    parent: int
    sha256: str
    labels: Mapping[str, str]
    schema: str
    messages: Messages

    def made(self, version: Version, instance: str) -> bool:
        """Report whether it made a version."""
        return (self.parent, self.sha256, instance) == (version.parent, version.sha256, version.instance)


class Agent:
    """One line of work on an agent. It saves on top of what it has loaded or saved last.

    A handle that has loaded nothing can only create the agent. Use a handle in one thread at a
    time; two handles for one agent notice each other with :class:`Conflict`.
    """

    _poll = LONG_POLL

    def __init__(self, db: Hawser, name: str) -> None:
        if not isinstance(name, str):
            raise TypeError(f"the name of an agent is a string, not {name!r}")
        self._db = db
        self.name = db._name_of(name)
        self.head = 0
        """The version that this handle loaded or saved last, 0 for none. Its next save follows that one."""
        self._seen: str | None = None
        self._lost: _Lost | None = None
        self._is_frequent = False
        """Whether it saves often and little, so that it sends differences of small states too, and on this machine."""
        self._base = (0, b"")
        """A version and its state, to send only what differs from it."""
        self._taken = 0
        """The number of the last message that receive has returned."""

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name!r} at version {self.head}>"

    def _fence(self) -> dict[str, str]:
        """Return the headers that prove the ownership, if there is one."""
        given = self._db._given.get(f"{self._db.namespace}/{self.name}")
        return {"Hawser-Fence": given} if given else {}

    def save(
        self,
        state: Any,
        *,
        labels: Mapping[str, str] | None = None,
        schema: str = "",
        overwrite: bool = False,
        consume: Iterable[Message] = (),
        send: Iterable[tuple[str, Any]] = (),
    ) -> Version:
        """Save a state as the next version, and return that.

        Dicts, lists, dataclasses and pydantic models are kept as JSON, bytes as they are.
        Somebody else's save since the last load raises :class:`Conflict`, unless ``overwrite``
        is set.

        ``consume`` are messages that leave the agent's inbox with the save, ``send`` names other
        agents and the messages that they get. All of it happens, or nothing.

        >>> agent.save({"step": 1}, labels={"model": "small"}).number
        1
        """
        data, content_type = _state.encode(state)
        messages = Messages([m.number for m in consume], [(to, _state.encode(payload)[0], {}) for to, payload in send])
        return self._save_encoded(data, content_type, labels=labels, schema=schema, overwrite=overwrite, messages=messages)

    def _save_encoded(
        self,
        data: bytes,
        content_type: str,
        *,
        labels: Mapping[str, str] | None = None,
        schema: str = "",
        overwrite: bool = False,
        messages: Messages = NO_MESSAGES,
    ) -> Version:
        """Save bytes of any content type, as :meth:`save` does."""
        if overwrite and messages:
            raise Invalid("a save with messages cannot overwrite: load the agent, then save")
        digest = hashlib.sha256(data)
        headers = {
            "Content-Type": content_type,
            "Repr-Digest": f"sha-256=:{base64.b64encode(digest.digest()).decode()}:",
            "Hawser-Instance": self._db.instance,
            **header_of(labels),
        }
        if schema:
            headers["Hawser-Schema"] = schema

        def write() -> Version:
            if messages:
                return save_all(self._db, [Saving(self, data, content_type, labels or {}, schema, messages)])[0]
            return self._made(self._put(data, headers, overwrite), data)

        this = _Lost(self.head, digest.hexdigest(), labels or {}, schema, messages)
        try:
            return write()
        except OutcomeUnknown:
            self._lost = this
            raise
        except Conflict as conflict:
            lost, self._lost = self._lost, None
            found = conflict.version
            if lost and found and lost.made(found, self._db.instance):
                self.head = found.number
                if lost == this:
                    return found
            elif not overwrite:  # else somebody has made the agent just now
                raise
        return self._save_encoded(data, content_type, labels=labels, schema=schema, overwrite=overwrite, messages=messages)

    def _put(self, data: bytes, headers: dict[str, str], overwrite: bool) -> Answer:
        """Send a state, or only what differs from the one that it follows."""
        number, base = self._base
        delta = _delta.encode(base, data) if base and number == self.head and not overwrite else None
        if delta is None:
            return self._write("PUT", data, headers, overwrite)
        headers = {**headers, "Idempotency-Key": secrets.token_hex(16)}
        try:
            kinds = {"Content-Type": _delta.CONTENT_TYPE, "Hawser-Content-Type": headers["Content-Type"]}
            # However short the delta is, the node restores the base and rebuilds the whole state.
            return self._write("PUT", delta, {**headers, **kinds}, wait=time_for(len(base) + len(data)))
        except HawserError as error:
            if error.code != "keyframe_needed":
                raise
        return self._write("PUT", data, {**headers, "Hawser-Attempt": "2"})

    def _write(
        self,
        method: str,
        data: bytes | None,
        headers: Mapping[str, str],
        overwrite: bool = False,
        path: str = "state/",
        wait: float = 0,
        query: Mapping[str, str] | None = None,
    ) -> Answer:
        """Send a write under a new key. Conditions are what makes its repeat recognisable."""
        condition = self._condition()
        if overwrite:
            condition = self._latest()
        every = {"Idempotency-Key": secrets.token_hex(16), **headers, **condition, **self._fence()}
        return self._db.call(method, path + self.name, query=query, headers=every, body=data, write=True, wait=wait)

    def _condition(self) -> dict[str, str]:
        condition = {"If-Match": f'"{self.head}"'} if self.head else {"If-None-Match": "*"}
        return {**condition, "Hawser-Seen": self._seen} if self._seen else condition

    def _condition_part(self) -> dict[str, Any]:
        """Return the condition of a save together with others, and the proof of ownership."""
        part: dict[str, Any] = {"if_match": self.head}
        if self._seen:
            part["seen"] = self._seen
        fence = self._fence()
        return {**part, "fence": fence["Hawser-Fence"]} if fence else part

    def _at(self, head: int, seen: str, state: bytes = b"") -> None:
        """Note the version on top of which the next save goes, and its state if that is known."""
        self.head, self._seen, self._lost = head, seen, None
        is_worth_it = self._is_frequent or (len(state) >= LEAST_DELTA and not self._db._transport.is_local)
        is_kept = is_worth_it and len(state) <= MOST_DELTA
        self._base = (head, state if is_kept else b"")

    def _latest(self) -> dict[str, str]:
        """Return the headers of a write that follows whatever is there."""
        try:
            answer = self._db.call("GET", "agents/" + self.name)
        except NotFound:
            return {"If-None-Match": "*"}
        return {"Hawser-Seen": answer.headers["Hawser-Seen"]}

    def _made(self, answer: Answer, state: bytes = b"") -> Version:
        version = Version.of(answer.json())
        self._at(version.number, answer.headers["Hawser-Seen"], state)
        return version

    @overload
    def load(self, *, version: int | None = None, label: Mapping[str, str] | None = None) -> Any: ...
    @overload
    def load(self, *, version: int | None = None, label: Mapping[str, str] | None = None, default: Any) -> Any: ...
    @overload
    def load(self, *, version: int | None = None, label: Mapping[str, str] | None = None, as_: type[T]) -> T: ...
    @overload
    def load(self, *, version: int | None = None, label: Mapping[str, str] | None = None, default: D, as_: type[T]) -> T | D: ...
    def load(
        self, *, version: int | None = None, label: Mapping[str, str] | None = None, default: Any = MISSING, as_: Any = None
    ) -> Any:
        """Return the newest state. The next save goes on top of it.

        ``version`` or ``label`` name an older one, and leave the handle where it is. ``default``
        is returned if there is no agent. ``as_`` is a dataclass or a pydantic model; ``bytes``
        returns the state as it is stored.

        >>> state = agent.load(default={"step": 0})
        >>> state["step"] += 1
        >>> agent.save(state).number
        1
        """
        try:
            return self._load(lambda state, kind: _state.decode(state, kind, as_), version=version, label=label)
        except NotFound:
            if default is MISSING:
                raise
            return default

    def _load(
        self,
        read: Callable[[bytes, str], T],
        *,
        version: int | None = None,
        label: Mapping[str, str] | None = None,
        unless: int = 0,
        wait: float = 0,
    ) -> T:
        """Return what ``read`` makes of a state and its content type, or raise Unchanged if version ``unless`` is the newest."""
        query: dict[str, Any] = {}
        if version is not None:
            query["version"] = version
        if label:
            query["label"] = [f"{key}={value}" for key, value in label.items()]
        headers = {"If-None-Match": f'"{unless}"'} if unless else None
        try:
            answer = self._db.call("GET", "state/" + self.name, query=query, headers=headers, wait=wait)
        except NotFound:
            if not query:
                self.head, self._seen, self._lost = 0, None, None
            raise
        if answer.status == 304:
            raise Unchanged
        number = int(answer.headers["ETag"].strip('W/"'))  # a proxy may make it weak
        digest = base64.b64encode(hashlib.sha256(answer.body).digest()).decode()
        if f"sha-256=:{digest}:" != answer.headers["Repr-Digest"]:
            raise Corrupt(f"version {number} of {self.name!r} has another SHA-256 than when it was saved")
        state = read(answer.body, answer.headers["Content-Type"])
        if not query:
            self._at(number, answer.headers["Hawser-Seen"], answer.body)
        return state

    def show(self) -> AgentInfo:
        """Return what the cluster knows of the agent, such as its owner."""
        return AgentInfo.of(self._db.call("GET", "agents/" + self.name).json())

    def versions(self, *, limit: int | None = None, label: Mapping[str, str] | None = None) -> Iterator[Version]:
        """Yield the versions, newest first, up to ``limit``."""
        query = {"label": [f"{key}={value}" for key, value in (label or {}).items()]}
        return map(Version.of, self._db._pages("versions/" + self.name, "versions", query, limit))

    def delete(self, *, purge: bool = False) -> None:
        """Delete the agent with all of its versions, unless somebody has saved since the last load.

        :meth:`Agent.undelete` brings it back for 7 days, unless you set ``purge``. That also works for a deleted agent.
        """
        if self.head == 0:
            with contextlib.suppress(*[NotFound] if purge else []):
                found = self.show()
                self.head = found.version.number if found.version else 0 if purge else found.head
        if self.head:
            self._write("DELETE", None, {}, query={"purge": "true"} if purge else None)
        else:
            self._db.call("DELETE", "state/" + self.name, query={"purge": "true"}, headers=self._fence(), write=True)
        self.head, self._seen = 0, None

    def undelete(self) -> Version:
        """Bring back an agent that was deleted within 7 days, and return its newest version. Load it before you save."""
        return Version.of(self._db.call("POST", "undelete/" + self.name, write=True).json())

    def unclaim(self, reason: str) -> None:
        """Take the agent from its owner, and let everybody write until the next claim."""
        body, headers = json.dumps({"reason": reason}).encode(), {"Hawser-Instance": self._db.instance}
        self._db.call("POST", "open/" + self.name, headers=headers, body=body, write=True)

    def rollback(self, version: int) -> Version:
        """Make an earlier version the newest again, by a new version. Nothing is lost.

        >>> first, second = agent.save({"step": 1}), agent.save({"step": 2})
        >>> agent.rollback(1).number
        3
        >>> agent.load()
        {'step': 1}
        """
        if self.head == 0:
            found = self.show()
            self.head = found.version.number if found.version else found.head
        body = json.dumps({"version": version}).encode()
        return self._made(self._write("POST", body, {"Hawser-Instance": self._db.instance}, path="rollback/"))

    def fork(self, name: str, *, version: int | None = None) -> Agent:
        """Make another agent of this one, or of an earlier version, and return a handle to it.

        >>> first, second = agent.save({"step": 1}), agent.save({"step": 2})
        >>> agent.fork("writer/what-if", version=1).load()
        {'step': 1}
        """
        new = self._db.agent(name)
        body = json.dumps({"from": {"agent": self.name, "version": version or 0}}).encode()
        headers = {"Hawser-Instance": self._db.instance, "Idempotency-Key": secrets.token_hex(16)}
        new._made(self._db.call("POST", "fork/" + new.name, headers=headers, body=body, write=True))
        return new

    def pin(self, version: int, *, pinned: bool = True) -> None:
        """Keep a version whatever retention says, or no longer."""
        self._db.call("POST", "pin/" + self.name, body=json.dumps({"version": version, "pinned": pinned}).encode())

    def remove(self, *versions: int) -> None:
        """Remove versions for good: all of them or none.

        The newest version, pinned ones and those in cuts stay: naming one raises an error with
        the code ``"refused"``. Versions that are gone already are no error.
        """
        self._db.call("POST", "remove/" + self.name, body=json.dumps({"versions": versions}).encode())

    def diff(self, old: int, new: int) -> Diff:
        """Compare two versions. 0 is the newest.

        >>> first, second = agent.save({"step": 1}), agent.save({"step": 2})
        >>> agent.diff(1, 0).changes
        [Change(kind='changed', path='/step', old='1', new='2')]
        """
        return Diff.of(self._db.call("GET", "diff/" + self.name, query={"from": old, "to": new}).json())

    def send(self, payload: Any, *, labels: Mapping[str, str] | None = None) -> int:
        """Send the agent a message, and return its number. It waits in the inbox until a save consumes it."""
        return self._db._sender.send(self.name, payload, labels)

    def receive(self, *, timeout: float | None = None) -> Message | None:
        """Wait for the agent's next message; None when the time is over.

        A message stays in the inbox until a save consumes it: in a step :meth:`Turn.receive` does
        that. A new handle begins again with the oldest.

        >>> version = agent.save({"topics": []})
        >>> number = agent.send("ropes")
        >>> message = agent.receive()
        >>> agent.save({"topics": [message.json()]}, consume=[message]).number
        2
        """
        message = self._next_message(timeout)
        if message:
            self._taken = message.number
        return message

    def _next_message(self, timeout: float | None, is_stopped: Callable[[], bool] = lambda: False) -> Message | None:
        """Return what receive returns, and stay where the handle is."""
        end, after = None if timeout is None else now() + timeout, self._taken
        while not is_stopped():
            found = self._inbox(after, self._poll if end is None else min(max(end - now(), 0), self._poll))
            for message in found:
                if ANSWERS not in message.labels:  # Turn.ask takes answers, or drops them
                    return message
                after = message.number
            if not found and end is not None and now() >= end:
                break
        return None

    def _inbox(self, after: int, wait: float) -> list[Message]:
        """Return the oldest messages after a number, or wait so many seconds for the next one."""
        query = {"after": after, "wait_ms": int(1000 * wait)}
        return [Message.of(m) for m in self._db.call("GET", "messages/" + self.name, query=query, wait=wait).json()["messages"]]

    @overload
    def effect(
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
    def effect(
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
    def effect(
        self,
        id: str,
        call: Callable[..., object],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: object = None,
        **kwargs: Any,
    ) -> Any: ...
    def effect(
        self,
        id: str,  # noqa: A002
        call: Callable[..., Any],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: Any = None,
        **kwargs: Any,
    ) -> Any:
        """Make a call to the outside that must not happen twice, and return its result.

        The result is recorded under ``id``, and later calls return it without calling again, in
        any process and after a rollback. It is kept as JSON: without ``as_``, a tuple comes back
        as a list, a date as a string, and a dataclass or a model as a dict, even from the first call.
        A result that plain JSON cannot hold, such as a ``Decimal``, a set or bytes, keeps its types.
        A result of more than 1 MB, or one that cannot be kept at all, is returned, and other
        processes get :class:`EffectResultGone`. While the cluster is away, the result waits for
        up to five minutes to be recorded.

        Args:
            id: The name of the effect within the agent. A repeated step must compute the same id.
            call: The function that makes the call.
            *args: Positional arguments for ``call``.
            on_unknown: What to do if an earlier attempt failed or its process died. ``"retry"`` calls again,
                ``"ask"`` raises until the effect is resolved, and ``"skip"`` always raises.
                The default is ``"retry"`` with ``key_as``, and ``"ask"`` without.
            key_as: The parameter of ``call`` that gets an idempotency key, which is the same for all attempts.
            as_: The type of the result, such as a dataclass, a pydantic model or ``list[Receipt]``.
            **kwargs: Keyword arguments for ``call``. Pass one that has the name of a parameter above with a lambda.

        Returns:
            The recorded result, converted to ``as_`` if that is given.

        Raises:
            EffectUnknown: The outcome of an earlier attempt is unknown, and the policy is ``"ask"``.
            EffectSkipped: The outcome of an earlier attempt is unknown, and the policy is ``"skip"``.
            EffectFailed: An earlier attempt raised :class:`NotDone`, or the effect was resolved as failed.
            EffectResultGone: The effect has happened, and the journal does not have its result.
            Invalid: The result does not match ``as_``. The effect stays recorded.

        >>> version = agent.save({"orders": [7]})
        >>> def pay(order):
        ...     print("paying for", order)
        ...     return "receipt"
        >>> agent.effect("pay order 7", pay, "order 7")
        paying for order 7
        'receipt'
        >>> agent.effect("pay order 7", pay, "order 7")
        'receipt'
        """
        function = bind(id, call, args, kwargs, key_as)
        with contextlib.ExitStack() as stack:
            for pulse in self._pulses():
                stack.enter_context(pulse.in_effect())
            return run_once(self, id, function, args, on_unknown, key_as, as_)

    def resolve_effect(
        self,
        id: str,  # noqa: A002
        state: Literal["done", "failed", "retry"],
        *,
        reason: str,
        result: Any = None,
        force: bool = False,
    ) -> None:
        """Record what became of an effect that has raised :class:`EffectUnknown`. ``reason`` says how you found out.

        ``"done"``: it happened, and :meth:`Agent.effect` returns ``result``. ``"retry"``: it did not happen, and the
        next attempt calls. ``"failed"``: it did not happen and must not. ``force`` is for an effect whose process
        still owns the agent.
        """
        body = {"id": id, "state": state, "reason": reason, "force": force, **resolution_of(state, result)}
        self._db.call("POST", "resolve/" + self.name, body=json.dumps(body).encode(), write=True)

    def _pulses(self) -> set[_pulse.Pulse]:
        """Return the hang detectors that an effect of this handle concerns. A step may use any handle."""
        current = _pulse.current.get()
        return {current} if current else set()

    def observe(self, /, **metrics: float) -> str:
        """Have the cluster judge metrics by the agent's earlier ones. Return what is odd, or "" for nothing.

        The cluster keeps the newest 500 sets of metrics, and judges from the 51st on.
        ``hawser agent anomalies`` and the console show an odd set for an hour. If the cluster is
        away, full or too old, the set is dropped.

        >>> for n in range(50):
        ...     odd = agent.observe(latency=200 + n % 9, tokens=900 + n)
        >>> agent.observe(latency=4000, tokens=925)
        'latency is 4000, its median 204'
        """
        for name, value in metrics.items():
            if not isinstance(value, SupportsFloat) or not math.isfinite(value):
                raise Invalid(f"metric {name!r} is {value!r}; leave out what is not a finite number")
        body = json.dumps({"metrics": {name: float(value) for name, value in metrics.items()}}).encode()
        try:
            return str(self._db.call("POST", "metrics/" + self.name, body=body).json()["odd"])
        except HawserError as error:
            if error.retry == "never" and error.code not in ("unimplemented", "storage_full"):
                raise
            log.info("metrics of agent %r are dropped: %s", self.name, error)
            return ""

    @contextlib.contextmanager
    def claim(self, *, ttl: float = TTL, timeout: float | None = None, priority: int = 0) -> Iterator[Owned]:
        """Own the agent for the time of a block, in one process at a time.

        >>> with agent.claim() as own:
        ...     state = own.load(default={"step": 0})
        ...     own.save({"step": state["step"] + 1}).number
        1

        Nobody else can write meanwhile. When this process dies, is suspended or is cut off for
        ``ttl`` seconds, the next one gets the agent, and writes of this one raise
        :class:`OwnershipLost`. ``timeout`` bounds the wait, which then ends with :class:`Busy`.
        """
        with held(Hold(self._db, "claims", self.name, ttl, {"priority": priority}), timeout) as hold:
            yield Owned(self._db, hold)


class Owned(Agent):
    """A handle to an agent that this process owns. It begins at the newest version."""

    def __init__(self, db: Hawser, hold: Hold) -> None:
        super().__init__(db, hold.name)
        self.hold = hold
        self.head, self._seen = hold._grant["head"], hold._seen
        self._poll = hold.ttl  # so that it notices a loss while it waits for messages
        newest = hold._grant.get("version") or {}
        said = newest["labels"].get(LAST_SAVE, "") if newest.get("txn") else ""
        self._by_txn = (self.head, int(said) if said.isdecimal() else self.head)  # a version, and its _last_save

    @property
    def _last_save(self) -> int:
        """The newest version that no transaction has made. A repeated step has the same, whatever came between."""
        number, last_save = self._by_txn
        return last_save if number == self.head else self.head

    def check(self) -> None:
        """Raise :class:`OwnershipLost` if the agent may belong to somebody else by now."""
        self.hold.check()

    def _fence(self) -> dict[str, str]:
        self.check()
        self.hold._pulse.touch()
        return {"Hawser-Fence": self.hold.fence}

    def _pulses(self) -> set[_pulse.Pulse]:
        return {self.hold._pulse, *super()._pulses()}

    def _inbox(self, after: int, wait: float) -> list[Message]:
        self.check()
        with self.hold._pulse.waiting():
            return super()._inbox(after, wait)

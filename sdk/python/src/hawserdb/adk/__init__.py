# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The session service of Google's Agent Development Kit."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from .._adapters.cache import LRUCache
from .._adapters.jsonl import HASHED, Lines, create_empty, id_in, line_of, name_of
from .._adapters.label import labels_of, text_in
from .._adapters.segment import savable
from .._base.errors import Invalid, TooLarge
from .._base.extra import extra
from .._client.aio import _call
from .._client.client import Hawser, client_of
from .._codec import state as _state
from .._store.agent import Agent
from .._store.several import Saving, load_all
from .._transport.folder import is_folder

with extra("adk"):
    import google.adk as _  # noqa: F401  # a missing framework needs other advice than an unsupported release

from . import compat

with compat.RELEASE.checked({}):
    from google.adk.errors import StaleSessionError
    from google.adk.errors.already_exists_error import AlreadyExistsError
    from google.adk.errors.session_not_found_error import SessionNotFoundError
    from google.adk.events import Event, EventActions
    from google.adk.platform import time, uuid
    from google.adk.sessions import BaseSessionService, Session, State
    from google.adk.sessions.base_session_service import GetSessionConfig, ListSessionsResponse

HEAD = "adk.session"  # the labels that repeat a session's first line, for listings

# A session's state, update time and event count, and its ids if its name contains a hash.
Head = dict[str, Any]
Values = dict[str, Any]


class HawserSessionService(BaseSessionService):
    """A session service that stores each session as a Hawser agent.

    The agent's name is ``adk/<app_name>/<user_id>/<session_id>``. User-scoped state is stored in
    ``adk/<app_name>/<user_id>``, and app-scoped state in ``adk/<app_name>``.

    ADK's servers pass ``uri`` and ``agents_dir`` to a service of ``services.yaml``. The URI is
    ``hawser://`` for ``$HAWSER_URL``, ``hawser://HOST:PORT,...``, or ``hawsers://HOST:PORT,...``
    for TLS. For a folder, set ``$HAWSER_URL`` or pass ``file:PATH``.
    """

    def __init__(
        self,
        hawser: Hawser | None = None,
        *,
        prefix: str = "adk",
        uri: str = "",
        agents_dir: str | None = None,
    ) -> None:
        self._db = _client_at(uri) if uri and hawser is None else client_of(hawser)
        self._prefix = prefix
        # Only one process may create a session, and readers need its first line.
        self._open = LRUCache(lambda name: Lines(self._db.agent(name), begins_empty=False))

    def _name(self, *parts: str) -> str:
        return name_of(self._prefix, *parts)

    def _shared_agent(self, name: str) -> Agent:
        """Return the agent with the state of an app or a user."""
        return self._db.agent(savable(self._db, name))

    def _lines(self, app_name: str, user_id: str, session_id: str) -> Lines:
        return self._open[self._name(app_name, user_id, session_id)]

    async def create_session(
        self,
        *,
        app_name: str,
        user_id: str,
        state: Values | None = None,
        session_id: str | None = None,
    ) -> Session:
        """Create a session, with a new id if none is given."""
        name = (session_id or "").strip() or uuid.new_uuid()
        values = EventActions(state_delta=state or {}).model_dump(mode="json")["state_delta"]
        head = {"state": _without_prefix(values, ""), "updated": time.get_time(), "events": 0}
        if "/" + HASHED in self._name(app_name, user_id, name):
            head["ids"] = [user_id, name]
        lines = self._lines(app_name, user_id, name)

        def create(existing: list[bytes]) -> list[bytes]:
            if existing:
                raise AlreadyExistsError(f"Session with id {name} already exists.")
            return [line_of(head)]

        beside = self._shared(app_name, user_id, values)
        await _call(lines.change, create, lambda: labels_of(HEAD, json.dumps(head)), beside)
        session = await self.get_session(app_name=app_name, user_id=user_id, session_id=name)
        if session is None:
            raise SessionNotFoundError(f"Session {name} was deleted as soon as it was created.")
        return session

    async def get_session(
        self,
        *,
        app_name: str,
        user_id: str,
        session_id: str,
        config: GetSessionConfig | None = None,
    ) -> Session | None:
        """Return a session with the events that ``config`` selects, by default all.

        Return None if it does not exist.
        """
        session_id = session_id.strip()
        lines, version = await _call(self._lines(app_name, user_id, session_id).read_version)
        if not version:
            return None
        head = json.loads(lines[0])
        events = [_event(line) for line in _wanted(lines[1 : 1 + head["events"]], config)]
        names = [self._name(app_name), self._name(app_name, user_id)]
        session = _session(
            app_name, user_id, session_id, head, await _call(self._load, names), names
        )
        session.events = events
        compat.set_version(session, version)
        return session

    async def list_sessions(
        self, *, app_name: str, user_id: str | None = None
    ) -> ListSessionsResponse:
        """Return the sessions of an app or of one user, without their events, oldest first."""
        return ListSessionsResponse(sessions=await _call(self._list, app_name, user_id))

    def _list(self, app_name: str, user_id: str | None) -> list[Session]:
        app = self._name(app_name)
        heads: dict[str, str] = {}
        versions: dict[str, int] = {}
        for agent in self._db.agents(app if user_id is None else self._name(app_name, user_id)):
            if agent.version and agent.name.count("/") == app.count("/") + 2:
                heads[agent.name], versions[agent.name] = (
                    text_in(agent.version.labels, HEAD),
                    agent.version.number,
                )
        users = {name.rpartition("/")[0] for name in heads}
        states = self._load([app, *users, *(name for name, head in heads.items() if not head)])
        sessions = []
        for name, head in heads.items():
            user = name.rpartition("/")[0]
            text = head or states.get(name, b"").partition(b"\n")[0]
            if not text:  # the session was deleted concurrently
                continue
            about = json.loads(text)
            stored_user, stored_session = about.get("ids", (None, None))
            owner, session = (
                id_in(app, user, user_id, stored_user),
                id_in(user, name, stored_session),
            )
            if owner is not None and session is not None:
                listed = _session(app_name, owner, session, about, states, [app, user])
                compat.set_version(listed, versions[name])
                sessions.append(listed)
        return sorted(
            sessions, key=lambda listed: (listed.last_update_time, listed.user_id, listed.id)
        )

    def _load(self, names: Iterable[str]) -> dict[str, bytes]:
        """Return the states of the named agents, omitting agents that do not exist."""
        wanted = {self._shared_agent(name).name: name for name in names}
        return {
            wanted[name]: state
            for name, _, state in load_all(self._db, [(name, 0) for name in wanted])
        }

    async def delete_session(self, *, app_name: str, user_id: str, session_id: str) -> None:
        """Delete a session with all of its versions."""
        await _call(self._lines(app_name, user_id, session_id.strip()).delete)

    async def get_user_state(self, *, app_name: str, user_id: str) -> Values:
        """Return the user-scoped state, without the prefix ``user:`` in its keys."""
        state: Values = await _call(
            lambda: self._shared_agent(self._name(app_name, user_id)).load(default={})
        )
        return state

    async def append_event(self, session: Session, event: Event) -> Event:
        """Append an event to a session, and apply its state changes.

        Raises StaleSessionError if the session has changed since ``session`` was loaded.
        """
        return (await self.append_events(session, [event]))[0]

    async def append_events(self, session: Session, events: list[Event]) -> list[Event]:
        """Append events to a session atomically.

        The call is safe to retry: the same events are not appended twice.
        """
        complete = [event for event in events if not event.partial]
        for event in complete:
            compat.move_temp_state(self, session, event)
        if complete:
            await _call(self._append, session, complete)
        if session.events[-len(complete) :] != complete:
            for event in complete:
                compat.commit_event(self, session, event)
        return events

    def _append(self, session: Session, events: Sequence[Event]) -> None:
        """Save events, and record the new version in the session."""
        dumped = [event.model_dump(mode="json", exclude_none=True) for event in events]
        new = [line_of(event) for event in dumped]
        values: Values = {}
        for event in dumped:
            values |= event["actions"]["state_delta"]
        lines = self._lines(session.app_name, session.user_id, session.id)
        head: Head = {}

        def put(existing: list[bytes]) -> list[bytes] | None:
            """Append the events after the committed ones, without committing them."""
            if not existing:
                raise SessionNotFoundError(f"Session {session.id} not found.")
            head.update(json.loads(existing[0]))
            old = existing[1 : 1 + head["events"]]
            if old[-len(new) :] == new:
                return None  # the response to an earlier attempt was lost
            if _is_stale(session, lines.version, head, old):
                raise StaleSessionError(
                    "The session has changed since it was loaded. "
                    "Reload it before appending events."
                )
            return [existing[0], *old, *new]

        def add(existing: list[bytes]) -> list[bytes] | None:
            """Append the events, and commit them by updating the first line."""
            placed = put(existing)
            if placed:
                head["state"] |= _without_prefix(values, "")
                head.update(updated=events[-1].timestamp, events=len(placed) - 1)
                placed[0] = line_of(head)
            return placed

        labels, beside = (
            (lambda: labels_of(HEAD, json.dumps(head))),
            self._shared(session.app_name, session.user_id, values),
        )
        with lines.turn:  # parallel agents share the session
            if compat.version_of(session) != str(lines.version):
                lines.read()
            try:
                lines.change(add, labels, beside)
            # Too large for a multi-agent save, so save the events first and then commit them with
            # the other states.
            except TooLarge:
                lines.change(put)
                compat.set_version(session, lines.version)
                lines.change(add, labels, beside)
            compat.set_version(session, lines.version)
            session.last_update_time = events[-1].timestamp

    def _shared(
        self, app_name: str, user_id: str, values: Values
    ) -> Callable[[], Sequence[Saving]]:
        """Return a function that builds the saves of the app and user states from ``values``."""
        scopes = [
            (self._name(app_name), State.APP_PREFIX),
            (self._name(app_name, user_id), State.USER_PREFIX),
        ]

        def beside() -> Sequence[Saving]:
            savings = []
            for name, prefix in scopes:
                changed = _without_prefix(values, prefix)
                if changed:
                    agent = self._shared_agent(name)
                    state = agent.load(default={}) | changed
                    if not agent.head:  # other sessions may create the agent at the same time
                        create_empty(agent, _state.JSON, b"{}")
                    savings.append(Saving(agent, line_of(state), _state.JSON))
            return savings

        return beside


def _client_at(uri: str) -> Hawser:
    """Return a client for the nodes that a URI of ADK names. Its path is the namespace."""
    if is_folder(uri):
        return Hawser(uri)
    scheme, separator, rest = uri.partition("://")
    hosts, _, namespace = rest.partition("/")
    if not separator or "@" in rest or "?" in rest:
        raise Invalid(
            "the session service URI must be hawser://HOST:PORT/NAMESPACE; "
            "pass a token in $HAWSER_TOKEN"
        )
    protocol = "https" if scheme in ("hawsers", "https") else "http"
    return Hawser(
        ",".join(f"{protocol}://{host}" for host in hosts.split(",") if host),
        namespace=namespace.strip("/"),
    )


def _event(line: bytes) -> Event:
    """Parse a stored event. Pydantic's JSON parser rejects lone surrogates."""
    return (
        Event.model_validate(json.loads(line))
        if b"\\ud" in line
        else Event.model_validate_json(line)
    )


def _without_prefix(values: Values, prefix: str) -> Values:
    """Return the values of one scope, without the prefix in their keys.

    An empty prefix selects the session's scope.
    """
    if prefix:
        return {
            key.removeprefix(prefix): value
            for key, value in values.items()
            if key.startswith(prefix)
        }
    others = (State.APP_PREFIX, State.USER_PREFIX, State.TEMP_PREFIX)
    return {key: value for key, value in values.items() if not key.startswith(others)}


def _session(
    app_name: str,
    user_id: str,
    session_id: str,
    head: Head,
    states: dict[str, bytes],
    shared: Sequence[str],
) -> Session:
    """Return a session without events.

    ``shared`` names the agents with the states of the app and of the user.
    """
    state = head["state"]
    for name, prefix in zip(shared, (State.APP_PREFIX, State.USER_PREFIX), strict=True):
        state |= {prefix + key: value for key, value in json.loads(states.get(name, b"{}")).items()}
    return Session(
        app_name=app_name,
        user_id=user_id,
        id=session_id,
        state=state,
        last_update_time=head["updated"],
    )


def _wanted(lines: list[bytes], config: GetSessionConfig | None) -> list[bytes]:
    """Return the events that ``config`` selects."""
    if config and config.after_timestamp is not None:
        lines = [line for line in lines if json.loads(line)["timestamp"] >= config.after_timestamp]
    if config and config.num_recent_events is not None:
        lines = lines[max(len(lines) - config.num_recent_events, 0) :]
    return lines


def _is_stale(session: Session, version: int, head: Head, events: list[bytes]) -> bool:
    """Report whether the stored session has events that ``session`` lacks."""
    if compat.version_of(session) is not None:
        return compat.version_of(session) != str(version)
    if head["updated"] <= session.last_update_time:
        # The session was created by hand, or by another service.
        return False
    return [json.loads(line)["id"] for line in events[-1:]] != [
        event.id for event in session.events[-1:]
    ]

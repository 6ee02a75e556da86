# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Task stores and a push notification store for servers of the A2A SDK."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable

from ._adapters.cache import LRUCache
from ._adapters.jsonl import Lines, id_in, line_of, name_of
from ._adapters.segment import text_of
from ._base.extra import extra
from ._client.aio import _call
from ._client.client import Hawser, client_of
from ._codec import state as _state
from ._store.agent import Agent
from ._store.several import MAX_LOADED, load_all

with extra("a2a"):
    from a2a.server.cluster import (
        ConcurrentTaskModificationError,
        StoredTask,
        TaskVersion,
        VersionedTaskStore,
    )
    from a2a.server.context import ServerCallContext
    from a2a.server.events import Event
    from a2a.server.owner_resolver import OwnerResolver, resolve_user_scope
    from a2a.server.tasks import PushNotificationConfigStore, TaskStore
    from a2a.server.tasks.push_notification_config_store import normalize_push_notification_config
    from a2a.types.a2a_pb2 import (
        ListTasksRequest,
        ListTasksResponse,
        Task,
        TaskPushNotificationConfig,
        TaskState,
    )
    from a2a.utils.constants import DEFAULT_LIST_TASKS_PAGE_SIZE
    from a2a.utils.errors import InvalidParamsError
    from a2a.utils.task import (
        ListTasksCursor,
        decode_list_tasks_cursor,
        decode_page_token,
        encode_list_tasks_cursor,
    )
    from google.protobuf.json_format import MessageToDict, Parse  # type: ignore[import-untyped]

# Labels by which listings filter and sort tasks.
CONTEXT, STATE, UPDATED = "a2a.context", "a2a.state", "a2a.updated"
ENDED = {
    TaskState.Value(f"TASK_STATE_{name}")
    for name in ("COMPLETED", "CANCELED", "FAILED", "REJECTED")
}
CONTROL = re.compile("[\x00-\x1f\x7f-\x9f]")

SortKey = tuple[int, str]  # a task's update time in nanoseconds, and its id


class _Task(Lines):
    """The agent that stores a task as a single line."""

    def __init__(self, agent: Agent) -> None:
        # Only one process may create a task, and an empty one is not valid JSON.
        super().__init__(agent, begins_empty=False, content_type=_state.JSON)
        # The last version that this store has read or saved, and the last that it has saved.
        self.seen = self.saved = 0

    def get(self, task_id: str) -> StoredTask | None:
        """Return the task with its version, or None if it does not exist."""
        with self.turn:
            lines, self.seen = self.read_version()
            return (
                StoredTask(
                    _with_id(Parse(b"".join(lines), Task()), task_id), TaskVersion(self.seen)
                )
                if self.seen
                else None
            )

    def save(self, task: Task, may_replace: Callable[[Task | None], bool]) -> TaskVersion:
        """Save a task if ``may_replace`` accepts the stored task.

        During that call, ``version`` is the stored task's version.
        """
        line, labels = (
            line_of(MessageToDict(task)),
            {STATE: str(task.status.state), CONTEXT: _short(task.context_id)},
        )
        if task.status.HasField("timestamp"):
            labels[UPDATED] = str(task.status.timestamp.ToNanoseconds())

        def replace(lines: list[bytes]) -> list[bytes]:
            if not may_replace(Parse(b"".join(lines), Task()) if lines else None):
                raise ConcurrentTaskModificationError(task.id)
            return [line]

        with self.turn:
            self.read()
            self.change(replace, lambda: labels)
            self.seen = self.saved = self.version
            return TaskVersion(self.version)


class _Tasks:
    """The common base of both task stores."""

    def __init__(
        self,
        hawser: Hawser | None = None,
        *,
        prefix: str = "a2a",
        owner_resolver: OwnerResolver = resolve_user_scope,
    ) -> None:
        self._db = client_of(hawser)
        self._prefix, self._owner_of = prefix, owner_resolver
        self._open = LRUCache(lambda name: _Task(self._db.agent(name)))

    def _task(self, task_id: str, context: ServerCallContext) -> _Task:
        return self._open[name_of(self._prefix, self._owner_of(context), task_id)]

    async def list(self, params: ListTasksRequest, context: ServerCallContext) -> ListTasksResponse:
        """Return a page of the caller's tasks, most recently updated first."""
        return await _call(self._list, params, name_of(self._prefix, self._owner_of(context)))

    def _list(self, params: ListTasksRequest, folder: str) -> ListTasksResponse:
        wanted: dict[str, str] = {}
        if params.context_id:
            wanted[CONTEXT] = _short(params.context_id)
        if params.status:
            wanted[STATE] = str(params.status)
        since = (
            params.status_timestamp_after.ToNanoseconds()
            if params.HasField("status_timestamp_after")
            else -1
        )
        matches: list[tuple[SortKey, str, int]] = []
        for agent in self._db.agents(folder):
            is_in_folder = agent.name.rpartition("/")[0] == folder
            if is_in_folder and agent.version and wanted.items() <= agent.version.labels.items():
                updated = int(agent.version.labels.get(UPDATED, -1))
                if updated >= since:
                    matches.append(
                        (
                            (updated, text_of(agent.name.rpartition("/")[2])),
                            agent.name,
                            agent.version.number,
                        )
                    )
        matches.sort(reverse=True)
        rest = matches[_page_start(params.page_token, [sort_key for sort_key, _, _ in matches]) :]
        size = min(params.page_size or DEFAULT_LIST_TASKS_PAGE_SIZE, MAX_LOADED)
        page = rest[:size]
        states = {
            name: state
            for name, _, state in load_all(self._db, [(name, number) for _, name, number in page])
        }
        tasks = {name: Parse(states[name], Task()) for _, name, _ in page if name in states}
        return ListTasksResponse(
            tasks=[
                _with_id(task, own)
                for name, task in tasks.items()
                if (own := id_in(folder, name, task.id)) is not None
            ],
            next_page_token=_token_after(page[-1][0]) if len(rest) > size else "",
            total_size=len(matches),
            page_size=size,
        )

    async def delete(self, task_id: str, context: ServerCallContext) -> None:
        """Delete a task with all of its versions."""
        await _call(self._task(task_id, context).delete)


class HawserVersionedTaskStore(_Tasks, VersionedTaskStore):
    """A task store that several servers can share.

    Each task is a Hawser agent, ``a2a/<owner>/<task id>``. No server overwrites another server's
    changes, and no caller sees the tasks of another owner.
    """

    async def save(
        self,
        task: Task,
        *,
        event: Event | None = None,
        prev: Task | None = None,
        prev_version: TaskVersion,
        context: ServerCallContext,
    ) -> TaskVersion:
        """Save a task on top of ``prev_version``, or raise ConcurrentTaskModificationError.

        A cancellation replaces any version of a task that has not ended.
        """
        entry = self._task(task.id, context)

        def may_replace(stored: Task | None) -> bool:
            if task.status.state == TaskState.TASK_STATE_CANCELED:
                return stored is not None and stored.status.state not in ENDED
            return prev_version == TaskVersion(entry.version)

        return await _call(entry.save, task, may_replace)

    async def get(self, task_id: str, context: ServerCallContext) -> StoredTask | None:
        """Return a task with its version, or None if the caller has no task with this id."""
        return await _call(self._task(task_id, context).get, task_id)


class HawserTaskStore(_Tasks, TaskStore):
    """Stores the same tasks as HawserVersionedTaskStore, through the SDK's unversioned interface.

    ``save`` takes no version, so the store detects conflicts against the version that it has seen
    last.
    """

    async def save(self, task: Task, context: ServerCallContext) -> None:
        """Save a task.

        Raise ConcurrentTaskModificationError if it is cancelled, or another server has changed or
        ended it.
        """
        entry = self._task(task.id, context)

        def may_replace(stored: Task | None) -> bool:
            if stored is None:
                return True
            state = stored.status.state
            if state in ENDED and state != task.status.state:
                return entry.saved == entry.version and state != TaskState.TASK_STATE_CANCELED
            return (
                entry.seen in (0, entry.version)
                or task.status.state == TaskState.TASK_STATE_CANCELED
            )

        await _call(entry.save, task, may_replace)

    async def get(self, task_id: str, context: ServerCallContext) -> Task | None:
        """Return a task, or None if the caller has no task with this id."""
        stored = await _call(self._task(task_id, context).get, task_id)
        return stored.task if stored else None


class HawserPushNotificationConfigStore(PushNotificationConfigStore):
    """Stores push notification configurations.

    They are the lines of the Hawser agents ``a2a-push/<task id>/<owner>``.
    """

    def __init__(
        self,
        hawser: Hawser | None = None,
        *,
        prefix: str = "a2a-push",
        owner_resolver: OwnerResolver = resolve_user_scope,
    ) -> None:
        self._db = client_of(hawser)
        self._prefix, self._owner_of = prefix, owner_resolver

    def _lines(self, task_id: str, context: ServerCallContext) -> Lines:
        return Lines(self._db.agent(name_of(self._prefix, task_id, self._owner_of(context))))

    async def set_info(
        self,
        task_id: str,
        notification_config: TaskPushNotificationConfig,
        context: ServerCallContext,
    ) -> TaskPushNotificationConfig:
        """Add a configuration of the caller, or replace the configuration with the same id."""
        config: TaskPushNotificationConfig = normalize_push_notification_config(
            task_id, notification_config
        )
        line = line_of(MessageToDict(config))
        await _call(
            self._lines(task_id, context).change, lambda lines: [*_without(lines, config.id), line]
        )
        return config

    async def get_info(
        self, task_id: str, context: ServerCallContext
    ) -> list[TaskPushNotificationConfig]:
        """Return the caller's configurations for a task."""
        return [
            _config(line, task_id) for line in await _call(self._lines(task_id, context).read) or []
        ]

    async def get_info_for_dispatch(self, task_id: str) -> list[TaskPushNotificationConfig]:
        """Return the configurations of all owners for a task."""

        def load() -> list[TaskPushNotificationConfig]:
            agents = [(agent.name, 0) for agent in self._db.agents(name_of(self._prefix, task_id))]
            return [
                _config(line, task_id)
                for _, _, state in load_all(self._db, agents)
                for line in state.splitlines()
            ]

        return await _call(load)

    async def delete_info(
        self, task_id: str, context: ServerCallContext, config_id: str | None = None
    ) -> None:
        """Delete a configuration of the caller.

        For None delete all of the caller's configurations, with their versions.
        """
        entry = self._lines(task_id, context)
        if config_id is None:
            await _call(entry.delete)
        else:
            await _call(
                entry.change,
                lambda lines: None if (rest := _without(lines, config_id)) == lines else rest,
            )


def _with_id(task: Task, task_id: str) -> Task:
    """Set the id of a stored task and of its messages.

    A copied agent stores the id of the original task.
    """
    for message in (*task.history, task.status.message):
        if message.task_id and message.task_id == task.id:
            message.task_id = task_id
    task.id = task_id
    return task


def _config(line: bytes, task_id: str) -> TaskPushNotificationConfig:
    """Parse a configuration of a task. A copied agent stores the id of the original task."""
    config: TaskPushNotificationConfig = Parse(line, TaskPushNotificationConfig())
    config.task_id = task_id
    return config


def _without(lines: list[bytes], config_id: str) -> list[bytes]:
    return [line for line in lines if Parse(line, TaskPushNotificationConfig()).id != config_id]


def _short(text: str) -> str:
    """Return a text as a label value, or its hash if a label cannot hold it."""
    return (
        text
        if len(text.encode()) <= 500 and not CONTROL.search(text)
        else "sha256-" + hashlib.sha256(text.encode()).hexdigest()
    )


def _token_after(sort_key: SortKey) -> str:
    return encode_list_tasks_cursor(
        ListTasksCursor(sort_key[0] if sort_key[0] >= 0 else None, sort_key[1])
    )


def _page_start(token: str, sort_keys: list[SortKey]) -> int:
    """Return the index at which a page starts.

    A token is the SDK's cursor, a sort key, or the SDK's encoded id.
    """
    if not token:
        return 0
    old = re.fullmatch(r"(?s)(-?[0-9]{1,30}) (.*)", token)
    if old:
        return sum(sort_key >= (int(old[1]), old[2]) for sort_key in sort_keys)
    cursor = decode_list_tasks_cursor(token)
    if cursor:
        return sum(
            sort_key >= (-1 if cursor.timestamp_ns is None else cursor.timestamp_ns, cursor.task_id)
            for sort_key in sort_keys
        )
    try:
        return [name for _, name in sort_keys].index(decode_page_token(token))
    except ValueError:
        raise InvalidParamsError(message=f"Invalid page token: {token}") from None

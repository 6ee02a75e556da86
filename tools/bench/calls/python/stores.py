# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The two stores, as the trial fills them before the calls and reads them afterwards."""

from __future__ import annotations

import itertools
import json
from collections.abc import Iterable, Mapping
from typing import Any, Protocol

import psycopg
from common import System
from protocol import Json

import hawserdb

BATCH = 50  # messages or agents in one save

# Like Hawser, PostgreSQL keeps every version. Text is the type that all three drivers read without
# conversion, and LZ4 is faster than the default compression.
SCHEMA = """
DROP SCHEMA public CASCADE;
CREATE SCHEMA public;
CREATE TABLE agents (
    name text COLLATE "C" PRIMARY KEY, head int NOT NULL, tag text, owner text,
    expires timestamptz, updated timestamptz DEFAULT now());
CREATE INDEX ON agents (tag);
CREATE TABLE versions (
    agent text COLLATE "C", number int, state text COMPRESSION lz4,
    created timestamptz DEFAULT now(), PRIMARY KEY (agent, number));
CREATE TABLE messages (
    agent text COLLATE "C", number bigserial, payload text COMPRESSION lz4,
    PRIMARY KEY (agent, number));
"""

SQL = {
    "save": """
        WITH agent AS (
            INSERT INTO agents VALUES ($1, 1)
            ON CONFLICT (name) DO UPDATE SET head = agents.head + 1, updated = now() RETURNING head)
        INSERT INTO versions SELECT $1, head, $2 FROM agent""",
    "load": "SELECT state FROM versions WHERE agent = $1 ORDER BY number DESC LIMIT 1",
    "load-version": "SELECT state FROM versions WHERE agent = $1 AND number = $2",
    "send": "INSERT INTO messages (agent, payload) VALUES ($1, $2)",
    # A served turn is three statements, each with its own commit: send, claim and finish.
    "claim": """
        WITH claimed AS (
            UPDATE agents SET owner = 'worker', expires = now() + interval '3 s'
            WHERE name = (
                SELECT name FROM agents
                WHERE name = $1 AND (owner IS NULL OR expires < now()) FOR UPDATE SKIP LOCKED)
            RETURNING name, head)
        SELECT m.number::int, m.payload, v.state
        FROM claimed, versions v, LATERAL (
            SELECT * FROM messages WHERE agent = $1 ORDER BY number LIMIT 1) m
        WHERE v.agent = $1 AND v.number = claimed.head""",
    "finish": """
        WITH dequeued AS (DELETE FROM messages WHERE agent = $1 AND number = $2::int),
        released AS (
            UPDATE agents SET head = head + 1, updated = now(), owner = NULL
            WHERE name = $1 AND owner = 'worker' RETURNING head)
        INSERT INTO versions SELECT $1, head, $3 FROM released""",
    "list": """
        SELECT name, head, tag, owner, updated FROM agents
        WHERE starts_with(name, $1::text || '/') ORDER BY name""",
    "list-tag": "SELECT name, head, tag, owner, updated FROM agents WHERE tag = $1 ORDER BY name",
    "versions": "SELECT number, created FROM versions WHERE agent = $1 ORDER BY number DESC",
}


class Store(Protocol):
    """Hawser or PostgreSQL."""

    def save(self, agent: str, state: Json) -> None:
        """Add a version."""

    def load(self, agent: str) -> Any:
        """Return the newest state."""

    def create(self, tags: Mapping[str, str]) -> None:
        """Create agents with one tag each."""

    def inbox(self, agent: str) -> list[Any]:
        """Return the payloads of the waiting messages."""


class HawserStore:
    """One node."""

    def __init__(self, system: System) -> None:
        self.db = hawserdb.Hawser(system.env["HAWSER_URL"])
        self._handles: dict[str, hawserdb.Agent] = {}

    def save(self, agent: str, state: Json) -> None:
        """Add a version, as a delta if the agent has one already."""
        self._handles.setdefault(agent, self.db.agent(agent)).save(state)

    def load(self, agent: str) -> Any:
        """Return the newest state."""
        return self.db.agent(agent).load()

    def create(self, tags: Mapping[str, str]) -> None:
        """Create agents with one tag each."""
        for names in itertools.batched(tags, BATCH, strict=False):
            tagged = {self.db.agent(name): [tags[name]] for name in names}
            self.db.save_all({agent: {} for agent in tagged}, tags=tagged)

    def fill(self, agent: str, payloads: Iterable[object]) -> None:
        """Send messages to an agent."""
        sender = self.db.agent(f"senders/{agent}")
        for batch in itertools.batched(payloads, BATCH, strict=False):
            sender.save({}, send=[(agent, payload) for payload in batch])

    def inbox(self, agent: str) -> list[Any]:
        """Return the payloads of the waiting messages."""
        handle = self.db.agent(agent)
        return [message.json() for message in iter(lambda: handle.receive(timeout=0), None)]


class PostgresStore:
    """One server. The constructor empties its tables."""

    def __init__(self, system: System) -> None:
        self.connection = psycopg.connect(system.env["POSTGRES_URL"], autocommit=True)
        self._cursor = psycopg.RawCursor(self.connection)
        self._cursor.execute(SCHEMA)

    def save(self, agent: str, state: Json) -> None:
        """Add a version."""
        text = json.dumps(state, separators=(",", ":"), ensure_ascii=False)
        self._cursor.execute(SQL["save"], [agent, text])

    def load(self, agent: str) -> Any:
        """Return the newest state."""
        return json.loads(self._cursor.execute(SQL["load"], [agent]).fetchall()[0][0])

    def create(self, tags: Mapping[str, str]) -> None:
        """Create agents with one tag each."""
        insert = "INSERT INTO agents SELECT unnest($1::text[]), 1, unnest($2::text[])"
        self._cursor.execute(insert, [list(tags), list(tags.values())])
        self._cursor.execute("ANALYZE agents")

    def inbox(self, agent: str) -> list[Any]:
        """Return the payloads of the waiting messages."""
        select = "SELECT payload FROM messages WHERE agent = $1 ORDER BY number"
        return [json.loads(payload) for (payload,) in self._cursor.execute(select, [agent])]

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads ``langgraph.json`` or ``aegra.json`` into typed records.

This module imports none of the project's code.
"""

from __future__ import annotations

import difflib
import json
import math
import pathlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal

from starlette.exceptions import HTTPException

from ....errors import Invalid
from .._common.wire import Fields, Json, checked
from .._schema.thread import ThreadTtl

LANGGRAPH_FILE, AEGRA_FILE = "langgraph.json", "aegra.json"
STRATEGIES = {"delete", "keep_latest"}
MAX_TTL = 100 * 365 * 24 * 60  # minutes
# An unknown key counts as misspelled if it is at least this similar to a known key.
MIN_SIMILARITY = 0.75
WORDS = ("author",)  # these keys resemble a known key, but are not misspelled

# These keys describe how to build an image, so they do not concern a running server.
BUILD = (
    "$schema",
    "python_version",
    "node_version",
    "api_version",
    "base_image",
    "image_distro",
    "dockerfile_lines",
    "source",
)
INSTALL = ("pip_config_file", "pip_installer", "keep_pkg_tools")
REFUSED = {
    "ui": "remove the key, and render the components in your frontend",
    "webhooks": "remove the key, and call the URL from the graph's last node",
    "encryption": "remove the key, and encrypt the nodes' disks and backups",
}
FILE: Fields = {
    **dict.fromkeys((*BUILD, *INSTALL, *REFUSED), object),
    **dict.fromkeys(("graphs", "auth", "store", "http", "checkpointer"), dict),
    "dependencies": [str],
    "env": (str, dict, [str]),
}
ROUTE_GROUPS = ("assistants", "threads", "runs", "store", "meta", "mcp", "a2a", "ui", "webhooks")
HTTP: Fields = {
    **{f"disable_{group}": bool for group in ROUTE_GROUPS},
    **dict.fromkeys(("app", "mount_prefix"), str),
    **dict.fromkeys(("cors", "configurable_headers"), dict),
    "middleware_order": {"auth_first", "middleware_first"},
    "enable_custom_route_auth": bool,
}
CORS: Fields = {
    **{
        name: [str]
        for name in ("allow_origins", "allow_methods", "allow_headers", "expose_headers")
    },
    "allow_credentials": bool,
    "allow_origin_regex": str,
    "max_age": int,
}
# Projects use both spellings.
HEADERS: Fields = {name: [str] for name in ("includes", "excludes", "include", "exclude")}
GRAPH: Fields = {"path": str, "description": str}
AUTH: Fields = {"path": str, "disable_studio_auth": bool, "openapi": dict, "cache": dict}
STORE: Fields = {"index": dict, "ttl": dict, "scopes": dict}
STORE_TTL: Fields = {
    **dict.fromkeys(("default_ttl", "sweep_interval_minutes"), (int, float)),
    **dict.fromkeys(("refresh_on_read", "omit_expired"), bool),
}
CHECKPOINTER: Fields = {"ttl": dict, "serde": dict, "durability": {"sync", "async", "exit"}}
THREAD_TTL: Fields = {
    "strategy": STRATEGIES,
    **dict.fromkeys(("default_ttl", "sweep_interval_minutes", "sweep_limit"), (int, float)),
}
SERDE: Fields = {
    "pickle_fallback": bool,
    "allowed_json_modules": (bool, [[str]]),
    "allowed_msgpack_modules": (bool, [[str]]),
}


class CannotStart(Invalid):
    """The error that lists all obstacles to the start of a project."""

    obstacles: Sequence[str] = ()

    @classmethod
    def of(cls, obstacles: Sequence[str]) -> CannotStart:
        """Return the error for a list of obstacles."""
        error = cls("\n- ".join(["Hawser's server cannot start this project:", *obstacles]))
        error.obstacles = obstacles
        return error


@dataclass
class Findings:
    """The results of checking a project.

    Each obstacle prevents the start, and contains its remedy. Notes are logged.
    """

    obstacles: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class HeaderPatterns:
    """Names of headers in lower case, in which ``*`` matches any text.

    ``excludes`` has precedence.
    """

    includes: tuple[str, ...] | None = None
    """None if the file has no such list."""
    excludes: tuple[str, ...] | None = None


@dataclass(frozen=True)
class Http:
    """The section ``http``. None means that the file lacks a key."""

    app: str | None = None
    cors: Json = field(default_factory=dict)
    """The arguments of Starlette's ``CORSMiddleware``."""
    configurable_headers: HeaderPatterns | None = None
    middleware_order: Literal["auth_first", "middleware_first"] | None = None
    enable_custom_route_auth: bool | None = None
    mount_prefix: str = ""
    """Empty, or a path that begins with a slash and does not end with a slash."""
    disabled: frozenset[str] = frozenset()
    """The members of ``ROUTE_GROUPS`` whose key ``disable_GROUP`` is true."""


@dataclass(frozen=True)
class GraphEntry:
    """An entry of the section ``graphs``."""

    path: str
    description: str | None = None


@dataclass(frozen=True)
class Config:
    """The valid parts of a project's file."""

    file: pathlib.Path
    graphs: Mapping[str, GraphEntry]
    dependencies: Sequence[str]
    env: str | Json
    """The path of a file with variables, or the variables."""
    auth: str | None
    http: Http
    store: Json
    """The arguments ``index`` and ``ttl`` of the store."""
    thread_ttl: ThreadTtl | None
    serde: Json
    """The arguments of LangGraph's serializer."""
    durability: str

    @property
    def folder(self) -> pathlib.Path:
        """The folder to which the file's paths are relative."""
        return self.file.parent

    @property
    def is_for_aegra(self) -> bool:
        """Whether the project was written for Aegra."""
        return _is_for_aegra(self.file)


def _is_for_aegra(file: pathlib.Path) -> bool:
    return "aegra" in file.name  # such as aegra.prod.json


def checked_ttl(given: object) -> ThreadTtl:
    """Return the time to live of a thread, in minutes, with its strategy."""
    ttl = checked(
        given, {"ttl": (int, float), "strategy": STRATEGIES}, required=["ttl"], within="ttl"
    )
    if not 0 < ttl["ttl"] <= MAX_TTL:
        raise HTTPException(422, f"ttl must be above 0, and at most {MAX_TTL} minutes")
    return {"strategy": ttl.get("strategy", "delete"), "ttl": ttl["ttl"]}


def find_file(path: pathlib.Path) -> pathlib.Path:
    """Return the absolute path of a project's file.

    ``aegra.json`` replaces a missing ``langgraph.json``.
    """
    file = (path / LANGGRAPH_FILE if path.is_dir() else path).resolve()
    other = file.with_name(AEGRA_FILE)
    return other if file.name == LANGGRAPH_FILE and not file.exists() and other.exists() else file


def read_config(path: pathlib.Path, findings: Findings, *, replace_storage: bool = False) -> Config:
    """Read a project's file, and add its problems to ``findings``.

    Raise CannotStart if the file is no JSON object.
    """
    file = find_file(path)
    try:
        given = json.loads(file.read_bytes())
    except ValueError as error:
        raise CannotStart.of(
            [f"{file} must be JSON, without comments or trailing commas: {error}"]
        ) from None
    except OSError as error:
        remedy = (
            f"start the server in the folder of {LANGGRAPH_FILE} or {AEGRA_FILE}, "
            "or pass that file with --config"
        )
        raise CannotStart.of([f"cannot read {file}: {error.strerror}; {remedy}"]) from None
    if not isinstance(given, dict):
        raise CannotStart.of([f"{file} must contain a JSON object with the key graphs"])
    return _Parser(file, findings, replace_storage).config(given)


def _intended_key(unknown: str, candidates: Sequence[str]) -> str | None:
    """Return the key that an unknown key misspells, or None."""
    if unknown in WORDS:
        return None
    similar = difflib.get_close_matches(unknown.lower(), candidates, 1, MIN_SIMILARITY)
    return similar[0] if similar else None


class _Parser:
    """Checks each key separately, so that one fault does not hide the others."""

    def __init__(self, file: pathlib.Path, findings: Findings, replace_storage: bool) -> None:
        self._file, self._replace_storage = file, replace_storage
        self._refuse, self._note = findings.obstacles.append, findings.notes.append

    def config(self, given: Json) -> Config:
        top = self._section("", given, FILE, required="graphs")
        for key, remedy in REFUSED.items():
            if top.get(key) or (key == "encryption" and key in top):
                self._refuse(f"{key} is not supported; {remedy}")
        checkpointer = self._storage(
            "checkpointer", top.get("checkpointer", {}), CHECKPOINTER, "threads"
        )
        default_env = ".env" if _is_for_aegra(self._file) else {}  # Aegra always reads that file
        env = top.get("env", default_env)
        if isinstance(env, list):  # a list only names variables of the environment
            env = {}
        return Config(
            file=self._file,
            graphs=self._graphs(top.get("graphs", {})),
            dependencies=top.get("dependencies", ()),
            env=env,
            auth=self._auth(top["auth"]) if "auth" in top else None,
            http=self._http(top.get("http", {})),
            store=self._store(top.get("store", {})),
            thread_ttl=self._thread_ttl(checkpointer.get("ttl", {})),
            serde=self._serde(checkpointer.get("serde", {})),
            durability=checkpointer.get("durability", "sync"),
        )

    def _section(
        self,
        name: str,
        given: Json,
        fields: Fields,
        *,
        required: str = "",
        on_unknown: Callable[[str], None] | None = None,
    ) -> Json:
        """Return the valid keys of a section that are not null.

        By default, an unknown key causes only a note.
        """
        prefix = f"{name}." if name else ""
        valid: Json = {}
        absent = [
            key for key in fields if key not in given and key not in (*BUILD, *INSTALL, *REFUSED)
        ]
        for key, value in given.items():
            if key in fields:
                try:
                    valid |= checked({key: value}, fields, within=name)
                except HTTPException as error:
                    self._refuse(error.detail)
            elif value is None:
                continue
            elif intended := _intended_key(key, absent):
                self._refuse(
                    f"{prefix}{key} is unknown; rename the key to {intended}, or remove it"
                )
            else:
                (on_unknown or self._ignore)(prefix + key)
        if required and given.get(required) is None:
            self._refuse(f"{prefix}{required} is required; add the key to {self._file.name}")
        return valid

    def _ignore(self, key: str) -> None:
        self._note(f"{key} in {self._file.name} has no effect on Hawser's server")

    def _graphs(self, given: Json) -> dict[str, GraphEntry]:
        graphs = {}
        for name, entry in given.items():
            keys = entry if isinstance(entry, dict) else {"path": entry}
            valid = self._section(f"graphs.{name}", keys, GRAPH, required="path")
            if "path" in valid:
                graphs[name] = GraphEntry(**valid)
        return graphs

    def _auth(self, given: Json) -> str | None:
        def refuse(key: str) -> None:
            self._refuse(
                f"{key} is not supported; "
                "remove the key, and make that check in the handlers of auth.path"
            )

        auth = self._section("auth", given, AUTH, required="path", on_unknown=refuse)
        if "cache" in auth:
            self._note(
                "auth.cache has no effect on Hawser's server, which authenticates every request"
            )
        return auth.get("path")

    def _http(self, given: Json) -> Http:
        http = self._section("http", given, HTTP)
        prefix = http.get("mount_prefix", "").strip("/")
        cors = self._section("http.cors", http.get("cors", {}), CORS)
        headers = http.get("configurable_headers")
        return Http(
            app=http.get("app"),
            cors=cors,
            configurable_headers=None if headers is None else self._headers(headers),
            middleware_order=http.get("middleware_order"),
            enable_custom_route_auth=http.get("enable_custom_route_auth"),
            mount_prefix=prefix and "/" + prefix,
            disabled=frozenset(group for group in ROUTE_GROUPS if http.get(f"disable_{group}")),
        )

    def _headers(self, given: Json) -> HeaderPatterns:
        lists = self._section("http.configurable_headers", given, HEADERS)

        def patterns(*keys: str) -> tuple[str, ...] | None:
            if lists.keys().isdisjoint(keys):
                return None
            return tuple(each.lower() for key in keys for each in lists.get(key, ()))

        return HeaderPatterns(patterns("includes", "include"), patterns("excludes", "exclude"))

    def _storage(self, name: str, given: Json, fields: Fields, contents: str) -> Json:
        """Return the section of the checkpointer or the store.

        Each unknown key, such as ``path``, selects other storage.
        """
        own: list[str] = []
        given = {
            key: value for key, value in given.items() if (key, value) != ("backend", "default")
        }
        valid = self._section(name, given, fields, on_unknown=own.append)
        if own and self._replace_storage:
            self._note(
                f"Hawser replaces the project's own {name} ({', '.join(own)}), "
                f"whose {contents} are not visible"
            )
        elif own:
            self._refuse(
                f"the project has its own {name} ({', '.join(own)}), "
                f"whose {contents} would not be visible in Hawser; "
                "pass --replace-storage, "
                f"and copy the {contents} that you need as the migration guide describes"
            )
        return valid

    def _store(self, given: Json) -> Json:
        store = self._storage("store", given, STORE, "items")
        if store.pop("scopes", None):
            self._refuse(
                "store.scopes is not supported; "
                "remove the key, and add the prefixes in an @auth.on.store handler"
            )
        if "ttl" in store:
            store["ttl"] = self._store_ttl(store["ttl"])
        return store

    def _store_ttl(self, given: Json) -> Json:
        ttl = self._section("store.ttl", given, STORE_TTL)
        if not 0 <= ttl.get("default_ttl", 0) < math.inf:
            self._refuse(
                "store.ttl.default_ttl must be a non-negative number of minutes; "
                "remove the key to keep items indefinitely"
            )
        if not 0 <= ttl.get("sweep_interval_minutes", 0) <= MAX_TTL:
            self._refuse(
                f"store.ttl.sweep_interval_minutes must be from 0 to {MAX_TTL}; "
                "remove the key to use the default interval"
            )
        return ttl

    def _thread_ttl(self, given: Json) -> ThreadTtl | None:
        ttl = self._section("checkpointer.ttl", given, THREAD_TTL)
        if "default_ttl" not in ttl:
            return None
        try:
            return checked_ttl({"ttl": ttl["default_ttl"], "strategy": ttl.get("strategy")})
        except HTTPException as error:
            self._refuse(
                f"checkpointer.ttl.default_{error.detail}; "
                "remove the key to keep threads indefinitely"
            )
            return None

    def _serde(self, given: Json) -> Json:
        options = self._section("checkpointer.serde", given, SERDE)
        for key in given.keys() & {"allowed_json_modules", "allowed_msgpack_modules"}:
            allowed = options.get(key)
            if isinstance(allowed, list):
                options[key] = [tuple(path) for path in allowed]
            else:
                options[key] = allowed or None  # None allows only LangGraph's types
        return options

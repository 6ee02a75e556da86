# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Loads a project, or lists all obstacles to its start."""

from __future__ import annotations

import contextlib
import os
import pathlib
from collections.abc import Iterator
from typing import Any

from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import StateGraph
from langgraph.pregel import Pregel
from langgraph.store.base.embed import ensure_embeddings
from langgraph.store.memory import InMemoryStore
from langgraph_sdk import Auth
from starlette.applications import Starlette

from ....errors import Invalid
from ..._common.requirements import describe_conflicts
from ...saver import HawserSaver
from ...store import HawserStore
from .._access.auth import check_auth
from .aegra import check_isolation, check_no_implicit_auth, is_from_aegra
from .config import CannotStart, Findings, read_config
from .defaults import DefaultAssistants
from .embedder import AsyncEmbedder, is_async
from .factory import Factory
from .imports import Importer, code_digest, extend_path, load_environment

ENCRYPTION_KEY = "LANGGRAPH_AES_KEY"
# The server replaces a graph's saver and store of these classes without a note.
REPLACEABLE = (InMemorySaver, InMemoryStore, HawserSaver, HawserStore)


class Project:
    """The objects that a project's file names.

    Loading them extends the environment and ``sys.path``.

    The constructor raises CannotStart with all obstacles. ``replace_storage`` accepts a project's
    own checkpointer and store.
    """

    def __init__(self, file: pathlib.Path, *, replace_storage: bool = False) -> None:
        findings = Findings()
        config = self.config = read_config(file, findings, replace_storage=replace_storage)
        self.folder = config.folder
        self.http = config.http
        self.cors = config.http.cors
        self.ttl = config.thread_ttl
        self.notes = findings.notes
        self.store = dict(config.store)
        self.auth: Auth | None = None
        self.app: Starlette | None = None
        self.graphs: dict[str, Pregel[Any, Any, Any, Any] | Factory] = {}
        self.paths = {name: entry.path for name, entry in config.graphs.items()}
        """The path of each graph, as the file has it."""
        self.assistants = DefaultAssistants(
            {name: entry.description for name, entry in config.graphs.items()}
        )
        self._importer = Importer(self.folder)
        self._keys_by_problem: dict[str, list[str]] = {}
        self._load()
        self.code = code_digest(config)
        """Is equal in all processes that have loaded the same source."""
        problems = [
            f"{', '.join(keys)}: {problem}" for problem, keys in self._keys_by_problem.items()
        ]
        if self._importer.has_failed and (conflicts := describe_conflicts()):
            problems.append(conflicts)
        if findings.obstacles or problems:
            raise CannotStart.of([*findings.obstacles, *problems])

    @contextlib.contextmanager
    def _checking(self, key: str) -> Iterator[None]:
        """Record the error of a block as an obstacle.

        Keys with the same problem share one obstacle.
        """
        try:
            yield
        except Invalid as error:
            self._keys_by_problem.setdefault(str(error), []).append(key)

    def _load(self) -> None:
        with self._checking("env"):
            load_environment(self.config)
        extend_path(self.config)
        # Studio has no exemption here, and no OpenAPI document is served.
        if self.config.auth is not None:
            with self._checking("auth.path"):
                self.auth = check_auth(self._importer.load(self.config.auth))
        if index := self.store.get("index"):
            with self._checking("store.index.embed"):
                self.store["index"] = {**index, "embed": self._load_embedder(index.get("embed"))}
        if self.http.app is not None:
            with self._checking("http.app"):
                self.app = self._load_app(self.http.app)
        for name, path in self.paths.items():
            with self._checking(f"graphs.{name}"):
                self.graphs[name] = self._load_graph(name, path)
        if is_from_aegra(self.config):
            with self._checking("auth.path"):
                if self.auth:
                    check_isolation(self.auth)
                elif self.config.auth is None:
                    check_no_implicit_auth(self.config)
        with self._checking(ENCRYPTION_KEY):  # last, because a module can load further variables
            if os.environ.get(ENCRYPTION_KEY):
                raise Invalid(
                    "this server would store checkpoints, requests and events unencrypted; "
                    "encrypt the nodes' disks "
                    "and backups instead, "
                    "and remove the variable from the environment and the env file"
                )

    def _load_embedder(self, embed: object) -> object:
        if not isinstance(embed, str):
            raise Invalid(
                'the key must be a model such as "openai:text-embedding-3-small", '
                'or a function such as "./file.py:embed"'
            )
        if ".py:" in embed:
            own = self._importer.load(embed)
            return AsyncEmbedder(own) if is_async(own) else own
        try:
            return ensure_embeddings(embed)
        except Exception as error:  # each provider has its own errors
            cause = " ".join(str(error).split()).rstrip(".")
            raise Invalid(
                f"cannot create {embed!r}: {cause}; "
                "install langchain and the provider's package, and set its key"
            ) from None

    def _load_app(self, path: str) -> Starlette:
        app = self._importer.load(path)
        if not isinstance(app, Starlette):
            raise Invalid(
                f"{path} is no Starlette or FastAPI application; "
                "mount it in one, and name that application"
            )
        return app

    def _load_graph(self, name: str, path: str) -> Pregel[Any, Any, Any, Any] | Factory:
        graph = self._importer.load(path)
        if isinstance(graph, StateGraph):
            try:
                graph = graph.compile()
            except ValueError as error:
                raise Invalid(f"cannot compile {path}: {error}; correct the graph") from None
        if isinstance(graph, Pregel):
            self._note_replaced_storage(name, graph)
            return graph
        if not callable(graph):
            raise Invalid(
                f"{path} is neither a graph nor a function that returns a graph; "
                "call it in the node of a StateGraph"
            )
        factory = Factory(graph)
        if factory.ignored:
            advice = "to receive the config, annotate it with RunnableConfig"
            self.notes.append(
                f"the parameter {factory.ignored!r} of {path} keeps its default; {advice}"
            )
        return factory

    def _note_replaced_storage(self, name: str, graph: Pregel[Any, Any, Any, Any]) -> None:
        saver = graph.checkpointer if isinstance(graph.checkpointer, BaseCheckpointSaver) else None
        for own in (saver, graph.store):
            if own is not None and not isinstance(own, REPLACEABLE):
                self.notes.append(
                    f"Hawser replaces the {type(own).__name__} of the graph {name!r}, "
                    "whose data is not visible"
                )

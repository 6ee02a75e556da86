# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads ``langgraph.json``, and imports the objects that it names."""

from __future__ import annotations

import importlib
import importlib.util
import json
import os
import pathlib
import sys
import uuid
from typing import Any

import dotenv
from langgraph.graph import StateGraph
from langgraph.pregel import Pregel
from starlette.applications import Starlette
from starlette.exceptions import HTTPException

from ..._base.signatures import signature_of
from ...errors import Invalid
from ._auth import check_auth
from ._wire import Fields, Json, checked

# These keys describe how to build an image, so they do not concern a running server.
BUILD = ("$schema", "python_version", "node_version", "api_version", "base_image", "image_distro", "dockerfile_lines", "source")
INSTALL = ("pip_config_file", "pip_installer", "keep_pkg_tools")
FILE: Fields = {
    **dict.fromkeys((*BUILD, *INSTALL), object),
    **dict.fromkeys(("graphs", "auth", "store", "http", "checkpointer"), dict),
    "dependencies": [str],
    "env": (str, dict),
}
CORS: Fields = {
    **{name: [str] for name in ("allow_origins", "allow_methods", "allow_headers", "expose_headers")},
    "allow_credentials": bool,
    "allow_origin_regex": str,
    "max_age": int,
}
STRATEGIES = {"delete", "keep_latest"}
MAX_TTL = 100 * 365 * 24 * 60  # minutes
ASSISTANTS = uuid.uuid5(uuid.NAMESPACE_URL, "https://github.com/hawserdb/hawser/assistants")
EPOCH = "1970-01-01T00:00:00.000000+00:00"


def checked_ttl(given: object) -> Json:
    """Return the time to live of a thread, in minutes, with its strategy."""
    ttl = checked(given, {"ttl": (int, float), "strategy": STRATEGIES}, required=["ttl"], within="ttl")
    if not 0 < ttl["ttl"] <= MAX_TTL:
        raise HTTPException(422, f"ttl must be above 0, and at most {MAX_TTL} minutes")
    return {"strategy": "delete", **ttl}


def factory_parameters(factory: Any) -> dict[str, str]:
    """Map each parameter of a graph factory to "config" or "runtime"."""
    kinds = {}
    for name, parameter in signature_of(factory).parameters.items():
        if name == "runtime" or "ServerRuntime" in str(parameter.annotation):
            kinds[name] = "runtime"
        elif name == "config" or "RunnableConfig" in str(parameter.annotation):
            kinds[name] = "config"
        elif parameter.default is parameter.empty and parameter.kind not in (parameter.VAR_KEYWORD, parameter.VAR_POSITIONAL):
            raise Invalid(f"the parameter {name!r} of a graph factory needs the annotation RunnableConfig or ServerRuntime")
    return kinds


class Project:
    """The contents of ``langgraph.json``. Loading it extends the environment and ``sys.path``."""

    def __init__(self, file: pathlib.Path) -> None:
        self.folder = file.resolve().parent
        self.graphs: dict[str, Any] = {}
        self.paths: dict[str, str] = {}
        """The path of each graph, as the file has it."""
        self.assistants: dict[str, Json] = {}
        """The default assistant of each graph, by the graph's name."""
        try:
            given = json.loads(file.read_bytes())
        except ValueError as error:
            raise Invalid(f"{file} must be JSON, without comments or trailing commas: {error}") from None
        except OSError as error:
            raise Invalid(f"cannot read {file}: {error}; pass the path of langgraph.json with --config") from None
        try:
            self._load(checked(given, FILE, required=["graphs"]))
        except HTTPException as error:
            raise Invalid(f"{file}: {error.detail}") from None

    def _load(self, config: Json) -> None:
        http = checked(config.get("http", {}), {"app": str, "cors": dict}, within="http")
        self.cors = checked(http.get("cors", {}), CORS, within="http.cors")
        self.store = checked(config.get("store", {}), {"index": dict, "ttl": dict}, within="store")
        self.ttl = _default_ttl(config.get("checkpointer", {}))
        self._prepare_process(config)
        self.auth = None
        if "auth" in config:  # Studio has no exemption here, and no OpenAPI document is served
            fields = {"path": str, "disable_studio_auth": bool, "openapi": dict}
            self.auth = check_auth(self._import(checked(config["auth"], fields, required=["path"], within="auth")["path"]))
        if ".py:" in str(embed := self.store.get("index", {}).get("embed")):
            self.store["index"]["embed"] = self._import(embed)
        self.app: Starlette | None = self._import(http["app"]) if "app" in http else None
        if self.app and (not isinstance(self.app, Starlette) or self.app.user_middleware):
            raise Invalid("http.app must be a Starlette or FastAPI application without middleware; add middleware to create_app()")
        for name, entry in config["graphs"].items():
            given = {"path": entry} if isinstance(entry, str) else entry
            self._add_graph(name, checked(given, {"path": str, "description": str}, required=["path"], within=f"graphs.{name}"))

    def _prepare_process(self, config: Json) -> None:
        env = config.get("env", {})
        for name, value in (_read_env(self.folder / env) if isinstance(env, str) else env).items():
            if value is not None:
                os.environ.setdefault(name, str(value))
        for dependency in (".", *config.get("dependencies", ())):
            folder = (self.folder / dependency).resolve()
            if folder != self.folder and (folder / "__init__.py").exists():
                _add_path(folder.parent)
                sys.path.append(str(folder))  # last, so that agent/agent.py does not hide its own package
            for root in (folder, folder / "src"):
                if root.is_dir():
                    _add_path(root)

    def _add_graph(self, name: str, entry: Json) -> None:
        graph = self._import(entry["path"])
        if isinstance(graph, StateGraph):
            graph = graph.compile()
        if not isinstance(graph, Pregel):
            if not callable(graph):
                raise Invalid(f"{entry['path']} is neither a graph nor a function that returns a graph")
            factory_parameters(graph)
        self.graphs[name], self.paths[name] = graph, entry["path"]
        self.assistants[name] = {
            "assistant_id": str(uuid.uuid5(ASSISTANTS, name)),
            "graph_id": name,
            "name": name,
            "description": entry.get("description"),
            "config": {},
            "context": {},
            "metadata": {"created_by": "system"},
            "version": 1,
            "created_at": EPOCH,
            "updated_at": EPOCH,
        }

    def _import(self, path: str) -> Any:
        source, _, name = path.rpartition(":")
        if not source or source.endswith((".js", ".mjs", ".cjs", ".ts", ".mts", ".cts")):
            raise Invalid(f"{path!r} must have the form ./file.py:name or module:name; JavaScript is not supported")
        module = _import_file((self.folder / source).resolve()) if source.endswith(".py") else importlib.import_module(source)
        if not hasattr(module, name):
            raise Invalid(f"{source} does not define {name!r}")
        return getattr(module, name)

    def default_assistant(self, name: str) -> Json | None:
        """Return the default assistant with an id or with the name of its graph."""
        return self.assistants.get(name) or next((each for each in self.assistants.values() if each["assistant_id"] == name), None)


def _default_ttl(checkpointer: Json) -> Json | None:
    fields = {"default_ttl": (int, float), "strategy": STRATEGIES, "sweep_interval_minutes": (int, float)}
    ttl = checked(checked(checkpointer, {"ttl": dict}, within="checkpointer").get("ttl", {}), fields, within="checkpointer.ttl")
    return checked_ttl({"ttl": ttl["default_ttl"], "strategy": ttl.get("strategy")}) if "default_ttl" in ttl else None


def _read_env(file: pathlib.Path) -> dict[str, str | None]:
    """Return the variables in a file. The file may be missing, because deployments usually set the environment instead."""
    try:
        return dotenv.dotenv_values(file, encoding="utf-8-sig")
    except UnicodeError:
        raise Invalid(f"cannot decode {file}; save it as UTF-8") from None
    except OSError as error:
        raise Invalid(f"cannot read {file}: {error.strerror}") from None


def _add_path(folder: pathlib.Path) -> None:
    if str(folder) not in sys.path:
        sys.path.insert(0, str(folder))


def _import_file(file: pathlib.Path) -> object:
    """Import a file under its ordinary name, because checkpoints name the modules of their classes."""
    if not file.is_file():
        raise Invalid(f"{file} does not exist; paths in langgraph.json are relative to that file")
    outside_package = [folder for folder in file.parents if not (folder / "__init__.py").exists()]
    for root in (*(folder for folder in outside_package if str(folder) in sys.path), outside_package[0], file.parent):
        _add_path(root)
        parts = file.relative_to(root).with_suffix("").parts
        if not any("." in part for part in parts) and _is_found_in(root, parts[0]):
            module = importlib.import_module(".".join(parts).removesuffix(".__init__"))
            if pathlib.Path(module.__file__ or "").resolve() == file:
                return module
    raise Invalid(f"cannot import {file}, because its name contains a dot or belongs to another module; rename the file")


def _is_found_in(root: pathlib.Path, name: str) -> bool:
    """Report whether Python imports a top-level module or package from a folder."""
    if not (spec := importlib.util.find_spec(name)):
        return False
    paths = spec.submodule_search_locations or ([spec.origin] if spec.origin and spec.has_location else [])
    return any(pathlib.Path(path).resolve().parent == root for path in paths)

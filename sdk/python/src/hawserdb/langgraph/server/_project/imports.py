# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Prepares the environment and ``sys.path`` for a project, and imports its objects."""

from __future__ import annotations

import contextlib
import hashlib
import importlib
import importlib.util
import os
import pathlib
import re
import sys
import traceback
import types
from collections.abc import Collection, Iterator
from typing import Any

import dotenv

from ....errors import Invalid
from .config import Config

JAVASCRIPT = (".js", ".jsx", ".mjs", ".cjs", ".ts", ".tsx", ".mts", ".cts")
OTHER_SERVERS = {  # the packages that work only inside another server
    **dict.fromkeys(
        ("langgraph_api", "langgraph_runtime", "langgraph_runtime_inmem"),
        "LangGraph's licensed server",
    ),
    "aegra_api": "Aegra",
}
PUBLIC_APIS = (
    "use get_client() of langgraph_sdk, get_store() of langgraph.config, and request.user instead"
)
OTHER_IMPORT = re.compile(rf"^\s*(?:from|import)\s+({'|'.join(OTHER_SERVERS)})\b", re.MULTILINE)


def load_environment(config: Config) -> None:
    """Set the project's variables that the environment lacks."""
    variables = _read_env(config.folder / config.env) if isinstance(config.env, str) else config.env
    for name, value in variables.items():
        if value is not None:
            os.environ.setdefault(name, str(value))


def _read_env(file: pathlib.Path) -> dict[str, str | None]:
    """Return the variables in a file.

    The file may be missing, because deployments usually set the environment instead.
    """
    try:
        return dotenv.dotenv_values(file, encoding="utf-8-sig")
    except UnicodeError:
        raise Invalid(f"cannot decode {file}; save it as UTF-8") from None
    except OSError as error:
        raise Invalid(f"cannot read {file}: {error.strerror}") from None


def local_folders(config: Config) -> list[pathlib.Path]:
    """Return the project's folder, and those of its dependencies that are folders."""
    folders = ((config.folder / dependency).resolve() for dependency in (".", *config.dependencies))
    # Path.is_dir raises an error for a long requirement.
    return [folder for folder in folders if os.path.isdir(folder)]  # noqa: PTH112


def extend_path(config: Config) -> None:
    """Make the project and its local dependencies importable without their installation."""
    for folder in local_folders(config):
        if folder != config.folder and (folder / "__init__.py").exists():
            _add_path(folder.parent)
            # Last, so that agent/agent.py does not hide its own package.
            sys.path.append(str(folder))
        for root in (folder, folder / "src"):
            if root.is_dir():
                _add_path(root)


def _add_path(folder: pathlib.Path) -> None:
    if str(folder) not in sys.path:
        sys.path.insert(0, str(folder))


def _loaded_files(config: Config, packages: Collection[str] = ()) -> list[str]:
    """Return the files of the loaded modules in the project's folders, and in some packages."""
    roots = tuple(f"{folder}{os.sep}" for folder in local_folders(config))
    files = set()
    for name, module in sys.modules.copy().items():
        file = vars(module).get("__file__") if type(module) is types.ModuleType else None
        if not file:
            continue
        is_local = file.startswith(roots) and "site-packages" not in file
        if is_local or name.partition(".")[0] in packages:
            files.add(file)
    return sorted(files)


def code_digest(config: Config) -> str:
    """Return a digest of the project's loaded modules, which does not depend on their paths."""
    sources = (entry.path.rpartition(":")[0] for entry in config.graphs.values())
    packages = {source.partition(".")[0] for source in sources if not source.endswith(".py")}
    digests = []
    for file in _loaded_files(config, packages):
        with contextlib.suppress(OSError):
            digests.append(hashlib.sha256(pathlib.Path(file).read_bytes()).digest())
    return hashlib.sha256(b"".join(sorted(digests))).hexdigest()[:16]


def imports_of_other_servers(config: Config) -> Iterator[str]:
    """Yield a note for each loaded module of the project that imports another server.

    This searches the source, so it also finds an import within a function.
    """
    for file in _loaded_files(config):
        with contextlib.suppress(OSError):
            if found := OTHER_IMPORT.search(pathlib.Path(file).read_text(errors="replace")):
                server = OTHER_SERVERS[found[1]]
                yield (
                    f"{file} imports {found[1]}; that code fails if it needs {server} "
                    f"to be running; {PUBLIC_APIS}"
                )


class Importer:
    """Imports the objects that a project's file names. It executes a failing module only once."""

    def __init__(self, folder: pathlib.Path) -> None:
        self._folder = folder
        self._failures: dict[str, str] = {}

    @property
    def has_failed(self) -> bool:
        """Whether a module has raised an error at its import."""
        return bool(self._failures)

    def load(self, path: str) -> Any:
        """Return the object at ``./file.py:name`` or ``module:name``.

        Raise Invalid with the cause and a remedy.
        """
        source, _, name = path.rpartition(":")
        if (source or name).endswith(JAVASCRIPT):
            raise Invalid(
                "JavaScript is not supported; "
                "remove the entry, and serve that code with another server"
            )
        if not source:
            raise Invalid(f"{path!r} must have the form ./file.py:name or module:name")
        if source in self._failures:
            raise Invalid(self._failures[source])
        try:
            if source.endswith(".py"):
                module = _import_file((self._folder / source).resolve())
            else:
                module = importlib.import_module(source)
            # A module's __getattr__ can import further modules.
            found = getattr(module, name, module)
        except _BadPath as error:
            raise Invalid(str(error)) from None
        except (Exception, SystemExit) as error:
            self._failures[source] = self._describe(error)
            raise Invalid(self._failures[source]) from error
        if found is module:
            raise Invalid(f"{source} does not define {name!r}; correct the name after the colon")
        return found

    def _describe(self, error: BaseException) -> str:
        """Return the cause of a failed import, with its place in the project and a remedy."""
        places = [
            (pathlib.Path(frame.filename), frame.lineno)
            for frame in traceback.extract_tb(error.__traceback__)
        ]
        if isinstance(error, SyntaxError) and error.filename and error.filename.endswith(".py"):
            file = pathlib.Path(error.filename)  # the traceback ends in the importing module
            name = file.relative_to(self._folder) if file.is_relative_to(self._folder) else file
            cause = f"{type(error).__name__}: {error.msg}"
            return f"{name}, line {error.lineno}, raises {cause}; correct the code"
        own = [
            (file, line)
            for file, line in places
            if file.is_relative_to(self._folder) and "site-packages" not in file.parts
        ]
        where = "the import"
        if own:
            file, line = own[-1]
            where = f"{file.relative_to(self._folder)}, line {line},"
        missing = (error.name or "") if isinstance(error, ModuleNotFoundError) else ""
        folders = (part for file, _ in places for part in file.parts)
        for package in (missing.partition(".")[0], *folders):
            if server := OTHER_SERVERS.get(package):
                return f"{where} needs {package}, which is a part of {server}; {PUBLIC_APIS}"
        if missing and "." not in missing:
            remedy = (
                f"install the project's dependencies for {sys.executable}, "
                "or add the module's folder to dependencies"
            )
        elif isinstance(error, ImportError):
            remedy = (
                "correct the import, or install a release of that package that has the name "
                "and supports LangGraph 1.2 or 1.3"
            )
        else:
            remedy = (
                "set the variables and create the files that this code needs, or correct the code"
            )
        message = " ".join(str(error).split()).rstrip(".")
        return f"{where} raises {type(error).__name__}: {message}; {remedy}"


class _BadPath(Exception):
    """A file cannot be imported, whatever it contains."""


def _import_file(file: pathlib.Path) -> object:
    """Import a file under its ordinary name, because checkpoints store the modules of classes."""
    if not file.is_file():
        raise _BadPath(
            f"{file} does not exist; correct the path, which is relative to the project's JSON file"
        )
    outside_package = [folder for folder in file.parents if not (folder / "__init__.py").exists()]
    on_path = (folder for folder in outside_package if str(folder) in sys.path)
    for root in (*on_path, outside_package[0], file.parent):
        _add_path(root)
        parts = file.relative_to(root).with_suffix("").parts
        if not any("." in part for part in parts) and _is_found_in(root, parts[0]):
            module = importlib.import_module(".".join(parts).removesuffix(".__init__"))
            if pathlib.Path(module.__file__ or "").resolve() == file:
                return module
    raise _BadPath(
        f"cannot import {file}, because its name contains a dot or belongs to another module; "
        "rename the file"
    )


def _is_found_in(root: pathlib.Path, name: str) -> bool:
    """Report whether Python imports a top-level module or package from a folder."""
    spec = importlib.util.find_spec(name)
    if not spec:
        return False
    files = [spec.origin] if spec.origin and spec.has_location else []
    paths = spec.submodule_search_locations or files
    return any(pathlib.Path(path).resolve().parent == root for path in paths)

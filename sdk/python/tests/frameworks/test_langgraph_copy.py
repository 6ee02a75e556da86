# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Threads of the official checkpointers for SQLite and PostgreSQL are copied."""

from __future__ import annotations

import contextlib
import hashlib
import itertools
import os
import pathlib
import pickle
import sqlite3
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

import aged
import psycopg
import pytest
from databases import postgres
from graphs import crew, story, told
from langgraph.checkpoint.base import BaseCheckpointSaver, empty_checkpoint
from langgraph.checkpoint.postgres import PostgresSaver
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.checkpoint.sqlite import SqliteSaver
from langgraph.types import Command

from hawserdb import Hawser, testing
from hawserdb.langgraph import HawserSaver, __main__, copy_threads, verify_threads

DATABASES = ["sqlite"] if os.environ.get("HAWSER_SKIP_POSTGRES") else ["sqlite", "postgres"]

numbers = itertools.count()


@pytest.fixture(scope="module")
def server() -> Iterator[str]:
    """A PostgreSQL for all tests."""
    with (
        tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder,
        postgres(folder + "/") as address,
    ):
        yield address


@pytest.fixture(params=DATABASES)
def address(request: pytest.FixtureRequest, tmp_path: pathlib.Path) -> str:
    """An empty database."""
    if request.param == "sqlite":
        return str(tmp_path / "threads.db")
    server, name = request.getfixturevalue("server"), f"test_{next(numbers)}"
    with psycopg.connect(server, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
    return server.replace("/postgres", f"/{name}")


@contextlib.contextmanager
def opened(address: str) -> Iterator[BaseCheckpointSaver[Any]]:
    """The official checkpointer for a database."""
    kind = PostgresSaver if "://" in address else SqliteSaver
    with kind.from_conn_string(address) as saver:
        saver.setup()
        yield saver


@pytest.fixture
def target(hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> HawserSaver:
    """An empty saver, which the command also uses as its target."""
    saver = HawserSaver(hawser, prefix=f"copies-{next(numbers)}")
    monkeypatch.setattr(__main__, "HawserSaver", lambda: saver)
    return saver


def command(monkeypatch: pytest.MonkeyPatch, *arguments: str) -> int:
    """Run a command, and return its exit code."""
    monkeypatch.setattr(sys, "argv", ["hawserdb.langgraph", *arguments])
    with pytest.raises(SystemExit) as ended:
        __main__.main()
    return int(ended.value.code or 0)


def where(thread: str, id: str = "") -> Any:  # noqa: A002
    return {
        "configurable": {
            "thread_id": thread,
            "checkpoint_ns": "",
            **({"checkpoint_id": id} if id else {}),
        }
    }


def fill(saver: BaseCheckpointSaver[Any], threads: int, checkpoints: int) -> None:
    """Save threads of checkpoints with one value that grows, and a write after each."""
    for thread in range(threads):
        config = where(f"thread-{thread}")
        for number in range(checkpoints):
            values = {"notes": [f"note {i}" for i in range(number)]}
            checkpoint = {
                **empty_checkpoint(),
                "id": f"{number:04}",
                "channel_values": values,
                "channel_versions": {"notes": number},
            }
            config = saver.put(
                config, checkpoint, {"source": "loop", "step": number}, {"notes": number}
            )
            saver.put_writes(config, [("notes", [f"note {number}"])], "task", "path")


def copies(target: HawserSaver) -> list[str]:
    """Return the label of each version. A checkpoint that was copied twice appears twice."""
    hawser = target.hawser
    return [
        f"{agent.name} {version.labels['checkpoint']}"
        for agent in hawser.agents(target._prefix)
        for version in hawser.agent(agent.name).versions()
    ]


def test_a_copy_tells_what_the_source_tells(
    address: str,
    target: HawserSaver,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    """Copy forks, interrupts, subgraphs and delta channels.

    The graph continues from the copy as it does from the source.
    """
    with opened(address) as source:
        story(source, "async")
        crew(source).invoke({"messages": ["another"]}, where("asks"))
    assert command(monkeypatch, "copy", address, "--dry-run") == 0
    assert copies(target) == []
    assert command(monkeypatch, "copy", address) == 0
    assert command(monkeypatch, "verify", address) == 0
    said = capsys.readouterr().out.splitlines()
    total = len(copies(target))
    assert said == [
        f"threads: 2, checkpoints to copy: {total}, already present: 0",
        f"threads: 2, checkpoints copied: {total}, already present: 0",
        f"threads: 2, checkpoints compared: {total}",
    ]
    assert len({*copies(target)}) == total
    with opened(address) as source:
        assert total == len(list(source.list(None)))
        for thread in ("story", "asks"):
            graphs = [crew(saver) for saver in (source, target)]
            histories = [told(graph, thread) for graph in graphs]
            assert histories[0] == histories[1]
            results = [graph.invoke(Command(resume="yes"), where(thread)) for graph in graphs]
            assert results[0] == results[1]


def test_a_second_run_takes_what_is_new(address: str, target: HawserSaver) -> None:
    """Copy while the source changes: a run resumes, and a delta channel gets a late write."""
    with opened(address) as source:
        graph = crew(source)
        graph.invoke({"messages": ["first"]}, where("thread"))
        first = copy_threads(source, target)
        assert (first.present, first.problems) == (0, [])
        graph.invoke(Command(resume="yes"), where("thread"))
        graph.invoke({"messages": ["second"]}, where("thread"))
        assert verify_threads(source, target).problems != []
        second = copy_threads(source, target)
        assert second.problems == verify_threads(source, target).problems == []
        assert second.present > 0

        begin = list(source.list(where("thread")))[-2]
        source.put_writes(begin.config, [("log", ["late"])], "late")
        assert any(
            "history of 'log'" in problem for problem in verify_threads(source, target).problems
        )
        copied = copy_threads(source, target)
        verified = verify_threads(source, target)
        assert copied.problems == verified.problems == []
        saved = copies(target)
        assert copy_threads(source, target).checkpoints == 0
        assert copies(target) == saved


def test_a_killed_copy_is_continued(
    address: str, hawser: testing.Server, target: HawserSaver
) -> None:
    """Kill the process that copies, with kill -9, while it saves.

    The second run copies the rest, and nothing twice.
    """
    with opened(address) as source:
        fill(source, 5, 30)
    program = """
import os, signal, sys
from hawserdb.langgraph import HawserSaver, __main__, copy_threads

def progress(report):
    if report.checkpoints == 50:
        os.kill(os.getpid(), signal.SIGKILL)

with __main__.source(sys.argv[1]) as saver:
    copy_threads(saver, HawserSaver(prefix=sys.argv[2]), progress=progress)
"""
    environment = {**os.environ, "HAWSER_URL": hawser.url}
    killed = subprocess.run(
        [sys.executable, "-c", program, address, target._prefix], env=environment, timeout=120
    )
    assert killed.returncode == -9
    assert 50 <= len(copies(target)) < 150
    with opened(address) as source:
        copied = copy_threads(source, target)
        verified = verify_threads(source, target)
        assert copied.problems == verified.problems == []
    assert len(copies(target)) == len({*copies(target)}) == 150


def test_a_copy_goes_on_when_the_leader_is_killed(tmp_path: pathlib.Path) -> None:
    kills = itertools.count()
    with testing.server(nodes=3) as cluster, opened(str(tmp_path / "threads.db")) as source:
        fill(source, 5, 30)
        target = HawserSaver(Hawser(cluster.url, timeout=60))
        report = copy_threads(
            source,
            target,
            progress=lambda done: (
                done.checkpoints > 50 and not next(kills) and cluster.kill_leader()
            ),
        )
        assert next(kills) > 1
        assert (report.checkpoints, report.problems) == (150, [])
        assert verify_threads(source, target).problems == []
        assert len(copies(target)) == len({*copies(target)}) == 150


def test_verify_names_what_differs(address: str, target: HawserSaver) -> None:
    with opened(address) as source:
        fill(source, 3, 5)
        copy_threads(source, target)
        target.put_writes(where("thread-0", "0004"), [("notes", ["another"])], "another")
        agent = target.hawser.agent(f"{target._prefix}/thread-1")
        agent.remove(aged.version(2), aged.version(3))
        target.delete_thread("thread-2")
        assert sorted(verify_threads(source, target).problems) == [
            "thread 'thread-0', checkpoint 0004: different writes",
            "thread 'thread-1': 2 checkpoints are missing, starting with 0001",
            "thread 'thread-2': 5 checkpoints are missing, starting with 0000",
        ]


def test_what_retention_removed_is_not_copied_again(address: str, target: HawserSaver) -> None:
    with opened(address) as source:
        fill(source, 1, 5)
        copy_threads(source, target)
        target.hawser.agent(f"{target._prefix}/thread-0").remove(aged.version(1), aged.version(2))
        for work in (copy_threads, verify_threads):
            report = work(source, target)
            assert (report.removed, report.problems) == (2, [])
        assert len(copies(target)) == 3


def test_a_thread_that_went_on_in_both_is_left(address: str, target: HawserSaver) -> None:
    with opened(address) as source:
        for thread in ("mine", "other"):
            crew(source).invoke({"messages": ["first"]}, where(thread))
        for none in ([], [""]):
            copied = copy_threads(source, target, threads=none)
            verified = verify_threads(source, target, threads=none)
            assert copied.threads == verified.threads == 0
        copy_threads(source, target)
        crew(target).invoke(Command(resume="here"), where("mine"))
        assert copy_threads(source, target).problems == []  # nothing to copy
        for thread in ("mine", "other"):
            crew(source).invoke(Command(resume="there"), where(thread))
        problems = copy_threads(source, target, threads=["mine"]).problems
        assert len(problems) == 2  # the subgraph reports a separate problem
        assert all(
            "the thread has changed in both Hawser and the source" in problem
            for problem in problems
        )
        assert copy_threads(source, target, threads=["other"]).problems == []
    assert crew(target).get_state(where("mine")).values["answer"] == "here"
    assert crew(target).get_state(where("other")).values["answer"] == "there"


def test_threads_of_javascript_are_left(address: str, target: HawserSaver) -> None:
    """LangGraph.js could not read a copy of its threads."""
    with opened(address) as source:
        checkpoint = {
            **empty_checkpoint(),
            "v": 4,
            "channel_values": {"n": 1},
            "channel_versions": {"n": 1},
        }
        source.put(where("thread"), checkpoint, {}, {"n": 1})  # type: ignore[arg-type]
        [problem] = copy_threads(source, target).problems
    assert "LangGraph.js" in problem
    assert copies(target) == []


def test_objects_are_copied_without_their_classes(
    address: str, target: HawserSaver, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Copy an object whose class only the user's program has.

    That program can load the object from the copy.
    """
    (tmp_path / "ropes.py").write_text(
        "import dataclasses\n\n@dataclasses.dataclass\nclass Rope:\n    length: int\n"
    )
    with opened(address) as source:
        with monkeypatch.context() as program:
            program.syspath_prepend(tmp_path)
            import ropes  # type: ignore[import-not-found]

            checkpoint = {
                **empty_checkpoint(),
                "channel_values": {"rope": [ropes.Rope(7)]},
                "channel_versions": {"rope": 1},
            }
            source.put(where("thread"), checkpoint, {}, {"rope": 1})  # type: ignore[arg-type]
            program.delitem(sys.modules, "ropes")
        assert copy_threads(source, target).problems == []
    monkeypatch.syspath_prepend(tmp_path)
    [rope] = target.get_tuple(where("thread")).checkpoint["channel_values"]["rope"]
    assert (type(rope).__name__, rope.length) == ("Rope", 7)


class Pickle:
    """A serializer of the user."""

    def dumps_typed(self, value: Any) -> tuple[str, bytes]:
        return "mine", pickle.dumps(value)

    def loads_typed(self, data: tuple[str, bytes]) -> Any:
        assert data[0] == "mine"
        return pickle.loads(data[1])


def test_other_serializers_and_keys(
    address: str,
    target: HawserSaver,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setenv("LANGGRAPH_AES_KEY", "0123456789abcdef")
    for serde in (Pickle(), EncryptedSerializer.from_pycryptodome_aes()):
        with opened(address) as source:
            source.delete_thread("thread-0")
            source.serde = serde
            fill(source, 1, 3)
        assert command(monkeypatch, "copy", address) == 1
        assert "pass --encrypted" in capsys.readouterr().err
    assert command(monkeypatch, "copy", address, "--encrypted") == 0
    assert command(monkeypatch, "verify", address, "--encrypted") == 0
    assert b"note 0" not in target.hawser.agent(f"{target._prefix}/thread-0").load(as_=bytes)
    with opened(address) as source:
        source.serde = Pickle()
        source.delete_thread("thread-0")
        fill(source, 1, 3)
        target = HawserSaver(target.hawser, prefix=f"copies-{next(numbers)}", serde=Pickle())
        copied = copy_threads(source, target)
        verified = verify_threads(source, target)
        assert copied.problems == verified.problems == []
    assert target.get_tuple(where("thread-0")).checkpoint["channel_values"] == {
        "notes": ["note 0", "note 1"]
    }


def test_the_source_stays_as_it_is(
    tmp_path: pathlib.Path, target: HawserSaver, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "threads.db"
    with opened(str(file)) as source:
        fill(source, 1, 3)
    before = hashlib.sha256(file.read_bytes()).digest()
    assert command(monkeypatch, "copy", str(file)) == 0
    assert hashlib.sha256(file.read_bytes()).digest() == before
    assert list(tmp_path.iterdir()) == [file]


@pytest.mark.parametrize(
    ("made", "code", "said"),
    [
        (None, 3, "not found; the source must be"),
        ("CREATE TABLE other (n)", 3, "has no LangGraph checkpointer tables"),
        (
            "CREATE TABLE checkpoints (checkpoint_id); CREATE TABLE writes (idx)",
            1,
            "To migrate them, call the checkpointer's setup()",
        ),
    ],
)
def test_files_that_cannot_be_copied(
    made: str | None,
    code: int,
    said: str,
    tmp_path: pathlib.Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    file = tmp_path / "threads.db"
    if made:
        with contextlib.closing(sqlite3.connect(file)) as connection:
            connection.executescript(made)
    assert command(monkeypatch, "copy", str(file)) == code
    assert said in capsys.readouterr().err


def test_no_message_has_the_password(
    nobody: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    host = nobody.removeprefix("http://")
    for address, code in {
        f"postgresql://me:top-secret@{host}/threads": 5,
        f"postgresql://me@{host}/threads?password=top-secret": 5,
        f"postgresql://me:top-secret@{host}/threads?wrong=1": 1,
        "mysql://me:top-secret@localhost/threads": 1,
    }.items():
        assert command(monkeypatch, "copy", address) == code
        said = capsys.readouterr().err
        assert said
        assert "secret" not in said


@pytest.mark.skipif("postgres" not in DATABASES, reason="HAWSER_SKIP_POSTGRES is set")
def test_a_database_that_others_made(
    server: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    assert command(monkeypatch, "copy", server) == 3
    assert "has no LangGraph checkpointer tables" in capsys.readouterr().err

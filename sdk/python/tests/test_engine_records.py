# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The types of a run's stored data are complete, and only the engine writes step records."""

from __future__ import annotations

import ast
import pathlib
import typing

from hawserdb import _engine, durable
from hawserdb._engine.records import ErrorRecord, Field, StepRecord, only, without
from hawserdb._engine.state import AskedEntry, Parent, Question, StoredRun, Suspension

ENGINE = pathlib.Path(_engine.__path__[0])
DURABLE = pathlib.Path(durable.__path__[0])
TYPES = (StepRecord, ErrorRecord, StoredRun, Question, AskedEntry, Parent, Suspension)


def nodes_in(folder):
    for file in sorted(folder.rglob("*.py")):
        for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))):
            yield file, node


def field_read_by(node):
    """Return the name and the object in ``"name" in x`` or ``x.get("name")``."""
    match node:
        case ast.Compare(ast.Constant(str(name)), [ast.In() | ast.NotIn()], [subject]):
            return name, ast.unparse(subject)
        case ast.Call(ast.Attribute(subject, "get"), [ast.Constant(str(name)), *_]):
            return name, ast.unparse(subject)
    return "", ""


def test_field_lists_the_fields_of_a_step_record():
    assert set(typing.get_args(Field)) == StepRecord.__annotations__.keys()


def test_each_field_that_the_code_tests_for_is_declared():
    """Mypy accepts any name with ``in`` and ``get``, so it would miss a misspelt field."""
    declared = {name for kind in TYPES for name in kind.__annotations__}
    tested = {field_read_by(node)[0] for _, node in nodes_in(ENGINE)}
    for _, node in nodes_in(DURABLE):
        name, subject = field_read_by(node)
        if subject.endswith(("record", "about")):
            tested.add(name)
    assert {"began", "inbox"} < tested
    assert tested - {""} <= declared


def test_only_the_engine_writes_step_records():
    writers = {
        file
        for file, node in nodes_in(ENGINE.parent)
        if isinstance(node, ast.Call)
        and ast.unparse(node.func).endswith(("journal.put", "add_fields", "drop_fields"))
    }
    assert {file.parent for file in writers} == {ENGINE}


def test_copies_of_a_record_have_a_defined_order_of_fields():
    record = {"args": "a", "lead": 1, "result": None}
    assert [*only(record, "result", "next", "args")] == ["result", "args"]
    assert [*without(record, "lead", "next")] == ["args", "result"]
    assert [*record] == ["args", "lead", "result"]

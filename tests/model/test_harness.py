# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tests of the model test's own parts. ``python -m model`` plays the plans."""

import contextlib
import json
import subprocess
import sys

import pytest

from model import cases, mutants, plans
from model.player import Result
from model.shrink import shrink
from model.stage import Stage


@pytest.mark.parametrize("name", plans.SUBJECTS)
def test_a_seed_gives_one_plan_which_survives_its_case(name, tmp_path):
    assert len({str(plans.generate(name, seed)) for seed in range(20)}) > 10
    for seed in range(20):
        plan = plans.generate(name, seed)
        assert plan == json.loads(json.dumps(plan)) == plans.generate(name, seed)
        (tmp_path / "case.txt").write_text(cases.render(Result(plan, "once/repeated", "a message")))
        assert cases.read(tmp_path / "case.txt") == plan
        for path, text in plans.subject(name).sources(plan).items():
            if path.endswith(".py"):
                compile(text, f"{name}:{seed} {path}", "exec")


def test_a_seed_gives_the_same_plans_in_every_process(monkeypatch):
    """The order of a set of strings differs between processes, so no generator may depend on it."""
    script = (
        "from model import plans; print([plans.generate(name, "
        "seed) for name in plans.SUBJECTS for seed in range(20)])"
    )
    outputs = set()
    for salt in "12":
        monkeypatch.setenv("PYTHONHASHSEED", salt)
        outputs.add(
            subprocess.run([sys.executable, "-c", script], capture_output=True, check=True).stdout
        )
    assert len(outputs) == 1


def test_the_shrinker_keeps_only_what_the_same_check_needs():
    def play(jobs):
        for cut, plan in jobs:
            needed = [event for event in plan["events"] if event["n"] in (7, 23)]
            fails = len(needed) == 2 and needed[0].get("loud")
            yield cut, Result(plan, "once/repeated" if fails else "progress/stuck")

    plan = {"extra": 1, "events": [{"n": n, "loud": True} for n in range(40)]}
    smallest = shrink(Result(plan, "once/repeated"), {"extra", "loud"}, play, 600)
    assert smallest.plan == {"events": [{"n": 7, "loud": True}, {"n": 23}]}


@pytest.mark.parametrize("name", plans.SUBJECTS)
def test_every_mutant_applies_to_the_tree(name):
    for mutant in mutants.select([name]):
        assert mutant.subject == name


@pytest.mark.parametrize(
    ("file", "old", "new", "error"),
    [
        ("sdk/python/src/hawserdb/_base/errors.py", "no such text", "", "occurs 0 times"),
        ("sdk/python/src/hawserdb/_base/errors.py", "class ", "", "must occur once"),
        ("sdk/python/src/hawserdb/_base/errors.py", "# SPDX", "(", "errors.py, line"),
        ("sdk/python/src/hawserdb/_base/errors.py", "# SPDX", "# SPDX", "must differ"),
        ("sdk/python/src/hawserdb/_base/errors.py", "# SPDX", "#", "cases/fault.txt"),
        ("sdk/python/src/../tests/seed.py", "# SPDX", "#", "is not in"),
    ],
)
def test_a_mutant_that_does_not_apply_is_refused(file, old, new, error, tmp_path):
    (path := tmp_path / "fault.toml").write_text(
        f"[[edit]]\nfile = {file!r}\nold = {old!r}\nnew = {new!r}\n"
    )
    with pytest.raises(ValueError, match=error):
        mutants.read(path)


def test_half_of_the_plans_begin_aged():
    assert sum(plans.AGED in plans.generate("runs", seed) for seed in range(20)) == 10


@pytest.mark.parametrize("is_aged", [False, True])
def test_an_aged_stage_has_a_floor(is_aged, tmp_path):
    with contextlib.closing(Stage(tmp_path, is_aged=is_aged)) as stage:
        assert (stage.hawser.agent("new").save({}).number > 1) == is_aged

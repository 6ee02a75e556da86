# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The rule for work that kills its process. Each kind of worker has a test with real crashes."""

import itertools
import threading

import pytest

from hawserdb._workers import crashes
from hawserdb._workers.crashes import CrashRule, Isolation


@pytest.fixture(autouse=True)
def _virtual_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make each poll return at once, and take one second on the rule's clock."""
    monkeypatch.setattr(crashes, "POLL", 0)
    monkeypatch.setattr(crashes, "now", itertools.count().__next__)


@pytest.mark.parametrize("limit", [3, 4, 5])
@pytest.mark.parametrize("order", list(itertools.permutations(["culprit", "a", "b"])))
def test_only_the_culprit_is_given_up(limit: int, order: tuple[str, ...]) -> None:
    """Each process starts all admitted work at once, and dies if the culprit is among it."""
    rule, counts, given_up, deaths = CrashRule(limit), dict.fromkeys(order, 0), [], 0
    while counts:
        isolation = Isolation(rule)
        running = [name for name in counts if isolation.try_admit(counts[name]) is not None]
        for name in [name for name in running if rule.gives_up(counts[name])]:
            given_up.append(name)
            running.remove(name)
            del counts[name]
        deaths += "culprit" in running
        for name in running:
            if "culprit" in running:
                counts[name] += 1
            else:
                del counts[name]
    assert (given_up, deaths) == (["culprit"], limit)


def test_a_suspect_excludes_only_other_suspects() -> None:
    isolation = Isolation(CrashRule(4))
    with isolation.admit(2):
        admitted = [count for count in range(6) if isolation.try_admit(count) is not None]
        assert admitted == [0, 1, 4, 5]
    assert isolation.try_admit(3) is not None


@pytest.mark.parametrize(("count", "seconds"), [(2, 15), (3, 60), (4, 240)])
def test_the_wait_of_a_suspect_grows_with_its_crashes(count: int, seconds: int) -> None:
    isolation, polls = Isolation(CrashRule(5, first_wait=15)), []
    with isolation.admit(2):
        isolation.admit(count, lambda: polls.append(None)).close()
        assert len(polls) == seconds
        assert isolation.try_admit(2) is None, "the late suspect has ended another's admission"


def test_a_wait_without_a_limit_lasts_until_the_other_suspect_ends() -> None:
    isolation, polls = Isolation(CrashRule(4)), itertools.count(1)
    first = isolation.admit(2)

    def end_first_on_another_thread() -> None:
        if next(polls) == 1000:
            thread = threading.Thread(target=first.close)
            thread.start()
            thread.join()

    with isolation.admit(2, end_first_on_another_thread):
        assert next(polls) == 1001
        first.close()  # a second close has no effect
        assert isolation.try_admit(2) is None


def test_a_check_can_end_the_wait() -> None:
    isolation = Isolation(CrashRule(4))

    def stop() -> None:
        raise InterruptedError

    with isolation.admit(2), pytest.raises(InterruptedError):
        isolation.admit(2, stop)
    assert isolation.try_admit(2) is not None

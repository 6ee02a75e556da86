# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The command line of the model test. See README.md."""
# ruff: noqa: T201

from __future__ import annotations

import argparse
import collections
import functools
import itertools
import pathlib
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator

from seed import committed_seed

from model import cases, mutants, plans
from model.plans import Plan
from model.player import HARNESS_ERROR, Result, play_all
from model.shrink import shrink
from model.stage import CPUS


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m model", description="Play generated plans against real workers and nodes."
    )
    parser.add_argument(
        "what",
        nargs="*",
        help=f"subjects ({', '.join(plans.SUBJECTS)}), SUBJECT:SEED, or files of cases",
    )
    parser.add_argument("--seed", type=int, default=committed_seed(), help="the first seed")
    parser.add_argument(
        "--cases",
        action="store_true",
        help="play the saved cases of the subjects, instead of generated plans",
    )
    parser.add_argument(
        "--plans",
        type=int,
        default=1,
        help="the number of plans of one subject; with several, multiplied by their shares",
    )
    parser.add_argument(
        "--minutes", type=float, default=0, help="start new plans for this long, instead of --plans"
    )
    parser.add_argument(
        "--jobs", type=int, default=min(3 * CPUS, 12), help="the number of plans at a time"
    )
    parser.add_argument(
        "--shrink",
        type=float,
        default=0,
        metavar="SECONDS",
        help="shrink each kind of failure for this long",
    )
    parser.add_argument(
        "--out", type=pathlib.Path, help="write a case for each kind of failure to this folder"
    )
    parser.add_argument(
        "--mutants",
        action="store_true",
        help="check that the mutants of the subjects, or these files, are caught",
    )
    parser.add_argument("--verbose", action="store_true", help="print a line for each plan")
    return parser.parse_args()


def generated(subjects: list[str], options: argparse.Namespace) -> Iterator[tuple[str, Plan]]:
    """Yield the plans of consecutive seeds.

    The subjects take turns, in proportion to their shares.
    """
    deadline = time.monotonic() + 60 * options.minutes
    shares = {name: plans.SUBJECTS[name] if len(subjects) > 1 else 1 for name in subjects}
    turns = [
        name
        for _, name in sorted(
            (turn / share, name) for name, share in shares.items() for turn in range(share)
        )
    ]
    seeds = {name: itertools.count(options.seed) for name in subjects}
    once = [name for name, share in shares.items() if not share]
    for name in itertools.chain(
        once, itertools.cycle(turns) if options.minutes else turns * options.plans
    ):
        if options.minutes and time.monotonic() > deadline:
            return
        seed = next(seeds[name])
        yield f"{name}:{seed}", plans.generate(name, seed)


def select(options: argparse.Namespace) -> Iterable[tuple[str, Plan]]:
    """Prepare the subjects of the command line, and return their plans."""
    subjects, jobs = [], []
    for word in options.what or plans.SUBJECTS:
        name, _, seed = word.partition(":")
        if word in plans.SUBJECTS:
            subjects.append(word)
        elif name in plans.SUBJECTS and seed.isdecimal():
            jobs.append((word, plans.generate(name, int(seed))))
        elif pathlib.Path(word).is_file():
            jobs.append((word, cases.read(pathlib.Path(word))))
        else:
            raise ValueError(
                f"{word!r} is neither a subject ({', '.join(plans.SUBJECTS)}), nor SUBJECT:SEED, "
                "nor a file"
            )
    if options.cases:
        jobs += [(str(path), cases.read(path)) for name in subjects for path in cases.saved(name)]
        subjects = []
    for name in {*subjects, *(plan["subject"] for _, plan in jobs)}:
        plans.prepare(name)
    return itertools.chain(jobs, generated(subjects, options))


def report(label: str, failure: Result, options: argparse.Namespace) -> None:
    """Shrink a failure, and write and print its case."""
    subject = failure.plan["subject"]
    if options.shrink and failure.check != HARNESS_ERROR:
        print(f"shrinking {label} for at most {options.shrink:g} s")
        play = functools.partial(play_all, parallel=options.jobs, should_fail=True)
        optional = {plans.AGED, *getattr(plans.subject(subject), "OPTIONAL", ())}
        smallest = shrink(failure, optional, play, options.shrink)
        # With the full timeouts, in case it was only slow.
        [(_, again)] = play_all([(label, smallest.plan)], 1)
        failure = again if again.check == failure.check else failure
    name = f"{subject}_{failure.check}_{label.rpartition(':')[2]}".replace("/", "_")
    path = (
        options.out or pathlib.Path(failure.logs or tempfile.mkdtemp(prefix="hawser-model-"))
    ) / f"{name[:100]}.txt"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text := cases.render(failure), encoding="utf-8")
    print(f"\n==== {label}, with its logs in {failure.logs}\n{text}")
    print(f"{label}: {failure.check}: wrote {path}")


def explore(jobs: Iterable[tuple[str, Plan]], options: argparse.Namespace) -> int:
    """Play plans, print a summary, and return the exit code."""
    began, played, reached = (
        time.monotonic(),
        collections.Counter[str](),
        collections.Counter[str](),
    )
    firsts: dict[tuple[str, str], tuple[str, float, Result]] = {}
    hits = collections.Counter[tuple[str, str]]()
    for label, result in play_all(jobs, options.jobs):
        subject, seconds = result.plan["subject"], time.monotonic() - began
        if result.is_invalid:
            result.check, result.message = HARNESS_ERROR, "the plan cannot be played"
        played[subject] += 1
        reached.update({f"{subject}: {name}": count for name, count in result.counts.items()})
        if result.check:
            kind = subject, result.check
            hits[kind] += 1
            firsts.setdefault(kind, (label, seconds, result))
            print(f"{seconds:5.0f} s {label} FAILED {result.check} {result.logs}: {result.message}")
        elif options.verbose:
            print(f"{seconds:5.0f} s {label} passed")
    seconds = time.monotonic() - began
    print("reached:", ", ".join(f"{name} {count}" for name, count in sorted(reached.items())))
    for label, _, result in firsts.values():
        report(label, result, options)
    for kind, (label, first, _) in sorted(firsts.items()):
        print(
            f"FAILED {kind[0]} {kind[1]:40} {hits[kind]:3} plans, first {label} after {first:.0f} s"
        )
    print(f"{played.total()} plans {dict(played)} in {seconds:.0f} s: {hits.total()} failed")
    return 1 if hits or not played else 0


def main() -> int:
    options = parse()
    sys.stdout.reconfigure(line_buffering=True)
    try:
        if (
            options.jobs < 1
            or options.plans < 1
            or not options.minutes >= 0
            or not options.shrink >= 0
        ):
            raise ValueError(
                "--jobs and --plans must be positive, "
                "and --minutes and --shrink must not be negative"
            )
        if options.mutants:
            return mutants.hunt(mutants.select(options.what or plans.SUBJECTS), options.jobs)
        jobs = select(options)
    except (ValueError, OSError) as error:
        print(f"model: {error}", file=sys.stderr)
        return 2
    print(f"the first seed is {options.seed}")
    return explore(jobs, options)


if __name__ == "__main__":
    sys.exit(main())

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The rows of the benchmark: what each needs beforehand, and which results are right."""

from __future__ import annotations

import copy
import dataclasses
from collections.abc import Callable
from typing import Any

import shapes
from protocol import Input, Json, apply
from stores import HawserStore, Store

LANGUAGES = ("go", "python", "typescript")
EVERY_INTERFACE = (*LANGUAGES, "cli")
STATE_SIZES = (100_000, 1_000_000, 10_000_000)  # bytes
ACCOUNT_SIZES = (100, 20_000, 200_000)  # bytes
INBOX_SIZES = (20, 200, 2000)  # messages
FLEET_SIZES = (100, 1000, 10_000)  # agents
TAGGED = 10  # agents that have the tag of a listing


@dataclasses.dataclass
class Case:
    """A row at one size, in one store."""

    input: Input
    first_state: Json
    store: Store

    @property
    def node(self) -> HawserStore:
        """The store of a row that has no counterpart in PostgreSQL."""
        assert isinstance(self.store, HawserStore)
        return self.store

    def state_after(self, count: int) -> Json:
        """Return the state after the first ``count`` edits."""
        state = copy.deepcopy(self.first_state)
        for edit in self.input["edits"][:count]:
            apply(state, edit)
        return state


type Fixture = Callable[[Case], None]

type Check = Callable[[Case, int, Any], tuple[object, object]]
"""Returns the actual and the expected outcome, given the last call's number and its result."""


def one_version(case: Case) -> None:
    """Save the first state."""
    case.store.save(case.input["agent"], case.first_state)


def two_agents(case: Case) -> None:
    """Give the agent and its partner the first state."""
    one_version(case)
    case.store.save(case.input["partner"], case.first_state)


def history(case: Case) -> None:
    """Save the state before and after each edit, so that version n + 1 contains n edits."""
    state = case.state_after(0)
    case.store.save(case.input["agent"], state)
    for edit in case.input["edits"]:
        apply(state, edit)
        case.store.save(case.input["agent"], state)


def many_versions(case: Case) -> None:
    """Save ``size`` small versions."""
    for step in range(case.input["size"]):
        case.store.save(case.input["agent"], {"step": step})


def backlog(case: Case) -> None:
    """Give the agent ``size`` numbered messages of 1 KB."""
    two_agents(case)
    writer = shapes.Writer()
    tasks = ({"number": n, "text": writer.text(1000)} for n in range(case.input["size"]))
    case.node.fill(case.input["agent"], tasks)


def fleet(case: Case) -> None:
    """Create ``size`` agents, of which ``TAGGED`` have the prefix as their tag."""
    prefix, size = case.input["prefix"], case.input["size"]
    tags = (prefix if n % (size // TAGGED) == 0 else "other" for n in range(size))
    case.store.create({f"{prefix}/team-{n % 7}/{n:05}": tag for n, tag in enumerate(tags)})


def customers(case: Case) -> None:
    """Create ``size`` agents for each call, with a tag for that call."""
    prefix, calls = case.input["prefix"], range(len(case.input["edits"]))
    agents = range(case.input["size"])
    case.store.create(
        {f"{prefix}/{call}/{n}": f"{prefix}-{call}" for call in calls for n in agents}
    )


def edited(case: Case, last: int, _: object) -> tuple[object, object]:
    """Check that the stored state contains each edit once."""
    return case.store.load(case.input["agent"]), case.state_after(last + 1)


def both_edited(case: Case, last: int, _: object) -> tuple[object, object]:
    """Check that the states of the agent and of its partner contain each edit once."""
    states = [case.store.load(name) for name in (case.input["agent"], case.input["partner"])]
    return states, [case.state_after(last + 1)] * 2


def consumed(case: Case, last: int, _: object) -> tuple[object, object]:
    """Check that the stored state contains each message, and that the inbox is empty."""
    agent = case.input["agent"]
    return (case.store.load(agent), case.store.inbox(agent)), (case.state_after(last + 1), [])


def delivered(case: Case, last: int, _: object) -> tuple[object, object]:
    """Check that the inbox contains one message for each call."""
    return case.store.inbox(case.input["agent"]), [case.input["text"]] * (last + 1)


def forked(case: Case, last: int, _: object) -> tuple[object, object]:
    """Check that the last fork has the agent's state."""
    return case.store.load(f"{case.input['agent']}-{last}"), case.first_state


def rolled_back(case: Case, last: int, _: object) -> tuple[object, object]:
    """Check that the newest state is that of the version that the last call named."""
    return case.store.load(case.input["agent"]), case.state_after(last)


def pinned(case: Case, last: int, _: object) -> tuple[object, object]:
    """Check that each call has pinned one version."""
    versions = case.node.db.agent(case.input["agent"]).versions()
    return sorted(v.number for v in versions if v.pinned), list(range(1, last + 2))


def erased(case: Case, last: int, _: object) -> tuple[object, object]:
    """Check that only the agents of later calls remain."""
    calls = [int(agent.name.split("/")[1]) for agent in case.node.db.agents(case.input["prefix"])]
    later = range(last + 1, len(case.input["edits"]))
    return sorted(calls), [call for call in later for _ in range(case.input["size"])]


def earlier_state(case: Case, last: int) -> Json:
    """Return the state that a call reads if each call goes back one version."""
    return case.state_after(len(case.input["edits"]) - last - 1)


def returns(expected: Callable[[Case, int], object]) -> Check:
    """Return a check of the last call's result."""
    return lambda case, last, result: (result, expected(case, last))


returns_size = returns(lambda case, _: case.input["size"])
returns_number = returns(lambda _, last: last)
returns_task = returns(lambda case, last: last % case.input["size"])


@dataclasses.dataclass(frozen=True)
class Row:
    """One kind of call. README.md describes each."""

    operation: str
    """The name under which the clients implement the call."""
    sizes: tuple[int, ...]
    check: Check
    fixture: Fixture = one_version
    shape: shapes.Shape = shapes.empty
    calls: int = 20
    """The number of calls in a round. States above 1 MB get fewer."""
    has_postgres: bool = False
    """Whether the baseline is the same operation on PostgreSQL. Otherwise it is ``FLOOR``."""
    interfaces: tuple[str, ...] = LANGUAGES
    worker: str = ""
    """The operation of the worker processes, if the row has any."""
    workers: int = 1
    served: bool = False
    votes: bool = False
    typed: bool = False
    has_text: bool = False
    """Whether the size is that of ``Input.text``."""


FLOOR = Row("save", (100,), edited, interfaces=EVERY_INTERFACE)
"""The cheapest write through an interface."""

vary = dataclasses.replace
everywhere = vary(FLOOR, sizes=STATE_SIZES, shape=shapes.chat)
save = vary(everywhere, has_postgres=True)
step = vary(save, operation="step", interfaces=LANGUAGES)
serve = vary(step, operation="turn", check=consumed, worker="work", served=True)
old_version = vary(save, fixture=history, calls=12)
receive = Row("receive", INBOX_SIZES, returns_task, backlog, calls=100)
question = vary(receive, operation="question", worker="answer", calls=30)
transfer = Row(
    "transfer", ACCOUNT_SIZES, both_edited, two_agents, shapes.counter, worker="work", votes=True
)
listing = Row(
    "list", FLEET_SIZES, returns_size, fleet, calls=2, has_postgres=True, interfaces=EVERY_INTERFACE
)
erase = Row("erase", (1, 10, 100), erased, customers, calls=2)

ROWS = {
    "serve": serve,
    "serve-four": vary(serve, workers=4),
    "serve-votes": vary(serve, votes=True),
    "serve-typed": vary(serve, typed=True, interfaces=("python",)),
    **{f"serve-{name}": vary(serve, shape=shape) for name, shape in shapes.VARIANTS.items()},
    "step": step,
    "step-typed": vary(step, typed=True, interfaces=("python",)),
    **{f"step-{name}": vary(step, shape=shape) for name, shape in shapes.VARIANTS.items()},
    "receive": receive,
    "receive-served": vary(receive, served=True),
    "receive-handle": vary(receive, operation="first-message", check=returns(lambda *_: 0)),
    "question": question,
    "question-served": vary(question, served=True),
    "question-first": vary(question, operation="first-question", check=returns_number, calls=10),
    "ask": Row("ask", (1,), returns_number, two_agents, worker="answer"),
    "transfer": transfer,
    "transfer-served": vary(transfer, served=True),
    "save": save,
    "save-all": Row("save-all", ACCOUNT_SIZES, both_edited, two_agents, shapes.counter),
    "update": vary(save, operation="update", interfaces=LANGUAGES),
    "load": vary(save, operation="load", check=returns(lambda case, _: case.first_state)),
    "load-old": vary(old_version, operation="load-old", check=returns(earlier_state)),
    # Each edit changes the step, and adds a message.
    "diff": vary(old_version, operation="diff", check=returns(lambda *_: 2)),
    "fork": vary(everywhere, operation="fork", check=forked),
    "rollback": vary(old_version, operation="rollback", check=rolled_back, has_postgres=False),
    "pin": vary(old_version, operation="pin", check=pinned, has_postgres=False),
    "show": vary(everywhere, operation="show", check=returns(lambda *_: 1)),
    "versions": vary(listing, operation="versions", sizes=(10, 100, 1000), fixture=many_versions),
    "list": listing,
    "list-tag": vary(listing, operation="list-tag", check=returns(lambda *_: TAGGED), calls=20),
    "groups": vary(listing, operation="groups", has_postgres=False, interfaces=("python",)),
    "erase": erase,
    "erase-tag": vary(erase, operation="erase-tag", interfaces=("cli",)),
    "send": vary(
        FLOOR,
        operation="send",
        sizes=(100, 3000, 60_000),
        check=delivered,
        has_postgres=True,
        has_text=True,
    ),
    "effect": vary(
        FLOOR,
        operation="effect",
        sizes=(100, 10_000, 900_000),
        check=returns(lambda case, _: case.input["text"]),
        has_text=True,
    ),
    "lock": vary(FLOOR, operation="lock", sizes=(1,), check=returns_number),
    "watch": Row("watch", (1,), returns(lambda _, last: last + 2)),
    "stream": Row("stream", (10, 1000, 10_000), returns_size, calls=3),
}

# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Nodes with saved calls, and with answers that are hard to follow. A test copies and edits it."""

from __future__ import annotations

import asyncio
import contextlib
import pathlib

from langgraph.func import entrypoint, task
from langgraph.graph import END
from langgraph.types import Command, RetryPolicy, Send, interrupt
from server_deploys import ask, gate, pay, prepare, sequence

IS_NEW = False


def has_file(state, suffix):
    return pathlib.Path(f"{state['name']}.{suffix}").exists()


def is_first(state):
    """Report whether this is the thread's first call of this function."""
    is_known = has_file(state, "seen")
    pathlib.Path(f"{state['name']}.seen").touch()
    return not is_known


@task
def charge(state):
    pay(state)


@task
def screen(_):
    pass


@task(name="bill_card" if IS_NEW else "bill")
def bill(state):
    pay(state)


@task(name="place_order" if IS_NEW else "order")
def order(state):
    return sequence(pay, ask).compile().invoke(state)


def calling(*calls):
    """Return a graph whose node calls tasks and subgraphs, and then asks."""

    def work(state):
        for call in filter(None, calls):
            if callable(call):
                call(state).result()
            else:
                call.invoke(state)
        return ask(state)

    return sequence(work)


def old_work(state):
    charge(state).result()
    return ask(state)


def new_work(state):
    screen(state).result()
    return ask(state)


async def catching(state):
    await asyncio.gather(bill(state), return_exceptions=True)
    return ask(state)


payment, screening = sequence(pay).compile(), sequence(("screen", prepare)).compile()
long_payment = sequence(prepare, pay).compile()
long_screening = sequence(prepare, ("screen", prepare)).compile()
payer = sequence(("model", pay)).compile(name="payer")
screener = sequence(("model", prepare)).compile(name="screener")

renamed_task = calling(bill)
caught_task = sequence(catching)
inner_task = sequence(("call", lambda state: renamed_task.compile().invoke(state)))
asking_task = sequence(("call", lambda state: order(state).result()))
replaced_task = sequence(("work", new_work if IS_NEW else old_work))
added_task = calling(IS_NEW and screen, charge)
removed_task = calling(not IS_NEW and screen, charge)
added_subgraph = calling(IS_NEW and screening, payment)
added_similar = calling(IS_NEW and long_screening, long_payment)
removed_similar = calling(not IS_NEW and long_screening, long_payment)
added_agent = calling(IS_NEW and screener, payer)

appended = calling(charge, screening, IS_NEW and screen, IS_NEW and screener)
extended = calling(long_payment if IS_NEW else payment)
renamed_node = sequence(("call", sequence(pay, ask).compile(name=f"agent {IS_NEW}")))
branching = calling(lambda state: (charge if is_first(state) else screen)(state))


def with_local_tasks(*, branches):
    @task(name="fetch" if IS_NEW and not branches else None)
    def load(state):
        pay(state)

    @task
    def reuse(_):
        pass

    return calling(lambda state: (load if is_first(state) or not branches else reuse)(state))


branching_locally = with_local_tasks(branches=True)
renamed_local_task = with_local_tasks(branches=False)


def choose(state):
    (payment if is_first(state) else screening).invoke(state)
    return ask(state)


def fall_back(state):
    if is_first(state):
        screening.invoke(state)
        raise ConnectionError
    payment.invoke(state)
    return ask(state)


choosing = sequence(choose)
retrying = sequence(prepare).add_node(fall_back, retry_policy=RetryPolicy(initial_interval=0))
retrying.add_edge("prepare", "fall_back")


async def flow(state):
    await charge(state)
    await gate(state)
    return {}


flow.__name__ = "workflow" if IS_NEW else "flow"
functional = entrypoint()(flow)


def edit(_):
    answer = interrupt("pay?")
    answer.setdefault("comment", "")
    return {"answers": [answer]}


async def edit_slowly(state):
    update = edit(state)
    await gate(state)
    return update


async def sign_in(state):
    if not has_file(state, "token"):
        interrupt("sign in")
        pathlib.Path(f"{state['name']}.token").touch()
    await gate(state)


def fail_between_questions(state):
    edit(state)
    if is_first(state):
        raise ConnectionError
    return ask(state)


async def catch_failure(state):
    with contextlib.suppress(ConnectionError):
        await sequence(fail_between_questions).compile().ainvoke(state)
    await gate(state)


failing_once = sequence(catch_failure)
editing = sequence(edit_slowly, pay)
editing_inside = sequence(("call", sequence(prepare, edit_slowly).compile()), pay)
asking_twice = sequence(prepare, ("call", sequence(edit, gate, ask).compile()))
signing_in = sequence(sign_in, pay)
dropping = sequence(("ask", prepare if IS_NEW else edit_slowly), pay)


def fail(_):
    raise ValueError("the hotel is full")


def recover(_):
    return Command(update={"answers": [interrupt("where?"), interrupt("when?")]}, goto="pay")


def failing(**options):
    return sequence(prepare).add_node(fail, **options).add_node(pay)


handled = failing(error_handler=recover).add_edge("prepare", "fail")
handled_by_default = failing().add_edge("prepare", "fail").set_node_defaults(error_handler=recover)
handled_send = failing(error_handler=recover)
handled_send.add_conditional_edges("prepare", lambda state: Send("fail", state))
handled_inside = sequence(("call", handled.compile()))
removed_handler = sequence(pay).add_node(fail, error_handler=None if IS_NEW else ask)
removed_handler.add_edge("pay", "fail")

unsaved = sequence(("call", sequence(ask).compile(checkpointer=False)), pay)
unsaved_inside = sequence(("outer", unsaved.compile()))
ending = sequence(("end", lambda state: Command(goto=Send(END, state))))

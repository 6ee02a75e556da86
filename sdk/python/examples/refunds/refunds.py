# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The workflow: an OpenAI agent refunds an order after a person approves the payment."""

import datetime
import os
from dataclasses import dataclass

import httpx
from agents import (
    Agent,
    OpenAIChatCompletionsModel,
    RunContextWrapper,
    function_tool,
    set_tracing_disabled,
)
from openai import AsyncOpenAI

from hawserdb import durable
from hawserdb.openai import run_agent

set_tracing_disabled(True)  # the SDK would send traces to OpenAI

# All runs of a worker share these clients.
openai = AsyncOpenAI()
shop = httpx.AsyncClient(base_url=os.environ["SHOP_URL"], timeout=300)

RESTOCKING_FEE = 40


@dataclass
class Refund:
    """The agent's context. Changes that tools make to it are recorded with their results."""

    order: int
    amount: int


@durable.step(retries=3)
async def get_price(order: int) -> int:
    response = await shop.get(f"/orders/{order}")
    return int(response.raise_for_status().json()["price"])


@function_tool
def deduct_fee(context: RunContextWrapper[Refund]) -> int:
    """Deduct the restocking fee for an opened package, and return the remaining amount."""
    context.context.amount -= RESTOCKING_FEE
    return context.context.amount


# An error fails the step instead of going to the model.
@function_tool(needs_approval=True, failure_error_function=None)
async def pay_refund(context: RunContextWrapper[Refund], amount: int) -> str:
    """Pay the refund to the customer."""
    refund = context.context
    if amount != refund.amount:
        return f"Nothing was paid: the amount due is {refund.amount}."
    # If the worker dies before the response is recorded, the next worker repeats this request.
    # The idempotency key lets the payment service recognize the repetition.
    response = await shop.post(
        "/payments",
        json={"order": refund.order, "amount": amount},
        headers={"Idempotency-Key": f"refund-{refund.order}"},
    )
    return f"Paid {amount}, receipt {response.raise_for_status().json()['receipt']}."


def instructions(context: RunContextWrapper[Refund], agent: Agent[Refund]) -> str:
    return (
        f"Today is {datetime.date.today()}. Refund order {context.context.order}. "
        "Deduct the fee if the package was opened."
    )


clerk = Agent[Refund](
    name="clerk",
    instructions=instructions,
    model=OpenAIChatCompletionsModel("gpt-5", openai),
    tools=[deduct_fee, pay_refund],
)


@durable.workflow
async def refund_order(run: durable.AsyncRun, order: int, complaint: str) -> str:
    refund = Refund(order, await get_price(order))
    result = await run_agent(run, clerk, complaint, context=refund)
    return str(result.final_output)

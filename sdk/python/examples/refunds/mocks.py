# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Mocks of the model and of the shop with its payment service.

They record the requests that they receive.
"""

import asyncio
import json
from typing import Annotated, Any

from fastapi import FastAPI, Header

app = FastAPI()
model_calls: list[str] = []  # the instructions of each call
payment_requests: list[str] = []  # the idempotency key of each request
payments: dict[str, dict[str, int]] = {}  # by idempotency key
may_respond = asyncio.Event()
may_respond.set()


@app.post("/v1/chat/completions")
async def complete(request: dict[str, Any]) -> dict[str, Any]:
    """Deduct the fee, pay the remaining amount, and repeat the result of the payment."""
    model_calls.append(request["messages"][0]["content"])
    results = [message["content"] for message in request["messages"] if message["role"] == "tool"]
    message: dict[str, Any] = {"role": "assistant"}
    if len(results) < 2:
        name, arguments = (
            ("pay_refund", {"amount": int(results[0])}) if results else ("deduct_fee", {})
        )
        function = {"name": name, "arguments": json.dumps(arguments)}
        message["tool_calls"] = [
            {"id": f"call_{len(model_calls)}", "type": "function", "function": function}
        ]
    else:
        message["content"] = results[-1]
    choice = {
        "index": 0,
        "message": message,
        "finish_reason": "stop" if "content" in message else "tool_calls",
    }
    return {
        "id": "mock",
        "object": "chat.completion",
        "created": 0,
        "model": request["model"],
        "choices": [choice],
    }


@app.get("/orders/{order}")
async def get_order(order: int) -> dict[str, int]:
    return {"order": order, "price": 100}


@app.post("/payments")
async def pay(payment: dict[str, int], idempotency_key: Annotated[str, Header()]) -> dict[str, int]:
    """Pay once per idempotency key."""
    payment_requests.append(idempotency_key)
    paid = payments.setdefault(idempotency_key, {**payment, "receipt": len(payments) + 1})
    await may_respond.wait()
    return paid


@app.put("/hold")
async def hold() -> None:
    """Delay the responses to payments, so that you can stop a worker after the money has moved."""
    may_respond.clear()


@app.delete("/hold")
async def release() -> None:
    may_respond.set()


@app.get("/ledger")
async def ledger() -> dict[str, Any]:
    return {
        "payments": list(payments.values()),
        "payment_requests": payment_requests,
        "model_calls": model_calls,
    }

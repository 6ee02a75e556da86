# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The web application. It starts runs, shows them and takes approvals; workers execute them."""

from typing import Literal

from fastapi import FastAPI, Request
from fastapi.responses import JSONResponse
from pydantic import BaseModel
from refunds import refund_order

from hawserdb import AsyncHawser, HawserError, Invalid, NotFound, durable

app = FastAPI()
hawser = AsyncHawser()


class Complaint(BaseModel):
    text: str


class Approval(BaseModel):
    answer: Literal["yes", "no"]
    # Send the question that the person saw, so that the answer cannot reach a later one.
    question: str = ""


class Status(BaseModel):
    state: str
    worker: str
    questions: list[str]
    result: str | None


@app.put("/refunds/{order}", status_code=202)
async def start(order: int, complaint: Complaint) -> dict[str, str]:
    """Start the refund. The order names the run, so a repeated request starts no second run."""
    handle = await refund_order.start_async(f"refund/{order}", order, complaint.text, hawser=hawser)
    return {"run": handle.id, "state": (await handle.status()).state}


@app.get("/refunds/{order}")
async def show(order: int) -> Status:
    status = await durable.status_async(f"refund/{order}", hawser=hawser)
    result = (
        await durable.result_async(status.id, hawser=hawser) if status.state == "done" else None
    )
    return Status(
        state=status.state, worker=status.owner, questions=list(status.questions), result=result
    )


@app.post("/refunds/{order}/approval", status_code=204)
async def approve(order: int, approval: Approval) -> None:
    await durable.answer_async(
        f"refund/{order}", approval.answer, question=approval.question, hawser=hawser
    )


@app.exception_handler(HawserError)
async def report(request: Request, error: HawserError) -> JSONResponse:
    status = (
        404
        if isinstance(error, NotFound)
        else 409
        if isinstance(error, Invalid) or error.retry == "never"
        else 503
    )
    return JSONResponse({"detail": str(error)}, status)

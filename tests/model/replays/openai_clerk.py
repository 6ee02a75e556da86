# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The clerk in the OpenAI Agents SDK."""

import agents
from agents.testing import ScriptedModel, assistant_message, function_call

from hawserdb.openai import run_agent
from model.replays import script

agents.set_tracing_disabled(True)


def make(run, report, *, approvals=False, repeats=False):
    class Model(ScriptedModel):
        async def get_response(self, system_instructions, input, *args, **kwargs):  # noqa: A002
            results = [item["output"] for item in input if "output" in item]
            response = script.respond(results, repeats=repeats)
            if isinstance(response, str):
                item = assistant_message(response)
            else:
                item = function_call("pay", response.arguments, call_id=response.id)
            return agents.ModelResponse([item], agents.Usage(), None)

    tool = agents.function_tool(script.tool(report), needs_approval=approvals)
    agent = agents.Agent(name="clerk", model=Model([]), tools=[tool])

    async def converse(customer, prompt):
        script.customer.set(customer)
        return (await run_agent(run, agent, prompt)).final_output

    return converse

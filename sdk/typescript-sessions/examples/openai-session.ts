// An agent of the OpenAI Agents SDK that remembers. Start it twice. It needs no key.
import { HawserSession } from "@hawserdb/sessions/openai";
import { Agent, run, setTracingDisabled } from "@openai/agents";
import { assistantMessage, modelResponder, ScriptedModel } from "@openai/agents/testing";

setTracingDisabled(true);

// A fake model that counts the questions in the history.
const model = new ScriptedModel([
  modelResponder(({ request }) => {
    const history = typeof request.input === "string" ? [] : request.input;
    const count = history.filter((item) => "role" in item && item.role === "user").length;
    return [assistantMessage(`You have asked ${count} times.`)];
  }),
]);

const session = new HawserSession("user-7"); // $HAWSER_URL, or the node on this machine
const result = await run(new Agent({ name: "counter", model }), "How often have I asked?", { session });
console.log(result.finalOutput);

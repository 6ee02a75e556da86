// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A realistic group of agents for tests and screenshots.

import { randomBytes } from "node:crypto";
import type { Server } from "../../../sdk/typescript/src/testing";

const questions = [
  "Which suppliers deliver before Friday?",
  "Compare their prices.",
  "Book the cheaper one.",
  "Tell the warehouse.",
];
const answers = [
  "Nord delivers on Thursday, Süd on Friday morning.",
  "Süd asks 388 EUR for the order, Nord 412 EUR.",
  "Süd is booked for Friday, 8:00. The receipt is 4711.",
  "The warehouse expects one pallet on Friday morning.",
];
const steps = 24;
const takeover = 17; // the first step of the second process

/** Makes agents with histories, owners, effects, messages and conversations. One of them is unhealthy. */
export async function makeCrew(hawser: Server): Promise<void> {
  const leases = ["host-1", "host-2"].map((instance) => ({ instance, id: randomBytes(16).toString("hex") }));
  for (const { id, instance } of leases) {
    await hawser.call("PUT", `leases/${id}`, {
      query: { namespace: undefined, ttl_ms: "3600000", instance },
    });
  }
  for (const name of ["buyer", "planner", "reviewer", "translator", "writer"]) await makeAgent(hawser, `crew/${name}`, leases);
  for (let i = 1; i <= 40; i++) await hawser.agent(`support/ticket-${1000 + i}`).save({ ticket: i, notes: "x".repeat(50 * i) });
  for (let i = 1; i <= 3; i++) await hawser.agent("crew/writer").send(`Draft ${i} is ready`);
  const lease = leases[1]?.id;
  for (let failures = 0; failures < 4; failures++) {
    const reports = ["buyer", "planner", "reviewer", "translator", "writer"].map((name) => ({
      lease,
      agent: `crew/${name}`,
      steps: steps + failures,
      problem: name === "translator" ? "model: no answer from model:443" : "",
    }));
    const body = new TextEncoder().encode(JSON.stringify({ leases: [lease], reports }));
    await hawser.call("POST", "renew", { query: { namespace: undefined }, body });
  }
}

async function makeAgent(hawser: Server, name: string, leases: { instance: string; id: string }[]): Promise<void> {
  const messages: unknown[] = [];
  let fence = "";
  for (let step = 1; step <= steps; step++) {
    const [lease, before] = step < takeover ? [leases[0]] : [leases[1], leases[0]];
    if (step === 1 || step === takeover) {
      if (before) await hawser.call("DELETE", `claims/${name}`, { query: { lease: before.id } });
      const claim = await hawser.call("POST", `claims/${name}`, { query: { lease: lease?.id, wait_ms: "10000" } });
      fence = (claim.json() as { fence: string }).fence;
    }
    const turn = (step - 1) % questions.length;
    messages.push(
      { role: "user", content: questions[turn] },
      {
        role: "assistant",
        content: "",
        tool_calls: [{ type: "function", function: { name: "search", arguments: JSON.stringify({ query: questions[turn] }) } }],
      },
      { role: "tool", name: "search", content: "Nord: 412 EUR, Thursday\nSüd: 388 EUR, Friday" },
      { role: "assistant", content: answers[turn] },
    );
    if (step === 13) messages.splice(0, messages.length - 8); // the agent drops its oldest messages
    const state = { step, budget: 5000 - 11 * step, messages };
    const headers = {
      "Content-Type": "application/json",
      "Hawser-Fence": fence,
      "Hawser-Instance": lease?.instance ?? "",
      "Hawser-Label": `step=${step}`,
    };
    await hawser.call("PUT", `state/${name}`, { headers, body: new TextEncoder().encode(JSON.stringify(state)) });
    if (step % 6 === 4) await call(hawser, name, `order-${step}`, fence, step < 20);
  }
}

/** Begins an effect, and records its outcome if `isKnown`. */
async function call(hawser: Server, name: string, id: string, fence: string, isKnown: boolean): Promise<void> {
  const headers = { "Hawser-Fence": fence };
  await hawser.call("POST", `effects/${name}`, { query: { id, policy: "ask", description: "pays a supplier" }, headers });
  if (isKnown) await hawser.call("PUT", `effects/${name}`, { query: { id }, headers, body: new TextEncoder().encode("receipt") });
}

/** Creates one item of each kind that waits for a person. */
export async function makeWaiting(hawser: Server, runId = "order-17"): Promise<void> {
  const save = (name: string, state: string, labels: Record<string, string> = {}) =>
    hawser.call("PUT", `state/${name}`, {
      headers: { "Hawser-Instance": "host-3", ...labels },
      body: new TextEncoder().encode(state),
    });

  const question = "Ship order 17 although the address has no house number?";
  const steps = {
    reserve: { result: { shelf: "B4" } },
    pay: { result: "receipt 4711", failures: 1 },
    "print label": { failures: 3, last: "TimeoutError: printer-2 does not answer", next: Date.now() / 1000 + 600 },
  };
  const run = { workflow: "order", input: [17], questions: { [question]: { choices: ["yes", "no"] } }, steps };
  await save(`runs/${runId}`, JSON.stringify(run), { "Hawser-Label": "run=waiting" });

  const approval = {
    action_requests: [{ name: "book_flight", args: { from: "HAM", to: "LIS", day: "2027-01-14", price_eur: 388 } }],
    review_configs: [{ action_name: "book_flight", allowed_decisions: ["approve", "reject"] }],
  };
  await saveThread(hawser, "trip-to-lisbon", "Book the flight to Lisbon?", [{ id: "1", value: approval }]);

  const lease = randomBytes(16).toString("hex");
  await hawser.call("PUT", `leases/${lease}`, { query: { namespace: undefined, ttl_ms: "60000", instance: "host-3" } });
  await save("crew/accountant", "{}");
  const claim = await hawser.call("POST", "claims/crew/accountant", { query: { lease } });
  const headers = { "Hawser-Fence": (claim.json() as { fence: string }).fence, "Hawser-Instance": "host-3" };
  const query = { id: "invoice-2041", policy: "ask", description: "transfers 1,250 EUR to Nord" };
  await hawser.call("POST", "effects/crew/accountant", { query, headers });
  await hawser.call("DELETE", `leases/${lease}`, { query: { namespace: undefined } });

  const reason = new TextEncoder().encode(JSON.stringify({ reason: "it answers its own tickets" }));
  await hawser.call("PUT", "quarantine/support/ticket-1007", { headers: { "Hawser-Instance": "host-3" }, body: reason });
}

/** Saves a thread that was interrupted, as @hawserdb/langgraph does. */
export async function saveThread(hawser: Server, thread: string, line: string, interrupts: unknown[]): Promise<void> {
  const value = JSON.stringify(interrupts);
  const parts = [
    ["checkpoint", "json", 2],
    ["write", "task", -3, "__interrupt__", "", "json", Buffer.byteLength(value)],
  ];
  const head = { format: 1, thread, ns: "", id: "1", parent: "", labels: {}, newest: "1", last: "1", parts };
  await hawser.call("PUT", `state/langgraph/${thread}`, {
    headers: {
      "Content-Type": "application/vnd.langgraph.checkpoint",
      "Hawser-Instance": "host-3",
      "Hawser-Label": `hawser.asks=${encodeURIComponent(line)}`,
    },
    body: new TextEncoder().encode(`${JSON.stringify(head)}\n{}${value}`),
  });
}

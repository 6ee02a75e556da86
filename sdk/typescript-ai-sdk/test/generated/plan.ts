// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Generates what the model, the tools and the user of some chats do, and the faults that hit them.

import type { Random } from "../../../typescript/dist/test/random.js";

export const random: typeof import("../../../typescript/dist/test/random.js") = await import(
  new URL("../../../../typescript/dist/test/random.js", import.meta.url).href
);
export const { testSeed } = random;

/** The results of tools. */
export const results = {
  nothing: () => undefined,
  null: () => null,
  empty: () => "",
  zero: () => 0,
  text: () => "ünïcode 😀\n",
  object: () => ({ list: [1, { deep: true }], missing: undefined }),
  date: () => ({ at: new Date(0) }),
  set: () => new Set(["a", "b"]),
  bytes: () => new Uint8Array([0, 255]),
  numbers: () => [1e20, Number.NaN, -0.5],
  halfCharacter: () => "cut \ud83d",
  large: () => "x".repeat(50_000),
};

export interface Call {
  /** `pay` needs an approval and uses `once`. `progress` yields a preliminary result. `missing` does not exist. */
  tool: "pay" | "lookup" | "progress" | "missing";
  result: keyof typeof results | "error";
  isDenied?: boolean;
  /** The bank loses its first response. This happens only on Hawser. */
  isLost?: boolean;
}

/** One response of the model. */
export interface Step {
  parts: ("text" | "reasoning" | "image" | "source")[];
  calls: Call[];
  /** Every such response fails: with 400, with a timeout of the caller, or with 503 after some output. */
  failure?: "rejected" | "timeout" | "broken";
  /** The first response fails with 503, before or after some output. This happens only on Hawser. */
  hiccup?: "refused" | "broken";
}

/** The number of the turn that `isAbandoned` adds, and its only step. */
export const abandoned = { turn: 99, step: { parts: [], calls: [{ tool: "pay", result: "text", isLost: true }] } as Step };

export interface Turn {
  /** The model repeats the last step for as long as it is called. */
  steps: Step[];
  /** The user reloads the page during each request. */
  reloads?: boolean;
}

export interface ChatPlan {
  turns: Turn[];
  onUnknown: "ask" | "retry";
  /** The bytes after which the chat's stream is full. */
  streamBytes?: number;
  /** After the last turn, a payment's outcome is unknown. An operator drops the next request, and the user stops the wait. */
  isAbandoned?: boolean;
}

export interface Fault {
  /** In an `outage` the worker cannot reach the cluster. In a `long outage` it also loses its claims. */
  kind: "SIGKILL" | "SIGTERM" | "outage" | "long outage";
  /** The number of the event at which the fault hits. The start and the middle of each call are events. */
  event: number;
}

export interface Plan {
  chats: ChatPlan[];
  faults: Fault[];
}

const some = <T>(count: number, make: () => T): T[] => Array.from({ length: count }, make);

function call(random: Random): Call {
  return {
    tool: random.choose(["pay", "pay", "pay", "lookup", "lookup", "progress", "missing"]),
    result: random.choose([...(Object.keys(results) as Call["result"][]), "nothing", "nothing", "nothing", "error", "error"]),
    isDenied: random.below(5) === 0,
    isLost: random.below(5) === 0,
  };
}

function turn(random: Random, mayFail: boolean): Turn {
  const parts = () => some(random.below(3), () => random.choose(["text", "text", "reasoning", "image", "source"] as const));
  const steps = some(random.below(3), (): Step => ({ parts: parts(), calls: some(1 + random.below(2), () => call(random)) }));
  const last: Step = { parts: [...parts(), "text"], calls: [] };
  const ending = random.below(10);
  if (ending === 0)
    last.calls.push({ tool: "lookup", result: "text" }); // only stopWhen ends this turn
  else if (ending < 4 && mayFail) last.failure = random.choose(["rejected", "rejected", "timeout", "timeout", "broken"]);
  steps.push(last);
  if (random.below(3) === 0) random.choose(steps).hiccup = random.choose(["refused", "broken"]);
  return { steps, reloads: random.below(4) === 0 };
}

/** Returns the plan of a seed. Its faults and hiccups together use fewer attempts than a request has. */
export function generate(seed: number): Plan {
  const numbers = new random.Random(seed);
  const chats = some(8, (): ChatPlan => {
    const turns = [...some(numbers.below(2), () => turn(numbers, false)), turn(numbers, true)];
    const streamBytes = numbers.below(4) === 0 ? numbers.choose([0, 1000, 3000, 30_000]) : undefined;
    return { turns, onUnknown: numbers.choose(["ask", "retry"]), streamBytes };
  });
  const kind = () => numbers.choose(["SIGKILL", "SIGKILL", "SIGTERM", "outage", "long outage"] as const);
  const faults = some(2, () => ({ kind: kind(), event: 1 + numbers.below(50) }));
  for (const chat of chats) chat.isAbandoned = chat.onUnknown === "ask" && numbers.below(3) === 0;
  return { chats, faults };
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Plans that every run plays. To save a finding, copy its chat and its faults from the error.

import type { Call, Plan, Step } from "./plan.js";

const answer: Step = { parts: ["text"], calls: [] };
const calling = (...calls: Call[]): Step => ({ parts: [], calls });
const lookup = calling({ tool: "lookup", result: "text" });

export const cases: Record<string, Plan> = {
  "no result, a full stream, a timeout, a model that always breaks, and a replayed decline": {
    chats: [
      { onUnknown: "ask", turns: [{ steps: [calling({ tool: "pay", result: "nothing" }), answer] }] },
      { onUnknown: "ask", streamBytes: 3000, turns: [{ steps: [lookup, { parts: ["text", "image"], calls: [] }] }] },
      { onUnknown: "ask", streamBytes: 0, turns: [{ steps: [calling({ tool: "pay", result: "set", isLost: true }), answer] }] },
      { onUnknown: "ask", isAbandoned: true, turns: [{ steps: [lookup, { ...answer, failure: "timeout" }] }] },
      { onUnknown: "ask", turns: [{ steps: [{ ...answer, failure: "broken" }] }] },
      { onUnknown: "ask", turns: [{ steps: [calling({ tool: "pay", result: "error", isLost: true }), answer] }] },
    ],
    faults: [],
  },
  "a kill does not give a looping model more steps": {
    chats: [{ onUnknown: "ask", turns: [{ steps: [lookup] }] }],
    faults: [{ kind: "SIGKILL", event: 8 }],
  },
};

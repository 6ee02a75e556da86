// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { INTERRUPT } from "@langchain/langgraph-checkpoint";
import { expect, test } from "vitest";
import { asksLabel, withQuestion } from "../src/questions.js";

// Claim: the label of an interrupt is a readable line, and the same line as in Python.
test.each([
  [{ actionRequests: [{ name: "mail", args: { to: "Ann", copies: 2 } }] }, "Approve mail? to: Ann, copies: 2"],
  [{ action_requests: [{ name: "mail" }, { name: "pay" }] }, "Approve 2 tool calls: mail, pay?"],
  [[{ action_request: { action: "pay", args: {} } }], "Approve pay?"],
  [{ action_requests: [null] }, '{"action_requests":[null]}'],
  [{ draft: "x".repeat(200), question: "Send it?" }, "Send it?"],
  [{ draft: "x".repeat(200) }, `draft: ${"x".repeat(92)}…`],
  ["Send it?\n\nOnly to Ann.", "Send it?…"],
  [undefined, ""],
])("the headline of question %#", (value, line) => {
  const record = { id: "1", parent: "", channels: new Map(), writes: [], histories: new Map(), labels: {} };
  expect(withQuestion(record, [[INTERRUPT, [{ value }]]], false).labels[asksLabel]).toBe(line);
});

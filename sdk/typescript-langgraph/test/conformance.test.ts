// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// LangGraph's own tests of checkpointers.

import { deltaChannelHistoryTests, validate } from "@langchain/langgraph-checkpoint-validation";
import { type Server, startServer } from "hawserdb/testing";
import { HawserSaver } from "../src/index.js";

let hawser: Server;
let savers = 0;
const initializer = {
  checkpointerName: "HawserSaver",
  beforeAllTimeout: 180_000,
  beforeAll: async () => {
    hawser = await startServer();
  },
  afterAll: () => hawser.stop(),
  createCheckpointer: () => new HawserSaver({ hawser, prefix: `suite-${savers++}` }),
};

let passed = 0;
afterEach(({ task }) => {
  if (task.result?.state === "pass") passed++; // count the passed tests, because the suite skips some tests based on the checkpointer's name
});
afterAll(() => expect(passed).toBe(726));

validate(initializer);
deltaChannelHistoryTests(initializer);

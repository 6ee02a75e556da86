// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The Workflow SDK's own tests of Worlds, against the cluster in $HAWSER_URL.

import { createTestSuite } from "@workflow/world-testing";
import { afterAll, afterEach, beforeAll, expect } from "vitest";

let passed = 0;
beforeAll(() => expect(process.env.HAWSER_URL, "run this by npm test").toBeTruthy());
afterEach(({ task }) => {
  if (task.result?.state === "pass") passed++;
});
afterAll(() => expect(passed).toBe(12));

createTestSuite("./suite-world.ts");

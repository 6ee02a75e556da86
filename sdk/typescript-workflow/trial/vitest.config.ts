// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { defineConfig } from "vitest/config";

export default defineConfig({
  test: { globalSetup: "setup.ts", include: ["*.test.ts"], testTimeout: 300_000, hookTimeout: 300_000, fileParallelism: false },
});

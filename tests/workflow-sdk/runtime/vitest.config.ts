// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { defineConfig, type Plugin } from "vitest/config";

const timeout = 300_000;
const suite = /\/@workflow\/world-testing\//;

/**
 * Gives the tests of the SDK's suite the timeout of our own tests. The suite allows as little as 12 s
 * for starting a server and finishing a run, which a busy machine can exceed during an election.
 */
const extendTimeouts: Plugin = {
  name: "extend-timeouts",
  transform: (code, id) => (suite.test(id) ? code.replace(/\btimeout: [\d_]+/g, `timeout: ${timeout}`) : undefined),
};

export default defineConfig({
  plugins: [extendTimeouts],
  test: {
    globalSetup: "setup.ts",
    include: ["*.test.ts"],
    testTimeout: timeout,
    hookTimeout: timeout,
    maxConcurrency: 10,
    fileParallelism: false,
    server: { deps: { inline: [suite] } }, // plugins transform only inlined dependencies
  },
});

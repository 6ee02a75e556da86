// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Checks the layers of src. Biome's rule noImportCycles rejects cycles within a layer.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

/** The folders of src, lowest first. */
const layers = [
  "base", // errors, versions, settings and the runtime
  "codec", // values and bytes
  "tasks", // waits and call policies
  "transport", // HTTP
  "leases", // ownership
  "store", // agents' data
  "workers", // claiming due agents, and health
  "agents", // run and serve
  "client", // the class Hawser
  "adapters", // helpers for the packages of frameworks
];
const source = fileURLToPath(new URL("../../src", import.meta.url));

test("the top of src has only the layers and the entry points", () => {
  const { exports } = JSON.parse(readFileSync(join(source, "../package.json"), "utf8"));
  const entries = Object.values<{ types: string }>(exports).map(({ types }) => `${basename(types, ".d.ts")}.ts`);
  const found = readdirSync(source).filter((name) => !name.startsWith("."));
  assert.deepEqual(found.sort(), [...layers, ...entries].sort());
});

test("a layer imports only lower layers, also for types", () => {
  for (const [level, layer] of layers.entries()) {
    for (const file of readdirSync(join(source, layer))) {
      const text = readFileSync(join(source, layer, file), "utf8");
      for (const [, target = "an entry point"] of text.matchAll(/(?:from |import[ (])"(?:\.\.\/([^/"]+)|hawserdb)/g)) {
        assert.ok(layers.slice(0, level).includes(target), `${layer}/${file} must not import ${target}`);
      }
    }
  }
});

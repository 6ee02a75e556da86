// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Extracts the samples of the guide and the workflows of the releases, and builds all workflows once.

import { readFileSync, writeFileSync } from "node:fs";
import { build } from "./app.ts";
import { fileOf, recordings } from "./released/recording.ts";

export default function setup(): void {
  const guide = readFileSync("../../../docs/frameworks/workflow-sdk.md", "utf8");
  const [workflow, startup] = Array.from(guide.matchAll(/```ts\n(.*?)```/gs), ([, block]) => block as string);
  writeFileSync("workflows/order.ts", workflow as string);
  writeFileSync("guide.ts", startup as string);
  process.env.WORKFLOW_TARGET_WORLD ??= guide.match(/^export WORKFLOW_TARGET_WORLD=(\S+)/m)?.[1];
  for (const [commit, { source }] of recordings()) writeFileSync(`workflows/${fileOf(commit)}.ts`, source);
  build();
}

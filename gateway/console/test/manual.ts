// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The manual's samples for streams, and a writer for the streams that they read.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { transformSync } from "esbuild";
import type { Hawser } from "../../../sdk/typescript/src/client/client";

const read = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");

/** Returns the first JavaScript sample below a heading of a page. */
export function sampleBelow(heading: string, page = "docs/streams.md"): string {
  const sample = read(page)
    .split(`## ${heading}\n`)[1]
    ?.match(/```js\n(.*?)```/s)?.[1];
  assert.ok(sample, `${page} has no sample below "${heading}"`);
  return sample;
}

/** Returns the module "hawserdb/browser". It is not bundled, so a page fails if the module imports anything. */
export function compiledReader(): string {
  return transformSync(read("sdk/typescript/src/browser.ts"), { loader: "ts", target: "es2022" }).code;
}

/** Appends one chunk to a step of an agent's stream, and creates the agent if it is missing. */
export async function append(db: Hawser, name: string, step: string, value: string, { close = false } = {}): Promise<void> {
  await db.agent(name).save(1, { overwrite: true });
  const entries = [{ step, attempt: "1", values: [value] }];
  const body = JSON.stringify({ writer: randomBytes(16).toString("hex"), sequence: 1, entries, close });
  await db.call("POST", `streams/${name}`, { headers: { "Content-Type": "application/json" }, body });
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { breaks, record } from "./released.js";

const root = fileURLToPath(new URL("../..", import.meta.url));

test("the comparison with a release tells the changes that break programs", { timeout: 240_000 }, () => {
  const now = record(root);
  const releasedAs = (changes: [string, string][]) =>
    changes.reduce((text, [from, to]) => {
      assert.ok(text.includes(from), from);
      return text.replace(from, to);
    }, now);
  const smaller = releasedAs([
    ["overwrite?: boolean;", ""],
    ["erase(", "// erase("],
    ["pin(version: number, pinned?: boolean)", "pin(version: number)"],
  ]);
  assert.equal(breaks(root, smaller), "");
  const larger = releasedAs([
    ["overwrite?: boolean;", "overwrite?: boolean; goneOption?: string;"],
    ["class Turn<S> {", "class Turn<S> { goneMethod(): void;"],
    ["export declare function startServer", "export declare function goneFunction(): void;\nexport declare function startServer"],
    ["class Agent {", "class Agent { goneFromAgent(): void;"],
    ["cursor: string;", "cursor: number;"],
  ]);
  const errors = breaks(root, larger);
  for (const what of ["SaveOptionsFields", "goneMethod", "goneFunction", "goneFromAgent", "cursor"]) {
    assert.match(errors, new RegExp(what));
  }
});

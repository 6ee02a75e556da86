// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests the values that the page derives from typed answers and from schemas.

import assert from "node:assert/strict";
import { test } from "node:test";
import { answerOf } from "../src/json";
import { choicesOf, optionalOf, templateOf } from "../src/schema";

test("a typed answer is the value that it spells", () => {
  const texts = ["false", "False ", "None", "0", '"false"', "007", "no", '{"ok": false}'];
  assert.deepEqual(texts.map(answerOf), [false, false, null, 0, "false", "007", "no", { ok: false }]);
  assert.throws(() => answerOf('{"ok": False}'), /not valid JSON/);
});

test("templates follow references, enumerations and defaults", () => {
  const size = { $ref: "#/$defs/Size" };
  const properties = { size, count: { type: "integer", default: 3 }, next: { anyOf: [{ $ref: "#" }, { type: "null" }] } };
  const schema = { properties, required: ["size"], $defs: { Size: { enum: ["S", "L"] } } };
  assert.deepEqual(templateOf(schema), { size: "S" });
  assert.deepEqual(optionalOf(schema), { count: 3, next: { size: "S" } });
  assert.deepEqual(choicesOf(size, schema), ["S", "L"]);
  assert.deepEqual(choicesOf({ anyOf: [size, { type: "string" }] }, schema), []);
  assert.equal(templateOf({ $ref: "#" }), undefined);
});

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { decode, encode } from "../src/codec/state.js";

const again = (state: unknown) => {
  const { data, type } = encode(state);
  return decode(data, type);
};

test("values come back as they were", () => {
  const values = [
    null,
    { step: 1, notes: ["a", "👩‍🚀", "\u0000", 'quote " and \\'], nested: { "": [] } },
    [2n ** 63n, -(2n ** 80n), 1.5, -1e300, 9007199254740991],
    { text: "a number: 12345678901234567890", id: 12345678901234567890n },
    "",
    new Uint8Array([0, 255, 128]),
    new Uint8Array(),
  ];
  for (const value of values) assert.deepEqual(again(value), value);
  assert.deepEqual(again({ at: new Date(0), gone: undefined }), { at: "1970-01-01T00:00:00.000Z" });
  assert.deepEqual(again(new Uint8Array([1, 2, 3, 4]).subarray(1, 3)), new Uint8Array([2, 3]));
  assert.equal(new TextDecoder().decode(encode({ id: 2n ** 64n }).data), '{"id":18446744073709551616}');
});

test("what would come back changed is refused by its path", () => {
  const self: Record<string, unknown> = {};
  self.inner = [self];
  for (const [value, message] of [
    [{ prices: [1, Number.NaN] }, "state.prices[1]: JSON cannot represent NaN; use null or a string"],
    [{ "a b": Number.POSITIVE_INFINITY }, 'state["a b"]: JSON cannot represent Infinity; use null or a string'],
    [["\ud800"], "state[0]: the string contains a lone surrogate"],
    [{ seen: new Set([1]) }, "state.seen: Set is not JSON serializable; use [...set]"],
    [{ later: Promise.resolve(1) }, "state.later: Promise is not JSON serializable; is an await missing?"],
    [[undefined], "state[0]: undefined is not JSON serializable"],
    [undefined, "state: undefined is not JSON serializable"],
    [{ f: () => 1 }, "state.f: function is not JSON serializable"],
    [{ at: new Date(Number.NaN) }, "state.at: the date is invalid"],
    [self, "state.inner[0]: the value has a circular reference"],
  ] as const) {
    assert.throws(() => encode(value), { code: "invalid", message });
  }
});

test("a very long string can be read beside a large integer", () => {
  const state = ["x".repeat(20_000_000), '\\"12345678901234567890\\', 2n ** 70n];
  assert.ok(isDeepStrictEqual(again(state), state));
});

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { test } from "node:test";
import { hasCode } from "../src/base/errors.js";
import { decodeJson, type Encoded, encode } from "../src/codec/state.js";
import { UnknownFields } from "../src/codec/unknown.js";

type Item = { id: number; n: number };
type Order = { main: Item; items: Item[] };

/** Decodes as a build that does not know the field `note`. */
function decodeOld({ data }: Encoded): Order {
  const { main, items } = decodeJson(data) as Order;
  const known = ({ id, n }: Item) => ({ id, n });
  return { main: known(main), items: items.map(known) };
}

const first = ({ items }: Order) => items[0] as Item;

/** None of these edits is ambiguous alone. */
const edits: ((order: Order) => unknown)[] = [
  (order) => order.main.n++,
  (order) => first(order).n++,
  (order) => order.items.reverse(),
  (order) => order.items.shift(),
  (order) => order.items.push({ id: 100 + order.items.length, n: 0 }),
  (order) => Object.assign(order, { items: order.items.map((item) => ({ ...item, n: item.n + 1 })) }),
  (order) => Object.assign(order, { main: order.items.splice(0, 1, order.main)[0] }),
  (order) => Object.assign(order, { items: structuredClone(order.items) }),
];

test("a field never moves to an equal record", () => {
  const noted = { n: 1, note: "x" };
  type Row = { n: number; line?: { n: number } };
  type Shop = { a: Row; b: Row; rows: Row[]; past: Row[] };
  const decode = ({ data }: Encoded): Shop =>
    JSON.parse(JSON.stringify(decodeJson(data), (key, value) => (key === "note" ? undefined : value)));
  const cases: [Partial<Shop>, (shop: Shop) => unknown][] = [
    [{ a: noted }, (shop) => Object.assign(shop, { a: { n: 2 }, b: { n: 1 } })],
    [{ a: noted }, (shop) => Object.assign(shop, { past: [structuredClone(shop.a)], a: { n: 1 } })],
    [{ rows: [noted, { n: 3 }] }, ({ rows }) => rows.shift() && rows.push({ n: 1 })],
    [{ rows: [noted, { n: 3 }] }, ({ rows, past }) => rows.shift() && past.push({ n: 1 })],
    [{ rows: [{ n: 17, line: noted }, { n: 18 }] }, ({ rows }) => rows.shift() && rows.push({ n: 19, line: { n: 1 } })],
  ];
  for (const [parts, step] of cases) {
    const stored = encode({ a: { n: 0 }, b: { n: 2 }, rows: [], past: [], ...parts });
    const [state, unknown] = [decode(stored), new UnknownFields(decode)];
    unknown.find(stored, state);
    step(state);
    assert.throws(() => unknown.add(encode(state), state), { code: "schema" }, String(step));
  }
});

test("an old build saves what the new build would save, or refuses", () => {
  const longer = (steps: (typeof edits)[]) => steps.flatMap((step) => edits.map((edit) => [...step, edit]));
  const single = longer([[]]);
  for (const step of [...single, ...longer(single), ...longer(longer(single))]) {
    const item = (id: number) => ({ id, n: 0, ...(id !== 2 && { note: `note ${id}` }) });
    const expected = { main: item(0), items: [1, 2, 3, 4].map(item) };
    const [state, unknown] = [decodeOld(encode(expected)), new UnknownFields(decodeOld)];
    unknown.find(encode(expected), state);
    for (const edit of step) for (const order of [state, expected]) edit(order);
    try {
      assert.deepEqual(decodeJson(unknown.add(encode(state), state).data), expected, step.join("\n"));
    } catch (error) {
      if (step.length === 1 || !hasCode(error, "schema")) throw error;
    }
  }
});

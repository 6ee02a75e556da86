// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { type BaseStore, InMemoryStore, type Item } from "@langchain/langgraph-checkpoint";
import { type Server, startServer } from "hawserdb/testing";
import { HawserStore } from "../src/index.js";

let hawser: Server;
let stores = 0;
beforeAll(async () => {
  hawser = await startServer();
});
afterAll(() => hawser.stop());

/** Returns two independent stores of the same items, as in two processes. */
function pair(): [HawserStore, HawserStore] {
  const prefix = `store-${stores++}/below`;
  return [new HawserStore({ hawser, prefix }), new HawserStore({ hawser, prefix })];
}

const namespaces = [["users", "42"], ["users", "anna", "notes"], ["users", "a/b", "notes"], ["Größe / %2F", "a b"], ["users"]];

/** Calls every operation of a store, and returns the observable results. */
async function use(store: BaseStore): Promise<unknown[]> {
  const told: unknown[] = [];
  const tell = (items: (Item | null)[]) => {
    const texts = items.map((item) => JSON.stringify(item && [item.namespace, item.key, item.value]));
    told.push(texts.sort());
  };
  for (const [n, namespace] of namespaces.entries()) {
    await store.put(namespace, "a", { n, who: "anna", tags: ["x"] });
    await store.put(namespace, "7", { n: 10 * n, text: "x" });
  }
  await store.put(["users"], "a", { n: 99 });
  await store.delete(["users", "42"], "7");
  await store.delete(["users", "42"], "constructor");
  for (const namespace of namespaces) {
    tell(await Promise.all(["a", "7", "constructor"].map((key) => store.get(namespace, key))));
  }
  for (const prefix of [[], ["users"], ["users", "anna"], ["user"], ["missing"]])
    tell(await store.search(prefix, { limit: 100 }));
  const filters = [
    { n: 1 },
    { n: { $gte: 2, $lt: 30 } },
    { n: { $ne: 99 } },
    { n: { $in: [1, 99] } },
    { who: "anna" },
    { missing: 1 },
  ];
  for (const filter of filters) tell(await store.search([], { filter, limit: 100 }));
  told.push((await store.listNamespaces()).map(String).sort());
  told.push(await store.listNamespaces({ prefix: ["users", "*"], suffix: ["notes"] }));
  told.push(await store.listNamespaces({ prefix: ["users"], maxDepth: 2, limit: 2, offset: 1 }));
  return told;
}

it("tells what the store in memory tells", async () => {
  const [store] = pair();
  expect(await use(store)).toEqual(await use(new InMemoryStore()));
});

it("returns the newest first", async () => {
  const [store] = pair();
  for (let n = 0; n < 5; n++) await store.put(["n", String(n % 2)], String(n), { n });
  await store.put(["n", "0"], "2", { n: 2 });
  const keys = async (options = {}) => (await store.search(["n"], options)).map(({ key }) => key);
  expect(await keys()).toEqual(["2", "4", "3", "1", "0"]);
  expect(await keys({ limit: 2, offset: 1 })).toEqual(["4", "3"]);
});

it("keeps items apart from the objects that are given and returned", async () => {
  const [store, other] = pair();
  const given = { list: [] as number[], at: new Date(0), no: undefined, __proto__: null };
  await store.put(["n"], "a", given);
  given.list.push(1);
  for (const reader of [store, store, other]) {
    const item = await reader.get(["n"], "a");
    expect(item?.value).toStrictEqual({ list: [], at: "1970-01-01T00:00:00.000Z" });
    item?.value.list.push(2);
  }
  await expect(store.put(["n"], "b", { of: new Map() })).rejects.toThrow("Map is not JSON serializable");
  expect(await store.get(["n"], "b")).toBeNull();
  await expect(store.search(["n"], { filter: { list: { $has: 1 } } })).rejects.toThrow("unknown filter operator $has");
});

it("forgets a namespace without items", async () => {
  const [store, other] = pair();
  await store.put(["n"], "a", {});
  await other.delete(["n"], "a");
  expect(await store.listNamespaces()).toEqual([]);
  await store.put(["n"], "b", {});
  expect(await other.search(["n"])).toHaveLength(1);
});

it("keeps what two processes write to one namespace at once", async () => {
  const stores = pair();
  const writes = stores.flatMap((store, who) => Array.from({ length: 20 }, (_, n) => store.put(["n"], `${who} ${n}`, { n })));
  await Promise.all(writes);
  expect(await stores[0].search(["n"], { limit: 100 })).toHaveLength(40);
});

it("says what it cannot do", async () => {
  const [store] = pair();
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  await store.put(["n"], "a", { text: "rope" }, ["text"]);
  expect(await store.search(["n"], { query: "knot" })).toHaveLength(1);
  expect(warn.mock.calls.join()).toMatch(/ignores index.*ignores the query/);
  await expect(store.batch([{ namespacePrefix: [""] }])).rejects.toThrow("non-empty strings");
});

it("takes namespaces that are no names, and values that JSON lacks", async () => {
  const [store, other] = pair();
  const long = "订单".repeat(40);
  const odd = [
    ["u", "Anna"],
    ["u", "Anna "],
    ["u", "Anna ", "notes"],
    ["u", long],
    ["u", long, "a"],
    [long, long],
  ];
  for (const namespace of odd) await store.put(namespace, "key", { score: Number.NaN, text: "cut \ud83d" });
  expect(await other.listNamespaces()).toEqual(odd);
  for (const prefix of [["u"], [long], ...odd]) {
    const found = (await other.search(prefix)).map(({ namespace }) => namespace).reverse();
    expect(found).toEqual(odd.filter((namespace) => prefix.every((part, i) => part === namespace[i])));
  }
  expect((await other.get(["u", "Anna "], "key"))?.value).toEqual({ score: null, text: "cut \ufffd" });
});

it("reads before it writes in a batch", async () => {
  const [store] = pair();
  const at = { namespace: ["n"], key: "a" };
  await store.put(["n"], "a", { n: 1 });
  const found = await store.batch([
    { ...at, value: { n: 2 } },
    at,
    { ...at, value: { n: 3 } },
    { namespacePrefix: [] },
    { limit: 10, offset: 0 },
  ]);
  expect(found).toMatchObject([null, { value: { n: 1 } }, null, [{ value: { n: 1 } }], [["n"]]]);
  expect(await store.get(["n"], "a")).toMatchObject({ value: { n: 3 } });
});

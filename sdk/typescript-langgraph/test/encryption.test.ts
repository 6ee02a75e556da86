// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { createHash, randomBytes } from "node:crypto";
import { Annotation, START, StateGraph } from "@langchain/langgraph";
import { JsonPlusSerializer } from "@langchain/langgraph-checkpoint";
import { startServer } from "hawserdb/testing";
import { aes, HawserSaver } from "../src/index.js";
import { load, seal } from "../src/values.js";

const cipher = aes("0123456789abcdef");
const serde = new JsonPlusSerializer();

async function dump(value: unknown) {
  const [kind, data] = await serde.dumpsTyped(value);
  return { kind, pieces: [data] };
}

/** The vectors were generated with PyCryptodome. */
it("decrypts what Python has encrypted", () => {
  const vectors = [
    ["a819408ce5010ca2e09ef59ac3d89f5f", "820d5d8baf762ec66dcd56fed15c78bf04594bf44c48a15b5edffce617228a3b", ""],
    [
      "8174099687a26621f4e2cdd7cc03b3dacedb3fb962255b1a",
      "676b8bb84ce7267dd520deca4811c8f1b07496e04c14779f229dcdfe88d75f81764b1d9915ea77248107db57d9f4b396",
      "sixteen letters!",
    ],
    [
      "b10253764c8b233fb37542e23401c7b450e5a6f9751f3b5a014f6f67e8bc999d",
      "0480a93d2e9b094b89e08e01976089ac79c6588859b59f24d7c3c93d1d2f6eb0b25aeec233af95738c8483d461b5829cf332e19c53afcdcd66027794",
      "A hawser is a heavy rope. ö",
    ],
  ] as const;
  for (const [key, bytes, text] of vectors) {
    expect(Buffer.from(aes(Buffer.from(key, "hex")).decrypt(Buffer.from(bytes, "hex"))).toString()).toBe(text);
  }
});

it("notices another key and changed bytes", () => {
  for (const length of [0, 1, 15, 16, 17, 5000]) {
    const data = randomBytes(length);
    const bytes = Buffer.from(cipher.encrypt(data));
    expect(data.equals(cipher.decrypt(bytes))).toBe(true);
    expect(() => aes("another key here").decrypt(bytes)).toThrow("the key is wrong");
    for (const at of [0, 16, bytes.length - 1]) {
      const changed = Buffer.from(bytes);
      changed[at] = (changed[at] as number) ^ 1;
      expect(() => cipher.decrypt(changed)).toThrow("modified");
    }
  }
  expect(() => cipher.decrypt(Buffer.alloc(20))).toThrow("modified");
  expect(() => aes("short")).toThrow("16, 24 or 32 bytes");
});

/** Repeatedly changes a value at random offsets. It must round-trip, with few new pieces. */
it("keeps the ciphertext of what stayed", async () => {
  const seed = process.env.TEST_SEED || "1";
  let draws = 0;
  const randomText = () => createHash("sha256").update(`${seed}/${draws++}`).digest("hex").slice(0, 40);
  const randomBelow = (limit: number) => Number.parseInt(randomText().slice(0, 8), 16) % limit;
  const value = Array.from({ length: 1000 }, randomText);
  let before = seal(cipher, await dump(value));
  for (let i = 0; i < 20; i++) {
    const more = Array.from({ length: i % 3 }, randomText);
    value.splice(randomBelow(value.length + 1), randomBelow(3), ...more);
    const after = seal(cipher, await dump(value), { kind: before.kind, pieces: before.pieces });
    expect(await load(serde, cipher, { kind: after.kind, pieces: after.pieces })).toEqual(value);
    const old = new Set(before.pieces);
    expect(after.pieces.filter((piece) => !old.has(piece)).length).toBeLessThanOrEqual(5);
    before = after;
  }
});

it("notices a missing piece", async () => {
  const { kind, pieces } = seal(cipher, await dump("x".repeat(5000)));
  await expect(load(serde, cipher, { kind, pieces: pieces.slice(0, -1) })).rejects.toThrow("pieces of an encrypted value differ");
  const [first, ...others] = pieces as [Uint8Array, ...Uint8Array[]];
  await expect(load(serde, cipher, { kind, pieces: [first, ...others.reverse()] })).rejects.toThrow(
    "pieces of an encrypted value differ",
  );
});

/**
 * After 25 turns that add 1 KB each, an encrypted thread uses less than five times the bytes of a
 * plain one.
 */
it("encrypts threads that grow by what is new", async () => {
  const hawser = await startServer();
  onTestFinished(() => hawser.stop());
  const State = Annotation.Root({
    log: Annotation<string[]>({ reducer: (log, more) => log.concat(more), default: () => [] }),
  });
  const builder = new StateGraph(State)
    .addNode("answer", () => ({ log: [`secret ${randomBytes(250).toString("hex")}`] }))
    .addEdge(START, "answer");
  const config = { configurable: { thread_id: "t" } };
  const grow = async (prefix: string, options = {}) => {
    for (let turn = 0; turn < 25; turn++) {
      const graph = builder.compile({ checkpointer: new HawserSaver({ hawser, prefix, ...options }) }); // a new saver simulates another process
      expect((await graph.invoke({ log: [randomBytes(250).toString("hex")] }, config)).log).toHaveLength(2 * turn + 2);
    }
    const agent = hawser.agent(`${prefix}/t`);
    return { size: (await agent.show()).stored_size, text: Buffer.from(await agent.load<Uint8Array>()).toString("latin1") };
  };
  const [plain, encrypted] = [await grow("plain"), await grow("encrypted", { cipher })];
  expect(encrypted.size).toBeLessThan(5 * plain.size);
  expect([plain.text.includes("secret"), encrypted.text.includes("secret")]).toEqual([true, false]);
  await expect(new HawserSaver({ hawser, prefix: "encrypted" }).getTuple(config)).rejects.toThrow("encrypted with aes");
});

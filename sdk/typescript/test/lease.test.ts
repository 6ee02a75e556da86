// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { Hawser, type Owned } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { expiringTtl, useLongLeases } from "./leases.js";
import { relayTo, until } from "./relay.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

test("a lock taken within itself says so", async (t) => {
  const stop = new AbortController();
  t.mock.method(console, "warn", (text: string) => stop.abort(new Error(text)));
  const inner = () => hawser.lock("nested", async () => {}, { signal: stop.signal });
  await assert.rejects(hawser.lock("nested", inner), /nested, which this process already holds/);
});

test("several may hold a lock", async () => {
  const options = { capacity: 2, timeout: 0 };
  await hawser.lock(
    "gpu",
    (one) =>
      hawser.lock(
        "gpu",
        async (two) => {
          assert.ok(BigInt(two.fence) > BigInt(one.fence));
          await assert.rejects(
            hawser.lock("gpu", async () => {}, options),
            { code: "busy" },
          );
        },
        options,
      ),
    options,
  );
});

test("a short claim is renewed beside a long one", { timeout: 60_000 }, async () => {
  await using relay = await relayTo(hawser.url);
  const client = new Hawser({ url: relay.url });
  const work = async (own: Owned) => {
    await until(() => relay.requests.filter(({ path }) => path.startsWith("/v1/renew")).length > 4);
    await own.save(1);
  };
  await client.lock("long", () => client.agent("short").claim(work), { ttl: 3_600_000 });
});

test("who is cut off writes nothing", { timeout: 60_000 }, async () => {
  await using relay = await relayTo(hawser.url);
  const client = new Hawser({ url: relay.url });
  const work = async (own: Owned, other: { signal: AbortSignal }) => {
    await own.save(1);
    relay.faults = Array(10_000).fill("page");
    await hawser.agent("cut").claim(async (successor) => {
      assert.throws(() => own.check(), { code: "ownership_lost" }); // the old owner knows of its loss by the time that another process owns the agent
      await successor.save(2);
    });
    await until(() => other.signal.aborted); // the signal aborts although the owner makes no call
    relay.faults = [];
    await assert.rejects(own.save(3), { code: "ownership_lost", message: /no renewal was confirmed/ });
  };
  const options = { ttl: expiringTtl };
  await client.lock("cut", (other) => client.agent("cut").claim((own) => work(own, other), options), options);
  assert.equal(await hawser.agent("cut").load(), 2);
});

test("a frozen process writes nothing later", { timeout: 60_000 }, async () => {
  const module = new URL("../src/index.js", import.meta.url).href;
  const program = `
    const { Hawser } = await import("${module}");
    await new Hawser().agent("frozen").claim(async (own) => {
      await own.save("mine");
      console.log("owns");
      await new Promise((resolve) => process.stdin.once("data", resolve));
      console.log(await own.save("late").catch((error) => error.code));
    }, { ttl: ${expiringTtl} });
    process.exit();`;
  const env = { ...process.env, HAWSER_URL: hawser.url };
  const frozen = spawn(process.execPath, ["--input-type=module", "-e", program], { env, stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: frozen.stdout });
  assert.deepEqual(await once(lines, "line"), ["owns"]);
  frozen.kill("SIGSTOP");
  await hawser.agent("frozen").claim(async (own) => {
    assert.equal(await own.load(), "mine");
    frozen.kill("SIGCONT");
    frozen.stdin.write("go on\n");
    assert.deepEqual(await once(lines, "line"), ["ownership_lost"]);
    await own.save("next");
  });
});

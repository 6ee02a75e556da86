// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests that a step's transaction commits once, however often the step is repeated.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { done, Hawser, type Step } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { relayTo, until } from "./relay.js";
import { Account, long, prepare, rateLimit, runners, start, type Wallet } from "./wallets.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

const options = { start, prepare, ttl: long.timeout };

for (const runner of runners) {
  test(`${runner}: a repeat gets the first commits, marked as repeated`, async () => {
    const account = new Account(hawser, runner);
    const other = new Hawser({ url: hawser.url });
    const results: { repeated: boolean | undefined; versions: number[] }[] = [];
    const wallet = await account.finish(async (turn) => {
      await turn.receive();
      const payloads = { [account.name]: -10 };
      for (const result of [
        await turn.transact(payloads, long),
        await turn.wait(() => hawser.transact(payloads, long)),
        await turn.wait(() => other.transact(payloads, long)),
      ])
        results.push({ repeated: result.repeated, versions: Object.values(result) });
      if (account.attempts === 1) throw rateLimit();
      return done;
    });
    assert.equal(wallet.credits, 70);
    assert.deepEqual(
      results.map(({ repeated, versions }) => [repeated, versions.length]),
      [false, false, false, true, true, true].map((repeated) => [repeated, 1]),
    );
    assert.deepEqual(results[5]?.versions, results[2]?.versions);
  });

  test(`${runner}: a step that saves before it pays, and then fails, pays once`, async () => {
    const account = new Account(hawser, runner);
    const wallet = await account.finish(async (turn) => {
      turn.state.notes = ["paying"];
      await turn.save();
      await account.pay(turn, 10);
      if (account.attempts === 1) throw rateLimit();
      return done;
    });
    assert.equal(wallet.credits, 90);
  });

  test(`${runner}: a retried effect pays once, and the step pays beside it`, async () => {
    const account = new Account(hawser, runner);
    const wallet = await account.finish(async (turn) => {
      const pay = async () => {
        await turn.wait(() => hawser.transact({ [account.name]: -10 }, long));
        if (account.attempts === 1) throw rateLimit();
      };
      await turn.effect("pay", pay, { onUnknown: "retry" });
      await account.pay(turn, 10);
      return done;
    });
    assert.equal(wallet.credits, 80);
  });

  test(`${runner}: parallel payments finish if a repeat gets only some of them again`, async () => {
    const account = new Account(hawser, runner);
    const wallet = await account.finish(async (turn) => {
      await Promise.all([1, 2, 4].slice(0, account.attempts === 1 ? 1 : 3).map((amount) => account.pay(turn, amount)));
      if (account.attempts === 1) throw rateLimit();
      return done;
    });
    assert.deepEqual([wallet.credits, account.attempts], [93, 2]);
  });

  test(`${runner}: a save waits for a payment that the step has not awaited`, async () => {
    const account = new Account(hawser, runner);
    let call: Promise<unknown> | undefined;
    const wallet = await account.finish(async () => {
      call = hawser.transact({ [account.name]: -10 }, long);
      return done;
    });
    await call;
    assert.equal(wallet.credits, 90);
  });
}

test("a program's own saves keep the step's commits", async () => {
  const saves = {
    single: (turn) => turn.agent.save(turn.state),
    batch: (turn) => hawser.saveAll([[turn.agent, turn.state]]),
    sending: (turn) => turn.agent.save(turn.state, { send: [[turn.agent.name, "hello"]] }),
  } satisfies Record<string, (turn: Parameters<Step<Wallet>>[0]) => Promise<unknown>>;
  for (const [name, save] of Object.entries(saves)) {
    let attempts = 0;
    const step: Step<Wallet> = async (turn) => {
      await turn.transact({ [name]: -10 }, long);
      await save(turn);
      if (++attempts === 1) throw rateLimit();
      return done;
    };
    assert.equal((await hawser.run(name, step, options)).credits, 90, name);
  }
});

test("a new agent that takes no part pays once, also from another namespace and in another run", async () => {
  const shop = new Account(hawser, "run");
  const closed = shop.finish((turn) => turn.receive().then(() => done), []);
  await until(() => hawser.agent(shop.name).newest());
  const abroad = new Hawser({ url: hawser.url, namespace: "abroad" });
  const step: Step<number> = async () => {
    throw new Error(`repeated: ${(await hawser.transact({ [shop.name]: 5 }, long)).repeated}`);
  };
  for (const repeated of [false, true])
    await assert.rejects(abroad.run("clerk", step, { start: 0, ttl: long.timeout }), { message: `repeated: ${repeated}` });
  await hawser.agent(shop.name).send("close");
  assert.equal((await closed).credits, 105);
});

test("a step's own retry finds a commit whose response was an error", async () => {
  const client = new Hawser({ url: hawser.url });
  const call = client.call.bind(client);
  let isLost = true;
  client.call = async (method, path, ...rest) => {
    const answer = await call(method, path, ...rest);
    if (path !== "transactions" || !isLost || (answer.json() as { state: string }).state === "PENDING") return answer;
    isLost = false;
    throw new Error("the response is lost");
  };
  const step: Step<Wallet> = async (turn) => {
    const pay = () => turn.transact({ retrying: -10 }, long);
    assert.equal((await pay().catch(pay)).repeated, true);
    return done;
  };
  assert.equal((await client.run("retrying", step, options)).credits, 90);
});

for (const [nodes, problem] of Object.entries({
  "of an older release": { code: "invalid", retry: "never" },
  "whose upgrade is unfinished": { code: "unavailable", retry: "backoff", reason_code: "feature_level" },
})) {
  test(`a step's transaction names the remedy on nodes ${nodes}`, async () => {
    await using relay = await relayTo(hawser.url);
    relay.intercept = (path) => (path.startsWith("/v1/transactions") ? problem : undefined);
    const client = new Hawser({ url: relay.url });
    const call = client.call.bind(client);
    client.call = async (method, path, ...rest) => {
      const answer = await call(method, path, ...rest);
      return path === "cluster" ? { ...answer, json: () => ({ ...(answer.json() as object), feature_level: 10 }) } : answer;
    };
    const step: Step<number> = (turn) => turn.transact({ shop: 1 }, { timeout: 2500 }).then(() => done);
    const running = client.run(`old/${problem.code}`, step, { start: 0, ttl: long.timeout });
    await assert.rejects(running, { code: "unimplemented", reasonCode: "feature_level", message: /finish the upgrade/ });
  });
}

test("work that a failed attempt has left can neither pay nor save, and work that outlives a saved step pays", async () => {
  const account = new Account(hawser, "run");
  const next = Promise.withResolvers<void>();
  const leftovers: Promise<unknown>[] = [];
  const later = (work: () => Promise<unknown>) =>
    leftovers.push(
      next.promise.then(work).then(
        () => "done",
        (error) => error.code,
      ),
    );
  const wallet = await account.finish(async (turn) => {
    if (account.attempts < 3) later(() => hawser.transact({ [account.name]: -10 }, long));
    if (account.attempts === 1) {
      later(() => turn.save());
      throw rateLimit();
    }
    if (account.attempts === 2) return undefined;
    next.resolve();
    assert.deepEqual(await turn.wait(() => Promise.all(leftovers)), ["invalid", "invalid", "done"]);
    return done;
  });
  assert.equal(wallet.credits, 90);
});

test("a transaction through another cluster, or in prepare, is no step's", async (t) => {
  const far = await startServer();
  t.after(() => far.stop());
  const shop = new Account(far, "run");
  const closed = shop.finish((turn) => turn.receive().then(() => done), []);
  await until(() => far.agent(shop.name).newest());
  const repeats: unknown[] = [];
  const notify = async () => {
    repeats.push((await far.transact({ [shop.name]: 1 }, long)).repeated);
  };
  // The inner agent runs inside a step of the shop's cluster.
  const inner: Step<number> = async (turn) => {
    repeats.push((await far.transact({ [shop.name]: 1 }, long)).repeated);
    await turn.transact({ inner: 1 }, long);
    return done;
  };
  let attempts = 0;
  const outer: Step<number> = async () => {
    await hawser.run("inner", inner, { start: 0, prepare: notify, ttl: long.timeout });
    if (++attempts === 1) throw rateLimit();
    return done;
  };
  await far.run("outer", outer, { start: 0, ttl: long.timeout });
  await far.agent(shop.name).send("close");
  assert.deepEqual([(await closed).credits, repeats], [104, [false, false, false, false]]);
});

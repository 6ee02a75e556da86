// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests that correct programs neither lose a payment nor repeat a step, although steps commit once and can conflict.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { done, type Turn, type TxnRequest, VoteNo } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { until } from "./relay.js";
import { Account, long, rateLimit, runners, start, type Wallet } from "./wallets.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

/** Removes a message from an inbox, as an operator would. */
async function drop(agent: string, number: number | undefined): Promise<void> {
  await using folder = await mkdtempDisposable(`${tmpdir()}/dropped-`);
  const endpoint = `127.0.0.1:${Number(new URL(hawser.url).port) - 60}`;
  const command = ["message", "drop", agent, String(number), "--force", "-f", `${folder.path}/message`, "--endpoints", endpoint];
  await promisify(execFile)(process.env.HAWSER_BINARY || "hawser", command);
}

for (const runner of runners) {
  test(`${runner}: 100 steps that pay alike and change nothing pay 100 times`, async () => {
    const account = new Account(hawser, runner);
    const wallet = await account.finish(async (turn) => {
      await account.pay(turn, 1);
      if ("sleepFor" in turn) turn.sleepUntil(account.attempts);
      await turn.receive({ timeout: 0 });
      return account.attempts === 100 && done;
    });
    assert.equal(wallet.credits, 0);
  });

  test(`${runner}: equal transfers within one step pay one each, in turn, at once and around a save`, async () => {
    const account = new Account(hawser, runner);
    const wallet = await account.finish(async (turn) => {
      await account.pay(turn, 10);
      await account.pay(turn, 10);
      await turn.save();
      await Promise.all([account.pay(turn, 10), account.pay(turn, 10)]);
      return done;
    });
    assert.equal(wallet.credits, 60);
  });

  test(`${runner}: two effects with an error between them pay twice`, async () => {
    const account = new Account(hawser, runner);
    const wallet = await account.finish(async (turn) => {
      await turn.effect("first", () => account.pay(turn, 10));
      if (account.attempts === 1) throw rateLimit();
      await turn.effect("second", () => account.pay(turn, 10));
      return done;
    });
    assert.equal(wallet.credits, 80);
  });

  test(`${runner}: an equal order after a dropped message pays`, async () => {
    const account = new Account(hawser, runner);
    const wallet = await account.finish(
      async (turn) => {
        const order = await turn.receive();
        await account.pay(turn, 10);
        if (account.attempts > 1) return done;
        await drop(account.name, order?.number);
        throw rateLimit();
      },
      ["order", "order"],
    );
    assert.equal(wallet.credits, 80);
  });

  test(`${runner}: a step that changes another field than prepare is not repeated`, async () => {
    const account = new Account(hawser, runner);
    const wallet = await account.finish(async (turn) => {
      const { notes } = turn.state;
      notes.push(await turn.wait(() => account.deposit(30).then(() => "answer")));
      return done;
    });
    assert.deepEqual([wallet, account.attempts], [{ credits: 130, notes: ["answer"] }, 1]);
  });

  test(`${runner}: a chat that gets a deposit while it is idle subtracts its fee without a repeat`, async () => {
    const account = new Account(hawser, runner);
    const wallet = await account.finish(async (turn) => {
      turn.state.notes.push("idle");
      await turn.agent.receive(); // the message that has woken the chat
      const message = turn.receive(long);
      await account.deposit(30);
      await hawser.agent(account.name).send("hello");
      await message;
      turn.state.credits -= 1;
      return done;
    });
    assert.deepEqual([wallet.credits, account.attempts], [129, 1]);
  });

  test(`${runner}: two agents that ask and pay each other inside waits do not block each other`, async () => {
    const accounts = [new Account(hawser, runner), new Account(hawser, runner)] as const;
    for (const { name } of accounts) await hawser.agent(name).save(start);
    const trade = (own: Account, other: Account, price: number) =>
      own.finish(async (turn) => {
        await turn.receive();
        assert.ok(turn.state.credits);
        await turn.wait(async () => {
          await turn.ask(other.name, "price?", { timeout: 0 });
          await hawser.transact({ [own.name]: -price, [other.name]: price }, long);
        });
        const question = await turn.receive(long);
        turn.state.notes.push(question?.json());
        await turn.wait(() => untilBalance(own, own === accounts[0] ? 110 : 90));
        return done;
      }, []);
    for (const { name } of accounts) await hawser.agent(name).send("go");
    const wallets = await Promise.all([trade(accounts[0], accounts[1], 10), trade(accounts[1], accounts[0], 20)]);
    assert.deepEqual(
      wallets.map(({ credits }) => credits),
      [110, 90],
    );
  });
}

const untilBalance = ({ name }: Account, credits: number) =>
  until(async () => (await hawser.agent(name).load<Wallet>()).credits === credits, 120);

test("a saved order pays once, again after a rollback to a cut, and in a fork", async () => {
  const first = { credits: 100, open: 1, lastPaid: 0 };
  function prepare(state: typeof first, request: TxnRequest): void {
    if (request.json() === state.lastPaid) throw new VoteNo("the order is not open");
    state.lastPaid = request.json();
    state.credits -= 20;
  }
  let commits = 0;
  async function buy(turn: Turn<typeof first>) {
    const { state } = turn;
    if (state.lastPaid !== state.open) {
      await turn.transact({ [turn.agent.name]: state.open }, long);
      commits++;
      throw rateLimit();
    }
    state.open = 0;
    return done;
  }
  const creditsOf = async (name: string) => (await hawser.run(name, buy, { start: first, prepare, ttl: long.timeout })).credits;
  const { version } = await hawser.agent("buyer").save(first);
  await hawser.call("PUT", "cuts/unpaid", { body: JSON.stringify({ agents: ["buyer"] }) });
  assert.deepEqual([await creditsOf("buyer"), commits], [80, 1]);
  await hawser.agent("buyer").unclaim("a rollback");
  await hawser.call("POST", "rollback-to/unpaid");
  assert.deepEqual([await creditsOf("buyer"), commits], [80, 2]);
  await hawser.agent("buyer").fork("twin", { version });
  assert.deepEqual([await creditsOf("twin"), commits], [80, 3]);
});

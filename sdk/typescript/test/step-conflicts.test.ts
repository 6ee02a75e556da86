// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests that the first committer wins, and that the repeat of the losing step finishes.

import assert from "node:assert/strict";
import { after, before, type TestContext, test } from "node:test";
import { withholdLimit } from "../src/agents/withholding.js";
import { done, HawserError, type RunOptions, type Step } from "../src/index.js";
import { type Server, startServer } from "../src/testing.js";
import { until } from "./relay.js";
import { Account, elsewhere, long, rateLimit, runners, start, type Wallet, type WalletTurn } from "./wallets.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

function withholdFor(t: TestContext, limit: number): void {
  const { ms } = withholdLimit;
  withholdLimit.ms = limit;
  t.after(() => Object.assign(withholdLimit, { ms }));
}

const backoffs = ({ lines }: Account) => lines.filter((line) => line.includes("will retry")).length;
const isAskedToVote = async ({ name }: Account) => ((await hawser.call("GET", `votes/${name}`)).json() as { turn?: object }).turn;

test("the commit that woke a step also wakes its repeat, whose next wait needs another commit", async () => {
  const account = new Account(hawser, "run");
  const deposits: Promise<unknown>[] = [];
  const wallet = await account.finish(async (turn) => {
    if (turn.state.credits === 100) deposits.push(account.deposit(30));
    await turn.wait();
    turn.state.credits = 0;
    await turn.save();
    deposits.push(account.deposit(5));
    await turn.wait();
    return done;
  });
  await Promise.all(deposits);
  assert.deepEqual([wallet.credits, account.attempts], [5, 2]);
});

for (const runner of runners) {
  test(`${runner}: a step that overwrites a deposit saves nothing, even if it catches the error`, async () => {
    const account = new Account(hawser, runner);
    const fences = new Set<string>();
    const wallet = await account.finish(async (turn) => {
      fences.add(turn.agent.hold.fence);
      turn.state.notes.push((await turn.receive())?.json());
      const { credits } = turn.state;
      await turn.wait(() => account.attempts === 1 && account.deposit(30));
      turn.state.credits = credits - 1;
      await turn.save().catch(() => {});
      await turn.effect("receipt", () => {}, { input: turn.state.credits }).catch(() => {});
      if (account.attempts === 1) turn.state.credits = 130;
      return done;
    });
    assert.deepEqual(wallet, { credits: 129, notes: ["go"] });
    assert.deepEqual([account.attempts, backoffs(account), fences.size], [2, 0, 1]);
  });

  test(`${runner}: a step that charges a fee after each of its payments finishes without a backoff`, async () => {
    const account = new Account(hawser, runner);
    const wallet = await account.finish(async (turn) => {
      for (let i = 0; i < 4; i++) {
        await account.pay(turn, 10);
        turn.state.credits -= 1;
      }
      return done;
    });
    assert.deepEqual([wallet.credits, backoffs(account)], [56, 0]);
  });

  test(`${runner}: a repeat that passes its own save again pays once`, async () => {
    const account = new Account(hawser, runner);
    const wallet = await account.finish(async (turn) => {
      turn.state.notes = ["paying"];
      await turn.save();
      await account.pay(turn, 10);
      turn.state.credits -= 1;
      return done;
    });
    assert.equal(wallet.credits, 89);
  });

  test(`${runner}: a repeat that skips its payment is reported, unless it makes the conflicting change`, async () => {
    for (const chargesAlways of [false, true]) {
      const account = new Account(hawser, runner);
      await account.finish(async (turn) => {
        const canPay = turn.state.credits >= 60;
        if (canPay) await account.pay(turn, 60);
        if (canPay || chargesAlways) turn.state.credits -= 1;
        return done;
      });
      const warnings = account.lines.filter((line) => /did not reach .*\(transaction \w+\)/.test(line));
      assert.equal(warnings.length, chargesAlways ? 0 : 1);
    }
  });

  test(`${runner}: a loop that charges a fee, pays and saves for each message finishes`, async () => {
    const account = new Account(hawser, runner);
    const wallet = await account.finish(
      async (turn) => {
        while ((await turn.receive(long))?.json() === "buy") {
          turn.state.credits -= 1;
          await account.pay(turn, 10);
          await turn.save();
        }
        return done;
      },
      ["buy", "buy", "buy", "end"],
    );
    assert.deepEqual([wallet.credits, backoffs(account)], [67, 0]);
  });

  for (const [script, credits] of Object.entries({ "pay fee save pay fee save pay fee save": 89, "fee save pay fee": 88 })) {
    test(`${runner}: a repeat cannot send a forgotten commit again: ${script}`, async () => {
      const account = new Account(hawser, runner);
      const refusals: string[] = [];
      const wallet = await account.finish(async (turn) => {
        const { state } = turn;
        try {
          for (const action of refusals.length > 0 ? ["pay"] : script.split(" ")) {
            if (action === "pay") await account.pay(turn, 10);
            else if (action === "fee") state.credits -= 1;
            else await turn.save();
          }
        } catch (error) {
          if (!(error instanceof HawserError) || error.code !== "invalid") throw error;
          if (refusals.push(error.message) === 1) throw rateLimit(); // serve retries the step under a new claim
        }
        return done;
      });
      assert.deepEqual([wallet.credits, refusals.length], [credits, 2]);
      for (const refusal of refusals) assert.match(refusal, /let prepare make the change.*"\/credits"/);
    });
  }

  test(`${runner}: a wallet that never stops receiving finishes its steps, and calls its model once each`, async (t) => {
    withholdFor(t, long.timeout);
    const account = new Account(hawser, runner);
    await hawser.agent(account.name).save(start);
    let deposits = 0;
    let calls = 0;
    let deposit: Promise<unknown> | undefined;
    /** Lasts until a deposit has committed, or waits for this agent's vote. */
    async function sleepThroughDeposit(): Promise<void> {
      deposit ??= account.deposit(1).then(() => {
        deposits++;
        deposit = undefined;
      });
      await until(async () => !deposit || (await isAskedToVote(account)));
    }
    const wallet = await account.finish(
      async (turn) => {
        const message = (await turn.receive())?.json();
        if (message === "end") return turn.wait(() => deposit).then(() => done);
        const { state } = turn;
        await turn.wait(async () => {
          await turn.effect(`model ${message}`, () => calls++);
          await sleepThroughDeposit();
        });
        await account.pay(turn, 10);
        state.credits -= 1;
        return undefined;
      },
      [1, 2, 3, "end"],
    );
    assert.deepEqual([wallet.credits, calls, backoffs(account)], [100 - 33 + deposits, 3, 0]);
  });

  test(`${runner}: a repeat votes after its time limit, and a second conflict backs off`, async (t) => {
    withholdFor(t, 20);
    const account = new Account(hawser, runner);
    const wallet = await account.finish(async (turn) => {
      const { state } = turn;
      await turn.wait(() => account.attempts <= 2 && account.deposit(10));
      state.credits -= 1;
      return done;
    });
    assert.deepEqual([wallet.credits, account.attempts, backoffs(account)], [119, 3, 1]);
  });
}

const waits: Record<string, (turn: WalletTurn, peer: string) => Promise<unknown>> = {
  "a message": (turn) => turn.receive(long),
  "an answer": (turn, peer) => turn.ask(peer, "ready?"),
  "an answer to the client": (_, peer) => hawser.ask(peer, "ready?"),
  "a transaction": (_, peer) => hawser.transact({ [peer]: 1 }, long),
};
for (const [what, wait] of Object.entries(waits)) {
  test(`a repeat votes while it waits for ${what} inside a wait`, async (t) => {
    withholdFor(t, 10 * long.timeout);
    const [account, peer] = [new Account(hawser, "run"), new Account(hawser, "run")];
    await hawser.agent(peer.name).save(start);
    let helping: Promise<unknown> | undefined;
    // The peer starts only after the repeat has voted.
    const help = async () => {
      await account.deposit(5);
      await hawser.agent(account.name).send("ready");
      await peer.finish(async (turn) => {
        const question = await turn.receive(what.startsWith("an answer") ? long : { timeout: 0 });
        if (question) turn.answer(question, "yes");
        return done;
      }, []);
    };
    const wallet = await account.finish(async (turn) => {
      turn.state.credits -= 1;
      if (account.attempts === 1) {
        await turn.wait(() => account.deposit(10));
        turn.state.credits = 0;
      }
      if (account.attempts === 2) helping = elsewhere(help);
      await turn.wait(() => wait(turn, peer.name));
      return done;
    }, []);
    await helping;
    assert.deepEqual([wallet.credits, account.attempts], [114, 2]);
  });
}

const unsafeSteps: Record<string, (turn: WalletTurn, account: Account) => Promise<unknown>> = {
  "another payload": (turn, { name, attempts }) => turn.transact({ [name]: { change: -10, reference: attempts } }, long),
  "another id": (turn, { name, attempts }) =>
    turn.transact({ [name]: -10 }, { ...long, id: `${name.replace("/", "-")}${attempts}` }),
  "a save before its payment": async (turn, account) => {
    turn.state.notes.push("paying");
    await turn.save();
    await account.pay(turn, 10);
  },
  "a message that it has saved with its payment": async (turn, account) => {
    if (account.attempts === 1) await turn.agent.send("another");
    await turn.receive();
    await account.pay(turn, 10);
    await turn.save();
  },
  "a save after its payment": async (turn, account) => {
    await account.pay(turn, 10);
    turn.state.notes.push("paid");
    await turn.save();
  },
};
for (const [what, pay] of Object.entries(unsafeSteps)) {
  test(`a repeat with ${what} gets an error before it pays again`, async () => {
    const account = new Account(hawser, "run");
    const paying = account.finish(async (turn) => {
      const { state } = turn;
      await pay(turn, account);
      state.credits -= 1;
      return done;
    });
    await assert.rejects(paying, { code: "invalid", message: /Save the order first.*"\/credits"/ });
    assert.equal((await hawser.agent(account.name).load<Wallet>()).credits, 90);
  });
}

test("a served step does not pay again in its next claim either", async () => {
  const account = new Account(hawser, "serve");
  const wallet = await account.finish(async (turn) => {
    await turn.receive();
    if (account.attempts === 4) return done;
    const { state } = turn;
    await turn.transact({ [account.name]: { change: -10, reference: account.attempts } }, long);
    state.credits -= 1;
    return undefined;
  });
  assert.equal(wallet.credits, 90);
});

test("a repeat tries a refused payment again, and then gets its commit", async () => {
  const account = new Account(hawser, "run");
  const wallet = await account.finish(async (turn) => {
    const { state } = turn;
    await assert.rejects(account.pay(turn, 1000), { code: "txn_aborted" });
    await account.pay(turn, 10);
    state.credits -= 1;
    return done;
  });
  assert.deepEqual([wallet.credits, account.attempts], [89, 2]);
});

for (const place of ["payload", "id"]) {
  test(`a loop that saves each payment with its fee finishes, if the ${place} has the order's number`, async () => {
    const account = new Account(hawser, "run");
    const wallet = await account.finish(async (turn) => {
      const { state } = turn;
      while (state.notes.length < 4) {
        const order = `order-${state.notes.length}`;
        if (place === "id") await turn.transact({ [account.name]: -10 }, { ...long, id: order });
        else await turn.transact({ [account.name]: { change: -10, order } }, long);
        state.credits -= 1;
        state.notes.push("paid");
        await turn.save();
      }
      return done;
    });
    assert.deepEqual([wallet.credits, backoffs(account)], [56, 0]);
  });
}

test("commits before the first access to the state are no conflict", async () => {
  const account = new Account(hawser, "run");
  const wallet = await account.finish(async (turn) => {
    await turn.save();
    await turn.wait(() => account.deposit(30));
    turn.state = { ...start, credits: turn.state.credits - 1 };
    return done;
  });
  assert.deepEqual([wallet.credits, account.attempts], [129, 1]);
});

type Job = { id: string; fee: number; done?: boolean };
type Desk = { jobs: Job[]; current?: Job };
const [a, b] = [
  { id: "a", fee: 1 },
  { id: "b", fee: 2 },
];
const first = ({ jobs }: Desk) => jobs[0] as Job;
const mark = (job: Job) => Object.assign(job, { done: true });
const byId = (state: unknown) => ({ jobs: (state as Desk).jobs.toSorted((x, y) => x.id.localeCompare(y.id)) });

/** The step holds its first job through one commit, and then calls `write`. */
interface Case extends Pick<RunOptions<Desk>, "prepare" | "parse"> {
  begin?: (desk: Desk) => unknown;
  write?: (job: Job) => unknown;
  want: Desk | "conflict";
}
const cases: Record<string, Case> = {
  "follows its record into another field": {
    prepare: (desk) => ({ current: first(desk), jobs: desk.jobs.slice(1) }),
    want: { current: { ...a, done: true }, jobs: [b] },
  },
  "stays in its place if prepare adds a second one": {
    prepare: (desk) => ({ current: first(desk), ...desk }),
    want: { current: a, jobs: [{ ...a, done: true }, b] },
  },
  "survives a deep copy that leaves its list unchanged": {
    prepare: (desk) => ({ ...structuredClone(desk), current: b }),
    want: { current: b, jobs: [{ ...a, done: true }, b] },
  },
  "does not reach a changed copy": {
    prepare: ({ jobs }) => ({ jobs: jobs.map((job) => ({ ...job, fee: 9 })) }),
    want: "conflict",
  },
  "does not reach an equal record": { prepare: ({ jobs }) => void jobs.splice(0, 1, { ...a }), want: "conflict" },
  "cannot overwrite a moved record whose new place had the new value": {
    prepare: (desk) => {
      first(desk).fee = 2;
      desk.jobs.reverse();
    },
    write: (job) => Object.assign(job, { fee: 7 }),
    want: "conflict",
  },
  "cannot write to only one place of a shared record": {
    begin: (desk) => Object.assign(desk, { current: first(desk) }),
    prepare: (desk) => void first(desk).fee++,
    want: "conflict",
  },
  "reaches no other record if parse sorts": {
    parse: byId,
    begin: ({ jobs }) => jobs.reverse(),
    prepare: (desk) => void first(desk).fee++,
    want: "conflict",
  },
};
for (const [number, [name, { begin, write = mark, want, ...options }]] of Object.entries(cases).entries()) {
  test(`a reference ${name}`, async () => {
    let attempts = 0;
    const step: Step<Desk> = async (turn) => {
      if (++attempts > 1) return done;
      begin?.(turn.state);
      const job = first(turn.state);
      await turn.transact({ [turn.agent.name]: null }, long);
      write(job);
      return done;
    };
    const desk = await hawser.run(`desk${number}`, step, { start: { jobs: [a, b] }, ttl: long.timeout, ...options });
    assert.deepEqual(attempts > 1 ? "conflict" : desk, want);
  });
}

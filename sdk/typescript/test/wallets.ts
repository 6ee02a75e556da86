// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Wallets whose steps pay and charge fees, under either runner.

import { AsyncResource } from "node:async_hooks";
import { done, type Hawser, type ServeTurn, type Turn, type TxnRequest, VoteNo } from "../src/index.js";
import { until } from "./relay.js";

export type Wallet = { credits: number; notes: unknown[] };
export type WalletTurn = Turn<Wallet> | ServeTurn<Wallet>;

export const runners = ["run", "serve"] as const;
export const long = { timeout: 120_000 }; // nothing may expire on a busy machine
export const start: Wallet = { credits: 100, notes: [] };

export function prepare(wallet: Wallet, request: TxnRequest): void {
  const payload = request.json<number | { change: number }>();
  wallet.credits += typeof payload === "number" ? payload : payload.change;
  if (wallet.credits < 0) throw new VoteNo("no funds");
}

export const rateLimit = () => Object.assign(new Error("too many requests"), { status: 429 });

/** Calls a function as another program would, and not as a part of the calling step. */
export const elsewhere = AsyncResource.bind((work: () => Promise<unknown>) => work());

/** One wallet of a test. */
export class Account {
  readonly name: string;
  /** The number of attempts that have begun, of all steps. */
  attempts = 0;
  readonly lines: string[] = [];
  readonly #hawser: Hawser;
  readonly #runner: (typeof runners)[number];
  static #count = 0;

  constructor(hawser: Hawser, runner: (typeof runners)[number]) {
    this.#hawser = hawser;
    this.#runner = runner;
    this.name = `wallets${Account.#count++}/a`;
  }

  /** Changes the balance in a transaction of the step. */
  pay(turn: WalletTurn, amount: number) {
    return turn.transact({ [this.name]: -amount }, long);
  }

  /** Changes the balance in a transaction of another program. */
  deposit(amount: number): Promise<unknown> {
    return elsewhere(() => this.#hawser.transact({ [this.name]: amount }, long));
  }

  /** Sends the messages, and runs steps until one returns `done`. It returns the saved state. */
  async finish(step: (turn: WalletTurn) => Promise<unknown>, messages: unknown[] = ["go"]): Promise<Wallet> {
    const agent = this.#hawser.agent(this.name);
    if (!(await agent.newest())) await agent.save(start);
    for (const message of messages) await agent.send(message);
    const stop = new AbortController();
    const options = { start, prepare, ttl: long.timeout, signal: stop.signal, log: (line: string) => this.lines.push(line) };
    const counted = async (turn: WalletTurn) => {
      this.attempts++;
      return (await step(turn)) === done ? done : undefined;
    };
    if (this.#runner === "run") return this.#hawser.run(this.name, counted, options);
    const serving = this.#hawser.serve(this.name.replace("/a", ""), counted, options);
    try {
      await until(async () => (await agent.newest())?.labels["hawser.finished"], 120);
    } finally {
      stop.abort();
      await serving;
    }
    return agent.load();
  }
}

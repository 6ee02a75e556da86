// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { Agent, type ReceiveOptions } from "./agent.js";
import { random } from "./bytes.js";
import { CallPolicy, type CallPolicyOptions } from "./calls.js";
import { hold, Keeper, type Lock, type LockOptions } from "./hold.js";
import { type Answer, type Call, defaultUrl, Transport } from "./http.js";
import { type Message, Sender } from "./message.js";
import { environment, Proof } from "./proof.js";
import { Questions } from "./question.js";
import { type RegisterOptions, type Registration, register, Service } from "./registry.js";
import { type RetentionOptions, rulesOf } from "./retention.js";
import { Runner, type RunOptions, type Step } from "./run.js";
import { variable } from "./runtime.js";
import { parseAddresses } from "./setting.js";
import { loadAll, saveAll, Transaction } from "./several.js";
import { encode, json } from "./state.js";
import type { AgentInfo, Version, VersionRef } from "./version.js";
import { type TransactOptions, transact } from "./votes.js";
import { Watch, type WatchOptions } from "./watch.js";

const askerTtl = 30_000; // ms that a program may stand still without losing its answer

/** Where the cluster is. */
export interface HawserOptions {
  /** Addresses of nodes, separated by commas; `$HAWSER_URL`, or the node on this machine. */
  url?: string;
  /** `$HAWSER_NAMESPACE`, or `default`. */
  namespace?: string;
  /** Proves who calls; `$HAWSER_TOKEN`. It is sent as `Authorization: Bearer`. */
  token?: string;
  /** A file with the token, which is read again when it changes; `$HAWSER_TOKEN_FILE`. */
  tokenFile?: string;
  /** A file with the certificates to trust for https; `$HAWSER_TLS_CA`. Not in browsers. */
  tlsCa?: string;
  /** A file with a certificate that proves who calls; `$HAWSER_TLS_CLIENT_CERT`. */
  tlsClientCert?: string;
  /** A file with its key; `$HAWSER_TLS_CLIENT_KEY`. */
  tlsClientKey?: string;
  /** A context of the command `hawser context`, which says what is not given here; `$HAWSER_CONTEXT`. */
  context?: string;
  /** ms for one call with all of its repetitions, not counting while a state is being sent or received; 10,000. */
  timeout?: number;
  /** The name of this process for others, such as in lists of owners; `$HAWSER_INSTANCE`, or a random one. */
  instance?: string;
}

/** A cluster. One is enough for a process. */
export class Hawser {
  /** Where the names of its agents are unique. */
  readonly namespace: string;
  /** @internal */
  readonly keeper: Keeper;
  /** @internal */
  readonly sender = new Sender(this);
  /** @internal Whether saves of large states send only what differs. */
  sendsDeltas: boolean;
  /** @internal Whether all nodes are on this machine. */
  readonly isLocal: boolean;
  readonly #transport: Transport;
  #instance: string | undefined;

  /** Names a cluster, by options or by its `url` alone. It connects when it is first used. */
  constructor(given: HawserOptions | string = {}) {
    const options = typeof given === "string" ? { url: given } : given;
    const said = environment(options.context, Boolean(options.url));
    this.namespace = options.namespace || said("HAWSER_NAMESPACE") || "default";
    this.#instance = options.instance || variable("HAWSER_INSTANCE");
    this.#transport = new Transport(
      parseAddresses(options.url || said("HAWSER_URL") || defaultUrl),
      options.timeout ?? 10_000,
      new Proof(options, said),
    );
    this.isLocal = this.#transport.isLocal;
    this.sendsDeltas = !this.isLocal;
    this.keeper = new Keeper(this.#transport);
  }

  /** The name of this process for others. */
  get instance(): string {
    this.#instance ??= `js-${random(6)}`;
    return this.#instance;
  }

  /** @internal Returns the fence of an agent that `hawser agent run` owns for this process. */
  given(name: string): string | undefined {
    return variable("HAWSER_AGENT") === `${this.namespace}/${name}` ? variable("HAWSER_FENCE") : undefined;
  }

  /** @internal Returns the name of an agent. `$HAWSER_AGENT` of `hawser agent run` has the namespace before the name. */
  nameOf(agent: string): string {
    const name = String(agent).slice(this.namespace.length + 1);
    return agent === `${this.namespace}/${name}` && this.given(name) ? name : agent;
  }

  /** Calls a route of the HTTP API within the namespace, for what this package has no method for. */
  async call(method: string, path: string, call: Call = {}): Promise<Answer> {
    return this.#transport.call(method, path, { ...call, query: { namespace: this.namespace, ...call.query } });
  }

  /** Returns a new handle for an agent, which need not exist. */
  agent(name: string): Agent {
    return new Agent(this, name);
  }

  /** Yields the agents below a prefix, by name, up to `limit`. */
  agents(options: { prefix?: string; limit?: number } = {}): AsyncGenerator<AgentInfo> {
    return this.pages<AgentInfo>("agents", "agents", { prefix: options.prefix }, options.limit);
  }

  /** Sets which versions of the agents below a prefix are kept, and returns how many versions that removes. */
  async setRetention(prefix: string, options: RetentionOptions): Promise<number> {
    if (typeof prefix !== "string") throw new TypeError(`the prefix is a string, "" for the whole namespace, not ${prefix}`);
    const query = { prefix, dry_run: String(Boolean(options.dryRun)) };
    const answer = await this.call("PUT", "retention", { query, headers: { "Content-Type": json }, body: rulesOf(options) });
    return (answer.json() as { versions: number }).versions;
  }

  /** Removes the rules of a prefix, so that those of the next shorter prefix count. */
  async removeRetention(prefix: string): Promise<void> {
    await this.call("DELETE", "retention", { query: { prefix }, write: true });
  }

  /**
   * Saves several agents at once, each on top of what its handle has loaded, or none. All
   * differences together may have 192 KiB.
   */
  async saveAll(states: Iterable<readonly [agent: Agent, state: unknown]>): Promise<Version[]> {
    return saveAll(
      this,
      Array.from(states, ([agent, state]) => [agent, encode(state)]),
    );
  }

  /**
   * Loads up to 1,000 states with one request, in their order; `undefined` stands for one that is not
   * there. Version 0 is the newest, and all newest ones are of the same moment.
   */
  async loadAll(wanted: Iterable<VersionRef>): Promise<unknown[]> {
    return loadAll(this, Array.from(wanted));
  }

  /**
   * Changes several agents together or not at all: saves what `work` has loaded and changed. If
   * somebody else has saved one of them meanwhile, it throws an error with the code `conflict`, and
   * nothing is changed. Then call it again.
   */
  async transaction<T>(work: (transaction: Transaction) => Promise<T>): Promise<T> {
    const transaction = new Transaction(this);
    const result = await work(transaction);
    await transaction.commit();
    return result;
  }

  /**
   * Asks an agent, and waits for its answer; `undefined` when the time is over. This is for programs:
   * the answer is lost with this process, and `Turn.ask` finds it again.
   */
  ask(agent: string, question: unknown, options?: { signal?: AbortSignal }): Promise<Message>;
  /** Waits for some time only. */
  ask(agent: string, question: unknown, options: ReceiveOptions): Promise<Message | undefined>;
  async ask(agent: string, question: unknown, options: ReceiveOptions = {}): Promise<Message | undefined> {
    const asker = this.agent(`questions/${random(16)}`); // for the inbox that the answer needs
    return asker.claim(
      async (own) => {
        const questions = new Questions(own);
        try {
          return await questions.ask(agent, question, options);
        } finally {
          await questions.close();
        }
      },
      { ttl: askerTtl },
    );
  }

  /**
   * Asks the owners of agents to change them together, and returns the new versions by agent. Each owner gets its
   * payload in `prepare` of `run`, in any language, and votes. A no or a missing vote throws `txn_aborted` and
   * changes nothing. After `outcome_unknown` the states of the agents tell what happened. A step uses `Turn.transact`.
   */
  async transact(payloads: Record<string, unknown>, options: TransactOptions = {}): Promise<Record<string, number>> {
    return transact(this, payloads, options);
  }

  /** Makes this process an instance of a service, under the name `instance`, until the registration is closed. */
  async register(service: string, address: string, options: RegisterOptions = {}): Promise<Registration> {
    return register(this, service, address, options);
  }

  /** Returns a caller of a service's instances, with a `CallPolicy` of these options. Keep it. */
  service(name: string, options: CallPolicyOptions = {}): Service {
    return new Service(this, name, new CallPolicy(name, options));
  }

  /** Watches what happens to agents and locks, from the moment at which this returns. */
  async watch(options: WatchOptions = {}): Promise<Watch> {
    return new Watch(this, options).open();
  }

  /**
   * Holds a lock while `work` runs, whatever dies meanwhile. The signal aborts if the lock is lost;
   * `fence` proves the ownership to others: a later holder has a higher one.
   */
  async lock<T>(name: string, work: (held: Lock) => Promise<T>, options: LockOptions = {}): Promise<T> {
    return hold(this, "locks", name, options, { capacity: options.capacity }, work);
  }

  /**
   * Runs an agent in steps, in one process at a time, and returns its last state. Every step is
   * saved; when the process dies, another one that runs the same agent repeats the step that was
   * cut short, and continues. A step returns `done` to end the agent.
   */
  async run<S>(name: string, step: Step<S>, options: RunOptions<S>): Promise<S> {
    return new Runner(this.agent(name), step, options).run();
  }

  /** @internal Yields the items of a list in the HTTP API. */
  async *pages<T>(path: string, key: string, query: Call["query"], limit = Number.POSITIVE_INFINITY): AsyncGenerator<T> {
    let page: string | undefined;
    do {
      const size = limit === Number.POSITIVE_INFINITY ? 100 : Math.min(limit, 1000);
      if (size <= 0) return;
      const answer = (await this.call("GET", path, { query: { ...query, limit: size, page } })).json() as Record<string, unknown>;
      const found = (answer[key] as T[]).slice(0, limit);
      yield* found;
      limit -= found.length;
      page = answer.next as string;
    } while (page);
  }
}

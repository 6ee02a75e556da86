// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { Questions } from "../agents/question.js";
import { type RegisterOptions, type Registration, register, Service } from "../agents/registry.js";
import { Runner, type RunOptions, type Step } from "../agents/run.js";
import { type ServeOptions, type ServeStep, serve } from "../agents/serve.js";
import { currentAttempt } from "../agents/step-attempt.js";
import {
  type NewVersions,
  showTransaction,
  type TransactOnceOptions,
  type TransactOptions,
  type TransactResult,
  type TxnInfo,
  transact,
} from "../agents/transact.js";
import { random } from "../base/bytes.js";
import { variable } from "../base/runtime.js";
import { parseAddresses } from "../base/setting.js";
import { checkedTags, type TagOptions, tagQuery } from "../base/tags.js";
import type { AgentInfo, Version, VersionRef } from "../base/version.js";
import type { IfChanged, ParseIfChanged, Recorded } from "../codec/recorded.js";
import { encode, json } from "../codec/state.js";
import { hold, LeaseKeeper, type Lock, type LockOptions } from "../leases/lease.js";
import { Agent, type ReceiveOptions } from "../store/agent.js";
import { loadAll, saveAll } from "../store/batch.js";
import { type Message, Sender } from "../store/message.js";
import { type RetentionOptions, rulesOf } from "../store/retention.js";
import { checkedTtl } from "../store/stream-reader.js";
import { StreamSender } from "../store/stream-sender.js";
import { Transaction } from "../store/transaction.js";
import { Watch, type WatchOptions } from "../store/watch.js";
import { CallPolicy, type CallPolicyOptions } from "../tasks/calls.js";
import type { Answer, Call } from "../transport/call.js";
import type { ClusterClock } from "../transport/clock.js";
import { Credentials, environment } from "../transport/credentials.js";
import { Folder, isFolder } from "../transport/folder.js";
import { parseCluster, Transport } from "../transport/http.js";
import { defaultUrl } from "../transport/nodes.js";

const askerTtl = 30_000; // ms that the caller of `ask` may stall without losing the answer

/** Options for connecting to a cluster. */
export interface HawserOptions {
  /**
   * Comma-separated node addresses, or `file:PATH` to run a node on a local folder. A folder ignores
   * all credentials. Default: `$HAWSER_URL`, or the node on this machine.
   */
  url?: string;
  /** The namespace of the agents. Default: `$HAWSER_NAMESPACE`, or `default`. */
  namespace?: string;
  /** The token to send as `Authorization: Bearer`. Default: `$HAWSER_TOKEN`. */
  token?: string;
  /**
   * A file that contains the token, and is reloaded when it changes. Default: `$HAWSER_TOKEN_FILE`.
   */
  tokenFile?: string;
  /**
   * A file with the CA certificates to trust for HTTPS. Not supported in browsers. Default:
   * `$HAWSER_TLS_CA`.
   */
  tlsCa?: string;
  /** A file with the client certificate. Default: `$HAWSER_TLS_CLIENT_CERT`. */
  tlsClientCert?: string;
  /** A file with the client certificate's key. Default: `$HAWSER_TLS_CLIENT_KEY`. */
  tlsClientKey?: string;
  /**
   * The name of a context from `hawser context`, which supplies the options not given here.
   * Default: `$HAWSER_CONTEXT`.
   */
  context?: string;
  /**
   * The timeout in ms of one call, including retries but excluding the time spent transferring a
   * state. Default: 10,000.
   */
  timeout?: number;
  /**
   * The name that identifies this process, for example in lists of owners. Default:
   * `$HAWSER_INSTANCE`, or a random name.
   */
  instance?: string;
  /** The time in ms for which the cluster keeps the chunks that this client streams. Default: 24 hours. Max: 30 days. */
  streamTtl?: number;
}

/** A client of a cluster. One client per process is enough. */
export class Hawser {
  /** The namespace of the client's agents. */
  readonly namespace: string;
  /** @internal */
  readonly keeper: LeaseKeeper;
  /** @internal */
  readonly clock: ClusterClock;
  /** @internal */
  readonly sender = new Sender(this);
  /** @internal */
  readonly streamSender = new StreamSender(this);
  /** @internal Whether large states are saved as deltas. */
  sendsDeltas: boolean;
  /** @internal Whether all nodes are on this machine. */
  readonly isLocal: boolean;
  /** @internal The option `streamTtl`. */
  readonly streamTtl: number | undefined;
  readonly #transport: Transport;
  #instance: string | undefined;

  /** Creates a client from options or a URL. It connects on first use. */
  constructor(given: HawserOptions | string = {}) {
    const options = typeof given === "string" ? { url: given } : given;
    const lookup = environment(options.context, Boolean(options.url));
    this.namespace = options.namespace || lookup("HAWSER_NAMESPACE") || "default";
    this.#instance = options.instance || variable("HAWSER_INSTANCE");
    this.streamTtl = options.streamTtl === undefined ? undefined : checkedTtl("streamTtl", options.streamTtl, 30);
    const url = options.url || lookup("HAWSER_URL") || defaultUrl;
    const timeout = options.timeout ?? 10_000;
    const cluster = options.url ? undefined : lookup("HAWSER_CLUSTER"); // an explicit URL may name any cluster
    this.#transport = isFolder(url)
      ? new Transport("", timeout, new Credentials({}, () => undefined), new Folder(url))
      : new Transport(parseAddresses(url), timeout, new Credentials(options, lookup), undefined, parseCluster(cluster));
    this.isLocal = this.#transport.isLocal;
    this.sendsDeltas = !this.isLocal;
    this.keeper = new LeaseKeeper(this.#transport);
    this.clock = this.#transport.clock;
  }

  /**
   * Waits for the messages that are being sent, and ends the client's sender session, which otherwise
   * counts toward the cluster's limit on senders. It never rejects. Watches, workers and claims
   * continue, and the client can be used again.
   */
  async close(): Promise<void> {
    await this.sender.close();
  }

  /** The name that identifies this process to other processes. */
  get instance(): string {
    this.#instance ??= `js-${random(6)}`;
    return this.#instance;
  }

  /** @internal The id and the generation of the cluster that has last responded. */
  get cluster(): string {
    return this.#transport.cluster;
  }

  /**
   * @internal Returns the fence that `hawser agent run` passed to this process in the environment,
   *   if that command holds the claim on the named agent.
   */
  given(name: string): string | undefined {
    return variable("HAWSER_AGENT") === `${this.namespace}/${name}` ? variable("HAWSER_FENCE") : undefined;
  }

  /**
   * @internal Returns an agent's name without the namespace prefix that `hawser agent run` puts in
   *   `$HAWSER_AGENT`.
   */
  nameOf(agent: string): string {
    const name = String(agent).slice(this.namespace.length + 1);
    return agent === `${this.namespace}/${name}` && this.given(name) ? name : agent;
  }

  /**
   * Calls a route of the HTTP API in the client's namespace. Use it for routes that this package
   * has no method for.
   */
  async call(method: string, path: string, call: Call = {}): Promise<Answer> {
    return this.#transport.call(method, path, { ...call, query: { namespace: this.namespace, ...call.query } });
  }

  /** Returns a new handle for an agent, which need not exist. */
  agent(name: string): Agent {
    return new Agent(this, name);
  }

  /**
   * Yields the agents below a prefix, by name, up to `limit`. With one to four `tags`, it yields the
   * agents that have them all, highest order first: by default the newest.
   */
  agents(options: { prefix?: string; limit?: number; tags?: readonly string[] } = {}): AsyncGenerator<AgentInfo> {
    return this.pages<AgentInfo>("agents", "agents", { prefix: options.prefix, tag: tagQuery(options.tags) }, options.limit);
  }

  /**
   * Sets the retention rules for the agents below a prefix, and returns the number of versions that
   * the rules remove.
   */
  async setRetention(prefix: string, options: RetentionOptions): Promise<number> {
    if (typeof prefix !== "string")
      throw new TypeError(`the prefix must be a string ("" for the whole namespace), not ${prefix}`);
    const query = { prefix, dry_run: String(Boolean(options.dryRun)) };
    const answer = await this.call("PUT", "retention", { query, headers: { "Content-Type": json }, body: rulesOf(options) });
    return (answer.json() as { versions: number }).versions;
  }

  /**
   * Removes the retention rules of a prefix, so that the rules of the next shorter prefix apply.
   * It throws `outcome_unknown` if no response arrives, and may then still be executed.
   */
  async removeRetention(prefix: string): Promise<void> {
    await this.call("DELETE", "retention", { query: { prefix }, write: true });
  }

  /**
   * Saves several agents atomically, each based on the version that its handle has loaded. The
   * deltas may total 192 KiB. `tagging` replaces the tags of some of these handles.
   */
  async saveAll(
    states: Iterable<readonly [agent: Agent, state: unknown]>,
    tagging: Iterable<readonly [agent: Agent, options: TagOptions]> = [],
  ): Promise<Version[]> {
    const [all, options] = [Array.from(states), new Map(tagging)];
    for (const agent of options.keys())
      if (!all.some(([saved]) => saved === agent))
        throw new TypeError("tagging must be pairs of a handle in states and its tags, such as [[agent, { tags }]]");
    return saveAll(
      this,
      all.map(([agent, state]) => {
        const kept = { labels: agent.keptWake(), schema: agent.known.schema || undefined };
        return [agent, { ...encode(state), ...kept, ...checkedTags(options.get(agent) ?? {}) }];
      }),
    );
  }

  /**
   * Loads up to 1,000 states in one request, and returns them in order, with `undefined` for a
   * missing state. Version 0 means the newest, and all newest versions are read at the same point
   * in time.
   */
  async loadAll(wanted: Iterable<VersionRef>): Promise<unknown[]> {
    return loadAll(this, Array.from(wanted));
  }

  /**
   * Atomically saves the agents that `work` has loaded and changed. If another writer has saved one
   * of them meanwhile, it changes nothing and throws an error with the code `conflict`. You can
   * then call it again. Each agent keeps its schema, labels and wake time. An agent that `work` only
   * reads gets a version with the same bytes.
   */
  async transaction<T>(work: (transaction: Transaction) => Promise<T>): Promise<T> {
    const transaction = new Transaction(this);
    const result = await work(transaction);
    await transaction.commit();
    return result;
  }

  /**
   * Sends a question to an agent, and waits for the answer. The answer is lost if this process
   * dies. In a step, use `Turn.ask`, which recovers it.
   */
  ask(agent: string, question: unknown, options?: { signal?: AbortSignal }): Promise<Message>;
  /** Asks an agent, and returns `undefined` after `timeout`. */
  ask(agent: string, question: unknown, options: ReceiveOptions): Promise<Message | undefined>;
  async ask(agent: string, question: unknown, options: ReceiveOptions = {}): Promise<Message | undefined> {
    const asker = this.agent(`questions/${random(16)}`); // provides an inbox for the answer
    return asker.claim(
      async (own) => {
        own.beginWait = currentAttempt()?.beginWait;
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
   * Asks the owners of agents to change them atomically, and returns the new version of each agent.
   * Each owner, in any language, receives its payload in the `prepare` function of `run`, and
   * votes. A no vote or a missing vote changes nothing and throws `txn_aborted`. In a step, use
   * `Turn.transact`, which lets the step's own agent vote.
   *
   * An `id` commits at most once, so repeat the call after `outcome_unknown` or an abort. A repeat
   * returns the first commit. It throws `request_mismatch` for other agents or payloads, and
   * `txn_undone` if a rollback has undone the commit.
   */
  transact<Id extends string | undefined>(
    payloads: Record<string, unknown>,
    options: TransactOnceOptions<Id>,
  ): Promise<TransactResult<Id>>;
  /**
   * Runs a new transaction, and returns the new version of each agent. Inside a step, it commits once however often
   * the step is repeated: see `Turn.transact`.
   */
  transact(payloads: Record<string, unknown>, options?: TransactOptions): Promise<NewVersions>;
  async transact(payloads: Record<string, unknown>, options: TransactOptions = {}): Promise<unknown> {
    return transact(this, payloads, options, currentAttempt());
  }

  /**
   * Looks up a transaction of `transact`. It throws `not_found` if the transaction never began, or is
   * older than the transaction log.
   */
  async showTransaction(id: string): Promise<TxnInfo> {
    return showTransaction(this, id);
  }

  /**
   * Registers this process as an instance of a service, under the name `instance`, until the
   * registration is closed.
   */
  async register(service: string, address: string, options: RegisterOptions = {}): Promise<Registration> {
    return register(this, service, address, options);
  }

  /**
   * Returns a client for a service's instances, with a `CallPolicy` made from the options. Reuse it
   * across calls.
   */
  service(name: string, options: CallPolicyOptions = {}): Service {
    return new Service(this, name, new CallPolicy(name, options));
  }

  /** Watches the events of agents and locks, starting when this method returns. */
  async watch(options: WatchOptions = {}): Promise<Watch> {
    return new Watch(this, options).open();
  }

  /**
   * Holds a lock while `work` runs. The signal aborts if the lock is lost. `fence` is a fencing
   * token: a later holder has a higher one.
   */
  async lock<T>(name: string, work: (held: Lock) => Promise<T>, options: LockOptions = {}): Promise<T> {
    return hold(this, "locks", name, options, { capacity: options.capacity }, work);
  }

  /**
   * Runs an agent in steps, in one process at a time, and returns its final state. Every step is
   * saved. If the process dies, another process that runs the same agent repeats the interrupted
   * step and continues. A step returns `done` to finish the agent.
   */
  run<S>(name: string, step: Step<S>, options: RunOptions<S> & { parse: unknown }): Promise<S>;
  /** Runs steps whose state changes in JSON: a `Date`, for example, is a string in each step. */
  run<S>(
    name: string,
    step: Step<NoInfer<Recorded<S>>>,
    options: Omit<RunOptions<NoInfer<Recorded<S>>>, "start"> & { start: S },
    ...none: IfChanged<S>
  ): Promise<Recorded<S>>;
  /** Runs steps whose state is plain data. For any other state, pass `parse`, or declare it as `Recorded<S>`. */
  run<S>(name: string, step: Step<S>, options: RunOptions<S> & ParseIfChanged<S>): Promise<S>;
  async run<S>(name: string, step: Step<S>, options: RunOptions<S>): Promise<S> {
    return new Runner(this.agent(name), step, options).run();
  }

  /**
   * Runs a step whenever an agent below a prefix gets a message or reaches its wake time, until the
   * signal aborts. Idle agents need no process. Any number of processes may serve a prefix, and each
   * agent runs one step at a time, which is saved as in `run`. A step that throws is logged, and
   * retried after a delay that grows to a minute.
   */
  serve<S>(prefix: string, step: ServeStep<S>, options: ServeOptions<S> & { parse: unknown }): Promise<void>;
  /** Runs steps whose state changes in JSON: a `Date`, for example, is a string in each step. */
  serve<S>(
    prefix: string,
    step: ServeStep<NoInfer<Recorded<S>>>,
    options: Omit<ServeOptions<NoInfer<Recorded<S>>>, "start"> & { start: S },
    ...none: IfChanged<S>
  ): Promise<void>;
  /** Runs steps whose state is plain data. For any other state, pass `parse`, or declare it as `Recorded<S>`. */
  serve<S>(prefix: string, step: ServeStep<S>, options: ServeOptions<S> & ParseIfChanged<S>): Promise<void>;
  async serve<S>(prefix: string, step: ServeStep<S>, options: ServeOptions<S>): Promise<void> {
    return serve(this, prefix, step, options);
  }

  /** @internal Yields the items of a list in the HTTP API. */
  async *pages<T>(path: string, key: string, query: Call["query"], limit = Number.POSITIVE_INFINITY): AsyncGenerator<T> {
    let page: string | undefined;
    do {
      // A caller that reads past the first page usually wants everything.
      const size = limit === Number.POSITIVE_INFINITY && !page ? 100 : Math.min(limit, 1000);
      if (size <= 0) return;
      const answer = (await this.call("GET", path, { query: { ...query, limit: size, page } })).json() as Record<string, unknown>;
      const found = (answer[key] as T[]).slice(0, limit);
      yield* found;
      limit -= found.length;
      page = answer.next as string;
    } while (page);
  }
}

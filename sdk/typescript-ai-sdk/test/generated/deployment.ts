// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs the worker of a plan, and injects the plan's faults.

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { Hawser } from "hawserdb";
import { listen } from "../../examples/chat/web.js";
import { HawserChats } from "../../src/index.js";
import type { Event } from "./application.js";
import type { Fault, Plan } from "./plan.js";
import type { Question } from "./worker.js";

const aged: typeof import("../../../typescript/dist/test/aged.js") = await import(
  new URL("../../../../typescript/dist/test/aged.js", import.meta.url).href
);

/** A worker that reaches the cluster through a proxy, in a namespace of its own. */
export class Deployment {
  readonly namespace = aged.namespace();
  readonly hawser: Hawser;
  readonly chats: HawserChats;
  /** The events of each chat, in all workers. */
  readonly events: Event[][];
  /** The faults that have hit. */
  readonly faults: Fault[] = [];
  /** The output of the workers. */
  log = "";
  readonly url: string;
  readonly #plan: Plan;
  readonly #proxy = createServer((incoming, response) => this.#forward(incoming, response).catch(() => response.destroy()));
  /** The bytes that each chat has streamed. */
  readonly #streamed: number[] = [];
  #proxyUrl = "";
  #worker: ChildProcess | undefined;
  #isDown = false;
  /** Settles when the last fault is over. */
  #recovery = Promise.resolve();
  #eventCount = 0;

  constructor(url: string, plan: Plan) {
    this.url = url;
    this.#plan = plan;
    this.hawser = new Hawser({ url, namespace: this.namespace });
    this.chats = new HawserChats({ hawser: this.hawser });
    this.events = plan.chats.map(() => []);
  }

  async start(): Promise<void> {
    this.#proxyUrl = await listen(this.#proxy);
    this.#startWorker();
  }

  async stop(): Promise<void> {
    this.#eventCount = Number.POSITIVE_INFINITY; // no further fault
    await this.#recovery;
    await this.#endWorker("SIGKILL");
    this.#proxy.close().closeAllConnections();
  }

  #startWorker(): void {
    const env = { ...process.env, HAWSER_URL: this.#proxyUrl, HAWSER_NAMESPACE: this.namespace };
    const worker = fork(new URL("worker.js", import.meta.url), {
      env,
      execArgv: [],
      stdio: ["ignore", "inherit", "pipe", "ipc"],
    });
    worker.stderr?.on("data", (text) => {
      this.log += text;
    });
    const ignore = () => {}; // without a callback, a message to a killed worker emits an error, which fails the wait for its exit
    worker.on("message", ({ number, chat, event }: Question) => {
      const earlier = this.events[chat] as Event[];
      const isFirst = !earlier.some(({ type, at }) => type === event.type && at === event.at);
      earlier.push(event);
      this.#eventCount++;
      for (const fault of this.#plan.faults.filter(({ event }) => event === this.#eventCount))
        this.#recovery = this.#recovery.then(() => this.#inject(fault));
      setImmediate(() => worker.send([number, isFirst], ignore)); // after the fault has begun
    });
    worker.send(this.#plan, ignore);
    this.#worker = worker;
  }

  async #endWorker(signal: NodeJS.Signals): Promise<void> {
    if (this.#worker?.kill(signal)) await once(this.#worker, "exit");
  }

  async #inject(fault: Fault): Promise<void> {
    this.faults.push(fault);
    if (fault.kind === "SIGKILL" || fault.kind === "SIGTERM") {
      await this.#endWorker(fault.kind);
      await this.#expireClaims();
      return this.#startWorker();
    }
    this.#isDown = true;
    this.#proxy.closeAllConnections();
    await sleep(500);
    if (fault.kind === "long outage") await this.#expireClaims();
    this.#isDown = false;
  }

  /** Ends all claims as their TTL would. A short TTL would also end claims because the machine is busy. */
  async #expireClaims(): Promise<void> {
    for (const chat of this.#plan.chats.keys()) {
      const { holders } = (await this.hawser.call("GET", `claims/chats/${chat}`)).json() as { holders: { lease: string }[] };
      for (const { lease } of holders) await this.hawser.call("DELETE", `leases/${lease}`, { query: { namespace: undefined } });
    }
  }

  /** Passes a request on to the node. It refuses an append as a node does if the chat's stream is full. */
  async #forward(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await buffer(incoming);
    if (this.#isDown) return void response.destroy();
    const chat = Number(/^\/v1\/streams\/chats\/(\d+)/.exec(incoming.url ?? "")?.[1]);
    const limit = this.#plan.chats[chat]?.streamBytes;
    if (limit !== undefined && body.includes('"values"')) {
      const total = (this.#streamed[chat] ?? 0) + body.length;
      if (total > limit) {
        const problem = { code: "storage_full", retry: "never", detail: "the stream is full" };
        return void response.writeHead(507, { "Content-Type": "application/problem+json" }).end(JSON.stringify(problem));
      }
      this.#streamed[chat] = total;
    }
    const headers = { ...incoming.headers, host: new URL(this.url).host };
    const onward = request(this.url + incoming.url, { method: incoming.method, headers }, (answer) => {
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers));
    });
    onward.on("error", () => response.destroy());
    response.on("close", () => onward.destroy());
    onward.end(body);
  }
}

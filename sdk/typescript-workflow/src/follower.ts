// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Offers the due jobs of a deployment to its HTTP server, and frees the slots of messages that wait for other runs.

import { once } from "node:events";
import { request as http, type IncomingMessage } from "node:http";
import { request as https } from "node:https";
import { text } from "node:stream/consumers";
import { createWorkflowBaseUrl, createWorkflowHealthEndpoint, createWorkflowUrl } from "@workflow/utils";
import { getWorkflowPort } from "@workflow/utils/get-port";
import type { Job } from "hawserdb/records";
import { throttledWarning } from "./errors.js";
import { type JobRequest, type Message, runIdOf } from "./queue.js";

const minDelay = 1000; // ms until a job that cannot run here is offered again
const maxDelay = 10_000;

/** Options for a follower. */
export interface FollowerOptions {
  /** The address of the server. Default: this process's own server. */
  baseUrl: string | undefined;
  /** The number of waiting messages from which each further wait pauses the runs that no message awaits. */
  maxWaiting: number;
  /** The length of that pause in ms. */
  pausePerWait: number;
  /** Aborts the requests to the server. */
  signal: AbortSignal;
}

/** The requests of one process to its server. */
export class Follower {
  readonly #options: FollowerOptions;
  /** Maps each job whose message is waiting to the runs for which it waits. */
  readonly #awaited = new Map<Job<Message>, string[]>();
  readonly #warnOfLimit = throttledWarning();
  readonly #warnOfRefusal = throttledWarning();
  #pausedUntil = 0;
  #deferrals = 0; // the number of deferred jobs since the server last ran a job

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  /** Asks the server to run a job, and waits until it finishes. It returns a delay in ms if the job cannot run now. */
  async offer(name: string, job: Job<Message>, beginWaiting: () => () => void): Promise<number | undefined> {
    const { queueName, message } = job.payload;
    const runId = runIdOf(message);
    if (runId && this.#isFull && performance.now() < this.#pausedUntil && !this.#isAwaited(runId)) return this.#defer();
    const url = createWorkflowUrl(this.#options.baseUrl ?? (await ownUrl()), { type: "flow" });
    const body: JobRequest = { [job.topic ? "pinnedJob" : "job"]: name, queueName, runId, readsWaits: true };
    const answer = await post(url, body, this.#options.signal);
    if (answer.statusCode === 200 && answer.headers["content-type"] === "application/jsonl") {
      await this.#followWaits(job, answer, beginWaiting);
    } else {
      const reason = (await text(answer)).slice(0, 300);
      if (answer.statusCode === 409) {
        this.#warnOfRefusal(`a message waits for another server: ${reason}`);
        return this.#defer();
      }
      // The headers may contain Retry-After, which the queue honours.
      if (answer.statusCode !== 204)
        throw Object.assign(new Error(`POST ${url}: ${answer.statusCode} ${reason}`), { headers: answer.headers });
    }
    this.#deferrals = 0;
    return undefined;
  }

  get #isFull(): boolean {
    return this.#awaited.size >= this.#options.maxWaiting;
  }

  #isAwaited(runId: string): boolean {
    return [...this.#awaited.values()].some((runIds) => runIds.includes(runId));
  }

  /**
   * Limits the rate of new waits above `maxWaiting`. A fixed limit could deadlock, because an awaited
   * run may need any other run, for example to resume its hook.
   */
  #paceWaits(): void {
    const { maxWaiting, pausePerWait } = this.#options;
    if (!this.#isFull) return;
    const isFirst = this.#awaited.size === maxWaiting;
    this.#pausedUntil = Math.max(isFirst ? 0 : this.#pausedUntil, performance.now()) + pausePerWait;
    this.#warnOfLimit(`${this.#awaited.size} messages wait for other runs, so this server delays new runs; add servers`);
  }

  /** Returns the delay of a job that cannot run now. The delay grows with the number of such jobs, to spare the cluster. */
  #defer(): number {
    return Math.min(minDelay + 20 * this.#deferrals++, maxDelay);
  }

  /** Reads the lines of a streamed response, and frees the job's slot while they name a run. */
  async #followWaits(job: Job<Message>, answer: IncomingMessage, beginWaiting: () => () => void): Promise<void> {
    let endWaiting: (() => void) | undefined;
    let hasWaited = false;
    const update = (runIds: string[]) => {
      if (runIds.length > 0) {
        this.#awaited.set(job, runIds);
        if (!hasWaited) this.#paceWaits(); // the reader of a stream waits again for each chunk
        hasWaited = true;
        endWaiting ??= beginWaiting();
      } else {
        this.#awaited.delete(job);
        endWaiting?.();
        endWaiting = undefined;
      }
    };
    let rest = "";
    try {
      for await (const chunk of answer.setEncoding("utf8")) {
        const lines = (rest + chunk).split("\n");
        rest = lines.pop() as string;
        for (const line of lines) update(JSON.parse(line));
      }
    } finally {
      update([]);
    }
  }
}

/** Sends a request. It avoids `fetch`, which would time out after five minutes. */
async function post(url: string, body: JobRequest, signal: AbortSignal): Promise<IncomingMessage> {
  const options = { method: "POST", headers: { "Content-Type": "application/json" }, signal };
  const request = (url.startsWith("https:") ? https : http)(url, options).end(JSON.stringify(body));
  request.on("error", () => {}); // after the response has begun, reading it reports the error
  const [answer] = await once(request, "response");
  return answer;
}

async function ownUrl(): Promise<string> {
  const port = process.env.PORT || (await getWorkflowPort({ endpoint: createWorkflowHealthEndpoint() }));
  if (!port) throw new Error("this process has no workflow server yet; if it will not start one, set WORKFLOW_LOCAL_BASE_URL");
  return createWorkflowBaseUrl(`http://localhost:${port}`);
}

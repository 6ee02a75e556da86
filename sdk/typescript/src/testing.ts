// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Real nodes for tests, in Node.js, Deno and Bun.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { createInterface } from "node:readline";
import { HawserError, invalid } from "./base/errors.js";
import { findProgram, installAdvice } from "./base/program.js";
import { Hawser } from "./client/client.js";

const httpOffset = 60; // offset of the HTTP port from the port for Go clients
const step = 10; // offset between the ports of two nodes
const idleWait = 60_000; // ms for which a node waits for the workers

/** A client of a test cluster, which runs until `stop`. */
export class Server extends Hawser {
  /** The comma-separated addresses of the nodes. */
  readonly url: string;
  /** The process ids of the nodes, for tests that kill one. */
  readonly pids: readonly number[];
  /** Stops the nodes and removes their data. */
  readonly stop: () => Promise<void>;

  /** @internal */
  constructor(url: string, pids: number[], stop: () => Promise<void>) {
    super({ url });
    this.url = url;
    this.pids = pids;
    this.stop = stop;
  }

  /** Kills the leader. In a cluster of three nodes, the other two continue. */
  async killLeader(): Promise<void> {
    const { members } = (await this.call("GET", "cluster", { query: { namespace: undefined } })).json() as {
      members: { leader: boolean; name: string }[];
    };
    const leader = members.find((member) => member.leader);
    // The nodes are named n1, n2 and so on. Their addresses arrive by gossip, so they may still be empty.
    process.kill(this.pids[Number(leader?.name.slice(1)) - 1] as number, "SIGKILL");
  }

  /** Returns the time of the test clock, in ms since 1970. */
  now(): Promise<number> {
    return this.#advance({ by_ms: 0 });
  }

  /**
   * Moves the test clock forward by `ms`. The workers of `serve` handle each wake time on the way at its own time, and
   * are idle afterwards. It throws `refused` if an agent has no worker, or if the workers are still busy after a minute.
   */
  async advance(ms: number): Promise<void> {
    await this.#advance({ by_ms: wholeMs(ms), await_workers: true });
  }

  /** Waits until the workers of `serve` are idle. It needs a test clock, and throws as `advance` does. */
  untilIdle(): Promise<void> {
    return this.advance(0);
  }

  /** Moves the test clock forward by `ms` at once, without waiting for workers, as in an outage. */
  async jump(ms: number): Promise<void> {
    await this.#advance({ by_ms: wholeMs(ms) });
  }

  async #advance(request: { by_ms: number; await_workers?: true }): Promise<number> {
    const call = { query: { namespace: undefined }, body: JSON.stringify(request), wait: idleWait };
    const answer = await this.call("POST", "clock/advance", call);
    const { time_ms } = answer.json() as { time_ms: number };
    this.clock.observe(time_ms, Number.NEGATIVE_INFINITY);
    return time_ms;
  }
}

function wholeMs(ms: number): number {
  if (Number.isFinite(ms) && ms >= 0) return Math.ceil(ms);
  throw invalid(`the duration must be a finite number of ms that is not negative, not ${ms}`);
}

/**
 * Starts a cluster on free local ports, with the `hawser` binary from `$HAWSER_BINARY`, the npm
 * package for this platform, or `PATH`. With `testClock`, the test can advance the time; that requires one node.
 */
export async function startServer(options: { nodes?: number; testClock?: boolean } = {}): Promise<Server> {
  return startCluster(options.nodes ?? 1, options.testClock ? ["--test-clock"] : []);
}

/** @internal Starts a cluster as `startServer` does, with further flags of `hawser dev`. */
export async function startCluster(nodes: number, flags: string[]): Promise<Server> {
  for (let attempt = 1; ; attempt++) {
    const base = await freeBase(nodes);
    const program = findProgram();
    const dev = spawn(program, ["dev", "--nodes", String(nodes), "--base-port", String(base), ...flags], {
      stdio: ["ignore", "pipe", "pipe"],
      detached: true,
    });
    const failed = new Promise<never>((_, reject) => dev.once("error", reject));
    failed.catch(() => {});
    const ended = once(dev, "exit");
    const stop = () => void dev.kill("SIGINT");
    process.once("exit", stop); // stop the cluster even if a test fails
    let log = "";
    dev.stderr.on("data", (text) => {
      log = (log + text).slice(-4000);
    });
    let pids: number[];
    try {
      pids = await Promise.race([failed, ready(dev.stdout)]);
    } catch (cause) {
      const detail = `${program} could not be started; ${installAdvice()}`;
      throw new HawserError({ code: "not_found", retry: "never", detail }, { cause });
    }
    if (pids.length === nodes) {
      const urls = pids.map((_, node) => `http://127.0.0.1:${base + httpOffset + step * node}`);
      return new Server(urls.join(","), pids, async () => {
        stop();
        await ended;
        process.off("exit", stop);
      });
    }
    await ended;
    process.off("exit", stop);
    if (attempt === 20 || !log.includes("in use")) {
      throw new HawserError({
        code: "unavailable",
        retry: "never",
        detail: `hawser dev exited before it was ready: ${log.trim()}`,
      });
    }
  }
}

/** Reads the output of "hawser dev". Returns the nodes' process ids, or none if it ends before they are ready. */
async function ready(output: NodeJS.ReadableStream): Promise<number[]> {
  const pids: number[] = [];
  let isReady = false;
  for await (const line of createInterface({ input: output })) {
    const words = line.trim().split(/\s+/);
    if (words.length === 5 && words[2]?.startsWith("http://")) pids.push(Number(words[3]));
    isReady = line.startsWith("Ready");
    if (isReady) break;
  }
  output.resume(); // drain further output
  return isReady ? pids : [];
}

/** @internal Returns a base port for which all ports of `nodes` nodes are currently free. */
export async function freeBase(nodes: number): Promise<number> {
  search: for (;;) {
    const base = 20_000 + 100 * Math.floor(120 * Math.random());
    for (let node = 0; node < nodes; node++) {
      for (const port of [0, 1, 2, httpOffset]) if (!(await isFree(base + step * node + port))) continue search;
    }
    return base;
  }
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  try {
    server.listen(port, "127.0.0.1");
    await once(server, "listening");
    return true;
  } catch {
    return false;
  } finally {
    server.close();
  }
}

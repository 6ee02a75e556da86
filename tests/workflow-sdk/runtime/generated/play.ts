// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Plays a plan with real servers.

import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { getRun, resumeHook, start } from "workflow/api";
import { getWorld, setWorld } from "workflow/runtime";
import type { Hawser } from "../../../../sdk/typescript/dist/src/index.js";
import { decodeRow, type Job } from "../../../../sdk/typescript/dist/src/records.js";
import { startServer } from "../../../../sdk/typescript/dist/src/testing.js";
import { type Relay, relayTo } from "../../../../sdk/typescript/dist/test/relay.js";
import { AppServer, until, valuesOf, workflowOf } from "../app.ts";
import type { History, Outcome } from "./checks.ts";
import { childCount, type Fault, family, type Plan, uploaded } from "./plan.ts";

const ttl = 10_000; // the default of the World
const maxSilence = Number(process.env.TEST_SILENCE ?? 120) * 1000; // time without a call after which the runs count as stuck

interface Server {
  id: number;
  build: number;
  app: AppServer;
}

/** Plays a plan against a new node, and returns what happened. */
export async function play(plan: Plan): Promise<History> {
  const hawser = await startServer();
  await using relay = await relayTo(hawser.url);
  const folder = mkdtempSync(`${tmpdir()}/hawser-plan-`);
  writeFileSync(`${folder}/keys`, randomBytes(32).toString("base64"));
  Object.assign(process.env, { HAWSER_URL: hawser.url, HAWSER_WORKFLOW_KEY_FILE: plan.isEncrypted ? `${folder}/keys` : "" });
  const player = new Player(plan, hawser, relay);
  try {
    return await player.play();
  } finally {
    await player.stop();
    await hawser.stop();
    rmSync(folder, { recursive: true });
  }
}

/** Reports whether a stored page of a stream contains an upload in the clear. */
const showsUpload = (page: string) => [...page.matchAll(/"~B([^"]*)"/g)].some(([, chunk = ""]) => atob(chunk).includes(uploaded));

class Player {
  readonly #plan: Plan;
  readonly #hawser: Hawser;
  readonly #relay: Relay;
  readonly #history: History = { calls: [], interruptions: [], outcomes: [] };
  readonly #servers: Server[] = [];
  /** Maps each run that the plan has started to its build. */
  readonly #builds = new Map<string, number>();
  readonly #readers = new Map<string, Promise<unknown[]>>();
  readonly #approved = new Set<string>();
  #build = 0;
  #parent: string | undefined;

  constructor(plan: Plan, hawser: Hawser, relay: Relay) {
    this.#hawser = hawser;
    this.#plan = plan;
    this.#relay = relay;
  }

  async play(): Promise<History> {
    await this.#deploy(0);
    if (this.#plan.restarts > 0) await this.#restartUnderParent();
    for (const fault of this.#plan.faults) {
      const server = await this.#startRun();
      if (server) await this.#inflict(fault, server);
      // The runs wait at their hooks until a deploy has happened.
      if (this.#build > 0) await this.#approveHooks();
    }
    await this.#startRun();
    for (let build = 0; build < this.#build; build++) {
      if (!this.#running().some((server) => server.build === build)) await this.#serve(build);
    }
    await this.#await(async () => {
      await this.#approveHooks();
      return (await this.#runs()).every(({ status }) => status !== "pending" && status !== "running");
    }, 500);
    await this.stop();
    const timeout = sleep(maxSilence, undefined, { ref: false });
    for (const { runId: run, status } of await this.#runs()) {
      const outcome: Outcome = { run, status, build: this.#builds.get(run), isParent: run === this.#parent };
      if (status === "completed" || status === "failed") outcome.result = await getRun(run).returnValue.catch(String);
      outcome.streamed = await Promise.race([this.#readers.get(run), timeout]);
      this.#history.outcomes.push(outcome);
    }
    for (const run of this.#builds.keys()) {
      if (!this.#history.outcomes.some((outcome) => outcome.run === run)) throw new Error(`${run} is not listed`);
    }
    if (this.#plan.isEncrypted) {
      const pages = await this.#statesBelow("workflow/chunks");
      this.#history.readable = pages.filter(({ text }) => showsUpload(text)).map(({ agent }) => agent);
    }
    return this.#history;
  }

  async stop(): Promise<void> {
    await Promise.all(this.#servers.map(({ app }) => app.stop()));
  }

  #running = () => this.#servers.filter(({ app }) => app.process.exitCode === null && app.process.signalCode === null);
  #runs = async () => (await (await getWorld()).runs.list({ resolveData: "none", pagination: { limit: 1000 } })).data;
  #interrupted = (server: number) => this.#history.interruptions.push({ server, calls: this.#history.calls.length });

  async #deploy(build: number): Promise<void> {
    await Promise.all(Array.from({ length: this.#plan.replicas }, () => this.#serve(build)));
  }

  async #serve(build: number): Promise<void> {
    const id = this.#servers.length;
    const env = {
      ...this.#plan.limits,
      HAWSER_URL: this.#relay.url,
      HAWSER_WORKFLOW_DEPLOYMENT: `build-${build}`,
      BUILD: String(build),
      PROGRAM: JSON.stringify({ ...this.#plan.programs[build], ...family }),
      CONCURRENCY: String(this.#plan.concurrency),
    };
    const onLine = (line: string) => {
      if (line === "grace ended") this.#interrupted(id);
      else if (line.startsWith('{"run"')) this.#history.calls.push({ ...JSON.parse(line), server: id, build });
    };
    const app = new AppServer(env, onLine, ["generated/server.ts"]);
    this.#servers.push({ id, build, app });
    await app.ready;
  }

  /** Returns the newest state of each agent below a prefix. */
  async #statesBelow(prefix: string): Promise<{ agent: string; version: number; text: string }[]> {
    const states = [];
    for await (const { agent } of this.#hawser.agents({ prefix })) {
      const handle = this.#hawser.agent(agent);
      const state = await handle.load<Uint8Array | null>({ default: null });
      if (state) states.push({ agent, version: handle.head, text: new TextDecoder().decode(state) });
    }
    return states;
  }

  /** Starts a workflow on the newest build, and returns the id of its run. */
  async #start(workflow: "root" | "parent"): Promise<string> {
    const { createWorld } = await import(process.env.WORKFLOW_TARGET_WORLD as string);
    setWorld(createWorld({ deployment: `build-${this.#build}` }));
    const upload = new Blob([uploaded]).stream();
    const { runId } = await start(workflowOf("generated", "generated"), [workflow, this.#build, upload]);
    this.#builds.set(runId, this.#build);
    return runId;
  }

  /** Starts a parent, and kills all servers whenever it awaits all its children. */
  async #restartUnderParent(): Promise<void> {
    this.#parent = await this.#start("parent");
    const killedAt = new Map<string, number>(); // the version of each job at the last kill
    const isWaiting = async () => {
      const jobs = (await this.#statesBelow("workflow/queue")).map((job) => ({ ...job, ...decodeRow<Job<unknown>>(job.text) }));
      const waiting = jobs.filter(({ agent, version, waits }) => waits && version > (killedAt.get(agent) ?? 0) + 1);
      const isReady = new Set(waiting.flatMap(({ waits }) => waits)).size === childCount;
      if (isReady) for (const { agent, version } of waiting) killedAt.set(agent, version);
      return isReady;
    };
    for (let restart = 0; restart < this.#plan.restarts; restart++) {
      await until("the waits of the parent", isWaiting);
      await Promise.all(this.#running().map((server) => this.#inflict("kill", server)));
    }
  }

  /** Starts a root run on the newest build, and returns the server that has begun its second step. */
  async #startRun(): Promise<Server | undefined> {
    const runId = await this.#start("root");
    const reader = valuesOf(getRun(runId).getReadable()).catch((error) => [error]);
    this.#readers.set(runId, reader);
    const second = () => this.#history.calls.find(({ run, previous }) => run === runId && previous);
    await this.#await(second, 20);
    return this.#servers[second()?.server ?? -1];
  }

  async #inflict(fault: Fault, { id, build, app }: Server): Promise<void> {
    switch (fault) {
      case "kill":
        await app.stop("SIGKILL");
        this.#interrupted(id);
        return this.#serve(build);
      case "sigterm":
        await Promise.all([app.stop("SIGTERM"), this.#serve(build)]);
        return;
      case "stall":
        app.process.kill("SIGSTOP");
        await Promise.all([sleep(ttl + 1000), this.#serve(build)]);
        this.#interrupted(id);
        app.process.kill("SIGCONT");
        return;
      case "outage":
      case "long outage":
        return this.#outage(fault === "outage" ? 1500 : ttl + 2000);
      case "replace":
        await Promise.all(this.#running().map((server) => server.app.stop("SIGTERM")));
        return this.#deploy(++this.#build);
      case "deploy":
        return this.#deploy(++this.#build);
    }
  }

  /** Makes the node unreachable, and then loses some responses. An outage that endangers the leases is a stall of all servers. */
  async #outage(ms: number): Promise<void> {
    const began = performance.now();
    this.#relay.faults = Array(100_000).fill("page");
    this.#relay.cut();
    await sleep(ms);
    this.#relay.faults = ["lose", "lose", "lose"];
    if (performance.now() - began > ttl / 2) for (const { id } of this.#running()) this.#interrupted(id);
  }

  async #approveHooks(): Promise<void> {
    for (const { token } of (await (await getWorld()).hooks.list({ pagination: { limit: 1000 } })).data) {
      if (this.#approved.has(token)) continue;
      this.#approved.add(token);
      await resumeHook(token, `approved ${token.split(" ")[1]}`).catch((error) => {
        if (error.name !== "HookNotFoundError") throw error; // the run has ended, which the checks evaluate
      });
    }
  }

  /** Polls every `interval` ms until `isDone` returns a truthy value, or the servers have made no call for a long time. */
  async #await(isDone: () => unknown, interval: number): Promise<void> {
    let [calls, since] = [-1, 0];
    while (!(await isDone())) {
      if (calls !== this.#history.calls.length) [calls, since] = [this.#history.calls.length, performance.now()];
      if (performance.now() - since > maxSilence) return;
      await sleep(interval);
    }
  }
}

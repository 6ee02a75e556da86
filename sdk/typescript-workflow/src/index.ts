// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * A World for the Workflow SDK that keeps runs, their queue and their streams in Hawser.
 *
 * @module
 */

import { WorkflowRunNotFoundError } from "@workflow/errors";
import { mintedSpecVersion, type WorkflowRun, type World } from "@workflow/world";
import { Hawser } from "hawserdb";
import { optionsOf } from "hawserdb/adapter";
import { Jobs } from "hawserdb/records";
import { Catalog } from "./catalog.js";
import { currentDelivery, enterStep } from "./delivery.js";
import { Deployments } from "./deployments.js";
import { logRetry, pause, translated } from "./errors.js";
import { Follower } from "./follower.js";
import { Keys, keyIdOf } from "./keys.js";
import { defaultDeployment, deploymentProblem } from "./metadata.js";
import { createQueue, deleteOldTimers, type Message, topicOf } from "./queue.js";
import { protectingSteps, Shutdown } from "./shutdown.js";
import { createStorage } from "./storage.js";
import { createStreams } from "./streams.js";
import { awaitable } from "./waits.js";

const minWaiting = 500; // messages that may wait for other runs at once, unless the concurrency is higher
const pausePerWait = 1000; // ms; above that number, one further message per second may begin to wait
const retryPause = 5000; // ms after an error of a background task
const repairInterval = 3_600_000;

const unnamedError =
  "@hawserdb/workflow: a production server needs the name of its deployment. Without one, new code continues the waiting runs " +
  "after a deploy, and may repeat or skip steps such as payments. Set $HAWSER_WORKFLOW_DEPLOYMENT to the name of this build, " +
  `such as its commit. Runs that began without a name belong to the deployment ${defaultDeployment}, so keep a server of their ` +
  `code with HAWSER_WORKFLOW_DEPLOYMENT=${defaultDeployment} until \`npx hawser-workflow deployments --drained ${defaultDeployment}\` succeeds.`;

/** Options for `createWorld`. */
export interface WorldOptions {
  /** The client. Default: a client configured by the environment. */
  hawser?: Hawser;
  /**
   * The prefix of agent names. Use one per application. Default: `$HAWSER_WORKFLOW_PREFIX`, or
   * `workflow`.
   */
  prefix?: string;
  /**
   * The name of this immutable build, such as its commit. A run executes only on servers of the
   * deployment that started it. Default: `$HAWSER_WORKFLOW_DEPLOYMENT`, or `hawser` for all builds.
   * With `NODE_ENV=production`, `start()` rejects a World without a name.
   */
  deployment?: string;
  /**
   * The address of the server that runs the workflows. Default: `$WORKFLOW_LOCAL_BASE_URL`, or this
   * process's own server.
   */
  baseUrl?: string;
  /**
   * The number of messages that this process handles concurrently. A message that waits for another
   * run does not count. Default: 100.
   */
  concurrency?: number;
  /** The time in ms for which `close()` waits for running steps. Default: 25,000. */
  grace?: number;
  /**
   * The time in ms after a worker's last renewal until another worker gets its messages. Default:
   * 10,000.
   */
  ttl?: number;
}

/**
 * Returns a World. The process works on the queue from `start()` until `close()`. If
 * `$HAWSER_WORKFLOW_KEY_FILE` is set, the payloads of new runs are encrypted. It throws if an option
 * or the key file is invalid.
 */
export function createWorld(options: WorldOptions = {}): World & Required<Pick<World, "start" | "close">> {
  const {
    hawser = new Hawser(),
    prefix = process.env.HAWSER_WORKFLOW_PREFIX || "workflow",
    deployment: named = process.env.HAWSER_WORKFLOW_DEPLOYMENT || undefined,
    baseUrl = process.env.WORKFLOW_LOCAL_BASE_URL || undefined,
    concurrency = 100,
    grace = 25_000,
    ttl = 10_000,
  } = optionsOf(options);
  const deployment = named ?? defaultDeployment;
  const problem = deploymentProblem(deployment);
  if (problem) throw new RangeError(problem);
  if (!(grace >= 0)) throw new RangeError(`grace must be at least 0 ms, not ${grace}`);

  const shutdown = new Shutdown();
  const { closing, closed } = shutdown;
  const keys = new Keys(process.env.HAWSER_WORKFLOW_KEY_FILE || undefined);
  const jobs = new Jobs<Message>(hawser, `${prefix}/queue`, { concurrency, ttl, topic: topicOf(deployment), onError: logRetry });
  const catalog = new Catalog(hawser, prefix);
  const deployments = new Deployments(hawser, prefix);
  const { runs, steps, events, hooks, retag, awaitsStep } = createStorage(hawser, prefix, catalog, keys);
  const { createQueueHandler, ...queue } = createQueue({ hawser, prefix, deployment, jobs, keys, shutdown, awaitsStep });
  const tasks: Promise<void>[] = [];
  let started: Promise<void> | undefined;

  async function start(): Promise<void> {
    if (closing.aborted) return;
    if (!named && isProductionServer()) throw new Error(unnamedError);
    const follower = new Follower({ baseUrl, maxWaiting: Math.max(minWaiting, concurrency), pausePerWait, signal: closed });
    const following = jobs.follow((...args) => follower.offer(...args), closing);
    shutdown.track(following);
    const register = async () => (deployment === defaultDeployment ? undefined : deployments.register(deployment));
    const registered = register();
    tasks.push(
      following,
      registered.catch(() => repeat(closing, register)),
      repeat(closed, () => deployments.announce(deployment, ttl, closed).then(() => 0)),
      repeat(closing, repairIndex),
    );
    await registered.catch(logRetry); // a server also starts during an outage
  }

  /** Repairs the runs without tags. A server of the default deployment always checks, because a restore can add such runs. */
  async function repairIndex(): Promise<number | undefined> {
    if (deployment !== defaultDeployment && (await catalog.isComplete())) return undefined;
    if (await catalog.repair(retag, closing)) return undefined;
    await deleteOldTimers(hawser, prefix, closing);
    return repairInterval;
  }

  /** Returns the id of a run's secret. A run that does not exist yet gets the current secret. */
  async function keyIdOfRun(run: WorkflowRun | string): Promise<string | undefined> {
    if (typeof run !== "string") return keyIdOf(run.executionContext);
    const delivery = currentDelivery();
    if (delivery?.runId === run) return delivery.keyId;
    try {
      return keyIdOf((await runs.get(run, { resolveData: "none" })).executionContext);
    } catch (error) {
      if (WorkflowRunNotFoundError.is(error)) return keys.currentId;
      throw error;
    }
  }

  return {
    specVersion: mintedSpecVersion(),
    capabilities: { hookResumeDedup: true, deploymentAffinity: true },
    runs: translated(awaitable(runs, hawser, prefix, closed)),
    steps: translated(steps),
    events: translated(protectingSteps(events, shutdown)),
    hooks: translated(hooks),
    streams: translated(createStreams(hawser, prefix, catalog, { keys, keyIdOfRun }, closed)),
    ...translated({
      ...queue,
      resolveLatestDeploymentId: async () => (await deployments.latest()) ?? deployment,
      async getEncryptionKeyForRun(run: WorkflowRun | string) {
        const keyId = await keyIdOfRun(run);
        return keyId ? keys.keyOf(typeof run === "string" ? run : run.runId, keyId) : undefined;
      },
    }),
    createQueueHandler,
    telemetry: { recordStepExecution: enterStep },
    start() {
      started ??= start();
      return started;
    },
    async close() {
      await shutdown.close(grace);
      await Promise.all(tasks);
    },
  };
}

/** Reports whether this process serves in production. `next build` also sets NODE_ENV, and loads the modules of routes. */
function isProductionServer(): boolean {
  return process.env.NODE_ENV === "production" && process.env.NEXT_PHASE !== "phase-production-build";
}

/** Runs a task again after an error, and after the number of ms that it returns, until the signal aborts. */
async function repeat(signal: AbortSignal, task: () => Promise<unknown>): Promise<void> {
  while (!signal.aborted) {
    const delay = await task().catch((error) => {
      if (!signal.aborted) logRetry(error);
      return retryPause;
    });
    if (typeof delay !== "number") return;
    await pause(delay, signal);
  }
}

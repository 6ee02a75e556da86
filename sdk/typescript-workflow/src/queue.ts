// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The workflow queue, which stores each message as a Hawser job. The job's topic is the deployment
// that must run it. When a job is due, a follower of that deployment notifies its HTTP server, and
// the server's handler locks and runs the job. The process that runs a step therefore holds the
// job's lock, and a request from outside cannot forge a message.

import { WorkflowWorldError } from "@workflow/errors";
import type { MessageId, Queue, QueuePayload, ValidQueueName, WorkflowInvokePayload } from "@workflow/world";
import { type Hawser, hasCode } from "hawserdb";
import { decodeRow, type Job, type Jobs, nameOf, type RestartingWork } from "hawserdb/records";
import { currentDelivery, Delivery } from "./delivery.js";
import { logRetry } from "./errors.js";
import { type Keys, keyIdOf } from "./keys.js";
import {
  defaultDeployment,
  deploymentProblem,
  hasEnded,
  newestOf,
  runNameOf,
  tagOf,
  tagValue,
  versionsBelow,
} from "./metadata.js";
import type { Shutdown } from "./shutdown.js";

const handoverDelay = 500; // ms until another server may continue the message of a closing server
const skipDelay = 1000; // ms until a message that has skipped its step is delivered again

/** A queued message. */
export interface Message {
  queueName: ValidQueueName;
  message: QueuePayload;
}

/**
 * The body of a follower's request. The handler responds with 204 when it has run the job, and with
 * 409 and a reason if another server must run the job. If the message begins to wait for other runs,
 * the handler responds with 200 instead. It then streams one line with the JSON array of the awaited
 * runs whenever they change, and ends the response when it has run the job.
 */
export interface JobRequest {
  /** The name of a job of the default deployment. */
  job?: string;
  /** The name of a job of a named deployment. */
  pinnedJob?: string;
  queueName: string;
  runId?: string | undefined;
  /** Whether the follower accepts the status 200. Servers of the previous release read it. */
  readsWaits?: boolean;
}

/** The parts of a World that its queue uses. */
export interface QueueContext {
  hawser: Hawser;
  prefix: string;
  deployment: string;
  jobs: Jobs<Message>;
  keys: Keys;
  shutdown: Shutdown;
  awaitsStep(runId: string, stepId: string): Promise<boolean>;
}

/** What the deliveries of one queue share. */
interface DeliveryContext extends QueueContext {
  /** Maps the name of each job that this process is running to its delivery. */
  running: Map<string, Delivery>;
}

/** The reason why another server must run a job. */
class Refusal extends Error {}

/** Returns the topic of a deployment's jobs. */
export const topicOf = (deployment: string) => (deployment === defaultDeployment ? undefined : deployment);

/** Reports whether a message belongs to a run. A health check does not, although it may name one. */
const isOfRun = (message: QueuePayload): message is WorkflowInvokePayload => "runId" in message && !("__healthCheck" in message);

/** Returns the id of the run to which a message belongs. */
export const runIdOf = (message: QueuePayload) => (isOfRun(message) ? message.runId : undefined);

/** Returns a queue that keeps its messages as jobs. */
export function createQueue(context: QueueContext): Queue {
  const { deployment, jobs, keys } = context;
  // In a run's first message, the runtime would call each step before its start is saved. After parallel
  // steps a second server may continue the run too, and both would call the next step. No capability disables that.
  process.env.WORKFLOW_OPTIMISTIC_INLINE_START ??= "0";
  const running = new Map<string, Delivery>();
  return {
    getDeploymentId: async () => deployment,
    async queue(queueName, given, { idempotencyKey, delaySeconds = 0, deploymentId = deployment } = {}) {
      const problem = deploymentProblem(deploymentId);
      if (problem) throw new WorkflowWorldError(problem, { status: 400 });
      const runId = runIdOf(given);
      const id = await jobs.add(
        { queueName, message: withKeyId(given, keys) },
        {
          key: idempotencyKey && `${runId} ${idempotencyKey}`,
          delay: 1000 * delaySeconds,
          topic: topicOf(deploymentId),
          tags: runId ? [tagOf("run", runId)] : undefined,
        },
      );
      return { messageId: `msg_${id}` as MessageId };
    },
    createQueueHandler: (queuePrefix, handler) => async (request) => {
      const body: Partial<JobRequest> = (await request.json().catch(() => undefined)) ?? {};
      const name = body.pinnedJob ?? body.job ?? "";
      if (!jobs.covers(name) || !String(body.queueName).startsWith(queuePrefix)) {
        return new Response(`this route accepts only jobs from the queues ${queuePrefix}*`, { status: 400 });
      }
      return respond((delivery) => deliver({ ...context, running }, name, delivery, handler));
    },
  };
}

/** Returns a message in which the process that starts a run determines the run's secret. */
function withKeyId(message: QueuePayload, keys: Keys): QueuePayload {
  // Given the id of a new run, the target of a health check would choose the secret. Older runtimes call it `runId`.
  if ("__healthCheck" in message) return { ...message, probeRunId: undefined, runId: undefined };
  if (!isOfRun(message) || !message.runInput || !keys.currentId) return message;
  return { ...message, runInput: { ...message.runInput, executionContext: keys.stamp(message.runInput.executionContext) } };
}

/** Runs a delivery, and returns the response that `JobRequest` describes. */
function respond(work: (delivery: Delivery) => Promise<void>): Promise<Response> {
  return new Promise((resolve, reject) => {
    let stream: ReadableStreamDefaultController<Uint8Array> | undefined;
    let isCancelled = false;
    const beginStream = () => {
      const body = new ReadableStream<Uint8Array>({
        start(controller) {
          stream = controller;
        },
        cancel() {
          isCancelled = true;
        },
      });
      const headers = { "Content-Type": "application/jsonl", "Cache-Control": "no-transform", "X-Accel-Buffering": "no" };
      resolve(new Response(body, { headers }));
    };
    const delivery = new Delivery((runIds) => {
      if (isCancelled) return;
      if (!stream) beginStream();
      stream?.enqueue(new TextEncoder().encode(`${JSON.stringify(runIds)}\n`));
    });
    const onError = (error: unknown) => {
      if (stream) logRetry(error);
      else if (error instanceof Refusal) resolve(new Response(error.message, { status: 409 }));
      else reject(error);
    };
    void delivery
      .run(() => work(delivery))
      .catch(onError)
      .then(() => {
        if (!isCancelled) stream?.close();
        resolve(new Response(null, { status: 204 }));
      });
  });
}

type Handler = Parameters<Queue["createQueueHandler"]>[1];

/** Runs a job if it is due and not locked. It throws a `Refusal` if this server must not run the job. */
async function deliver(context: DeliveryContext, name: string, delivery: Delivery, handler: Handler): Promise<void> {
  const { hawser, prefix, deployment, jobs, keys, shutdown, running, awaitsStep } = context;
  if (shutdown.closing.aborted) throw new Refusal("the server is closing");
  shutdown.track(delivery.ended);
  const newestRun = async () => (delivery.runId ? newestOf(hawser, runNameOf(prefix, delivery.runId)) : undefined);
  let isOver = false;

  // A refusal does not count as an attempt, because the runtime fails a run after 48 attempts.
  async function check({ topic = defaultDeployment, payload: { message } }: Job<Message>): Promise<void> {
    if (topic !== deployment) {
      throw new Refusal(
        `a server of ${deployment} got a message for ${topic}; $WORKFLOW_LOCAL_BASE_URL must reach only one deployment`,
      );
    }
    if (!isOfRun(message)) return;
    // The runtime would make such a message wait for the running step, in a slot that an awaited run may need.
    const isRunningStep = ({ runId, runningSteps }: Delivery) =>
      runId === message.runId && runningSteps.has(message.stepId ?? "");
    if (running.has(name) || (message.stepId && [...running.values()].some(isRunningStep))) {
      throw new Refusal(`this server is still running the same step of run ${message.runId}`);
    }
    delivery.runId = message.runId;
    const run = await newestRun();
    isOver = hasEnded(run);
    delivery.keyId = (run && tagValue(run, "key")) ?? keyIdOf(message.runInput?.executionContext);
    try {
      if (delivery.keyId && !isOver) keys.keyOf(message.runId, delivery.keyId);
    } catch (error) {
      throw new Refusal(`run ${message.runId} is encrypted, and ${(error as Error).message}`);
    }
  }

  // The runtime skips a step that another message is starting in this process. If that attempt fails, its
  // retry has the key of the skipping message, and is not queued. So a step's message stays until the step ends.
  async function hasSkippedStep(message: QueuePayload): Promise<boolean> {
    if (!isOfRun(message) || !message.stepId || delivery.endedSteps.has(message.stepId)) return false;
    return awaitsStep(message.runId, message.stepId);
  }

  const work: RestartingWork<Message> = async (
    { id, attempt: counted, payload: { message, queueName }, waits },
    lost,
    setWaits,
  ) => {
    delivery.lost = lost;
    delivery.waitingSteps = new Set(waits);
    delivery.saveWaitingSteps = setWaits;
    const attempt = waits ? Math.max(counted, 2) : counted; // the runtime must not repeat a step with `maxRetries = 0`
    running.set(name, delivery);
    let result: unknown;
    try {
      // The runtime would begin the first step of a cancelled run before it reads the run.
      if (!isOver) result = await handler(message, { attempt, queueName, messageId: `msg_${id}` as MessageId });
    } catch (error) {
      if (delivery.isHandedOver) return handoverDelay;
      throw error;
    } finally {
      running.delete(name);
    }
    const { timeoutSeconds } = (result ?? {}) as { timeoutSeconds?: number };
    if (typeof timeoutSeconds === "number") return { delay: 1000 * timeoutSeconds, attempt: attemptsAfterDelay(message) };
    if (await hasSkippedStep(message)) return { delay: skipDelay, attempt: 0 };
    if (delivery.runId && (isOver || hasEnded(await newestRun()))) await deleteJobs(hawser, prefix, delivery.runId, name);
    return undefined;
  };

  await jobs.take(name, work, check);
}

/**
 * Returns the count of attempts with which a message continues after a delay that the runtime has asked for.
 * Such a delivery has succeeded, so the count starts again. Only the message of a step returns to its first
 * attempt: in the first attempt of a run's message, the runtime assumes that the log is empty.
 */
const attemptsAfterDelay = (message: QueuePayload): number => ("stepId" in message && message.stepId ? 0 : 1);

/** Reports whether a message of a run is being handled, or will be delivered again. */
export async function isQueued(hawser: Hawser, prefix: string, runId: string, messageId: string): Promise<boolean> {
  const id = messageId.replace(/^msg_/, "");
  if (await loadJob(hawser, nameOf(`${prefix}/queue`, id))) return true;
  // A job with a key is named after its key.
  for await (const { agent } of versionsBelow(hawser, `${prefix}/queue`, tagOf("run", runId))) {
    if ((await loadJob(hawser, agent))?.id === id) return true;
  }
  return false;
}

async function loadJob(hawser: Hawser, name: string): Promise<Job<Message> | undefined> {
  const state = await hawser.agent(name).load<Uint8Array | null>({ default: null });
  return state ? decodeRow(new TextDecoder().decode(state)) : undefined;
}

/**
 * Deletes the jobs of a run that has just ended, such as the timers of its sleeps. If a message of
 * the run is being handled, its handler deletes them instead. It logs errors.
 */
export async function deleteJobsOfEndedRun(hawser: Hawser, prefix: string, runId: string): Promise<void> {
  if (currentDelivery()?.runId === runId) return;
  await deleteJobs(hawser, prefix, runId).catch((error) => {
    console.error(`@hawserdb/workflow: run ${runId} has ended, but its timers remain until they are due: ${error}`);
  });
}

/** Deletes the jobs without tags if their runs have ended. */
export async function deleteOldTimers(hawser: Hawser, prefix: string, signal: AbortSignal): Promise<void> {
  for await (const { agent, tags } of versionsBelow(hawser, `${prefix}/queue`)) {
    signal.throwIfAborted();
    const job = tags ? undefined : await loadJob(hawser, agent);
    const runId = job && runIdOf(job.payload.message);
    if (runId && hasEnded(await newestOf(hawser, runNameOf(prefix, runId)))) await deleteJob(hawser, agent);
  }
}

async function deleteJobs(hawser: Hawser, prefix: string, runId: string, except?: string): Promise<void> {
  for await (const { agent } of versionsBelow(hawser, `${prefix}/queue`, tagOf("run", runId))) {
    if (agent !== except) await deleteJob(hawser, agent);
  }
}

async function deleteJob(hawser: Hawser, name: string): Promise<void> {
  try {
    await hawser.agent(name).delete();
  } catch (error) {
    if (!hasCode(error, "not_found", "conflict")) throw error; // after a conflict, a handler has the job and deletes it
  }
}

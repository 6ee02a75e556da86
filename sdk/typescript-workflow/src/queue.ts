// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The workflow queue, which stores each message as a Hawser job. When a job is due, a worker
// process notifies its own HTTP server, and the server's handler locks and runs the job. The
// process that runs a step therefore holds the job's lock, and a request from outside cannot forge
// a message.

import { request as http } from "node:http";
import { request as https } from "node:https";
import { text } from "node:stream/consumers";
import { createWorkflowBaseUrl, createWorkflowHealthEndpoint, createWorkflowUrl } from "@workflow/utils";
import { getWorkflowPort } from "@workflow/utils/get-port";
import type { MessageId, Queue, QueuePayload, ValidQueueName } from "@workflow/world";
import type { Jobs } from "hawserdb/records";

/** A queued message. */
export interface Message {
  queueName: ValidQueueName;
  message: QueuePayload;
}

/** Returns a queue that keeps its messages as jobs. */
export function createQueue(jobs: Jobs<Message>): Queue {
  return {
    getDeploymentId: async () => "hawser",
    async queue(queueName, message, { idempotencyKey, delaySeconds = 0 } = {}) {
      const key = idempotencyKey && `${message.runId} ${idempotencyKey}`;
      return { messageId: `msg_${await jobs.add({ queueName, message }, { key, delay: 1000 * delaySeconds })}` as MessageId };
    },
    createQueueHandler: (prefix, handler) => async (request) => {
      const { job, queueName } = (await request.json().catch(() => undefined)) ?? {};
      if (!jobs.covers(job) || !String(queueName).startsWith(prefix)) {
        return new Response(`this route accepts only jobs from the queues ${prefix}*`, { status: 400 });
      }
      await jobs.take(job, async ({ id, attempt, payload: { message, queueName } }) => {
        const result = await handler(message, { attempt, queueName, messageId: `msg_${id}` as MessageId });
        const { timeoutSeconds } = (result ?? {}) as { timeoutSeconds?: number };
        return typeof timeoutSeconds === "number" ? 1000 * timeoutSeconds : undefined;
      });
      return new Response(null, { status: 204 });
    },
  };
}

/**
 * Asks the server to run a job, and waits until it finishes. It avoids `fetch`, which would time
 * out after five minutes.
 */
export async function offer(baseUrl: string | undefined, job: string, { queueName, message }: Message, signal: AbortSignal) {
  const url = createWorkflowUrl(baseUrl ?? (await ownUrl()), { type: "flow" });
  await new Promise<void>((resolve, reject) => {
    const options = { method: "POST", headers: { "Content-Type": "application/json" }, signal };
    const request = (url.startsWith("https:") ? https : http)(url, options, (answer) => {
      const refused = (body: string) =>
        // The headers may contain Retry-After, which the queue honours.
        reject(Object.assign(new Error(`POST ${url}: ${answer.statusCode} ${body.slice(0, 200)}`), { headers: answer.headers }));
      text(answer).then((body) => (answer.statusCode === 204 ? resolve() : refused(body)), reject);
    });
    request.on("error", reject).end(JSON.stringify({ job, queueName, runId: message.runId }));
  });
}

async function ownUrl(): Promise<string> {
  const port = process.env.PORT || (await getWorkflowPort({ endpoint: createWorkflowHealthEndpoint() }));
  if (!port) throw new Error("this process has no workflow server yet; if it will not start one, set WORKFLOW_LOCAL_BASE_URL");
  return createWorkflowBaseUrl(`http://localhost:${port}`);
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs the manual's sample for the official Durable Streams client against a real node.

import assert from "node:assert/strict";
import { test } from "node:test";
import { stream } from "@durable-streams/client";
import { startServer } from "../../../sdk/typescript/src/testing";
import { append, sampleBelow } from "./manual";

const AsyncFunction = (async () => {}).constructor as FunctionConstructor;
const sample = sampleBelow("Read with the Durable Streams client", "docs/reference/streams.md").replace(/^import .*$/m, "");

/** Returns a promise, and the function that resolves it. */
function signal(): [Promise<void>, () => void] {
  let fire = () => {};
  return [new Promise((resolve) => (fire = resolve)), fire];
}

test("the client waits for a missing agent, and the sample shows each word once after a cut", { timeout: 180_000 }, async (t) => {
  const db = await startServer();
  t.after(() => db.stop());
  const [[isLive, live], [isCut, cut]] = [signal(), signal()];
  let deliveries = 0;
  /** Ends the first response that contains the word "twenty" between its data event and its control event. */
  const cuttingFetch: typeof fetch = async (...request) => {
    const response = await fetch(...request);
    if (response.headers.get("Content-Type") !== "text/event-stream" || !response.body) return response;
    live();
    let rest = "";
    const cutter = new TransformStream<string, string>({
      transform(text, output) {
        const events = (rest + text).split("\n\n");
        rest = events.pop() as string;
        for (const event of events) {
          output.enqueue(`${event}\n\n`);
          if (!event.includes("twenty") || ++deliveries > 1) continue;
          output.terminate();
          return cut();
        }
      },
    });
    const body = response.body.pipeThrough(new TextDecoderStream()).pipeThrough(cutter).pipeThrough(new TextEncoderStream());
    return new Response(body, { headers: response.headers });
  };

  const words: unknown[] = [];
  const reading = new AsyncFunction("stream", "url", "show", sample)(
    (options: Parameters<typeof stream>[0]) => stream({ ...options, fetch: cuttingFetch }),
    (await db.agent("chat").signStream()).url,
    (event: { value: unknown }) => words.push(event.value),
  );
  await Promise.race([isLive, reading]);
  await append(db, "chat", "answer", "Pay");
  await append(db, "chat", "answer", "twenty");
  await Promise.race([isCut, reading]);
  await append(db, "chat", "answer", "euros", { close: true });
  await reading;
  assert.deepEqual([words, deliveries], [["Pay", "twenty", "euros"], 2]);
});

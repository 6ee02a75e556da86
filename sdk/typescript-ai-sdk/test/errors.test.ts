// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A provider fails with each status at each position of its response. The request ends after the right number of
// calls, and the next prompts equal those of the plain AI SDK. TEST_SEED selects what the user does after the error.

import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { Chat } from "@ai-sdk/react";
import { convertToModelMessages, DefaultChatTransport, streamText, type UIMessage } from "ai";
import { startServer } from "hawserdb/testing";
import { HawserChats } from "../src/index.js";
import { type Failure, Provider, positions } from "./errors/provider.js";
import { random } from "./generated/plan.js";
import { lines, load, omitted, type Page } from "./page.js";

const maxAttempts = 5;
const contentErrors: Failure["status"][] = [400, 413, 422];
const otherErrors: Failure["status"][] = [401, 402, 403, 404];
const transientErrors: Failure["status"][] = [429, 500, 529, "broken"];
const timeouts: Failure["status"][] = [504, "silent"];

interface Plan extends Failure {
  reloads: boolean;
  regenerates: boolean;
}

const hawser = await startServer();
const chats = new HawserChats({ hawser });
const providers = new Map<string, Provider>();
const stop = new AbortController();
const serving = chats.serve(({ id, messages, abortSignal }) => respond(providers.get(id) as Provider, messages, abortSignal), {
  signal: stop.signal,
  ttl: 120_000,
  log: () => {},
});
after(async () => {
  stop.abort();
  await serving;
  await hawser.stop();
});

async function respond({ model }: Provider, messages: UIMessage[], abortSignal: AbortSignal) {
  return streamText({ model, messages: await convertToModelMessages(messages), abortSignal, maxRetries: 0, onError: () => {} });
}

function plainPage(provider: Provider): Page {
  const transport = new DefaultChatTransport({
    fetch: async (_, init) =>
      (await respond(provider, JSON.parse(String(init?.body)).messages, stop.signal)).toUIMessageStreamResponse(),
  });
  return new Chat({ transport });
}

/** Returns the outcome that the manual promises if five calls in a row would fail in this way. */
function outcomeOf({ status, position }: Failure): { calls: number; fails: boolean; omits: boolean } {
  if (timeouts.includes(status)) return { calls: maxAttempts, fails: true, omits: false };
  const hasOutput = position === "reasoning" || position === "text";
  if (!transientErrors.includes(status)) return { calls: 1, fails: true, omits: contentErrors.includes(status) && !hasOutput };
  const isRefused = status === "broken" ? position === "request" : !hasOutput;
  return { calls: isRefused ? maxAttempts + 1 : maxAttempts, fails: !isRefused, omits: false };
}

async function play(id: string, plan: Plan): Promise<void> {
  const { calls, fails, omits } = outcomeOf(plan);
  const [provider, plainProvider] = [new Provider(), new Provider()];
  providers.set(id, provider);
  let announced: unknown;
  let page = await load(chats, id, ({ data }) => {
    announced = data;
  });
  const plain = plainPage(plainProvider);
  const send = (text: string) => Promise.all([page.sendMessage({ text }), plain.sendMessage({ text })]);
  await send("Refund order 17");

  provider.failures = Array(maxAttempts).fill(plan);
  plainProvider.failures = fails ? [plan] : [];
  await send("No, order 18");
  assert.equal(provider.prompts.length - 1, calls, "wrong number of calls");
  assert.equal(page.error !== undefined, fails);
  const marks = [await omitted(chats, id), announced, /will not get it again/.test(String(page.error))];
  assert.deepEqual(
    marks,
    omits ? [["No, order 18"], { messageIds: [page.messages[2]?.id] }, true] : [[], undefined, false],
    "wrong marks",
  );
  provider.failures = [];

  if (plan.reloads) {
    page = await load(chats, id);
    await page.resumeStream();
  }
  if (fails && plan.regenerates) {
    await Promise.all([page.regenerate(), plain.regenerate()]);
    assert.ifError(page.error);
    assert.deepEqual(provider.prompts.at(-1), plainProvider.prompts.at(-1), "wrong prompt");
    assert.deepEqual(await omitted(chats, id), []);
  } else if (omits) plain.messages = plain.messages.slice(0, 2);
  else if (fails && plan.position === "opened") plain.messages = plain.messages.slice(0, 3); // an empty text is no answer
  await send("Go ahead");
  assert.ifError(page.error);
  assert.deepEqual(provider.prompts.at(-1), plainProvider.prompts.at(-1), "wrong prompt");
  assert.deepEqual(lines(await chats.messages(id)), lines(page.messages).filter(Boolean));
}

describe("after an error of the provider", { concurrency: true }, () => {
  const numbers = new random.Random();
  for (const status of [...contentErrors, ...otherErrors, ...transientErrors, ...timeouts]) {
    for (const position of Object.keys(positions) as Failure["position"][]) {
      const plan: Plan = { status, position, reloads: numbers.below(2) === 0, regenerates: numbers.below(3) === 0 };
      test(JSON.stringify(plan), () => play(`${status}-${position}`, plan));
    }
  }
});

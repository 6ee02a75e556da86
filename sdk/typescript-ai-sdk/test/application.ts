// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// One node for the tests of a file, and an application whose model and tool they control.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, type TestContext } from "node:test";
import { APICallError, convertToModelMessages, isStepCount, streamText, tool, type UIMessage } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { type EffectOptions, Hawser } from "hawserdb";
import { startServer } from "hawserdb/testing";
import { z } from "zod";
import type { State } from "../src/format.js";
import { HawserChats } from "../src/index.js";
import { eventually } from "./faults.js";
import { finish, type ModelPart, type Prompt, streamOf, text } from "./model.js";
import { lines, load, type Page, waiting } from "./page.js";

const aged: typeof import("../../typescript/dist/test/aged.js") = await import(
  new URL("../../../typescript/dist/test/aged.js", import.meta.url).href
);

export const server = await startServer();
after(() => server.stop());

export const failed = /the answer failed/;
export const unavailable = () => new APICallError({ message: "injected", url: "", requestBodyValues: {}, statusCode: 503 });

/** An application with one chat, in a namespace of its own. A test replaces its behaviour. */
export class Application {
  readonly namespace = aged.namespace();
  readonly hawser = new Hawser({ url: server.url, namespace: this.namespace });
  readonly chats = new HawserChats({ hawser: this.hawser });
  readonly agent = this.chats.agent("a");
  readonly calls = { respond: 0, model: 0, pay: 0 };
  readonly prompts: Prompt[] = [];
  /** Replaces the model's next responses. */
  readonly responses: (() => AsyncIterator<ModelPart> | Iterator<ModelPart>)[] = [];
  pay: () => unknown = () => "paid";
  options: EffectOptions = {};
  /** Returns further arguments of `streamText`. */
  settings: (messages: UIMessage[]) => object = () => ({});
  note = "";
  readonly logged: string[] = [];

  /** Starts the worker, and returns the chat's page. */
  start(t: TestContext): Promise<Page> {
    const stop = new AbortController();
    const serving = this.chats.serve(
      async ({ messages, abortSignal, once }) => {
        this.calls.respond++;
        const pay = () => ++this.calls.pay && this.pay();
        const refund = tool({ inputSchema: z.looseObject({}), execute: (_, call) => once(call.toolCallId, pay, this.options) });
        return streamText({
          model: new MockLanguageModelV4({ doStream: async (call) => this.#model(call.prompt, call.abortSignal) }),
          messages: await convertToModelMessages(messages),
          abortSignal,
          maxRetries: 0,
          onError: () => {},
          stopWhen: isStepCount(5),
          tools: { refund },
          toolApproval: { refund: "user-approval" },
          ...this.settings(messages),
        });
      },
      { signal: stop.signal, ttl: 60_000, grace: 0, log: (line) => this.logged.push(line) },
    );
    t.after(() => Promise.all([stop.abort(), serving]));
    return load(this.chats, "a");
  }

  #model(prompt: Prompt, signal: AbortSignal | undefined) {
    signal?.throwIfAborted();
    this.calls.model++;
    this.prompts.push(prompt);
    const input = JSON.stringify({ order: 17, note: this.note || undefined });
    const parts: ModelPart[] =
      Object(prompt.at(-1)?.content[0]).text === "refund"
        ? [{ type: "tool-call", toolCallId: "call", toolName: "refund", input }, finish("tool-calls")]
        : [...text("Done"), finish("stop")];
    return { stream: streamOf(this.responses.shift()?.() ?? parts.values()) };
  }

  /** Returns the texts that the console lists for the chat, by kind. */
  async waiting(): Promise<Record<string, string>> {
    return Object.fromEntries((await waiting(this.hawser, this.agent.name)).map(({ kind, text }) => [kind, text]));
  }

  /** Checks that the page and the history have the lines, and that the chat answers another message. */
  async continues(page: Page, ...expected: string[]): Promise<void> {
    assert.deepEqual(lines(page.messages), expected);
    await page.sendMessage({ text: "next" });
    assert.ifError(page.error);
    assert.deepEqual(lines(await this.chats.messages("a")), [...expected, "next", "Done"]);
  }

  /** Sets the namespace's quota, and waits until it applies. */
  async limit(bytes: number): Promise<void> {
    await this.hawser.call("PUT", "limits", { body: JSON.stringify({ bytes }) });
    const probe = this.hawser.agent("probe");
    const exceed = async () => {
      await probe.save(randomBytes(bytes + 1000));
      await probe.delete({ purge: true });
    };
    await eventually(() => exceed().catch(({ code }) => code), "storage_full");
  }

  /** Stores the chat as if workers had crashed in `attempts` attempts to answer its first message, after some steps. */
  async crashed(attempts: number, steps = 0, output: ModelPart[] = []): Promise<void> {
    const state: State = {
      messages: [{ id: "m", role: "user", parts: [{ type: "text", text: "one" }] }],
      chunks: [{ type: "start", messageId: "m-answer" }, ...Array(steps).fill({ type: "start-step" }), ...output],
      open: { id: "request", attempts },
    };
    await this.agent.save(state, { wake: { queue: "chats", at: 0 } });
  }
}

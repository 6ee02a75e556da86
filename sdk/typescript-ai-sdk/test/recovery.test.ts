// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A user continues after a failed answer, with another message or with `regenerate()`.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { APICallError, LoadAPIKeyError, RetryError, UnsupportedFunctionalityError } from "ai";
import type { Command, State } from "../src/format.js";
import { Application, failed, unavailable } from "./application.js";
import { eventually } from "./faults.js";
import { finish, type ModelPart, text } from "./model.js";
import { approve, lines, load, omitted } from "./page.js";

const status = (statusCode: number, message = "injected", data?: unknown) =>
  new APICallError({ message, url: "", requestBodyValues: {}, statusCode, data });
const throwing = (error: Error) => () => {
  throw error;
};
const reset = Object.assign(new Error("injected"), { code: "ECONNRESET" });
const refused = /only the newest answer can be regenerated/;

describe("the last attempt", { concurrency: true }, () => {
  const call: ModelPart = { type: "tool-call", toolCallId: "call", toolName: "missing", input: "{}" };
  const retried = new RetryError({ message: "", reason: "maxRetriesExceeded", errors: [status(200), unavailable()] });
  const cases: [string, boolean, Application["responses"]][] = [
    ["its response breaks before any part", true, [() => ({ next: throwing(reset) })]],
    ["its response reports a lost connection", true, [() => [{ type: "error", error: reset } as const].values()]],
    ["streamText has retried an accepted call", true, [throwing(retried)]],
    ["its second call gets no response", false, [() => [call, finish("tool-calls")].values(), throwing(reset)]],
  ];
  for (const [name, counts, responses] of cases) {
    test(`${counts ? "counts" : "does not count"} if ${name}`, async (t) => {
      const app = new Application();
      await app.crashed(4);
      app.responses.push(...responses);
      const page = await app.start(t);
      await page.resumeStream();
      assert.equal(failed.test(String(page.error)), counts);
    });
  }
});

describe("a message", { concurrency: true }, () => {
  test("stays after errors of the application and its settings", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    const errors = [
      new TypeError("a bug"),
      new Error("the database responded with status 400"),
      new LoadAPIKeyError({ message: "missing" }),
      new UnsupportedFunctionalityError({ functionality: "tool choice" }),
      status(400, "API key not valid"),
      ...["unsupported_parameter", "unsupported_value", "invalid_function_parameters"].map((code) =>
        status(400, "rejected", { error: { code } }),
      ),
    ];
    app.responses.push(...errors.map(throwing));
    for (const { name } of errors) await page.sendMessage({ text: name });
    await app.continues(page, ...errors.map(({ name }) => name));
    assert.equal(app.prompts.at(-1)?.length, errors.length + 1);
  });

  for (const url of [
    "data:image/png;base64,%%%%",
    "data:image/png;base64,A",
    "data:text/plain,not base64!",
    "data:",
    "blob:file",
  ]) {
    test(`is omitted if its file has the URL ${url}`, async (t) => {
      const app = new Application();
      const page = await app.start(t);
      await page.sendMessage({ text: "file", files: [{ type: "file", mediaType: "image/png", url }] });
      assert.deepEqual(await omitted(app.chats, "a"), ["file"]);
      await app.continues(page, "file");
    });
  }

  test("whose fault was hidden by a wrong key does not fail the chat permanently", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    app.responses.push(...[401, 400, 400].map((code) => throwing(status(code))));
    await page.sendMessage({ text: "invalid", metadata: { sentAt: 1 } });
    await page.sendMessage({ text: "two" });
    assert.deepEqual(await omitted(app.chats, "a"), ["two"]);
    await page.sendMessage({ text: "three" });
    await page.regenerate();
    assert.deepEqual(await omitted(app.chats, "a"), ["invalid", "two"]);
    assert.deepEqual(
      app.prompts.at(-1)?.map(({ content }) => Object(content[0]).text),
      ["three"],
    );
    assert.deepEqual((await app.chats.messages("a"))[0]?.metadata, { sentAt: 1, hawser: { omitted: true } });
  });
});

describe("regenerate", { concurrency: true }, () => {
  test("is refused after a payment, also by the worker", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    await page.sendMessage({ text: "refund" });
    app.responses.push(throwing(status(401)));
    await approve(page);
    await page.regenerate();
    assert.match(String(page.error), refused);
    assert.ok(page.lastMessage);
    await app.agent.send({ type: "message", id: "late", message: page.lastMessage, regenerates: true } satisfies Command);
    await app.continues(await load(app.chats, "a"), "refund", 'refund: "paid"');
  });

  test("is refused for a changed message, a complete answer and an earlier answer", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    const regenerate = async (message: unknown) => {
      const response = await app.chats.send("a", { messages: [message], trigger: "regenerate-message" });
      assert.equal(response.status, 400);
      assert.match(await response.text(), refused);
    };
    await page.sendMessage({ text: "one" });
    await regenerate(page.messages[0]);
    app.responses.push(throwing(status(401)));
    await page.sendMessage({ text: "two" });
    await regenerate(page.messages[0]);
    await regenerate({ ...page.messages[2], parts: [{ type: "text", text: "changed" }] });
  });

  test("sends a message that has never arrived", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    page.messages = [{ id: "m", role: "user", parts: [{ type: "text", text: "one" }] }];
    await page.regenerate();
    await app.continues(page, "one", "Done");
  });

  test("replaces the failed answer in a page that loads before a worker begins", async (t) => {
    const app = new Application();
    await app.agent.save({
      messages: [
        { id: "m", role: "user", parts: [{ type: "text", text: "one" }] },
        { id: "m-answer", role: "assistant", parts: [{ type: "text", text: "Half" }] },
      ],
      chunks: [{ type: "start", messageId: "m-answer" }, ...(text("Half") as State["chunks"]), { type: "error", errorText: "" }],
      rejected: ["m"],
    } satisfies State);
    const page = await load(app.chats, "a");
    const sent = page.regenerate();
    await eventually(async () => lines(await app.chats.messages("a")), ["one"]);
    assert.deepEqual(await omitted(app.chats, "a"), []);
    const reloaded = await load(app.chats, "a");
    const resumed = reloaded.resumeStream();
    await eventually(() => reloaded.status === "ready", false);
    await Promise.all([app.start(t), sent, resumed]);
    assert.deepEqual(lines(page.messages), ["one", "Done"]);
    await app.continues(reloaded, "one", "Done");
  });
});

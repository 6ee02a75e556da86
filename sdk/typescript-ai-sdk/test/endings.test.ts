// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Every request ends after a bounded number of model calls, and a wait for a person is visible.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { describe, test } from "node:test";
import { isStepCount, tool } from "ai";
import { HawserError } from "hawserdb";
import { z } from "zod";
import { emptyState, noSpaceId, type State } from "../src/format.js";
import { savedSteps } from "../src/index.js";
import { Application, failed, server, unavailable } from "./application.js";
import { eventually } from "./faults.js";
import { finish, type ModelPart, text } from "./model.js";
import { approve, dropRequest, lines, load } from "./page.js";

describe("a request ends", { concurrency: true }, () => {
  test("at a timeout of streamText, without a retry", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    app.settings = () => ({ timeout: app.calls.respond === 1 ? { chunkMs: 10 } : {} });
    app.responses.push(async function* () {
      yield* text("").slice(0, 1);
      yield { type: "tool-input-start", id: "b", toolName: "refund" };
      yield { type: "tool-input-delta", id: "b", delta: "{" };
      await new Promise(() => {});
    });
    await page.sendMessage({ text: "one" });
    assert.match(String(page.error), failed);
    assert.equal(app.calls.model, 1);
    await page.sendMessage({ text: "two" });
    assert.match(JSON.stringify(app.prompts.at(-1)), /"one".*"two"/);
  });

  test("with the result of a payment that outlasts a timeout", async (t) => {
    const [app, timeout] = [new Application(), new AbortController()];
    const page = await app.start(t);
    await page.sendMessage({ text: "refund" });
    app.settings = () => (app.calls.respond === 2 ? { abortSignal: timeout.signal } : {});
    app.pay = async () => {
      timeout.abort(new DOMException("too slow", "TimeoutError"));
      await app.agent.show();
      return "paid";
    };
    await approve(page);
    await app.continues(page, "refund", 'refund: "paid"', "Done");
    assert.equal(app.calls.pay, 1);
  });

  test("if the result of a payment is not JSON", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    const response: Record<string, unknown> = {};
    response.request = { response };
    app.pay = () => response;
    await page.sendMessage({ text: "refund" });
    await approve(page);
    assert.match(String(page.error), failed);
    assert.deepEqual(app.calls, { respond: 2, model: 1, pay: 1 });
    await app.continues(page, "refund", "refund: The tool has run, but its result is not JSON. Do not repeat the call.");
  });

  test("if a payment that may be retried always fails", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    app.options = { onUnknown: "retry" };
    app.pay = () => Promise.reject(new Error("status 400"));
    await page.sendMessage({ text: "refund" });
    await approve(page);
    assert.match(String(page.error), failed);
    assert.deepEqual(app.calls, { respond: 6, model: 1, pay: 5 });
    await app.continues(page, "refund", "refund: The call failed, and it is unknown whether it has taken effect.");
  });

  test("with one commit, if a tool fails after its transaction and is retried", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    const stop = new AbortController();
    await app.hawser.agent("wallets/a").save(100);
    const options = { start: 0, prepare: (credits: number) => credits - 30, ttl: 60_000, signal: stop.signal };
    const voting = app.hawser.serve("wallets", () => {}, options);
    t.after(() => Promise.all([stop.abort(), voting]));
    app.options = { onUnknown: "retry" };
    app.pay = async () => {
      const { repeated } = await app.hawser.transact({ "wallets/a": null }, { timeout: 120_000 });
      if (app.calls.pay === 1) throw unavailable();
      return repeated ? "paid before" : "paid again";
    };
    await page.sendMessage({ text: "refund" });
    await approve(page);
    assert.match(String(lines(page.messages)), /paid before/);
    await eventually(() => app.hawser.agent("wallets/a").load(), 70);
  });

  test("if once gets invalid options", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    app.options = { description: "x".repeat(300) };
    await page.sendMessage({ text: "refund" });
    await approve(page);
    assert.deepEqual(app.calls, { respond: 2, model: 2, pay: 0 });
    assert.match(String(lines(page.messages)[1]), /description/);
  });

  test("if the application throws before an approved tool", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    await page.sendMessage({ text: "refund" });
    app.settings = () => (app.calls.respond === 2 ? assert.fail("a bug") : {});
    await approve(page);
    assert.match(String(page.error), failed);
    await app.continues(page, "refund", "refund: The answer failed.");
    assert.equal(app.calls.pay, 0);
  });

  test("if the model's parts do not fit together", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    const orphan: ModelPart = { type: "tool-result", toolCallId: "none", toolName: "search", result: "found" };
    app.responses.push(() => [orphan, finish("stop")].values());
    await page.sendMessage({ text: "one" });
    assert.ok(page.error);
    await app.continues(page, "one");
    assert.equal(app.calls.model, 2);
  });

  test("if the answer exceeds the namespace's quota", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    await page.sendMessage({ text: "one" });
    await app.limit(200_000);
    const large = randomBytes(300_000);
    app.responses.push(() => [...text(large.toString("base64")), finish("stop")].values());
    await page.sendMessage({ text: "two" });
    assert.match(String(page.error), failed);
    assert.equal(app.calls.model, 2);
    assert.deepEqual(lines(page.messages), ["one", "Done", "two"]);
  });

  test("if nothing can be saved, and is answered when there is space", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    await page.sendMessage({ text: "one" });
    await app.limit(1);
    await page.sendMessage({ text: "two" });
    assert.match(String(page.error), /continues when there is space/);
    assert.equal(app.calls.model, 1);
    await app.hawser.call("DELETE", "limits");
    await eventually(async () => lines(await app.chats.messages("a")), ["one", "Done", "two", "Done"]);
    await app.continues(await load(app.chats, "a"), "one", "Done", "two", "Done");
  });

  test("with an answer after the page has promised one, although there is space for a refusal earlier", async (t) => {
    const app = new Application();
    await app.agent.save(emptyState());
    await app.agent.effect(noSpaceId(app.agent.head), () => {});
    await app.limit(20_000);
    const large = randomBytes(45_000).toString("base64");
    const page = await load(app.chats, "a");
    await page.sendMessage({ text: large });
    assert.match(String(page.error), /continues when there is space/);
    await app.start(t);
    await eventually(() => app.logged.length > 0, true);
    await app.hawser.call("DELETE", "limits");
    await eventually(async () => lines(await app.chats.messages("a")).at(-1), "Done");
  });

  test("if an operator drops it, also in a page that was reloaded", async (t) => {
    const app = new Application();
    const page = await load(app.chats, "a");
    const sent = page.sendMessage({ text: "one" });
    await eventually(async () => lines(await app.chats.messages("a")), ["one"]);
    const reloaded = await load(app.chats, "a");
    const resumed = reloaded.resumeStream();
    await eventually(() => reloaded.status === "ready", false);
    await dropRequest(server.url, app.namespace, app.chats, "a");
    await Promise.all([sent, resumed]);
    for (const each of [page, reloaded]) assert.match(String(each.error), /an operator has dropped the request/);
    await app.continues(await app.start(t));
  });

  for (const moment of ["during the call", "during the wait"]) {
    test(`with an unknown outcome, after a stop ${moment}`, async (t) => {
      const app = new Application();
      const page = await app.start(t);
      app.pay = async () => {
        if (moment === "during the call") await app.chats.stop("a");
        throw unavailable();
      };
      await page.sendMessage({ text: "refund" });
      const sent = approve(page);
      if (moment === "during the wait") {
        await eventually(() => lines(page.messages).at(-1)?.startsWith("Did refund"), true);
        await app.chats.stop("a");
      }
      await sent;
      assert.ifError(page.error);
      assert.deepEqual(app.calls, { respond: 2, model: 1, pay: 1 });
      // The effect counts as running until the worker releases its claim, after the page has seen the end.
      await eventually(() => app.waiting(), { effect: 'refund {"order":17}' });
      await app.continues(page, "refund", "refund: The call failed, and it is unknown whether it has taken effect.");
    });
  }

  test("without a model call after five crashes", async (t) => {
    const app = new Application();
    await app.crashed(5);
    const page = await app.start(t);
    await page.resumeStream();
    assert.match(String(page.error), failed);
    assert.equal(app.calls.model, 0);
    await app.continues(page, "one");
  });

  test("with an answer after four crashes and further refusals", async (t) => {
    const app = new Application();
    await app.crashed(4);
    const counted: unknown[] = [];
    async function* refuse(): AsyncGenerator<ModelPart> {
      counted.push((await app.chats.agent("a").load<State>()).open?.attempts); // a crash here would count
      yield { type: "error", error: unavailable() };
    }
    app.responses.push(refuse, refuse);
    const page = await app.start(t);
    await page.resumeStream();
    assert.deepEqual(counted, [5, 5]);
    await app.continues(page, "one", "Done");
  });

  for (const [saved, calls] of [
    [3, 2],
    [7, 1], // as after a deploy that has lowered the limit
  ] as const) {
    test(`at the guide's limit of five steps, after ${saved} saved steps`, async (t) => {
      const guide = readFileSync(new URL("../../../../docs/frameworks/ai-sdk.md", import.meta.url), "utf8");
      const stopWhen = new Function("isStepCount", "savedSteps", "messages", `return ${guide.match(/stopWhen: (.*),/)?.[1]}`);
      const app = new Application();
      await app.crashed(1, saved, text("step"));
      app.settings = (messages) => ({ stopWhen: stopWhen(isStepCount, savedSteps, messages) });
      const call: ModelPart = { type: "tool-call", toolCallId: "call", toolName: "missing", input: "{}" };
      app.responses.push(...Array(10).fill(() => [call, finish("tool-calls")].values()));
      await (await app.start(t)).resumeStream();
      assert.equal(app.calls.model, calls);
    });
  }

  for (const steps of [49, 50]) {
    test(`${steps < 50 ? "with an answer" : "with an error"} if its last attempt is refused after ${steps} steps`, async (t) => {
      const app = new Application();
      await app.crashed(4, steps - 1);
      const call: ModelPart = { type: "tool-call", toolCallId: "call", toolName: "missing", input: "{}" };
      app.responses.push(
        () => [call, finish("tool-calls")].values(),
        () => {
          throw unavailable();
        },
      );
      const page = await app.start(t);
      await page.resumeStream();
      assert.deepEqual([app.calls.model, Boolean(page.error)], steps < 50 ? [3, false] : [2, true]);
    });
  }
});

test("a chat with a full stream answers, resumes and refuses", async (t) => {
  const app = new Application();
  const call = app.hawser.call.bind(app.hawser);
  const refuseChunks: typeof call = (method, path, options) => {
    const hasChunks = path.startsWith("stream") && Buffer.from(options?.body ?? "").includes('"values"');
    if (!hasChunks) return call(method, path, options);
    return Promise.reject(
      Reflect.construct(HawserError, [{ code: "storage_full", retry: "never", detail: "the quota is used up" }]),
    );
  };
  t.mock.method(app.hawser, "call", refuseChunks);
  const page = await app.start(t);
  const [long, gate] = ["y".repeat(40_000), Promise.withResolvers<void>()];
  app.responses.push(async function* () {
    yield* text("short ", long);
    await gate.promise;
    yield finish("stop");
  });
  const first = page.sendMessage({ text: "one" });
  await eventually(() => app.calls.model, 1);
  const message = { id: "m", role: "user", parts: [{ type: "text", text: "two" }] };
  await (await app.chats.send("a", { messages: [message] })).body?.cancel();
  const other = await load(app.chats, "a");
  const resumed = other.resumeStream();
  await eventually(() => other.status === "ready", false);
  gate.resolve();
  await Promise.all([first, resumed]);
  assert.deepEqual(lines(page.messages), ["one", `short ${long}`]);
  assert.deepEqual(lines(other.messages), ["one", `short ${long}`, "two", "Done"]);
  assert.equal(app.calls.model, 2);
  assert.match(app.logged.join(), /continues without streaming/);

  assert.match(await (await app.chats.send("a", { messages: [message] })).text(), /already has a message with this id/);
});

describe("a wait for a person is visible", { concurrency: true }, () => {
  test("for an approval, until the user responds", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    app.note = `\u0085 password=hunter22 ${"é".repeat(500)}`;
    await page.sendMessage({ text: "refund" });
    const asked = /^Approve refund \{"order":17,"note":" +password=\[hidden\] é+\.\.\.\?$/;
    assert.match(String((await app.waiting()).question), asked);
    await app.chats.stop("a"); // its step saves another version
    await eventually(() => app.chats.agent("a").receive({ timeout: 0 }), undefined);
    assert.match(String((await app.waiting()).question), asked);
    await approve(page);
    await app.continues(page, "refund", 'refund: "paid"', "Done");
    assert.deepEqual(await app.waiting(), {});
  });

  test("for an approval whose denial holds after a deploy has removed the need for it", async (t) => {
    const app = new Application();
    await (await app.start(t)).sendMessage({ text: "refund" });
    const refund = tool({ inputSchema: z.looseObject({}), execute: () => ++app.calls.pay });
    app.settings = () => ({ tools: { refund }, toolApproval: {} });
    const page = await load(app.chats, "a");
    await page.resumeStream();
    await page.addToolApprovalResponse({ id: Object(page.lastMessage?.parts[1]).approval.id, approved: false });
    app.responses.push(() => [{ type: "error", error: unavailable() } as const].values());
    await page.sendMessage();
    await app.continues(page, "refund", "refund: output-denied", "Done");
    assert.equal(app.calls.pay, 0);
  });

  test("for an unknown outcome, until an operator records it as plain text", async (t) => {
    const app = new Application();
    const page = await app.start(t);
    app.pay = () => Promise.reject(unavailable());
    await page.sendMessage({ text: "refund" });
    const sent = approve(page);
    const question = 'Did refund {"order":17} take effect? The chat waits until an operator records the outcome.';
    const shown = ["refund", "refund: approval-responded", question];
    await eventually(() => lines(page.messages), shown);
    await eventually(() => app.waiting(), { effect: 'refund {"order":17}', question });
    const reloaded = await load(app.chats, "a");
    const resumed = reloaded.resumeStream();
    await eventually(() => lines(reloaded.messages), shown);
    assert.deepEqual(app.calls, { respond: 2, model: 1, pay: 1 });

    const id = Object(page.lastMessage?.parts[1]).approval.id;
    const body = JSON.stringify({ id, state: "done", reason: "statement", result: "receipt 7", force: true });
    await app.hawser.call("POST", `resolve/${app.agent.name}`, { body });
    await Promise.all([sent, resumed]);
    for (const each of [page, reloaded])
      assert.deepEqual(JSON.parse(JSON.stringify(each.messages)), await app.chats.messages("a"));
    await app.continues(page, "refund", 'refund: "receipt 7"', "Done");
    assert.deepEqual(await app.waiting(), {});
  });
});

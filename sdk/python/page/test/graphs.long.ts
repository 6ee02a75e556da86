// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests graphs with JSON input, breakpoints, failures, subgraphs and parallel questions. `make full` runs this file.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { partial, press, Stage, say, shows, whole } from "./stage";

const stage = new Stage();
before(() => stage.serve());
afterEach(() => stage.closePages());
after(() => stage.stop());

test("a graph without messages takes JSON and a context, pauses at a breakpoint, and is retried after an error", async () => {
  const page = await stage.open(`${stage.link}#graph=counter`);
  const input = page.getByLabel("Input");
  assert.deepEqual(JSON.parse(await input.inputValue()), { count: 0 });
  for (const [text, message] of [
    ["{count: 1}", /not valid JSON/],
    ['{"count": 9007199254740993}', /Write it as a string/],
  ] as const) {
    await input.fill(text);
    await press(page, "Send");
    assert.match(await input.evaluate((field: HTMLTextAreaElement) => field.validationMessage), message);
  }
  await press(page, "Settings");
  await page.getByLabel("Context of runs").fill('{"step": 10}');
  await press(page, "Save");
  await input.fill('{"count": 5}');
  await input.press("Control+Enter");
  await shows(page, { status: "Paused before check", current: ["check"], state: { count: 15 } });

  await press(page, "Continue");
  const failed = { status: "Failed", problem: "RuntimeError: the service is down", current: ["check"] };
  await shows(page, failed);
  await page.reload();
  await shows(page, failed);
  stage.openGate("repaired");
  await press(page, "Retry");
  await shows(page, { status: "Ready", problem: "", state: { count: 15 } });
});

test("parallel questions get their own answers", async () => {
  const page = await stage.open(`${stage.link}#graph=parallel`);
  await press(page, "Send");
  await shows(page, { status: "Waiting for your answer", current: ["flag", "review"] });
  const flag = page.getByRole("region", { name: "Question" }).filter({ hasText: "flag" });
  await flag.getByLabel("JSON").check();
  await flag.getByRole("textbox").fill("false");
  assert.equal(await page.getByRole("button", { name: "Reject" }).count(), 0);
  await press(page, "Approve");
  await shows(page, { status: "Waiting for your answer", current: ["flag"] });
  await press(page, "Answer");
  await shows(page, { status: "Ready", state: { answers: [false, { decisions: [{ type: "approve" }] }] } });
});

test("a subgraph streams and asks, and its run can be stopped and continued", async () => {
  const page = await stage.open(`${stage.link}#graph=nested`);
  await say(page, "wait stop");
  await shows(page, { status: "Running inner › model", current: ["inner"], messages: partial("wait stop") });
  await press(page, "Stop");
  await shows(page, { status: "Paused before inner", messages: ["wait stop"] });
  stage.openGate("stop");
  await press(page, "Continue");
  await shows(page, { status: "Ready", messages: whole("wait stop") });

  await say(page, "Refund");
  const asked = [...whole("wait stop"), "Refund", 'refund({"order":17})'];
  await shows(page, { status: "Waiting for your answer", messages: asked });
  await page.getByRole("textbox", { name: "Answer" }).fill("no");
  await press(page, "Answer");
  await shows(page, {
    status: "Ready",
    messages: [...asked, "The answer was: no", "I have checked the order. The answer was: no"],
  });
});

test("a new conversation shows nothing of a running one, to which Back returns", async () => {
  const page = await stage.open(`${stage.link}#graph=support`);
  await say(page, "wait back");
  await shows(page, { messages: partial("wait back") });
  await press(page, "New conversation");
  stage.openGate("back");
  await say(page, "hello");
  await shows(page, { status: "Ready", messages: whole("hello") });
  await page.goBack();
  await shows(page, { status: "Ready", messages: whole("wait back") });
});

test("the address of a deleted thread names the remedy", async () => {
  const thread = "00000000-0000-4000-8000-000000000000";
  const page = await stage.open(`${stage.link}#graph=support&thread=${thread}`);
  const remedy = "Press New conversation to begin another thread.";
  await shows(page, { problem: `The server responded with 404: thread ${thread} not found. ${remedy}` });
  await press(page, "New conversation");
  await say(page, "hello");
  await shows(page, { status: "Ready", problem: "", messages: whole("hello") });
});

test("Continue passes only the breakpoint that the tab shows, repeats no node, and answers no question", async () => {
  const page = await stage.open(`${stage.link}#graph=pauses`);
  await press(page, "Add topic");
  await press(page, "Send");
  await shows(page, { status: "Paused before inner", state: { topic: "" } });
  const outdated = await stage.open(page.url());
  await shows(outdated, { status: "Paused before inner" });
  const started = page.waitForResponse((response) => response.request().method() === "POST");
  await press(page, "Continue");
  assert.match((await started).request().postDataJSON().checkpoint_id, /^[\da-f-]{36}$/);
  await press(outdated, "Continue");
  await outdated.getByText("The conversation has changed elsewhere").waitFor();
  await press(outdated, "Continue");
  await press(outdated, "false");
  await shows(outdated, { status: "Ready", state: { topic: "", drafts: 1, is_sent: false } });
});

test("each of several tool calls gets its own decision", async () => {
  for (const graph of ["refunds", "refunds_per_call"]) {
    const page = await stage.open(`${stage.link}#graph=${graph}`);
    await say(page, "Refund 17 and 18");
    const call = (order: string) => page.locator(".call", { has: page.locator("dd", { hasText: order }) });
    await call("17").getByText("Other answers").click();
    await call("17").getByLabel("Arguments").fill('{"order": 17, "amount": 5}');
    await press(call("17"), "Approve edit");
    if (graph === "refunds") assert.ok(await page.getByRole("button", { name: "Send the decisions" }).isDisabled());
    else await call("17").waitFor({ state: "detached" });
    await press(call("18"), "Reject");
    if (graph === "refunds") await press(page, "Send the decisions");
    await shows(page, { status: "Ready", problem: "" });
    assert.deepEqual((await page.locator("#messages").textContent())?.match(/Refunded .*?\./g), ["Refunded 5 for order 17."]);
  }
});

test("a failure after an approved tool has returned offers no second approval", async () => {
  const page = await stage.open(`${stage.link}#graph=refunds`);
  await say(page, "Refund 429");
  await press(page, "Approve");
  await shows(page, { status: "Failed" });
  assert.ok(await page.locator("#ask-again").isHidden());
  await press(page, "Retry");
  await shows(page, { status: "Ready", problem: "" });
});

test("an approval warns of a rounded argument", async () => {
  const page = await stage.open(`${stage.link}#graph=refunds`);
  await say(page, "Refund 1234567890123456789");
  await page.locator(".question").getByText("The browser rounds numbers").waitFor();
});

test("an answer is Markdown, and a long result of a tool is folded", async () => {
  const page = await stage.open(`${stage.link}#graph=refunds`);
  await say(page, "My *orders*");
  await page.getByRole("cell", { name: "Two fenders" }).waitFor();
  await shows(page, { status: "Ready" });
  await page.getByText("My *orders*").waitFor();
  const result = page.locator("[data-role=tool] pre");
  assert.ok(await result.isHidden());
  await page.getByText(/^\d+ characters/).click();
  await result.waitFor();
});

test("a user reopens a thread, and runs again from its messages", async () => {
  const page = await stage.open(new URL("/#graph=nested", stage.link).href);
  const texts = ["first", "same", "same"];
  const showsTurns = (count: number) =>
    shows(page, { status: "Ready", problem: "", messages: texts.slice(0, count).flatMap(whole) });
  for (const [i, text] of texts.entries()) {
    await say(page, text);
    await showsTurns(i + 1);
  }
  await press(page, "New conversation");
  await press(page, "History");
  await page.getByRole("link", { name: "first" }).click();
  await showsTurns(3);
  for (const turn of [1, 0]) {
    await page.getByRole("button", { name: "Run again" }).nth(turn).click();
    await showsTurns(turn + 1);
  }
});

test("the server runs a fork from the console", async () => {
  const page = await stage.open(`${stage.link}#graph=support`);
  await say(page, "fork");
  await shows(page, { status: "Ready", messages: whole("fork") });
  const steps = await stage.openInConsole(page);
  await steps.locator(".task > summary", { hasText: "model" }).click();
  await press(steps, "Fork before this step");
  const field = steps.getByLabel("Id of the new thread");
  const id = await field.inputValue();
  await field.fill("thrifty");
  await steps.getByRole("button", { name: "Fork before this step", disabled: true }).waitFor();
  await field.fill(id);
  await press(steps.getByRole("dialog"), "Fork before this step");
  await stage.call(await steps.getByText("client.runs.wait").innerText());
  await shows(await stage.open(`${stage.link}#graph=support&thread=${id}`), { status: "Ready", messages: whole("fork") });
});

test("a message keeps its text while the server is down", async () => {
  const page = await stage.open(`${stage.link}#graph=support`);
  await shows(page, { status: "Ready" });
  await stage.kill();
  await say(page, "hello");
  await shows(page, { problem: "The server did not respond. Check the conversation before you send again." });
  await stage.serve();
  await press(page, "Send");
  await shows(page, { status: "Ready", problem: "", messages: whole("hello") });
});

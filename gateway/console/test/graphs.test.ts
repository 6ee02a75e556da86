// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests the console with threads that Deep Agents, LangGraph and LangGraph.js have written.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Browser, Locator, Page } from "playwright-core";
import { type Server, startServer } from "../../../sdk/typescript/src/testing";
import type { Agent } from "../src/api";
import { replay } from "../src/channels";
import { segmentOf } from "../src/graph-fork";
import { openBrowser, openConsole } from "./browser";
import { saveThread } from "./crew";
import { recordedSaves, type Save, saveRecordedThreads, saveVersion } from "./threads";

let browser: Browser;
let hawser: Server;
let page: Page;
let faults: string[];

before(async () => {
  browser = await openBrowser();
  hawser = await startServer();
  await saveRecordedThreads(hawser);
  ({ page, faults } = await openConsole(browser, hawser.url));
});
after(async () => {
  await browser?.close();
  await hawser?.stop();
});

const visit = (address: string) => page.goto(`${hawser.url}/#/${address}`);

/** Returns the collapsed rows that contain a text. */
const row = (within: Page | Locator, text: string | RegExp) => within.locator(".task > summary").filter({ hasText: text });

/** Opens the first row that contains a text, and returns its content. */
async function expand(within: Page | Locator, text: string | RegExp): Promise<Locator> {
  const summary = row(within, text).first();
  await summary.click();
  return summary.locator("xpath=following-sibling::div");
}

async function assertFitsPhone(): Promise<void> {
  await page.setViewportSize({ width: 360, height: 740 });
  await page.waitForFunction(() => document.documentElement.scrollWidth <= innerWidth);
  await page.setViewportSize({ width: 1280, height: 800 });
}

const savesOf = (thread: string) => recordedSaves().filter(({ agent }) => agent.split("/")[1] === thread);

// Claim: each step of a Deep Agent shows its node, duration, tokens and changed fields. A tool call
// shows its arguments and result, and contains the steps of the subagent that it started.
test("the steps of a Deep Agent", async () => {
  await visit("agent/langgraph/order");
  await row(page, /model calls write_file, task \(researcher\) · changed messages\s*1,100 tokens · [\d.]+ m?s/).waitFor();
  await row(page, "tools ran write_file · changed files, messages").waitFor();
  await page.getByText("These steps used 3,700 input and 370 output tokens").waitFor(); // the approval rewrites a message
  const task = await expand(page, "ran task (researcher)");
  await task.getByText("Find the cheapest mooring line.").first().waitFor();
  await task.getByText("Süd is cheapest, at 388 EUR.").waitFor();
  await task.getByText("These steps used 700 input and 70 output tokens").waitFor();
  await row(task, /ran search.*([3-9]\d\d ms|\d s)/).waitFor(); // the tool sleeps for 300 ms
  const search = await expand(task, "ran search");
  await search.getByText("mooring line", { exact: true }).waitFor();
  await search.getByText("mooring line: Nord 412 EUR, Süd 388 EUR").waitFor();
  await assertFitsPhone();

  await visit("agent/langgraph/order?show=conversation");
  await page.locator(".conversation .person").getByText("Order 200 m of mooring line.").waitFor();
  await page.getByText("I ordered the line from Süd for 388 EUR.").waitFor();
  assert.equal(await page.locator(".conversation > li").count(), 7);
  await visit("agent/langgraph/order?show=state");
  await page.locator(".fields dt").getByText("/plan.md").waitFor();
  assert.deepEqual(faults, []);
});

// Claim: the console shows a node's error, nested subgraphs, and delta channels after snapshots,
// replaced messages, removed messages and an Overwrite.
test("a graph that fails", async () => {
  await visit("agent/langgraph/payment");
  await row(page, /pay failed.*TimeoutError\('the bank does not respond'\)/).waitFor();
  const discount = await expand(await expand(await expand(page, "quote"), "haggle"), "discount");
  await discount.getByText("buy nylon at 10 % off").waitFor();

  await visit("agent/langgraph/payment?show=conversation");
  await page.getByText("Final").waitFor();
  assert.deepEqual(await page.locator(".conversation p").allTextContents(), ["Which rope?", "Final"]);
  await visit("agent/langgraph/payment?show=state");
  const notes = page.locator(".fields > div").filter({ hasText: /^notes/ });
  assert.equal(await notes.locator(".string").textContent(), "only");

  const at = savesOf("payment").findIndex(({ labels }) => labels.step === "1") + 1;
  await visit(`agent/langgraph/payment?show=changes&at=${at}`);
  await page.getByText("Written by planner.").waitFor();
  assert.equal(
    await page.locator(".changes > div").filter({ hasText: "/plan" }).textContent(),
    '/plan changed"none yet""buy nylon"',
  );

  await visit("agent/langgraph/functional");
  await (await expand(page, "doubling")).getByText("42").waitFor();
  assert.deepEqual(faults, []);
});

// Claim: a thread of LangGraph.js has the same view. A subgraph that returns the whole conversation
// does not repeat earlier calls and tokens.
test("a thread of LangGraph.js", async () => {
  await visit("agent/langgraph/tides");
  await row(page, /publish failed.*RangeError: the harbour office is closed/).waitFor();
  await page.getByText("These steps used 140 input and 14 output tokens").waitFor();
  assert.equal(await row(page, "tides").count(), 2);
  const tools = await expand(page, "ran tides");
  await tools.getByText("Hamburg", { exact: true }).waitFor();
  await tools.getByText("High tide in Hamburg is at 14:05").waitFor();
  await row(await expand(page, "summary"), "write").waitFor();
  assert.deepEqual(faults, []);
});

// Claim: a running subagent appears before its task has written anything, and the view follows new saves.
test("a running thread", async () => {
  const saves = savesOf("order").map((save) => ({ ...save, agent: save.agent.replace("langgraph", "live") }));
  const cut = saves.findLastIndex(({ agent, labels }) => agent.includes(":") && labels.step === "4");
  const end = Math.min(
    cut,
    saves.findIndex(({ agent, state }) => !agent.includes(":") && state.includes("is cheapest")),
  );
  for (const save of saves.slice(0, end)) await saveVersion(hawser, save);
  await visit("agent/live/order");
  await row(page, /tools unfinished in task \(researcher\) · has a subgraph/).waitFor();
  for (const save of saves.slice(end)) await saveVersion(hawser, save);
  await row(page, "ran send_email").waitFor();
  assert.deepEqual(faults, []);
});

// Claim: a fork from a step, also from a subagent's step, starts at the same versions as the forks
// that Deep Agents has continued in the recording. Its steps appear beside those of the original.
test("forks", async () => {
  const fork = async (step: Locator, id: string) => {
    await step.getByRole("button", { name: "Fork before this step" }).click();
    await page.getByLabel("Id of the new thread").fill(id);
    await page.getByRole("dialog").getByRole("button", { name: "Fork before this step" }).click();
    await page.getByText(`graph.invoke(None, {"configurable":{"thread_id":"${id}"`).waitFor();
    const listed = await hawser.call("GET", "agents", { query: { prefix: `langgraph/${segmentOf(id)}` } });
    return (listed.json() as { agents: Agent[] }).agents.map(({ version }) => version?.origin);
  };
  const recorded = (thread: string) =>
    savesOf(thread)
      .filter(({ origin }) => origin)
      .sort((a, b) => a.agent.length - b.agent.length)
      .map(({ origin }) => origin);

  await visit("agent/langgraph/order");
  const [thread, subgraph] = await fork(await expand(page, "model calls send_email"), "what if/ü");
  assert.deepEqual(thread, recorded("thrifty")[0]);
  assert.match(subgraph?.agent ?? "", /^langgraph\/order\/tools:/);
  await visit("agent/langgraph/order");
  const subagent = await expand(page, "ran task (researcher)");
  assert.deepEqual(await fork(await expand(subagent, "440 tokens"), "inner"), recorded("second-opinion"));

  await visit("agent/langgraph/thrifty");
  const [own, original] = [page.getByRole("region", { name: "This fork" }), page.getByRole("region", { name: "The original" })];
  await (await expand(own, "model changed")).getByText("Both offers are too expensive.").waitFor();
  await row(original, "ran send_email").waitFor();
  assert.equal(await row(original, "write_file").count(), 0); // this step precedes the fork
  assert.equal((await own.boundingBox())?.y, (await original.boundingBox())?.y);
  await assertFitsPhone();

  await visit("agent/langgraph/second-opinion");
  const resumed = await expand(own, "ran task");
  await resumed.getByText("Nord delivers sooner.").waitFor();
  await row(resumed, "550 tokens").waitFor();
  assert.deepEqual(faults, []);
});

// Claim: the list shows a thread once, filters threads and runs by status, and follows changes of the status.
test("the status filter", async () => {
  const rename = (save: Save, agent: string, labels = save.labels) => saveVersion(hawser, { ...save, agent, labels });
  const done = savesOf("order").at(-1) as Save;
  const lease = "ab".repeat(16);
  await hawser.call("PUT", `leases/${lease}`, { query: { namespace: undefined, ttl_ms: "3600000", instance: "host-4" } });
  const running = (id: string) => ({ checkpoint: "1", "hawser.lease": id, "hawser.queue": "langgraph" });
  await rename(done, "langgraph/busy", running(lease));
  await rename(done, "langgraph/dead", running("0".repeat(32)));
  await hawser.agent("runs/sleeps").save({}, { labels: { run: "sleeping" } });
  await hawser.agent("runs/broken").save({}, { labels: { run: "waiting", question: "The run has failed: no. Try it again?" } });
  await hawser.agent("plain").save({});
  const expectNames = (...names: string[]) =>
    page.waitForFunction(
      (want) => Array.from(document.querySelectorAll(".agents tbody th"), (cell) => cell.textContent).join() === want,
      names.join(),
    );

  await visit("agents/langgraph?find=order");
  await expectNames("langgraph/order", "langgraph/reorder");
  await visit("agents");
  await page.getByLabel("Status").selectOption("failed");
  await expectNames("langgraph/payment", "langgraph/tides", "runs/broken");
  await page.getByLabel("Status").selectOption("crashed");
  await expectNames("langgraph/dead");
  await visit("agents/runs?status=waiting");
  await expectNames("runs/sleeps");
  await visit("agents/langgraph?status=running");
  await expectNames("langgraph/busy");
  await rename(done, "langgraph/busy");
  await rename(done, "langgraph/new", running(lease));
  await rename(done, "langgraph/new/tools:1");
  await expectNames("langgraph/new");
  assert.deepEqual(faults, []);
});

// Claim: the first screen and the thread's own screen report a crash, and do not call it a question.
test("a crashed thread and a waiting thread are marked", async () => {
  const done = savesOf("order").at(-1) as Save;
  await saveVersion(hawser, { ...done, agent: "given-up/thread", labels: { ...done.labels, "hawser.crashed": "4" } });
  await visit("");
  await page.getByRole("link", { name: /threads? ha(s|ve) crashed/ }).waitFor();
  await page.getByRole("link", { name: "waiting for your answer" }).waitFor();
  await visit("agent/langgraph/reorder");
  await page.locator(".lead + p").getByRole("link", { name: "One thing is waiting for your answer" }).waitFor();
  await visit("agent/given-up/thread");
  await page.getByText("The thread has crashed: its process died 4 times").waitFor();
  await page.getByRole("link", { name: "Resume or dismiss it" }).click();
  await page.getByRole("heading", { name: "given-up/thread has crashed" }).waitFor();
  assert.deepEqual(faults, []);
});

// Claim: the error of a step is text on the agent's screen and among the waiting items.
test("the error of a failed step is shown", async () => {
  const text = "<b>the account</b> is frozen";
  const fail = () => Promise.reject(new Error(text));
  await hawser.agent("payer").save(0);
  await assert.rejects(hawser.run("payer", fail, { start: 0, ttl: 120_000 }), { message: text });
  await visit("agent/payer");
  await page.getByText(`Error: ${text}`).waitFor();
  await visit("waiting/payer");
  await page.getByRole("heading", { name: text }).waitFor();
  await visit("");
  await page.getByRole("link", { name: /agents? makes? no progress/ }).waitFor();
  await hawser.agent("payer").delete();
  assert.deepEqual(faults, []);
});

// Claim: an approval has a readable headline, also if a saver of 0.2.0 has stored cut-off JSON.
test("the headline of an approval", async () => {
  await saveThread(hawser, "old", '{"action_requests": [{"name": "pay", "args": {"to…', []);
  await visit("waiting/langgraph");
  await page.getByRole("heading", { name: "langgraph/reorder asks: Approve send_email? to: orders@sued.example" }).waitFor();
  await page.getByRole("heading", { name: "langgraph/old asks: Approve pay?" }).waitFor();
  await page.getByLabel("Approve").waitFor();
  assert.deepEqual(faults, []);
});

// Claim: names, errors and tool calls stay text, and a value or a state that cannot be decoded is shown as bytes.
test("untrusted and malformed checkpoints", async () => {
  const markup = `<img src=x onerror=alert(1)>${"W".repeat(300)}`;
  const message = {
    type: "ai",
    content: markup,
    tool_calls: [{ name: markup, args: { [markup]: markup }, id: { toString: 1 } }],
  };
  const values: [unknown[], string, string][] = [
    [["checkpoint"], "json", '{"ts":{"toString":1},"versions_seen":7}'],
    [["channel", "broken", 1], "msgpack", "\xc1rest"],
    [["channel", "secret", 1], "msgpack+aes", "1234"],
    [["channel", "__pregel_tasks", 1], "json", "[null,7]"],
    [["write", "a", 0, "messages", `~__pregel_pull, ${markup}`], "json", JSON.stringify([message])],
    [["write", "b", -1, "__error__", { toString: 1 }], "json", JSON.stringify(markup)],
  ];
  const parts = values.map(([about, kind, data]) => [...about, kind, data.length]);
  const state = `${JSON.stringify({ format: 1, id: "1", parent: "1", parts })}\n${values.map((value) => value[2]).join("")}`;
  const labels = { checkpoint: "1", source: "loop" };
  await saveVersion(hawser, { agent: "bad/thread", labels, state });
  await visit("agent/bad/thread");
  await (await expand(page, "calls <img")).getByRole("heading", { name: markup }).waitFor();
  await row(page, "Task failed").getByText("<img src=x").waitFor();
  await assertFitsPhone();
  await visit("agent/bad/thread?show=state");
  await page.getByText("\\xc1rest").waitFor();
  await page.getByText("4 B, encrypted").waitFor();

  await saveVersion(hawser, { agent: "bad/thread", labels, state: "\xffno header" });
  await visit("agent/bad/thread?at=2");
  await page.getByText("A checkpoint cannot be decoded").waitFor();
  await visit("agent/bad/thread?at=2&show=state");
  await page.getByText("\\xffno header").waitFor();
  await visit("agent/bad/thread?at=2&show=changes");
  await page.getByText(/^Bytes 0 to/).waitFor();
  assert.deepEqual(faults, []);
});

test("delta channels", () => {
  assert.deepEqual(replay("files", { a: 1, b: 2 }, [{ a: null }, { c: 3 }]), { b: 2, c: 3 });
  assert.deepEqual(replay("log", [1], [[2], { __overwrite__: [3] }, [4]]), [3, 4]);
  assert.deepEqual(replay("sum", 1, [2, 3]), { seed: 1, writes: [2, 3] });
  assert.deepEqual(replay("messages", ["old"], [[{ type: "remove", id: "__remove_all__", content: "" }], ["user", "hi"]]), [
    { role: "user", content: "hi" },
  ]);
});

// Claim: a step shows the writes that the next checkpoint carries.
test("carried writes", async () => {
  const save = (id: string, parent: string, labels: Record<string, string>, values: [unknown[], unknown][]) => {
    const texts = values.map(([, value]) => JSON.stringify(value));
    const parts = values.map(([about], i) => [...about, "json", texts[i]?.length]);
    const head = { format: 1, thread: "carried", ns: "", id, parent, labels, newest: id, last: id, parts };
    const state = `${JSON.stringify(head)}\n${texts.join("")}`;
    return saveVersion(hawser, { agent: "carried/t", labels: { ...labels, checkpoint: id, step: id, source: "loop" }, state });
  };
  await save("1", "", {}, [
    [["checkpoint"], {}],
    [["channel", "__pregel_tasks", 1], [["planner", {}]]],
  ]);
  await save("2", "1", { carries: "1" }, [
    [["checkpoint"], {}],
    [["channel", "plan", 2], "the whole plan"],
    [["past", "__hawser_carried", "task", 0, "plan", "~__pregel_push, 0000000000"], "buy nylon"],
  ]);
  await visit("agent/carried/t");
  await (await expand(page, /planner.*changed plan/)).getByText("buy nylon").waitFor();
  await visit("agent/carried/t?show=changes&at=2");
  await page.getByText("Written by planner.").waitFor();
  await visit("agent/carried/t?show=state");
  await page.locator(".fields").getByText("the whole plan").waitFor();
  assert.equal(await page.getByText("__hawser_carried").count(), 0);
});

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Measures the console with many threads, many agents, a long history and a large state: make console-large.
// AGENTS=0 measures only the threads.

import type { Page } from "playwright-core";
import { type Server, startServer } from "../../../sdk/typescript/src/testing";
import { openBrowser, openConsole } from "./browser";
import { copyThreads, restoreActivity } from "./recording";

const agents = Number(process.env.AGENTS ?? 100_000);
const threads = Number(process.env.THREADS ?? 100_000);
const versions = Number(process.env.VERSIONS ?? 20_000);
const stateBytes = 50_000_000;

const browser = await openBrowser();
const hawser = await startServer();
try {
  await restoreActivity(hawser);
  await copyThreads(hawser, "threads", 0, threads);
  const { page, faults } = await openConsole(browser, hawser.url, "#/nowhere");
  await page.getByText("Page not found").waitFor();
  await measureThreads(page);
  if (agents > 0) await measureAgents(page);
  if (faults.length > 0) throw new Error(faults.join("\n"));
} finally {
  await browser.close();
  await hawser.stop();
}

/** Prints the time and the requests from an action until an element appears. */
async function measure(page: Page, what: string, act: () => Promise<unknown>, ready: string): Promise<void> {
  let requests = 0;
  const count = () => requests++;
  page.on("request", count);
  const [begun, before] = [performance.now(), await nodeUsage()];
  await act();
  await page.locator(ready).first().waitFor();
  const ms = Math.round(performance.now() - begun);
  page.off("request", count);
  const after = await nodeUsage();
  const [calls, cpu] = [after.calls - before.calls, Math.round(1000 * (after.seconds - before.seconds))];
  console.log(`${what}: ${ms} ms, ${requests} requests; in the node ${calls} calls and ${cpu} ms of CPU time`);
}

/** Returns the calls that the node has handled, and its CPU time. */
async function nodeUsage(): Promise<{ calls: number; seconds: number }> {
  const lines = (await (await fetch(`${hawser.url}/metrics`)).text()).split("\n");
  const sum = (name: string) =>
    lines.filter((line) => line.startsWith(name)).reduce((total, line) => total + Number(line.split(" ").at(-1)), 0);
  return { calls: sum("hawser_calls_total"), seconds: sum("process_cpu_seconds_total") };
}

function visit(page: Page, address: string): () => Promise<void> {
  return () => page.evaluate((to) => location.assign(to), address);
}

async function measureThreads(page: Page): Promise<void> {
  const time = async (what: string, address: string, ready: string) => {
    await visit(page, "#/nowhere")();
    await page.getByText("Page not found").waitFor();
    await measure(page, what, visit(page, address), ready);
  };
  const [list, lastRow] = ["#/activity?ns=threads", "text=Where is my order? >> nth=24"];
  await time(`the newest of ${threads} threads of the LangGraph server, as a preview`, list, lastRow);
  await visit(page, "#/nowhere")();
  await measure(
    page,
    "the rest of the node's first scan",
    () => fetch(`${hawser.url}/v1/activity?namespace=threads&limit=1`),
    "main",
  );
  await copyThreads(hawser, "threads", threads, threads + 100);
  await time("the same page, after 100 more threads", list, lastRow);
  await time("the next page", (await page.getByRole("link", { name: "Older" }).getAttribute("href")) ?? "", lastRow);
  await time("Now, with its count and its failures", "#/?ns=threads", "h1 a");
  await time("Now, with the questions of all threads", "#/?ns=threads", "h1 em");
}

async function measureAgents(page: Page): Promise<void> {
  await visit(page, "#/nowhere")();
  await fill(hawser);
  const time = (what: string, address: string, ready: string) => measure(page, what, visit(page, address), ready);
  await time(`the first of ${agents} agents`, "#/agents", ".agents tbody th");
  await time("how many there are, and what they store", "#/agents", ".groups li");
  await time("what waits for a person at any of them", "#/waiting", "text=Ship without a house number");
  await time("one found by a part of its name", "#/agents?find=-099999", "text=agent-099999");
  await time("those that store most", "#/agents?sort=size", "text=long-state");
  await time(`the newest of ${versions} versions`, "#/agent/long-history", `text=Version ${versions}`);
  await time("a version from the middle", `#/agent/long-history?at=${versions / 2}`, `h2:has-text("Version ${versions / 2}")`);
  await time("the beginning of a state of 50 MB", "#/agent/long-state?show=state", "text=are shown");
  await time("what changed between two such states", "#/agent/long-state?show=changes", "button:has-text('Compare')");
  await measure(page, "the same, compared", () => page.getByRole("button", { name: "Compare" }).click(), "text=since version 1");
}

async function fill(hawser: Server): Promise<void> {
  const pad = (n: number) => String(n).padStart(6, "0");
  const together = 64;
  await each(Math.ceil(agents / together), 8, async (batch) => {
    const parts: string[] = [];
    for (let i = batch * together; i < Math.min(agents, (batch + 1) * together); i++) {
      const state = JSON.stringify({ step: 1, agent: i });
      parts.push(`${JSON.stringify({ agent: `fleet/group-${i % 20}/agent-${pad(i)}`, size: state.length })}\n${state}`);
    }
    await hawser.call("POST", "save-all", { body: new TextEncoder().encode(parts.join("")) });
  });
  await each(versions, 32, async (i) => {
    await hawser.call("PUT", "state/long-history", { body: new TextEncoder().encode(JSON.stringify({ step: i })) });
  });
  const long = new Uint8Array(stateBytes).map((_, i) => 97 + ((i * i) % 23));
  for (const byte of [65, 66]) {
    long[stateBytes / 2] = byte;
    await hawser.call("PUT", "state/long-state", { body: long, headers: { "Content-Type": "text/plain" } });
  }
}

/** Calls a function `times` times, with limited concurrency. */
async function each(times: number, concurrency: number, call: (i: number) => Promise<void>): Promise<void> {
  let next = 0;
  await Promise.all(
    Array.from({ length: concurrency }, async () => {
      while (next < times) await call(next++);
    }),
  );
}

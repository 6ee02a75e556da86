// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Measures the console with many agents, a long history and a large state: make console-large.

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
  await fill(hawser);
  const { page, faults } = await openConsole(browser, hawser.url, "#/");
  await page.getByRole("table").first().waitFor();
  const time = async (what: string, address: string, ready: string) => {
    const begun = performance.now();
    await page.evaluate((to) => location.assign(to), address);
    await page.locator(ready).first().waitFor();
    console.log(
      `${Math.round(performance.now() - begun)
        .toString()
        .padStart(6)} ms  ${what}`,
    );
  };
  await time(`the newest of ${threads} threads`, "#/activity?ns=threads", "text=Where is my order? >> nth=24");
  await time(`the first of ${agents} agents`, "#/agents", ".agents tbody th");
  await time("how many there are, and what they store", "#/agents", ".groups li");
  await time("what waits for a person at any of them", "#/waiting", "text=Ship without a house number");
  await time("one found by a part of its name", "#/agents?find=-099999", "text=agent-099999");
  await time("those that store most", "#/agents?sort=size", "text=long-state");
  await time(`the newest of ${versions} versions`, "#/agent/long-history", `text=Version ${versions}`);
  await time("a version from the middle", `#/agent/long-history?at=${versions / 2}`, `h2:has-text("Version ${versions / 2}")`);
  await time("the beginning of a state of 50 MB", "#/agent/long-state?show=state", "text=are shown");
  await time("what changed between two such states", "#/agent/long-state?show=changes", "button:has-text('Compare')");
  const begun = performance.now();
  await page.getByRole("button", { name: "Compare" }).click();
  await page.getByText("since version 1").waitFor();
  console.log(
    `${Math.round(performance.now() - begun)
      .toString()
      .padStart(6)} ms  the same, compared`,
  );
  if (faults.length > 0) throw new Error(faults.join("\n"));
} finally {
  await browser.close();
  await hawser.stop();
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

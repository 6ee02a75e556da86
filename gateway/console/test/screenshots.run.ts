// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Takes the pictures of docs/console.md: make generate NAME=screenshots.

import { randomBytes } from "node:crypto";
import { mkdir } from "node:fs/promises";
import { startServer } from "../../../sdk/typescript/src/testing";
import type { Agent, Cluster } from "../src/api";
import { openBrowser, openConsole } from "./browser";
import { makeCrew, makeWaiting } from "./crew";
import { restoreActivity } from "./recording";
import { saveRecordedThreads } from "./threads";

/**
 * Returns a day of made-up data for the charts, because the cluster in the screenshots is only a
 * minute old.
 */
function madeUpDay() {
  const step = 300_000;
  const points = Array.from({ length: 288 }, (_, i) => {
    const load = 1.2 + Math.sin(i / 46 - 1) + 0.15 * Math.sin(i * i);
    return {
      time: new Date((Math.floor(Date.now() / step) - 287 + i) * step).toISOString(),
      saves: Math.round(400 * load),
      save_p99_ms: i === 201 ? 41 : 6 + 3 * load,
      used_bytes: 300_000 + 2000 * i,
      free_bytes: 66e9,
    };
  });
  return { step_ms: step, points, missing: [] };
}

const folder = process.argv[2] ?? "../../docs/console";
await mkdir(folder, { recursive: true });
const browser = await openBrowser();
const hawser = await startServer({ nodes: 3 });
try {
  await restoreActivity(hawser);
  await makeCrew(hawser);
  await makeWaiting(hawser, "order-18");
  const archive = new TextEncoder().encode(randomBytes(200_000).toString("hex"));
  await hawser.call("PUT", "state/crawler", { query: { namespace: "research" }, body: archive });
  const { members } = (await hawser.call("GET", "cluster", { query: { namespace: undefined } })).json() as Cluster;
  const url = `http://${members.find(({ leader }) => !leader)?.http_address}`;
  const { version } = (await hawser.call("GET", "agents/runs/refund-9")).json() as Agent;
  const recordedAt = Date.parse(version?.created_at ?? "");
  const shots = [
    { name: "now", address: "", ready: ".activity", viewport: { width: 1180, height: 1540 } },
    { name: "activity", address: "#/activity", ready: "text=Hello, ADK", viewport: { width: 1180, height: 1000 } },
    { name: "agents", address: "#/agents", ready: ".agents tbody th" },
    { name: "agent", address: "#/agent/crew/writer?at=14", ready: ".conversation .new", viewport: { width: 1180, height: 1120 } },
    {
      name: "agent-dark",
      address: "#/agent/crew/buyer?at=12&from=9&show=changes",
      ready: ".changes dt",
      colorScheme: "dark" as const,
    },
    { name: "run", address: "#/item/runs/order-17", ready: ".axis li", viewport: { width: 1180, height: 900 } },
    { name: "phone", address: "#/activity", ready: "text=Where is my order?", viewport: { width: 390, height: 780 } },
    { name: "waiting", address: "#/waiting", ready: ".operation label", viewport: { width: 1180, height: 1090 } },
    // This screenshot kills the leader. It precedes the threads, whose forks would add events to the timeline.
    {
      name: "history",
      address: "#/history?last=hour",
      ready: ".moments li:has-text('in place of n')",
      viewport: { width: 1180, height: 1010 },
    },
    { name: "thread", address: "#/item/langgraph/order", ready: ".nested .task", viewport: { width: 1180, height: 1100 } },
    {
      name: "fork",
      address: "#/item/langgraph/thrifty",
      ready: "[aria-label='The original'] .task",
      viewport: { width: 1180, height: 560 },
    },
  ];
  for (const { name, address, ready, viewport = { width: 1180, height: 760 }, colorScheme = "light" as const } of shots) {
    if (name === "history") await hawser.killLeader();
    if (name === "thread") await saveRecordedThreads(hawser);
    const { page, faults } = await openConsole(browser, url, address, { viewport, colorScheme, reducedMotion: "reduce" });
    if (name === "now") {
      await page.route("**/v1/cluster/trend", (route) => route.fulfill({ json: madeUpDay() }));
      await page.clock.setFixedTime(recordedAt + 600_000); // the recorded failures must be recent
      await page.reload();
    }
    if (name === "thread") await page.getByText("ran task (researcher)").click();
    if (name === "run") await page.locator(".axis summary").getByText("pay").click();
    await page.locator(ready).first().waitFor();
    if (name === "thread") await page.getByRole("navigation", { name: "Views" }).evaluate((views) => views.scrollIntoView());
    if (name === "fork") await page.getByRole("region", { name: "Steps" }).evaluate((steps) => steps.scrollIntoView());
    await page.waitForLoadState("load");
    await page.evaluate(() => document.fonts.ready);
    await page.screenshot({ path: `${folder}/${name}.png` });
    if (faults.length > 0) throw new Error(`${name}: ${faults.join("\n")}`);
    await page.context().close();
  }
} finally {
  await browser.close();
  await hawser.stop();
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests the view of an agent's output stream.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { startServer } from "../../../sdk/typescript/src/testing";
import { openBrowser, openConsole } from "./browser";

test("the agent's screen follows its stream, applies resets, and keeps chunks as text", async (t) => {
  const browser = await openBrowser();
  t.after(() => browser.close());
  const hawser = await startServer();
  t.after(() => hawser.stop());
  const agent = hawser.agent("chats/ada");
  const append = (...entries: object[]) => {
    const body = JSON.stringify({ writer: randomBytes(16).toString("hex"), sequence: 1, entries });
    return hawser.call("POST", "streams/chats/ada", { headers: { "Content-Type": "application/json" }, body });
  };
  await agent.save({});
  const { page, faults } = await openConsole(browser, hawser.url, "#/agent/chats/ada");
  const output = page.getByRole("region", { name: "Output stream" });
  const paragraphs = () => output.locator("p").allTextContents();

  await page.waitForResponse(/\/v1\/streams\//);
  assert.equal(await output.count(), 0);

  await append({ step: "answer", attempt: "1", values: ["first ", "attempt"] });
  await output.getByText("first attempt").waitFor();

  const markup = "<img src=x onerror=alert(1)>\n\ndata: <script>alert(2)</script>";
  await append(
    { step: "answer", attempt: "2", values: [markup, "\u202e", { tool: "search" }] },
    { step: "answer", commit: true },
  );
  await output.getByText("answer, complete").waitFor();
  assert.deepEqual(await paragraphs(), ["answer, complete", `${markup}\\u202e\n{"tool":"search"}\n`]);
  assert.equal(await output.locator("img, script").count(), 0);

  for (let i = 1; i <= 25; i++) await append({ step: `step ${i}`, attempt: "1", values: [`${"x".repeat(60_000)}end ${i}`] });
  await agent.save({}, { labels: { "hawser.finished": "true" } });
  await page.reload();
  await page.getByText("Output stream, finished").waitFor();
  const shown = await paragraphs();
  assert.deepEqual([shown.length, shown[0], shown[1]], [41, "Earlier output is not shown.", "step 6"]);
  assert.equal(shown.at(-1), `${"x".repeat(19_994)}end 25`);

  await agent.delete();
  await output.waitFor({ state: "detached" });
  assert.deepEqual(faults, []);
});

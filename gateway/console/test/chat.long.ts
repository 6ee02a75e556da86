// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs the chat example of sdk/python/examples/chat in Chromium, against three nodes.

import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { Hawser } from "../../../sdk/typescript/src/client/client";
import { startServer } from "../../../sdk/typescript/src/testing";
import { openBrowser } from "./browser";
import { compiledReader } from "./manual";

const python = fileURLToPath(new URL("../../../sdk/python", import.meta.url));

/**
 * Runs the example's agent with a gate in its model. Each attempt at an answer stops before the word
 * "page" until the module's folder has a file that is named after the question's first word.
 */
const gatedAgent = `
import asyncio, pathlib
import mocks
from agent import chat

scripted, mocks.DELAY = mocks.model, 0.01

async def gated(messages):
    word = messages[-1]["content"].split()[0]
    async for token in scripted(messages):
        while token == "page " and not pathlib.Path(__file__).with_name(word).exists():
            await asyncio.sleep(0.05)
            yield ""
        yield token

mocks.model = gated
`;

/** Returns the text of a turn up to the gate: the question, and the start of the answer. */
const partial = (question: string) => `${question}You asked "${question}". Reload the `;
const whole = (question: string) =>
  `${partial(question)}page or kill a process now: every word of this answer still appears exactly once. `;

test("the chat shows each answer and approval once after a reload, the agent's death and the leader's death", async (t) => {
  const browser = await openBrowser();
  t.after(() => browser.close());
  const cluster = await startServer({ nodes: 3 });
  const gates = mkdtempSync(`${tmpdir()}/chat-`);
  const children: ChildProcess[] = [];
  t.after(async () => {
    for (const child of children) child.kill("SIGKILL");
    await cluster.stop();
    rmSync(gates, { recursive: true });
  });
  writeFileSync(`${gates}/browser.js`, compiledReader());
  writeFileSync(`${gates}/gated.py`, gatedAgent);
  const worker = ["-m", "hawserdb.durable", "work", "gated"];
  const nodes = cluster.url.split(",");
  const db = new Hawser({ url: cluster.url, timeout: 120_000 });
  const page = await browser.newPage();
  page.setDefaultTimeout(180_000);
  const reads: URL[] = [];
  const faults: string[] = [];
  page.on("request", (request) => request.resourceType() === "eventsource" && reads.push(new URL(request.url())));
  page.on("pageerror", (error) => faults.push(error.message));

  const start = (args: string[], url = cluster.url) => {
    const env = { ...process.env, HAWSER_URL: url, PYTHONPATH: `${python}/src:${gates}`, BROWSER_JS: `${gates}/browser.js` };
    const child = spawn("python3", ["-B", ...args], {
      cwd: `${python}/examples/chat`,
      env,
      stdio: ["ignore", "pipe", "inherit"],
    });
    children.push(child);
    return child;
  };
  const leader = async () => {
    for (;;) {
      const answer = await db.call("GET", "cluster", { query: { namespace: undefined } });
      const { members } = answer.json() as { members: { leader: boolean; http_address: string }[] };
      const found = members.find((member) => member.leader);
      if (found) return `http://${found.http_address}`;
    }
  };
  /** Starts a backend that prefers the leader, so that the page reads from the leader, and opens its page. */
  const open = async () => {
    const first = await leader();
    const backend = start(["app.py", "0", "--no-worker"], [first, ...nodes.filter((node) => node !== first)].join());
    for await (const line of createInterface({ input: backend.stdout })) return page.goto(line.replace("Open ", ""));
    assert.fail("app.py exited before it printed its address");
  };

  const asked: string[] = [];
  /** Waits until the page shows the earlier answers, and the newest answer up to the gate. */
  const midAnswer = () =>
    page.waitForFunction(
      (text) => document.querySelector("main")?.textContent === text,
      asked.slice(0, -1).map(whole).join("") + partial(asked.at(-1) as string),
    );
  /** Asks a question, calls `interrupt` in the middle of the answer, and checks the page's final text. */
  const ask = async (question: string, interrupt: () => Promise<void>) => {
    asked.push(question);
    await page.getByLabel("Question").fill(question);
    await page.getByRole("button", { name: "Ask" }).click();
    await midAnswer();
    await interrupt();
    writeFileSync(`${gates}/${question.split(" ")[0]}`, "");
    await page.locator("section.complete", { hasText: question }).waitFor();
    assert.deepEqual(await page.locator("section").allTextContents(), asked.map(whole));
  };

  const agent = start(worker);
  await open();
  await ask("reload <img src=x onerror=alert(1)> ü𝕏", async () => {
    await page.reload();
    await midAnswer();
  });
  await ask("crash the agent", async () => {
    agent.kill("SIGKILL");
    await once(agent, "exit");
    start(worker);
  });
  await ask("kill the leader", async () => {
    // On a busy machine, another node may have become the leader since the page was opened.
    for (let tries = 0; reads.at(-1)?.origin !== (await leader()); tries++) {
      assert.ok(tries < 5, "the page does not read from the leader");
      await open();
      await midAnswer();
    }
    process.kill(cluster.pids[nodes.indexOf(reads.at(-1)?.origin as string)] as number, "SIGKILL");
  });

  assert.ok(reads.at(-1)?.searchParams.get("after"), "the page resumes after its last event");
  assert.equal(await page.locator("main img").count(), 0);

  const press = (name: string) => page.getByRole("button", { name, exact: true }).click();
  const send = async (text: string, button = "Ask") => {
    await page.getByLabel("Question").fill(text);
    await Promise.all([page.waitForResponse("**/send"), press(button)]);
  };
  await send("refund 17");
  await page.getByText('refund {"order":17}').waitFor();
  await send("endless answer"); // waits behind the approval, and its gate never opens
  await page.reload();
  await press("yes");
  await page.locator("section", { hasText: partial("endless answer") }).waitFor();
  await send("refund 18", "Interrupt");
  await page.getByText('refund {"order":18}').waitFor();
  await send("reload again", "Interrupt");
  await page.locator("section.complete", { hasText: "reload again" }).waitFor();
  const [paid, stopped, declined, ...rest] = (await page.locator("section").allTextContents()).slice(asked.length);
  assert.equal(paid, 'refund 17refund {"order":17}: yesResult: order 17 is refunded ');
  assert.equal(stopped, partial("endless answer"));
  assert.match(declined as string, /^refund 18refund {"order":18}: no/);
  assert.deepEqual(rest, [whole("reload again")]);
  assert.deepEqual(faults, []);
});

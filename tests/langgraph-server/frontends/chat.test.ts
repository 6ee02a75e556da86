// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests the LangGraph server with LangGraph's JavaScript client, its two React hooks and agent-chat-ui.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { after, beforeEach, test } from "node:test";
import { eventually } from "@hawserdb/test-starter";
import { Client, type Message } from "@langchain/langgraph-sdk";
import { chromium } from "playwright-core";
import { apiUrl, killWorker, listen, reset, stop, timeout, world } from "./deployment.js";
import { approval, input, textOf } from "./messages.js";
import { pages } from "./pages.js";

const programs = [process.env.CHROMIUM, "/usr/bin/chromium", "/usr/bin/chromium-browser", "/usr/bin/google-chrome"];
const executablePath = programs.find((program) => program && existsSync(program));
assert.ok(executablePath, "there is no Chromium: install Debian's package chromium, or name the program in $CHROMIUM");
const browser = await chromium.launch({ executablePath, chromiumSandbox: process.getuid?.() !== 0 });
const page = await browser.newPage();
page.setDefaultTimeout(timeout);
page.on("pageerror", (error) => console.error(error));
page.on("response", (response) => response.ok() || console.error(response.status(), response.url()));
const url = await listen(pages);
const client = new Client<{ messages: Message[] }>({ apiUrl, apiKey: null });

beforeEach(reset);
after(async () => {
  await browser.close();
  pages.close().closeAllConnections();
  await stop();
});

const partial = "You said";
const turn = (text: string) => [text, `You said ${text}`];
const saved = async (id: string) => (await client.threads.getState(id)).values.messages.map(textOf);
const reaches = (id: string, status: string) => eventually<string>(async () => (await client.threads.get(id)).status, status);

test("client: a stream continues after a kill", async () => {
  const { thread_id: id } = await client.threads.create();
  const tokens: string[] = [];
  let shown: string[] = [];
  world.held = "model";
  for await (const part of client.runs.stream(id, "chat", { input: input("hi"), streamMode: ["values", "messages-tuple"] })) {
    if (part.event === "values") shown = part.data.messages.map(textOf);
    if (part.event === "messages" && tokens.push(textOf(part.data[0])) === 1) {
      await killWorker();
      world.release();
    }
  }
  assert.deepEqual(tokens.filter(Boolean).slice(-2), [partial, " hi"]);
  assert.deepEqual([shown, await saved(id)], [turn("hi"), turn("hi")]);
});

test("client: a repeated approval is refused, and a cancel stops the call", async () => {
  const { thread_id: id } = await client.threads.create();
  const approve = () => client.runs.create(id, "chat", { command: { resume: approval }, strictResume: true });
  await client.runs.wait(id, "chat", { input: input("pay") });
  world.held = "rent";
  const { run_id: run } = await approve();
  await assert.rejects(approve(), { status: 409 });
  await eventually(() => world.waiting.size, 1);
  await client.runs.cancel(id, run, true);
  await eventually(() => world.waiting.size, 0);
  await eventually(async () => (await client.runs.get(id, run)).status, "interrupted");
  assert.deepEqual([...world.calls], ["rent"]);
});

const thread = () => String(new URL(page.url()).searchParams.get("threadId"));
const button = (name: string) => page.getByRole("button", { name, exact: true }).last();
const messages = page.locator("main > p, p.text-right, .markdown-content, [data-type=error]");
const shows = (...lines: string[]) => eventually(() => messages.allTextContents(), lines);

async function say(text: string): Promise<void> {
  await page.getByPlaceholder("Type your message").fill(text);
  await button("Send").click();
}

/** Checks that the finished page and the saved thread both consist of the lines. */
async function ends(...lines: string[]): Promise<void> {
  await eventually(() => saved(thread()), lines);
  await reaches(thread(), "idle");
  await button("Send").waitFor();
  await shows(...lines);
}

async function asks(question: string): Promise<void> {
  await page.getByText(question).waitFor();
  await reaches(thread(), "interrupted");
  await button("Send").waitFor();
}

const open = (path: string) => page.goto(`${url}/${path}?${new URLSearchParams({ apiUrl, assistantId: "chat" })}`);

/** Opens a new chat, and holds its first answer in the middle. */
async function begin(path: string): Promise<void> {
  await open(path);
  world.held = "model";
  await say("hi");
  await shows("hi", partial);
  await eventually(() => world.waiting.size, 1);
}

for (const path of ["sdk", "react", "ui"]) {
  test(`${path}: the answer appears once after a kill`, async () => {
    await begin(path);
    await killWorker();
    await shows("hi", partial);
    world.release();
    await ends(...turn("hi"));
    await say("more");
    await ends(...turn("hi"), ...turn("more"));
    await page.reload();
    await ends(...turn("hi"), ...turn("more"));
  });

  for (const reloads of [false, true]) {
    test(`${path}: one approval answers one question, through ${reloads ? "reloads" : "a kill"}`, async () => {
      await open(path);
      await say("pay");
      for (const name of ["rent", "tax"]) {
        await asks(`Pay the ${name}?`);
        if (reloads) await page.reload().then(() => asks(`Pay the ${name}?`));
        assert.ok(!world.calls.has(name));
        if (!reloads && name === "rent") world.held = name;
        await button("Approve").click();
        if (world.held) await killWorker();
        world.release();
      }
      await ends(...turn("pay"));
      await button("Approve").waitFor({ state: "detached" });
      assert.deepEqual([...world.calls], ["rent", "tax", "model"]);
    });
  }
}

for (const path of ["sdk", "react"]) {
  test(`${path}: a reloaded page continues the answer, also after a kill`, async () => {
    await begin(path);
    await page.reload();
    await shows("hi", partial);
    await killWorker();
    await page.reload();
    await shows("hi", partial);
    world.release();
    await ends(...turn("hi"));
  });

  test(`${path}: a stop cancels the model's call, and the chat continues`, async () => {
    await begin(path);
    await button("Cancel").click();
    await eventually(() => world.waiting.size, 0);
    world.release();
    await say("more");
    await ends("hi", ...turn("more"));
  });
}

// agent-chat-ui does not set reconnectOnMount, so it neither rejoins nor cancels a run.
for (const [name, leave] of Object.entries({ reload: () => page.reload(), stop: () => button("Cancel").click() })) {
  test(`ui: the run finishes after a ${name}, and the next load shows its answer`, async () => {
    await begin("ui");
    await leave();
    await button("Send").waitFor();
    world.release();
    await reaches(thread(), "idle");
    await page.reload();
    await ends(...turn("hi"));
  });
}

test("ui: a regenerated answer replaces the old answer through a kill, and the history lists the thread", async () => {
  await open("ui");
  await say("ropes");
  await shows(...turn("ropes"));
  await ends(...turn("ropes"));
  world.held = "model";
  await button("Refresh").click();
  await shows("ropes", partial);
  await killWorker();
  world.release();
  await ends(...turn("ropes"));
  await page.reload();
  await button("ropes").waitFor({ state: "attached" });
});

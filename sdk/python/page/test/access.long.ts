// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests a project with `auth`, a mount prefix and its own route on /try. `make full` runs this file.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import type { Page } from "playwright-core";
import { press, Stage, say, shows, whole } from "./stage";

const stage = new Stage();
before(() => stage.serve("--config", "access.json"));
afterEach(() => stage.closePages());
after(() => stage.stop());

const refused = "The server responded with 401: unknown key. Enter a token or a header under Settings.";

async function signIn(page: Page, field: string, text: string): Promise<void> {
  await shows(page, { problem: refused });
  await page.getByLabel(field).fill(text);
  await press(page, "Save");
}

test("the project keeps its route", async () => {
  const own = new URL("/api/try", stage.link);
  assert.equal((await fetch(own)).status, 401);
  const response = await fetch(own, { headers: { Authorization: "Bearer secret-of-ann" } });
  assert.equal(await response.text(), "the project's own route");
});

test("a token or a header signs a user in, who sees only what auth allows", async () => {
  const ann = await stage.open(stage.link);
  await signIn(ann, "Token", "secret-of-ann");
  await say(ann, "I am Ann");
  await shows(ann, { status: "Ready", messages: whole("I am Ann") });
  await ann.reload();
  await shows(ann, { status: "Ready", messages: whole("I am Ann") });
  assert.deepEqual(await ann.getByRole("listitem").allTextContents(), ["start", "model", "approval", "end"]);
  assert.doesNotMatch(ann.url(), /secret/);

  const bob = await stage.open(ann.url());
  await signIn(bob, "Other headers", "X-Api-Key: secret-of-bob");
  await bob.getByText("The server responded with 404").waitFor();
  await bob.getByText("The graph cannot be drawn").waitFor();
  await shows(bob, { messages: [] });
  await press(bob, "New conversation");
  await say(bob, "I am Bob");
  await shows(bob, { status: "Ready", messages: whole("I am Bob") });
  await press(bob, "History");
  await bob.getByRole("link", { name: "I am Bob" }).waitFor();
  assert.equal(await bob.locator("#threads a").count(), 1);
});

test("the prefix leads to the page", async () => {
  for (const path of ["/api", "/api/"]) assert.equal((await fetch(new URL(path, stage.link))).url, stage.link.split("#")[0]);
});

test("the console forks a user's thread only into a thread that the server has created", async () => {
  const ann = await stage.open(stage.link);
  await signIn(ann, "Token", "secret-of-ann");
  await say(ann, "fork");
  await shows(ann, { status: "Ready", messages: whole("fork") });
  const steps = await stage.openInConsole(ann);
  const call = async (name: string) =>
    stage.call(await steps.getByText(name).innerText(), { Authorization: "Bearer secret-of-ann" });
  await steps.locator(".task > summary", { hasText: "model" }).click();
  await press(steps, "Fork before this step");
  const id = await steps.getByLabel("Id of the new thread").inputValue();
  await press(steps.getByRole("dialog"), "Fork before this step");
  await steps.getByText("The server has no thread with this id").waitFor();
  await call("client.threads.create");
  await press(steps.getByRole("dialog"), "Fork before this step");
  await call("client.runs.wait");
  const fork = await stage.open(`${stage.link}#graph=support&thread=${id}`);
  await signIn(fork, "Token", "secret-of-ann");
  await shows(fork, { status: "Ready", messages: whole("fork") });
});

test("only --public-page serves the page to another machine, or under another name", async () => {
  // Chromium resolves this name to loopback, and uvicorn takes the peer from the header of a local proxy.
  const named = stage.link.replace("127.0.0.1", "other.localhost");
  const proxied = { extraHTTPHeaders: { "X-Forwarded-For": "192.0.2.1" } };
  for (const page of [await stage.open(named), await stage.open(stage.link, proxied)])
    await page.getByText("served only to localhost; see --public-page").waitFor();

  await stage.kill();
  await stage.serve("--config", "access.json", "--public-page");
  const page = await stage.open(named, proxied);
  await signIn(page, "Token", "Bearer secret-of-ann");
  await say(page, "from afar");
  await shows(page, { status: "Ready", messages: whole("from afar") });
});

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs Mastra in worker processes, against the cluster in $HAWSER_URL.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { type TestContext, test } from "node:test";
import { fileURLToPath } from "node:url";
import { HawserStore } from "../src/index.js";

assert.ok(process.env.HAWSER_URL, "run this by npm test");
const root = fileURLToPath(new URL("../..", import.meta.url));

/** Starts a worker, and appends each step that the worker runs to `did`. */
function worker(t: TestContext, prefix: string, did: string[] = [], env = {}) {
  const options = { env: { ...process.env, ...env } };
  const started = spawn(process.execPath, [`${root}/dist/test/worker.js`, prefix], {
    ...options,
    stdio: ["pipe", "pipe", "inherit"],
  });
  const ended = once(started, "close");
  const kill = () => started.kill("SIGKILL") && ended;
  t.after(kill);
  const lines = createInterface({ input: started.stdout })[Symbol.asyncIterator]();
  /**
   * Sends a command to the worker, and returns its outcome. With `until`, it returns as soon as the
   * worker begins that step.
   */
  async function ask(command: string, until?: string): Promise<string> {
    started.stdin.write(`${command}\n`);
    for (;;) {
      const { value: line = assert.fail("the worker has ended") } = await lines.next();
      if (line.startsWith("did ")) did.push(line.slice(4));
      if (line.startsWith("= ") || line === `did ${until}`) return line.slice(2);
    }
  }
  return { ask, kill };
}

test("the guide's program has the right types, and runs", async () => {
  const page = readFileSync(`${root}/../../docs/frameworks/mastra.md`, "utf8");
  const [, program] = page.match(/```ts\n(.*?)```/s) as string[];
  mkdirSync(`${root}/dist/guide`, { recursive: true });
  writeFileSync(`${root}/dist/guide/guide.ts`, `import { guide, order } from "../test/app.js";\n${program}`);
  const options = "--ignoreConfig --strict --target es2022 --module nodenext --types node --skipLibCheck".split(" ");
  execFileSync("tsc", [...options, "dist/guide/guide.ts"], { cwd: root, stdio: "inherit" });
  const printed = execFileSync(process.execPath, ["dist/guide/guide.js"], { cwd: root, encoding: "utf8" });
  assert.deepEqual(printed.match(/^did .*/gm), ["did reserve", "did charge", "did ship"]);
  assert.equal((await (await new HawserStore().getStore("memory"))?.listMessages({ threadId: "ropes" }))?.total, 2);
});

test("a conversation continues after kill -9, and two workers lose no message", async (t) => {
  const [first, a, b] = [worker(t, "talk"), worker(t, "talk"), worker(t, "talk")];
  assert.equal(await first.ask("say one"), "one");
  await first.kill();
  assert.equal(await a.ask("say two"), "one | two");
  await b.ask("say three");
  await Promise.all([a.ask("say four"), b.ask("say five")]);
  assert.deepEqual((await a.ask("say six")).split(" | ").sort().slice(0, 2), ["five", "four"]);
  assert.equal(
    (await (await new HawserStore({ prefix: "talk" }).getStore("memory"))?.listMessages({ threadId: "ropes" }))?.total,
    12,
  );
});

test("after kill -9 in a step another worker repeats only that step, and a third resumes the run", async (t) => {
  const did: string[] = [];
  const [first, second, third] = [worker(t, "crash", did, { HANG: "charge" }), worker(t, "crash", did), worker(t, "crash", did)];
  await first.ask("start order-1", "charge");
  await first.kill();
  assert.equal(await second.ask("restart order-1"), "suspended");
  await second.kill();
  const runs = await (await new HawserStore({ prefix: "crash" }).getStore("workflows"))?.listWorkflowRuns({
    workflowName: "order",
    status: "suspended",
  });
  assert.deepEqual(
    runs?.runs.map((run) => run.runId),
    ["order-1"],
  );
  assert.equal(await third.ask("resume order-1"), "success");
  assert.deepEqual(did, ["reserve", "charge", "charge", "ship"]);
});

test("of two workers that resume a run at once, one continues it", async (t) => {
  const did: string[] = [];
  const [a, b] = [worker(t, "race", did), worker(t, "race", did)];
  await Promise.all([a.ask("say awake"), b.ask("say awake")]);
  for (let round = 0; round < 10; round++) {
    assert.equal(await a.ask(`start order-${round}`), "suspended");
    const ends = await Promise.all([a, b].map(({ ask }) => ask(`resume order-${round}`)));
    assert.deepEqual(ends.map((end) => end.split(":")[0]).sort(), ["refused", "success"], ends.join("\n"));
  }
  assert.equal(did.filter((step) => step === "ship").length, 10);
});

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { done, probe, serveProbes, type Turn } from "../src/index.js";
import { HangDetector, hang, rule } from "../src/leases/hang.js";
import { sleep } from "../src/tasks/waits.js";
import { type Server, startServer } from "../src/testing.js";
import { endLease, expiringTtl, leaseOf, useLongLeases } from "./leases.js";
import { until } from "./relay.js";

let hawser: Server;
before(async () => {
  useLongLeases();
  hawser = await startServer();
});
after(() => hawser.stop());

interface Instance {
  role: string;
  state: string;
  problem?: string;
  waits_for?: string;
  metrics?: Record<string, number>;
}

const instances = async (prefix: string) =>
  ((await hawser.call("GET", "health", { query: { prefix } })).json() as { instances: Instance[] }).instances;

test("the limit of a silence follows the habit, and is patient where a takeover would do harm", async (t) => {
  let clock = 0;
  t.mock.method(performance, "now", () => clock);
  const detector = new HangDetector();
  const limit = () => (detector.silence ? (detector.silence[1] - detector.silence[0]) / 1000 : undefined);
  const step = async (seconds: number) => {
    const found = await detector.stepping(false, () => {
      clock += 1000 * seconds;
      return limit();
    });
    detector.saved();
    return found;
  };
  detector.own(3, 1);
  assert.deepEqual([await step(1), await step(1), await step(1), await step(30), await step(1)], [1200, 1200, 1200, 20, 120]);
  await detector.stepping(false, async () => {
    assert.equal(await detector.during("effect", async () => limit()), 1200);
    assert.equal(await detector.during("wait", async () => limit()), undefined);
    clock += 121_000;
    assert.equal(hang(detector.silence), "a step shows no progress for 121s");
    detector.isOwner = () => false; // after a takeover, the end of this hang must not raise the hang limit
  });
  assert.equal(await step(1), 120);
  for (const epoch of [5, 7, 9]) detector.own(epoch, epoch - 1); // simulates a step that saves halfway, and then loses the agent each time
  assert.equal(await step(1), 2400);
});

test("a long effect does not raise the limit outside of effects", async (t) => {
  let clock = 0;
  t.mock.method(performance, "now", () => clock);
  const detector = new HangDetector();
  detector.saved();
  await detector.stepping(false, async () => {
    await detector.during("effect", async () => {
      await detector.during("effect", async () => {
        clock += 300_000;
      });
      assert.deepEqual(detector.silence, [300_000, 1_500_000]); // the other effect is still in flight
    });
    assert.deepEqual(detector.silence, [300_000, 320_000]);
  });
});

test("every effect gets the long limit, unless a limit is set", async () => {
  const other = hawser.agent("limits-other");
  await other.save(0);
  for (const [options, want] of [
    [{}, 600],
    [{ stepLimit: 50_000 }, 50],
  ] as const) {
    const step = async (turn: Turn<number[]>) => {
      const limit = () => {
        const [since, due] = turn.agent.hold.detector.silence ?? [0, 0];
        return Math.round((due - since) / 1000);
      };
      if (turn.state.push(0) === 1) return;
      const policies = ["ask", "retry", "skip"] as const;
      turn.state = await Promise.all(policies.map((onUnknown) => turn.effect(onUnknown, limit, { onUnknown })));
      turn.state.push(await other.effect(`other ${want}`, limit));
      turn.progress(900_000);
      turn.state.push(await turn.effect("announced", limit));
      assert.ok(limit() < 600);
      return done;
    };
    assert.deepEqual(await hawser.run(`limits-${want}`, step, { start: [] as number[], ...options }), [
      want,
      want,
      want,
      want,
      900,
    ]);
  }
});

test("a step that hangs fails the probes, stays visible without its claim, and loses the agent", async (t) => {
  const usual = { ...rule };
  Object.assign(rule, { minSilence: 200, longSilence: 200, stuck: 0 });
  t.after(() => Object.assign(rule, usual));
  const probes = await serveProbes(0, "127.0.0.1");
  t.after(probes.close);
  const status = async (path: string) => (await fetch(`http://127.0.0.1:${probes.port}${path}`)).status;
  assert.deepEqual([await status("/health"), await status("/ready"), await status("/other")], [200, 503, 404]);

  let wake = () => {};
  const woken = new Promise<void>((resolve) => {
    wake = resolve;
  });
  const warn = t.mock.method(console, "warn", () => {});
  const first = hawser.run("hangs", () => woken, { start: {}, once: true });
  await until(async () => (await status("/health")) === 503);
  await until(async () => (await instances("hangs"))[0]?.state === "unhealthy");
  const hung = await leaseOf(hawser, "hangs");
  const second = hawser.run("hangs", () => done, { start: { by: "second" } });
  await until(() => warn.mock.calls.some((call) => call.arguments[0].includes("no longer owned")));
  await endLease(hawser, hung);
  assert.deepEqual(await second, { by: "second" });
  await until(
    async () => (await instances("hangs"))[0]?.problem?.includes("seems to hang: the step is still running after") ?? false,
  );
  const logged = warn.mock.calls.map((call) => call.arguments[0]).join("\n");
  assert.match(logged, /no longer owned by this process: .*no progress/);
  assert.match(logged, /this process is taking over, .*no progress/);
  wake();
  assert.deepEqual(await first, { by: "second" });
});

for (const hasStandby of [true, false]) {
  const name = hasStandby ? "with-standby" : "alone";
  test(`both processes log the end of a step limit, ${name}`, async () => {
    const lines: string[] = [];
    const options = { start: {}, once: true, log: (line: string) => lines.push(line) };
    let isTaken = false;
    const hang = async (turn: Turn<object>) => {
      turn.progress(60_000);
      if (hasStandby) await until(async () => (await instances(name)).filter(({ state }) => state === "healthy").length === 2);
      turn.progress();
      await until(() => isTaken);
    };
    const first = hawser.run(name, hang, { ...options, stepLimit: 2000, ttl: expiringTtl });
    await until(async () => (await instances(name)).length > 0);
    await until(async () => hasStandby || !(await leaseOf(hawser, name)));
    await hawser.run(name, () => done, options);
    isTaken = true;
    await first;
    assert.match(lines.join("\n"), /no longer owned by this process: .*no progress/);
    assert.match(lines.join("\n"), /this process is taking over, .*no progress/);
  });
}

test("reports and logs hide the secrets in errors", async () => {
  const lines: string[] = [];
  let isFixed = false;
  const fail = () => {
    throw new Error("no answer from https://me:hunter22@db/x?key=hunter22");
  };
  const options = { start: {}, checks: { db: fail }, isTransient: () => true, log: (line: string) => lines.push(line) };
  const running = hawser.run("leaks", () => (isFixed ? done : fail()), options);
  await until(async () => (await instances("leaks")).some(({ problem, waits_for }) => problem && waits_for));
  const [report] = await instances("leaks");
  isFixed = true;
  await running;
  for (const text of [report?.problem, report?.waits_for, lines[0]]) {
    assert.match(text ?? "", /https:\/\/(me:)?\[hidden\]@db\/x\?key=\[hidden\]$/);
  }
});

test("checks measure, and one that fails moves the agent", async () => {
  let isIll = false;
  const disk = () => {
    if (isIll) throw new Error("😀".repeat(100));
    return { free: 7, odd: Number.NaN };
  };
  const checks = { disk: { run: disk, interval: 20, timeout: 60_000 }, model: { run: () => false, readyOnly: true } };
  const first = hawser.run("checked", () => sleep(20), { start: {}, checks, once: true });
  await until(async () => (await instances("checked"))[0]?.metrics?.["disk free"] === 7);
  assert.deepEqual([probe("/health").status, probe("/ready").status], [200, 503]);
  isIll = true;
  await until(async () => (await instances("checked"))[0]?.problem?.startsWith("disk: 😀") ?? false);
  assert.equal(probe("/health").status, 503);
  const finish = (turn: Turn<object>) => {
    turn.state = { by: "second" };
    return done;
  };
  await hawser.run("checked", finish, { start: {} });
  assert.deepEqual(await first, { by: "second" });
});

test("the cluster finds an odd metric", async () => {
  for (let n = 0; n < 50; n++) assert.equal(await hawser.agent("measured").observe({ latency: 200 + (n % 9) }), "");
  assert.equal(await hawser.agent("measured").observe({ latency: 4000 }), "latency is 4000, its median 204");
  await assert.rejects(hawser.agent("measured").observe({ latency: Number.NaN }), { code: "invalid" });
});

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Calls that survive failures of their targets, and services with several instances.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, before, test } from "node:test";
import { isTransient, retryAfterMs } from "../src/base/transient.js";
import { CallPolicy, done, Hawser, type Instance, NotDone, type RegisterOptions, type Turn } from "../src/index.js";
import { sleep } from "../src/tasks/waits.js";
import { type Server, startServer } from "../src/testing.js";
import { relayTo, until } from "./relay.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

const like = (fields: object) => Object.assign(new Error("no"), fields);
const answer = (status: number, headers = {}) => new Response("", { status, headers });
const never = () => new Promise<never>(() => {});

/**
 * Returns a function that uses the next of these outcomes on each call. It throws an outcome that
 * is an Error, and returns any other.
 */
const scripted = (outcomes: unknown[]) => () => {
  const outcome = outcomes.shift();
  if (outcome instanceof Error) throw outcome;
  return outcome;
};

test("tells what passes", () => {
  class APIConnectionTimeoutError extends Error {}
  const passing = [
    new APIConnectionTimeoutError(),
    like({ status: 529 }),
    like({ error: { type: "error", error: { type: "overloaded_error" } } }),
    like({ lastError: like({ statusCode: 429 }) }),
    like({ $metadata: { httpStatusCode: 503 } }),
    like({ code: "ECONNABORTED" }),
    like({ code: 14, details: "no connection" }),
    new AggregateError([like({ code: "ECONNREFUSED" })]),
    new Error("search: HTTP 503"),
    new Error("HTTP error! status: 429"),
    new Error("Service Unavailable"),
    answer(503),
  ];
  const lasting = [
    like({ status: 404 }),
    like({ code: 5, details: "" }),
    like({ status: 503, transient: false }),
    new Error("order 503"),
    "",
    7,
  ];
  assert.deepEqual(
    passing.filter((error) => !isTransient(error)),
    [],
  );
  assert.deepEqual(lasting.filter(isTransient), []);
});

test("repeats only what may happen twice, and never what is permanent", async () => {
  const left = [answer(429, { "Retry-After": "0.2" }), answer(503), "paid"];
  const began = performance.now();
  await assert.rejects(new CallPolicy("bank", { pause: 0 }).call(scripted(left)), { code: "call_failed", attempts: 2 });
  assert.ok(performance.now() - began > 190);
  assert.deepEqual(left, ["paid"]);
  const model = new CallPolicy("model", { pause: 0, idempotent: true });
  assert.equal(await model.call(scripted([answer(503), new Error("tired"), "rope"])), "rope");
  for (const error of [like({ status: 401 }), new NotDone(), new TypeError()]) {
    await assert.rejects(model.call(scripted([error, "rope"])), (found) => found === error);
  }
});

test("the breaker opens for 3 s", async (t) => {
  let clock = performance.now();
  t.mock.method(performance, "now", () => clock);
  const model = new CallPolicy("model", { pause: 0, idempotent: true, attempts: 9 });
  const left = [...Array(5).fill(new Error("tired")), "rope"];
  await assert.rejects(model.call(scripted(left)), { attempts: 5, message: /breaker is open/ });
  clock += 2900;
  await assert.rejects(model.call(scripted(left)), { attempts: 0 });
  clock += 200;
  assert.equal(await model.call(scripted(left)), "rope");
});

test("an agent waits for any trouble of a target", async () => {
  const [model, left] = [new CallPolicy("model"), [new Error("tired"), done]];
  await hawser.run("patient", () => model.call(scripted(left) as () => typeof done), { start: {} });
  assert.deepEqual(left, []);
});

test("an aborted call is a timeout, unless the program's signal stays aborted", async () => {
  const stays = AbortSignal.abort();
  const signals = [AbortSignal.abort(), AbortSignal.abort(), stays, stays, stays];
  const step = () => fetch(hawser.url, { signal: signals.shift() ?? null }).then(() => done);
  await assert.rejects(hawser.run("cancelled", step, { start: {} }), { name: "AbortError" });
  assert.equal(signals.length, 1);
});

test("a call with a timeout is no hang", async () => {
  const step = async (turn: Turn<boolean[]>) => {
    const isWatched = () => turn.agent.hold.detector.silence !== undefined;
    for (const timeout of [600_000, Infinity]) turn.state.push(await new CallPolicy("model", { timeout }).call(isWatched));
    return done;
  };
  assert.deepEqual(await hawser.run("slow", step, { start: [] as boolean[] }), [false, true]);
});

test("keeps to its limits, and ends what hangs", async () => {
  let [running, most] = [0, 0];
  const work = async () => {
    most = Math.max(most, ++running);
    await sleep(10);
    running--;
  };
  const limited = new CallPolicy("model", { concurrent: 2 });
  for (const _ of [1, 2]) await assert.rejects(limited.call(never, { signal: AbortSignal.timeout(5) }), { name: "TimeoutError" });
  await Promise.all(Array.from({ length: 6 }, () => limited.call(work)));
  assert.equal(most, 2);
  const slow = new CallPolicy("model", { perSecond: 10 });
  const began = performance.now();
  await Promise.all([1, 2, 3].map(() => slow.call(() => {})));
  assert.ok(performance.now() - began >= 200);
  await assert.rejects(new CallPolicy("model", { timeout: 5 }).call(never), {
    code: "call_failed",
    message: /no response within/,
  });
});

const register = (service: string, instance: string, options: RegisterOptions = {}) =>
  new Hawser({ url: hawser.url, instance }).register(service, `${instance}:80`, { ttl: 12_000, ...options });

test("lists who is registered, also after the claim was lost", async () => {
  const service = hawser.service("listed", { attempts: 2, pause: 0 });
  const registration = await register("listed", "a/b:c (1)", { labels: { zone: "x" } });
  const [first] = await service.instances();
  assert.deepEqual([first?.name, first?.labels], ["a/b:c (1)", { zone: "x" }]);
  await hawser.call("POST", "open/listed/a%2Fb:c%20%281%29", { body: '{"reason":"a test"}' }); // the Go client uses the same agent name
  await until(async () => (await service.instances()).some((instance) => instance.id !== first?.id));
  await registration.close();
  await until(async () => (await service.instances()).length === 0);
  await assert.rejects(service.call(never), { attempts: 2, message: /no registered instance/ });
  await assert.rejects(hawser.register("no//name", "x"), { code: "invalid" });
});

test("a key stays with its instance until that fails or freezes", async () => {
  const registrations = await Promise.all(["a", "b", "c"].map((name) => register("keyed", name)));
  const service = hawser.service("keyed");
  const names = await Promise.all(Array.from({ length: 12 }, (_, key) => service.call((i) => i.name, { key: String(key) })));
  assert.equal(names.join(""), "bcccbbccbbac"); // the Go client selects the same instances
  const reset = ({ name }: Instance) => (name === "b" ? Promise.reject(like({ code: "ECONNRESET" })) : name);
  await assert.rejects(service.call(reset, { key: "0" }), { code: "call_failed" }); // no retry, because the call may have been executed
  const twice = () => hawser.service("keyed", { idempotent: true, attempts: 1, timeout: 600_000 });
  const other = await twice().call(reset, { key: "0" });
  let frozen: AbortSignal | undefined;
  const freeze = ({ name }: Instance, signal: AbortSignal) => {
    if (name !== "b") return name;
    frozen = signal;
    return never();
  };
  assert.deepEqual([await twice().call(freeze, { key: "0" }), frozen?.aborted], [other, true]);
  await Promise.all(registrations.map((registration) => registration.close()));
});

test("an unhealthy instance is skipped", async () => {
  const registrations = [
    await register("mixed", "a", { load: () => 7 }),
    await register("mixed", "b", { check: () => false, ttl: 6000 }),
  ];
  const service = hawser.service("mixed");
  await until(async () => (await service.instances()).filter((i) => i.load === 7 || i.health === "unhealthy").length === 2);
  for (let i = 0; i < 20; i++) assert.equal(await service.call((instance) => instance.name), "a");
  await Promise.all(registrations.map((registration) => registration.close()));
});

test("HAWSER_AGENT names the agent of hawser agent run, whose claim is used", async (t) => {
  await hawser.agent("planner").claim(
    async (parent) => {
      await parent.save(1000);
      Object.assign(process.env, { HAWSER_AGENT: "default/planner", HAWSER_FENCE: parent.hold.fence });
      t.after(() => delete process.env.HAWSER_FENCE);
      const agent = hawser.agent("default/planner");
      await agent.save((await agent.load<number>()) + 1, { send: [["default/planner", 10]] });
      const state = await hawser.run(
        "default/planner",
        async (turn) => {
          turn.state += (await turn.receive()).json<number>();
          return done;
        },
        { start: 0 },
      );
      assert.deepEqual([state, hawser.agent("default/else").name], [1011, "default/else"]);
    },
    { ttl: 60_000 },
  );
  assert.equal(await hawser.agent("planner").load(), 1011);
});

test("retryAfterMs searches causes and never throws", () => {
  const wrapped = like({ cause: new AggregateError([new Error("no"), like({ headers: { "Retry-After": "1.5" } })]) });
  const pushback = like({ metadata: new Map([["grpc-retry-pushback-ms", ["250"]]]) });
  assert.deepEqual([wrapped, pushback].map(retryAfterMs), [1500, 250]);
  const broken = new Proxy({}, { get: () => assert.fail("a getter that throws") });
  const cycle = new AggregateError([]);
  cycle.errors.push(cycle);
  for (const error of [broken, cycle, null, undefined, "text", 7]) assert.equal(retryAfterMs(error), 0);
});

test("a suggested command passes the name of a service through a shell", async () => {
  for (const name of ["plain/name", "-it's $(echo ran) `echo ran`"]) {
    const message = await hawser.service(name, { attempts: 1 }).call(never).catch(String);
    const out = execFileSync("sh", ["-c", `hawser() { printf "<%s>" "$@"; }; ${message.split("see: ")[1]}`], {
      encoding: "utf8",
    });
    assert.equal(out, `<agent><claims>${name.startsWith("-") ? "<-->" : ""}<${name}>`);
  }
});

test("a refused registration suggests a grant for the service", async () => {
  await using relay = await relayTo(hawser.url);
  const db = Object.defineProperty(new Hawser(relay.url), "instance", { value: "host-7" });
  const grant = "an administrator can grant it: hawser access grant ci write search";
  relay.faults.push({ code: "permission_denied", retry: "never", detail: `${grant}/host-7` });
  await assert.rejects(db.register("search", "a:1"), { code: "permission_denied", message: grant });
});

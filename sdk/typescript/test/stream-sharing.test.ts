// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The stream writers of a client share their requests, but not their fences or errors.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type Answer, type Call, Hawser, HawserError, type Owned } from "../src/index.js";
import { StreamWriter } from "../src/store/stream-writer.js";
import { type Server, startServer } from "../src/testing.js";
import { until } from "./relay.js";

let hawser: Server;
before(async () => {
  hawser = await startServer();
});
after(() => hawser.stop());

const shared = "stream-appends";
const hour = 3_600_000;

/** A client that records the paths of its appends, and can replace their responses. */
class Observed extends Hawser {
  readonly paths: string[] = [];
  around = (_path: string, send: () => Promise<Answer>, _call: Call): Promise<Answer> => send();

  constructor() {
    super(hawser.url);
  }

  override call(method: string, path: string, call: Call = {}): Promise<Answer> {
    if (!path.startsWith("stream")) return super.call(method, path, call);
    this.paths.push(path);
    return this.around(path, () => super.call(method, path, call), call);
  }
}

/** The output stream of a claimed agent. */
class Output {
  readonly own: Owned;
  readonly writer: StreamWriter;

  constructor(own: Owned) {
    this.own = own;
    this.writer = new StreamWriter(own, () => {});
  }

  add(value: unknown): void {
    this.writer.add({ step: "step", attempt: "1", value: JSON.stringify(value) });
  }

  send(value: unknown): Promise<void> {
    this.add(value);
    return this.writer.flush();
  }

  /** Adds a last value, and returns the stored values before it. */
  async values(): Promise<unknown[]> {
    await this.send("last");
    const values: unknown[] = [];
    for await (const event of hawser.agent(this.own.name).followStream()) {
      if (event.type === "chunk" && event.value === "last") break;
      values.push(event.type === "chunk" ? event.value : event);
    }
    return values;
  }
}

/** Calls `work` with the streams of `count` claimed agents. */
function withOutputs(db: Hawser, prefix: string, count: number, work: (...outputs: Output[]) => Promise<void>): Promise<void> {
  const claimMore = (outputs: Output[]): Promise<void> =>
    outputs.length === count
      ? work(...outputs)
      : db.agent(`${prefix}/ä "${outputs.length}`).claim((own) => claimMore([...outputs, new Output(own)]), { ttl: 120_000 });
  return claimMore([]);
}

const sendAll = (outputs: Output[], value: unknown) => Promise.all(outputs.map((output) => output.send(value)));

/** Returns a response with another pause. */
function withPause(answer: Answer, ms: number): Answer {
  return { ...answer, json: () => ({ ...(answer.json() as object), pause_ms: ms }) };
}

test("simultaneous appends share requests of up to 64 parts, and a large append goes alone", async () => {
  const db = new Observed();
  await withOutputs(db, "many", 67, async (...outputs) => {
    const valueAt = (i: number) => (i === 0 ? "ü".repeat(9000) : `ü${i}`.repeat(3000));
    await Promise.all(outputs.map((output, i) => output.send(valueAt(i))));
    assert.deepEqual(db.paths, [`streams/${outputs[0]?.own.name}`, shared, shared]);
    await Promise.all(outputs.map(async (output, i) => assert.deepEqual(await output.values(), [valueAt(i)])));
  });
});

test("pausing writers append together, and an urgent append does not take them along", async (t) => {
  const db = new Observed();
  db.around = async (_, send) => withPause(await send(), hour);
  await withOutputs(db, "rounds", 3, async (urgent, ...pausing) => {
    await sendAll([urgent, ...pausing], 1);
    const timers = t.mock.method(globalThis, "setTimeout");
    for (const output of pausing) output.add(2);
    const [endOfPause] = timers.mock.calls.map((call) => call.arguments[0]);
    assert.equal(timers.mock.callCount(), 1);
    timers.mock.restore();
    await urgent.send(2);
    assert.deepEqual(db.paths.splice(0), [shared, `streams/${urgent.own.name}`]);

    endOfPause?.();
    await until(() => db.paths.length > 0);
    assert.deepEqual(db.paths, [shared]);
    for (const output of pausing) assert.deepEqual(await output.values(), [1, 2]);
  });
});

test("a stream that the node rejects fails alone", async (t) => {
  const db = new Observed();
  let earlierFence = {};
  await withOutputs(db, "errors", 1, async ({ own }) => {
    earlierFence = own.fence();
  });
  await withOutputs(db, "errors", 4, async (fenced, invalid, ...sound) => {
    t.mock.method(fenced.own, "fence", () => earlierFence);
    invalid.writer.add({ step: "s".repeat(513), reset: true });
    await Promise.all([
      assert.rejects(invalid.writer.flush(), { code: "invalid" }),
      assert.rejects(fenced.send(1), { code: "fenced" }),
      sendAll(sound, 1),
    ]);
    assert.deepEqual(db.paths, [shared, `streams/${invalid.own.name}`, `streams/${fenced.own.name}`]);
    assert.deepEqual([fenced.own.signal.aborted, invalid.own.signal.aborted], [true, false]);
    for (const output of sound) assert.deepEqual(await output.values(), [1]);
  });
});

const failures = {
  "a node without the route": async () => {
    throw new HawserError({ code: "unimplemented", retry: "never" });
  },
  "a lost response": async (send: () => Promise<Answer>) => {
    await send();
    throw new HawserError({ code: "unavailable", retry: "backoff" });
  },
};
for (const [name, fail] of Object.entries(failures)) {
  test(`after ${name}, each append is stored once, and writers share requests again later`, async (t) => {
    const db = new Observed();
    await withOutputs(db, name, 2, async (...outputs) => {
      const alone = outputs.map(({ own }) => `streams/${own.name}`);
      const began = performance.now();
      const clock = t.mock.method(performance, "now", () => began);
      db.around = (path, send) => (path === shared ? fail(send) : send());
      await sendAll(outputs, 1);
      await sendAll(outputs, 2);
      assert.deepEqual(db.paths.splice(0), [shared, ...alone, ...alone]);

      clock.mock.mockImplementation(() => began + 30_001);
      db.around = (_, send) => send();
      await sendAll(outputs, 3);
      clock.mock.restore();
      assert.deepEqual(db.paths, [shared]);
      for (const output of outputs) assert.deepEqual(await output.values(), [1, 2, 3]);
    });
  });
}

for (const [name, sharesAgain] of [
  ["a lost response", true],
  ["a node without the route", false],
] as const) {
  test(`writers that have shared a request ${sharesAgain ? "keep" : "stop"} sharing after ${name}`, async (t) => {
    const db = new Observed();
    await withOutputs(db, `later/${name}`, 2, async (...outputs) => {
      const alone = outputs.map(({ own }) => `streams/${own.name}`);
      const began = performance.now();
      const clock = t.mock.method(performance, "now", () => began);
      await sendAll(outputs, 1);
      db.around = (path, send) => (path === shared ? failures[name](send) : send());
      await sendAll(outputs, 2);
      db.around = (_, send) => send();
      await sendAll(outputs, 3);
      clock.mock.restore();
      assert.deepEqual(db.paths, [shared, shared, ...alone, ...(sharesAgain ? [shared] : alone)]);
      for (const output of outputs) assert.deepEqual(await output.values(), [1, 2, 3]);
    });
  });
}

test("a stalled request holds no other stream, and ends with the last claim of its writers", async () => {
  const db = new Observed();
  let stalled: AbortSignal | undefined;
  db.around = (path, send, { signal }) => {
    if (path !== shared) return send();
    stalled = signal;
    return new Promise(() => {});
  };
  await withOutputs(db, "stalled", 3, async (other, ...outputs) => {
    const ended = outputs.map((output) => assert.rejects(output.send(1)));
    await until(() => stalled);
    await other.send(1);
    for (const [i, { own }] of outputs.entries()) {
      assert.equal(stalled?.aborted, false);
      own.hold.lose("for the test");
      await ended[i];
    }
    await until(() => stalled?.aborted);
  });
});

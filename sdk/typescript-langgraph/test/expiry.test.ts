// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Hawser } from "hawserdb";
import { type Server, startServer } from "hawserdb/testing";
import * as aged from "../../typescript/dist/test/aged.js";
import { ClusterClock } from "../src/expiry.js";
import { HawserStore } from "../src/index.js";

const hour = 3600; // seconds
const created = "2026-01-01T00:00:00+00:00";
const httpOffset = 60; // of a node's HTTP port from its port for the command

let server: Server;
beforeAll(async () => {
  server = await startServer();
});
afterAll(() => server.stop());
afterEach(() => vi.restoreAllMocks());

const connect = (node: Server, namespace: string) => new Hawser({ url: node.url, namespace, timeout: 120_000 });

/** Returns a store with items as Python saves them. The namespace "gone" has only an expired item. */
async function stocked(): Promise<HawserStore> {
  const hawser = connect(server, aged.namespace());
  const now = Date.now() / 1000;
  const item = (expires: number) => ({ value: {}, ttl: 60, expires, created_at: created, updated_at: created });
  const labels = { expires: String(now - hour) };
  await hawser.agent("langgraph-store/gone").save({ expired: item(now - hour) }, { labels });
  await hawser.agent("langgraph-store/mixed").save({ expired: item(now - hour), live: item(now + hour) }, { labels });
  return new HawserStore({ hawser });
}

/** Returns the results of all kinds of reads. */
async function visible(store: HawserStore) {
  const keysOf = (items: ({ key: string } | null)[]) => items.flatMap((item) => item?.key ?? []).sort();
  return {
    got: keysOf([await store.get(["mixed"], "expired"), await store.get(["mixed"], "live")]),
    found: keysOf(await store.search([])),
    listed: (await store.listNamespaces()).flat(),
  };
}

const unexpired = { got: ["live"], found: ["live"], listed: ["mixed"] };

function command(node: Server, ...args: string[]): void {
  const { hostname, port } = new URL(node.url);
  const env = { ...process.env, HAWSER_ENDPOINTS: `${hostname}:${Number(port) - httpOffset}`, HAWSER_TIMEOUT: "120s" };
  execFileSync(process.env.HAWSER_BINARY ?? "hawser", args, { env, stdio: "pipe" });
}

it.each([-5 * hour, 5 * hour])("omits expired items by the cluster's clock if the host's clock is off by %d s", async (skew) => {
  const store = await stocked();
  const trueNow = Date.now;
  vi.spyOn(Date, "now").mockImplementation(() => trueNow() + 1000 * skew);
  expect(await visible(store)).toEqual(unexpired);
});

it("keeps the expiry of other items, and replaces an expired item by a new one", async () => {
  const store = await stocked();
  await store.delete(["mixed"], "live");
  expect(await store.listNamespaces()).toEqual([]);
  await store.put(["gone"], "expired", {});
  const item = await store.get(["gone"], "expired");
  expect(item?.createdAt).toEqual(item?.updatedAt);
  expect((await store.hawser.agent("langgraph-store/gone").show()).version?.labels).toEqual({ expires: "inf" });
});

it("requests neither the time nor the pause for items without a time to live", async () => {
  const store = new HawserStore({ hawser: connect(server, "lasting") });
  const call = vi.spyOn(store.hawser, "call");
  for (const value of [{ n: 1 }, { n: 2 }]) await store.put(["mixed"], "live", value);
  expect(await visible(store)).toEqual(unexpired);
  const paths = call.mock.calls.map(([, path]) => path);
  expect(paths).toContain("agents");
  expect(paths.filter((path) => path === "cluster" || path === "retention")).toEqual([]);
});

it("shows expired items while retention is paused after a restore", async () => {
  const { namespace } = (await stocked()).hawser;
  const folder = mkdtempSync(join(tmpdir(), "hawser-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const restored = await aged.exempt("a full restore needs a new cluster", startServer);
  onTestFinished(() => restored.stop());
  command(server, "snapshot", "save", join(folder, "all.hawser"), "--all-namespaces");
  command(restored, "snapshot", "restore", join(folder, "all.hawser"));
  const store = new HawserStore({ hawser: connect(restored, namespace) });
  expect(await visible(store)).toEqual({
    got: ["expired", "live"],
    found: ["expired", "expired", "live"],
    listed: ["gone", "mixed"],
  });
  command(restored, "retention", "resume");
  expect(await visible(store)).toEqual(unexpired);
});

it.each([
  { leader: "", members: [] },
  { leader: "n2", members: [{ leader: true, liveness: "alive" }], unreported: ["n2"] },
  { leader: "n2", members: [{ leader: true, liveness: "suspect" }] },
])("asks again after a follower has reported the time of the last write: %j", async (fields) => {
  const statuses = [
    { node: "n1", machine_time: "2020-01-01T00:00:00Z", ...fields },
    { node: "n2", machine_time: "2021-01-01T00:00:00Z", leader: "n2", members: [] },
  ];
  const call = async () => ({ headers: new Headers(), json: () => statuses.shift() });
  const clock = new ClusterClock({ call } as unknown as Hawser);
  const year = async () => new Date(1000 * ((await clock.now()) + hour)).getUTCFullYear();
  expect([await year(), await year()]).toEqual([2020, 2021]);
});

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A cluster of real processes: three voters in three zones, a standby, and scheduled backups.

import { type ChildProcess, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findProgram } from "../../../sdk/typescript/src/base/program";
import { freeBase } from "../../../sdk/typescript/src/testing";
import type { Cluster } from "../src/api";
import { until } from "./bank";

const zones = ["eu-west-1a", "eu-west-1b", "eu-west-1c", "eu-west-1c"];
const offsets = { client: 0, peer: 1, gossip: 2, http: 60 };

/** The nodes n1 to n4. Initially n4 is the standby. */
export class ZonedCluster {
  readonly folder = mkdtempSync(join(tmpdir(), "hawser-zones-"));
  readonly #processes = new Map<string, ChildProcess>();
  #base = 0;

  /** The address of the console on n4. */
  get url(): string {
    return `http://${this.address("n4", "http")}`;
  }

  address(name: string, port: keyof typeof offsets): string {
    return `127.0.0.1:${this.#base + 10 * (Number(name.slice(1)) - 1) + offsets[port]}`;
  }

  /** Returns a node's status, or undefined if the node does not serve it yet. */
  status(name = "n4"): Promise<Cluster | undefined> {
    return fetch(`http://${this.address(name, "http")}/v1/cluster`).then(
      (answer) => (answer.ok ? answer.json() : undefined),
      () => undefined,
    );
  }

  /** Starts the nodes. `prepare` runs while n1 is alone, so that no election can interrupt it. */
  async start(prepare?: () => Promise<unknown>): Promise<void> {
    this.#base = await freeBase(zones.length);
    mkdirSync(join(this.folder, "backups"));
    writeFileSync(join(this.folder, "secret"), randomBytes(32).toString("hex"), { mode: 0o600 });
    this.startNode("n1");
    await until("the first node", async () => (await this.status("n1"))?.ready === true);
    await prepare?.();
    for (const name of ["n2", "n3"]) this.startNode(name);
    await until("the voters", async () => (await this.status("n1"))?.members.filter(({ role }) => role === "voter").length === 3);
    this.startNode("n4");
    await until("the standby", async () => (await this.status())?.ready === true);
  }

  startNode(name: string): void {
    const flags = {
      name,
      zone: zones[Number(name.slice(1)) - 1],
      ...(name === "n1" ? { "bootstrap-expect": 1 } : { join: this.address("n1", "peer") }),
      "data-dir": join(this.folder, name),
      "cluster-secret-file": join(this.folder, "secret"),
      "backup-to": join(this.folder, "backups"),
      "backup-every": "5m",
      "client-addr": this.address(name, "client"),
      "peer-addr": this.address(name, "peer"),
      "gossip-addr": this.address(name, "gossip"),
      "http-addr": this.address(name, "http"),
      "log-level": "error",
    };
    const words = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    this.#processes.set(name, spawn(findProgram(), ["server", ...words], { stdio: ["ignore", "ignore", "inherit"] }));
  }

  async kill(name: string): Promise<void> {
    const node = this.#processes.get(name);
    if (node?.kill("SIGKILL")) await once(node, "exit");
  }

  async stop(): Promise<void> {
    for (const name of this.#processes.keys()) await this.kill(name);
    rmSync(this.folder, { recursive: true });
  }
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The contract between an adapter and the commands on conversations: they erase, undelete and restore
// everything that the adapter has written. The tests of the adapters' packages import this file.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";
import { inspect, promisify } from "node:util";
import { type Server, startServer } from "../src/testing.js";

const operator = fileURLToPath(new URL("../../../python/tests/frameworks/contract.py", import.meta.url));

/** The text that contract.py searches for. */
export const marker = "the-private-diagnosis";

/** A conversation with the marker, and the adapter's calls that read and delete all of it. */
export interface Written {
  name: string;
  status?: string;
  read(): Promise<unknown>;
  delete?(): Promise<unknown>;
}

/** Checks the conversation that `write` creates on a new node. */
export async function checkContract(kind: string, write: (hawser: Server) => Promise<Written>): Promise<void> {
  const folder = await mkdtemp(`${tmpdir()}/hawser-`);
  const hawser = await startServer();
  const run = (name: string, ...step: string[]) =>
    promisify(execFile)(process.env.HAWSER_PYTHON || "python3", [operator, hawser.url, folder, name, ...step]);
  const hasMarker = (value: unknown) => inspect(value, { depth: null }).includes(marker);
  try {
    const written = await write(hawser);
    const whole = await written.read();
    assert.ok(hasMarker(whole));
    await run(written.name, "check_listed", kind, written.status ?? "");
    const checkRecovery = async (step: string) => {
      assert.ok(!hasMarker(await written.read()), `the marker is readable before the step ${step}`);
      await run(written.name, step);
      assert.deepEqual(await written.read(), whole);
    };
    if (written.delete) {
      await written.delete();
      await checkRecovery("undelete");
    }
    await run(written.name, "delete");
    await checkRecovery("undelete");
    await run(written.name, "erase");
    await checkRecovery("restore");
  } finally {
    await hawser.stop();
    await rm(folder, { recursive: true });
  }
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Checks whether a claimed agent is quarantined, before a program starts it.

import { sha256 } from "../base/bytes.js";
import { HawserError, hasCode } from "../base/errors.js";
import type { Hold } from "../leases/lease.js";
import type { Connection } from "../transport/connection.js";

const records = "recovery/"; // the name prefix of the agents that store recovery records
const maxName = 512; // bytes of an agent's name

/**
 * Throws an error with the code `quarantined` if the agent must not be started. It reads the agent's
 * record unless the node has confirmed with the grant that there is no quarantine.
 */
export async function checkQuarantine(db: Connection, hold: Hold, stop?: AbortSignal): Promise<void> {
  if (hold.isQuarantined === false) return;
  const reason = await readReason(db, hold, stop);
  if (reason === undefined) return;
  const words = ["hawser", "agent", "unquarantine", "--reason", "TEXT"];
  if (db.namespace !== "default") words.push("--namespace", db.namespace);
  if (hold.name.startsWith("-")) words.push("--");
  const command = [...words, hold.name].map(quote).join(" ");
  const detail = `agent ${hold.name} is quarantined: ${reason}; lift the quarantine with \`${command}\``;
  throw new HawserError({ code: "quarantined", retry: "never", detail });
}

/** Returns the reason for the agent's quarantine, or `undefined` if it has none. */
async function readReason(db: Connection, hold: Hold, stop?: AbortSignal): Promise<string | undefined> {
  try {
    // Each read has its own signal, because Node.js warns about more than 10 listeners on one.
    const signal = stop && AbortSignal.any([stop]);
    const answer = await db.call("GET", `state/${await recordName(hold.name)}`, { signal });
    const record = answer.json() as { quarantined?: unknown; reason?: unknown } | null | undefined;
    return record?.quarantined === true ? String(record.reason ?? "") : undefined;
  } catch (error) {
    if (hasCode(error, "not_found")) return undefined;
    if (error instanceof SyntaxError) return undefined; // a program stores other data under that name
    if (!hasCode(error, "permission_denied")) throw error;
    // A role for a prefix does not cover a record whose name is a hash.
    return hold.isQuarantined ? "this identity cannot read the reason" : undefined;
  }
}

async function recordName(name: string): Promise<string> {
  const bytes = new TextEncoder().encode(name);
  if (records.length + bytes.length <= maxName) return records + name;
  return `${records}~${(await sha256(bytes)).toHex()}`;
}

/** Returns text that a POSIX shell expands to `word`. */
function quote(word: string): string {
  return /^[\w./:@-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Reports the agents of a conversation that a purge or an undelete has not reached.

import { HawserError } from "../base/errors.js";
import type { Answer } from "../transport/call.js";

/**
 * Throws an error if parts of a purged agent remain. Other related agents only cause a warning,
 * because the program may purge them next.
 */
export function checkPurge(name: string, { headers }: Answer): void {
  const count = headers.get("Hawser-Remaining");
  if (!count) return;
  const names = (headers.get("Hawser-Remaining-Agents") ?? "").split(",").filter(Boolean).map(decodeURIComponent);
  const remaining = names.slice(0, Number(headers.get("Hawser-Remaining-Parts") ?? 0));
  if (remaining.length > 0) {
    const detail = `${name} is purged, but its conversation also has the agents ${remaining.join(", ")}; purge them too`;
    throw new HawserError({ code: "refused", retry: "never", reason_code: "erasure_incomplete", detail, remaining });
  }
  const rest = names.length > 0 ? `${names} (${count} in total)` : "erase() reports any that remain";
  console.warn(`hawserdb: the purge of ${name} has not reached all related agents: ${rest}`);
}

/** Throws an error if an undeleted conversation needs an agent that is permanently gone. */
export function checkUndelete(name: string, missing: string[] = [], lost: string[] = []): void {
  if (lost.length > 0) {
    const cause = `these agents are no longer in the trash: ${lost.join(", ")}`;
    const detail = `${name} is undeleted, but its conversation is incomplete, because ${cause}; restore the thread from an archive`;
    throw new HawserError({ code: "refused", retry: "never", detail });
  }
  if (missing.length > 0) console.warn(`hawserdb: the conversation ${name} still lacks ${missing.join(", ")}`);
}

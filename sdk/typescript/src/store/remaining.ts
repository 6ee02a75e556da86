// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import type { Answer } from "../transport/call.js";

/** Prints a warning if the answer to a purge reports that other agents of the conversation remain. */
export function warnAboutRemaining(name: string, answer: Answer): void {
  const count = answer.headers.get("Hawser-Remaining");
  if (!count) return;
  const names = decodeURIComponent(answer.headers.get("Hawser-Remaining-Agents") ?? "");
  const rest = names ? `${names} (${count} in total)` : "erase() reports any that remain";
  console.warn(`hawserdb: the purge of ${name} has not reached all related agents: ${rest}`);
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds versions by their time or their position.

import { fetchJSON, path, type Version } from "./api";

/**
 * Returns the version that was an agent's newest in the millisecond `when`. The error has the code
 * "not_found" if the agent was created later, and "version_gone" if the version may have been removed.
 */
export async function versionAt(
  namespace: string | undefined,
  name: string,
  when: number,
  signal: AbortSignal,
): Promise<Version> {
  const query = { namespace, at: new Date(when).toISOString().replace("Z", "999999Z") };
  return (await fetchJSON<{ versions: [Version] }>(path("versions", name), { query, signal })).versions[0];
}

/** Returns the number of the oldest version of an agent that has `count` versions up to `newest`. */
export async function oldestNumber(
  namespace: string | undefined,
  name: string,
  newest: number,
  count: number,
  signal: AbortSignal,
): Promise<number> {
  // A binary search. Its first request settles a history without gaps.
  let low = 1;
  let high = newest - count + 1;
  for (let before = high; low < high; before = Math.ceil((low + high) / 2)) {
    const query = { namespace, before, limit: 1 };
    const { versions } = await fetchJSON<{ versions: Version[] }>(path("versions", name), { query, signal });
    if (versions[0]) high = versions[0].version;
    else low = before;
  }
  return high;
}

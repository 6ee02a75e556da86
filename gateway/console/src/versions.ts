// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds versions by their time.

import { fetchJSON, path, type Version } from "./api";

/**
 * Finds the version that was an agent's newest at the time `when`. `found` is undefined if the
 * agent had no version then. `next` is the number of the following version.
 */
export async function versionAt(
  namespace: string | undefined,
  name: string,
  head: number,
  when: number,
  signal: AbortSignal,
): Promise<{ found: Version | undefined; next: number }> {
  const upTo = async (number: number) => {
    const query = { namespace, limit: 1, before: number + 1 };
    return (await fetchJSON<{ versions: Version[] }>(path("versions", name), { query, signal })).versions[0];
  };
  let [low, high] = [1, head];
  let found: Version | undefined;
  while (low <= high) {
    const middle = Math.floor((low + high) / 2);
    const version = await upTo(middle);
    if (!version || version.version < low) low = middle + 1;
    else if (Date.parse(version.created_at) <= when) [found, low] = [version, middle + 1];
    else high = version.version - 1;
  }
  return { found, next: low };
}

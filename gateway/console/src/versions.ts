// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds versions by their time.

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

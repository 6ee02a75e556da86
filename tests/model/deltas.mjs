// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Makes a TypeScript worker send its small states as deltas, and checks their bases.

const { cacheLimits } = await import(new URL("codec/save-cache.js", import.meta.resolve("hawserdb")));

/**
 * Makes a client treat its node as remote and every state as large. The process exits if a delta was
 * computed against a wrong base, because the retry with the whole state would hide that fault. The retry
 * succeeds only if the version on which the save builds is the newest, so the delta should have applied too.
 */
export function sendDeltas(hawser) {
  cacheLimits.minSearched = 0;
  hawser.sendsDeltas = true;
  const send = hawser.call.bind(hawser);
  const refusals = new WeakMap(); // both forms of a save share the option `attempts`
  hawser.call = async (method, path, call) => {
    const answer = await send(method, path, call).catch((error) => {
      if (error.code === "keyframe_needed" && call.attempts?.unknown === 0) refusals.set(call.attempts, error);
      throw error;
    });
    if (refusals.has(call?.attempts)) {
      console.error(`a delta has a wrong base: ${refusals.get(call.attempts).message}`);
      process.exit(1);
    }
    return answer;
  };
  return hawser;
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds the agents that have lost their owner and still lack one.

import { useEffect, useRef } from "preact/hooks";
import { type Agent, fetchJSON, isTransient, path } from "./api";
import { useLoad } from "./hooks";
import type { Moment } from "./moments";

const batchSize = 100; // agents that one load checks
const checkInterval = 5000; // min ms between loads

/**
 * Omits the lost claims whose agents were deleted or have an owner again. The history does not record
 * deletions, so the hook checks the agents in turn. It returns undefined until the first check has ended.
 */
export function useAbandoned(lost: readonly Moment[] | undefined): Moment[] | undefined {
  const settled = useRef(new Set<number>()).current; // sequence numbers
  const newest = useRef(lost);
  newest.current = lost;
  const queue = useRef<Moment[]>([]);
  const { data, reload } = useLoad(
    async (signal) => {
      const known = newest.current;
      if (!known) return undefined;
      const unsettled = () => known.filter(({ sequence }) => !settled.has(sequence));
      if (queue.current.length === 0) queue.current = unsettled();
      for (const moment of queue.current.splice(0, batchSize)) {
        if (await isSettled(moment, signal)) settled.add(moment.sequence);
      }
      return unsettled();
    },
    [],
    checkInterval,
  );
  useEffect(reload, [lost?.length]);
  return data;
}

async function isSettled({ namespace, agent = "" }: Moment, signal: AbortSignal): Promise<boolean> {
  try {
    const { owner, head, versions } = await fetchJSON<Agent>(path("agents", agent), { query: { namespace }, signal });
    return owner !== "" || (head > 0 && versions === 0);
  } catch (error) {
    if (signal.aborted || isTransient(error as Error)) throw error;
    return false; // an agent that was lost before its first save is not found
  }
}

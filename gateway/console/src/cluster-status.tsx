// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Polls the status of the cluster for all screens.

import { type ComponentChildren, createContext } from "preact";
import { useEffect, useState } from "preact/hooks";
import { type Cluster, fetchJSON, isForbidden, setLeaderless } from "./api";
import { shown } from "./events";

const pollInterval = 2000; // ms

interface Status {
  /** The newest status, which is outdated if there is an error. */
  data?: Cluster;
  error?: Error;
}

/** The node's view of its cluster. */
export const ClusterStatus = createContext<Status>({});

/** Whether the node knows no leader. It is a separate context, because it changes rarely and has many readers. */
export const Leaderless = createContext(false);

/** Provides both contexts. Unlike `useLoad`, it does not slow down when a failing node delays the responses. */
export function ClusterProvider({ children }: { children: ComponentChildren }) {
  const [status, setStatus] = useState<Status>({});
  useEffect(() => {
    const end = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const poll = async () => {
      await shown(end.signal);
      try {
        setStatus({ data: await fetchJSON<Cluster>("cluster", { signal: end.signal }) });
      } catch (error) {
        setStatus((before) => ({ ...before, error: error as Error }));
        if (isForbidden(error as Error)) return;
      }
      if (!end.signal.aborted) timer = setTimeout(poll, pollInterval);
    };
    void poll();
    return () => {
      end.abort();
      clearTimeout(timer);
      setLeaderless(false);
    };
  }, []);
  const isLeaderless = !status.error && status.data?.leader === "";
  setLeaderless(isLeaderless); // an effect would run after the children have started their loads
  return (
    <ClusterStatus.Provider value={status}>
      <Leaderless.Provider value={isLeaderless}>{children}</Leaderless.Provider>
    </ClusterStatus.Provider>
  );
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The anomalies of agents. They are hints, and require no action.

import { type Anomalies, fetchJSON } from "./api";
import { AgentLink, Name } from "./components";
import { formatTime } from "./format";
import { useLoad } from "./hooks";

const listed = 20;

/** Loads all anomalies of one agent, or the anomalous metrics of all agents. */
export function useAnomalies(namespace: string | undefined, agent?: string) {
  const query = { namespace, agent, only_metrics: agent ? undefined : "true" };
  return useLoad((signal) => fetchJSON<Anomalies>("anomalies", { query, signal }), [namespace, agent], 10_000);
}

/** Lists anomalies, optionally with the agents' names. */
export function AnomalyList({ found, withNames = false }: { found: Anomalies | undefined; withNames?: boolean }) {
  if (!found?.anomalies.length) return null;
  return (
    <section aria-labelledby="odd">
      <h2 id="odd">Anomalies</h2>
      {found.anomalies.slice(0, listed).map(({ agent, since, what }) => (
        <p key={`${agent} ${what}`}>
          {withNames && (
            <>
              <AgentLink name={agent} />:{" "}
            </>
          )}
          <Name>{what}</Name>. <span class="muted">Since {formatTime(since)}.</span>
        </p>
      ))}
      {found.anomalies.length > listed && (
        <p class="muted">
          <code>hawser agent anomalies</code> lists more.
        </p>
      )}
    </section>
  );
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows what a rollback makes happen again, before the user confirms it.

import { useEffect } from "preact/hooks";
import { fetchJSON } from "./api";
import { Name } from "./components";
import { useLoad } from "./hooks";

const refreshInterval = 2000; // min ms between loads, because the agents can work while the dialog is open

interface Finding {
  agent: string;
  kind: string;
  text: string;
}

interface Props {
  namespace: string | undefined;
  /** The agents with the versions to which they return. */
  agents: readonly { agent: string; version: number }[];
  /** Receives whether the report, or its failure, is visible. */
  onShown: (isShown: boolean) => void;
}

/** Loads and shows the report for rollbacks of single agents. */
export function RollbackReport(props: Props) {
  return <Loaded key={JSON.stringify(props.agents)} {...props} />; // the key discards the report of other versions
}

function Loaded({ namespace, agents, onShown }: Props) {
  const { data, error } = useLoad(
    (signal) =>
      fetchJSON<{ report: Finding[] }>("rollback-plan", { method: "POST", query: { namespace }, body: { agents }, signal }),
    [],
    refreshInterval,
  );
  const isShown = Boolean(data ?? error);
  useEffect(() => {
    onShown(isShown);
    return () => onShown(false);
  }, [isShown]);
  if (error) return <p role="alert">It is unknown what happens again, because the check has failed: {error.message}</p>;
  if (data) return <Findings report={data.report} />;
  return <p class="muted">Checking what happens again.</p>;
}

/** Lists the findings of a report. */
function Findings({ report }: { report: readonly Finding[] }) {
  if (report.length === 0) return null;
  const repeats = report.some(({ kind }) => kind === "work_repeats");
  return (
    <section aria-label="Warnings" aria-live="polite">
      <p>
        <strong>{repeats ? "Finished work can run again." : "The rollback does not undo work."}</strong>
      </p>
      <ul>
        {report.map(({ agent, text }) => (
          <li key={`${agent} ${text}`}>
            <Name>{agent}</Name>: {text}.
          </li>
        ))}
      </ul>
    </section>
  );
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The screen of one transaction: its outcome, and each participant's vote and change.

import { useState } from "preact/hooks";
import { fetchJSON, Problem, path, type Version } from "../api";
import { Changes } from "../changes";
import { AgentLink, LoadNotice, Name, Pending, useCanReadAll } from "../components";
import { count, formatTime } from "../format";
import { useLoad } from "../hooks";
import { href, type Place } from "../route";
import { Awaited } from "../transaction-parts";
import { loadTransaction, type Participant, type Transaction } from "../transactions";
import { read } from "../version-data";

const pollInterval = 2000; // min ms between loads

/** The screen of a transaction. */
export function TransactionScreen({ place: { name, query } }: { place: Place }) {
  return (
    <>
      <nav class="way" aria-label="Parent screen">
        <a href={href("transactions")}>Transactions</a>
      </nav>
      <h1 class="sentence name" tabIndex={-1}>
        <Name>{name}</Name>
      </h1>
      {name && <Details key={query.at} namespace={query.ns} id={name} at={query.at} />}
    </>
  );
}

function Details({ namespace, id, at }: { namespace: string | undefined; id: string; at: string | undefined }) {
  const { data, error } = useLoad((signal) => loadTransaction(namespace, id, at, signal), [], pollInterval);
  const canReadAll = useCanReadAll(namespace, "");
  if (!data) return <Pending error={error} />;
  return (
    <>
      <Outcome of={data} />
      <LoadNotice error={error} canReadAll={canReadAll} />
      <div class="participants">
        {data.participants.map((participant) => (
          <section key={participant.agent} aria-label={participant.agent}>
            <Vote of={participant} isDecided={data.decided_at !== undefined} />
            {participant.version ? (
              <Change
                key={participant.version}
                namespace={namespace}
                id={id}
                agent={participant.agent}
                number={participant.version}
              />
            ) : (
              data.decided_at && <p class="muted">The transaction did not change this agent.</p>
            )}
          </section>
        ))}
      </div>
    </>
  );
}

function Outcome({ of }: { of: Transaction }) {
  return (
    <p class="lead outcome">
      The transaction began at {formatTime(of.begun_at)}, and{" "}
      {of.decided_at ? (
        <>
          <b>{of.state.toLowerCase()}</b> at {formatTime(of.decided_at)}
        </>
      ) : (
        `times out at ${formatTime(of.deadline_at)}`
      )}
      {of.reason && (
        <>
          : <Name>{of.reason}</Name>
        </>
      )}
      .{" "}
      {!of.done && (
        <>
          It waits for <Awaited by={of} />.{" "}
        </>
      )}
      {of.undone && <span class="needed">A rollback has undone it{of.partly_undone && " for only some participants"}. </span>}
      {of.earlier_commits && (
        <>
          This id has <a href={href("transactions", "", { id: of.txn })}>{count(of.earlier_commits, "earlier commit")}</a>.
        </>
      )}
    </p>
  );
}

function Vote({ of, isDecided }: { of: Participant; isDecided: boolean }) {
  const missing = isDecided ? "did not vote" : "has not voted yet";
  return (
    <>
      <h2>
        <AgentLink name={of.agent} />{" "}
        <span class={of.vote === "yes" ? "muted" : "needed"}>{of.vote === "none" ? missing : `voted ${of.vote}`}</span>
      </h2>
      {of.resolved && <p>An operator has acknowledged the decision for this agent.</p>}
      {of.reason && (
        <p>
          Reason: <Name>{of.reason}</Name>
        </p>
      )}
      {isDecided && !of.acknowledged && <p>The agent has not acknowledged the decision yet.</p>}
      {of.undone && <p class="needed">A rollback has undone this change.</p>}
    </>
  );
}

interface ChangeProps {
  namespace: string | undefined;
  id: string;
  agent: string;
  number: number;
}

/** Compares the version that the transaction `id` created with the version before it. */
function Change({ namespace, id, agent, number }: ChangeProps) {
  const [more, setMore] = useState(0);
  const { data, error } = useLoad(
    async (signal) => {
      const query = { namespace, before: number + 1, limit: 1 };
      const [version] = (await fetchJSON<{ versions: Version[] }>(path("versions", agent), { query, signal })).versions;
      if (version?.version !== number || version.txn !== id) throw new Problem(410, "version_gone", "The version was removed.");
      return read(namespace, { version, before: version.parent, show: "changes", more }, undefined, signal);
    },
    [more],
  );
  if (error instanceof Problem && ["not_found", "version_gone"].includes(error.code)) {
    return <p class="muted">The change is unknown, because version {number} or the version before it was removed.</p>;
  }
  if (!data || error) return <Pending error={error} />;
  return (
    <>
      <Changes reading={data} compare={() => setMore(1)} />
      <p>
        <a href={href("agent", agent, { at: String(number) })}>Version {number}</a>
      </p>
    </>
  );
}

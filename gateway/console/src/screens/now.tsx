// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The overview: a one-sentence status, and the problems that need attention.

import { Fragment } from "preact";
import { useContext, useEffect } from "preact/hooks";
import { useAbandoned } from "../abandoned";
import { countActivity, loadActivity } from "../activity";
import { ActivityTable } from "../activity-table";
import { AnomalyList, useAnomalies } from "../anomalies";
import { type Cluster, type Condition, fetchJSON, type Health, type HealthAnswer } from "../api";
import { Charts } from "../charts";
import { ClusterView } from "../cluster";
import { ClusterStatus } from "../cluster-status";
import { AgentLink, type Alert, AlertList, LoadNotice, Name, Pending, useCanReadAll } from "../components";
import { capitalize, command, count, countItems, digits, inWords, targetArgs } from "../format";
import { useEvents, useLoad } from "../hooks";
import { around, load as loadPast, type Moment, orphans, summarize } from "../moments";
import { Namespaces } from "../namespaces";
import { isUp, nodesSentence } from "../nodes";
import { Queues } from "../queues";
import { href, type Place } from "../route";
import { isFailing, type Known, useWaiting } from "../waiting";

const maxAgents = 20; // unhealthy agents that are listed individually
const maxNames = 5; // max agents that are named for each process that lost its claims
const maxFailed = 5; // failed conversations and runs that are listed
const day = 86_400_000; // ms
const stalledReason = "service-unavailable"; // prefix of the health reason of an owner that has waited long for a service

/** The first screen. */
export function Now({ place }: { place: Place }) {
  const namespace = place.query.ns;
  const cluster = useContext(ClusterStatus);
  const health = useLoad(
    (signal) => fetchJSON<HealthAnswer>("health", { query: { namespace, state: "unhealthy,degrading" }, signal }),
    [namespace],
    10_000,
  );
  const waiting = useWaiting(namespace, "", 10_000);
  const anomalies = useAnomalies(namespace);
  const failed = useLoad(
    (signal) => loadActivity({ namespace, status: "failed", since: new Date(Date.now() - day).toISOString() }, signal),
    [namespace],
    10_000,
  );
  const canReadAll = useCanReadAll(namespace, "");
  const listed = useLoad((signal) => fetchJSON<{ namespaces: string[] }>("namespaces", { signal }), [], 30_000);
  const past = useLoad(lastDay, [], 30_000);
  useEffect(past.reload, [cluster.data?.leader, cluster.data?.conditions.length]); // reload, because a new leader or condition adds an entry to the history
  useEvents({ namespace, kinds: ["HEALTH_CHANGED"] }, health.reload, health.reload);
  const lost = past.data && orphans(past.data.moments).filter((moment) => moment.namespace === (namespace ?? "default"));
  const left = useAbandoned(lost);
  if (!cluster.data) return <Pending error={cluster.error} />;

  const owned = (health.data?.instances ?? []).filter((instance) => instance.role === "owner");
  const problems = [
    ...(cluster.error ? [] : conditions(cluster.data)),
    ...unhealthy(owned, namespace),
    ...stalled(owned, namespace),
    ...abandoned(left ?? []),
  ];
  const needs = [...problems, ...waits(waiting.known)];
  const asking = new Set(waiting.known?.all.map(({ agent }) => agent)); // a failed durable run asks whether to retry
  const failures = failed.data?.items.filter(({ version }) => !asking.has(version.agent)) ?? [];
  const total = problems.length + (waiting.known?.all.length ?? 0) + failures.length;
  const isComplete = waiting.known?.scannedTo === undefined && !failed.data?.next && failed.data?.complete !== false;
  const error = cluster.error ?? health.error ?? waiting.error ?? failed.error;
  const isLoaded = waiting.known && health.data && failed.data && (left || past.error) && (listed.data || listed.error) && !error;
  const isKnown = canReadAll && isLoaded && isComplete && isFullyReported(cluster.data); // without full read access and complete data, some problems may be hidden
  const isServing = !cluster.error && cluster.data.leader !== "";
  const owners = Object.values(health.data?.owners ?? {}).reduce((sum, n) => sum + n, 0);
  const status = cluster.data;
  const isNodeDown = status.members.some((member) => !isUp(member, status)); // its warnings would push the picture off the screen
  const current = namespace ?? "default";
  const hasOthers = current !== "default" || (listed.data?.namespaces.some((name) => name !== current) ?? false);
  const agents = failed.data || failed.error ? cluster.data.agents : 0;
  const counts = failed.data && countActivity(failed.data);
  const hasVerdict = total > 0 || isKnown;
  const picture = (
    <section aria-labelledby="nodes">
      <h2 id="nodes">{cluster.error ? "The cluster, as last reported" : "The cluster"}</h2>
      {cluster.data.members.length > 0 && <ClusterView cluster={cluster.data} />}
      {past.data && (
        <p>
          In the last day: <a href={href("history", "", { last: "day" })}>{summarize(past.data.moments)}</a>.
        </p>
      )}
    </section>
  );
  return (
    <>
      <h1 class="sentence" tabIndex={-1}>
        {cluster.error ? "The state of the cluster is unknown." : nodesSentence(cluster.data)}{" "}
        {isServing && (
          <>
            {!counts && (hasOthers ? clusterSentence(agents) : agentsSentence(agents, owners))}{" "}
            {hasOthers && (counts || hasVerdict) && (
              <>
                In the namespace <Name>{current}</Name>:{" "}
              </>
            )}
            {counts && (
              <>
                <a href={href("activity")}>{counts}</a>.{" "}
              </>
            )}
            {hasVerdict && <em class={total > 0 ? "needed" : ""}>{needsSentence(total, isComplete)}</em>}
          </>
        )}
      </h1>
      <LoadNotice error={error} canReadAll={canReadAll} />
      {isNodeDown && picture}
      {needs.length > 0 && (
        <section aria-labelledby="needs">
          <h2 id="needs">Needs attention</h2>
          <AlertList needs={needs} />
        </section>
      )}
      {failed.data && failed.data.items.length > 0 && (
        <section aria-labelledby="failed">
          <h2 id="failed">Failed in the last day</h2>
          <ActivityTable namespace={namespace} items={failed.data.items.slice(0, maxFailed)} />
          <p>
            <a href={href("activity", "", { status: "failed" })}>All failed conversations and runs</a>
          </p>
        </section>
      )}
      <AnomalyList found={anomalies.data} withNames />
      {!isNodeDown && picture}
      <Queues namespace={namespace} />
      <Charts members={cluster.data.members} />
      <Namespaces current={namespace} />
    </>
  );
}

/** Reports whether the status contains the conditions of every member. */
function isFullyReported({ ready, members, unreported }: Cluster): boolean {
  return ready && members.every((member) => member.liveness === "alive") && unreported.length === 0;
}

function lastDay(signal: AbortSignal) {
  return loadPast({ namespace: undefined, agent: "", from: Date.now() - day, to: Date.now() }, signal);
}

/**
 * Returns alerts for the agents that a process has lost and that no other process has taken over.
 */
function abandoned(left: readonly Moment[]): Alert[] {
  const byProcess = new Map<string, Moment[]>();
  for (const moment of left) byProcess.set(moment.instance ?? "", [...(byProcess.get(moment.instance ?? "") ?? []), moment]);
  return [...byProcess].map(([instance, lost]) => ({
    id: `lost by ${instance}`,
    cause: (
      <>
        No process has run{" "}
        {lost.slice(0, maxNames).map(({ agent = "" }, i) => (
          <Fragment key={agent}>
            {i > 0 && ", "}
            <AgentLink name={agent} />
          </Fragment>
        ))}
        {lost.length > maxNames && <> and {digits(lost.length - maxNames)} more</>} since <Name>{instance || "the owner"}</Name>{" "}
        lost {lost.length === 1 ? "it" : "them"}
      </>
    ),
    follows: `${lost.length === 1 ? "The agent is" : "The agents are"} stalled until a process takes over. Restart the previous process, or start another.`,
    since: lost[0]?.time,
    more: { title: "Show the events at that time", address: around(lost[0] as Moment) },
  }));
}

/** Returns one entry each for crashed threads, failing agents, senders to full inboxes and all other waiting items. */
function waits(known: Known | undefined): Alert[] {
  const all = known?.all.toSorted((a, b) => Date.parse(a.since) - Date.parse(b.since)) ?? [];
  const failing = all.filter(isFailing);
  const crashes = all.filter((one) => one.kind === "crash" && !isFailing(one));
  const senders = all.filter(({ kind }) => kind === "inbox");
  const others = all.filter(({ kind }) => kind !== "crash" && kind !== "inbox");
  const isComplete = known?.scannedTo === undefined;
  const alerts: Alert[] = [];
  if (crashes[0]) {
    const threads = `${isComplete ? "" : "at least "}${count(crashes.length, "thread")}`;
    alerts.push({
      id: "crashes",
      cause: <a href={href("waiting")}>{`${capitalize(threads)} ${crashes.length === 1 ? "has" : "have"} crashed`}</a>,
      follows: "A crashed thread stays unfinished until a program resumes it.",
      since: crashes[0].since,
    });
  }
  if (failing[0]) {
    const agents = `${isComplete ? "" : "at least "}${count(failing.length, "agent")}`;
    alerts.push({
      id: "failing",
      cause: <a href={href("waiting")}>{`${capitalize(agents)} ${failing.length === 1 ? "makes" : "make"} no progress`}</a>,
      follows: `${failing[0].agent}: ${failing[0].text}`,
      since: failing[0].since,
    });
  }
  if (senders[0]) {
    const agents = `${isComplete ? "" : "at least "}${count(senders.length, "agent")}`;
    alerts.push({
      id: "senders",
      cause: <a href={href("waiting")}>{`${capitalize(agents)} ${senders.length === 1 ? "waits" : "wait"} for a full inbox`}</a>,
      follows: `${senders[0].agent} continues when ${senders[0].id} has consumed messages.`,
      since: senders[0].since,
    });
  }
  if (others[0]) {
    const cause = `${countItems(others.length, isComplete)} ${others.length === 1 ? "is" : "are"} waiting for your answer`;
    alerts.push({
      id: "waiting",
      cause: <a href={href("waiting")}>{cause}</a>,
      follows: "These agents continue when you have answered.",
      since: others[0].since,
    });
  }
  return alerts;
}

/** Counts the agents of all namespaces. */
function clusterSentence(agents: number): string {
  return agents === 0 ? "" : `${capitalize(count(agents, "agent"))} in the cluster.`;
}

function agentsSentence(agents: number, owners: number): string {
  if (agents === 0) return owners > 0 ? `${capitalize(count(owners, "agent"))} active.` : "";
  // `owners` counts only the owners that send health reports. A count of zero may therefore be
  // wrong, and is omitted.
  return `${capitalize(count(agents, "agent"))}${owners === 0 ? "" : `, ${inWords(owners)} active`}.`;
}

function needsSentence(needs: number, isComplete: boolean): string {
  return needs === 0
    ? "Nothing needs attention."
    : `${countItems(needs, isComplete)} ${needs === 1 ? "needs" : "need"} attention.`;
}

function conditions(cluster: Cluster): Alert[] {
  const names = new Map(cluster.members.map((member) => [member.id, member.name]));
  const nameOf = ({ node }: Condition) => names.get(node) || node;
  const alertOf = (condition: Condition): Alert => ({
    id: `${condition.name} ${condition.node}`,
    cause: (
      <>
        {condition.node && <Name>{`${nameOf(condition)}: `}</Name>}
        <Name>{condition.text}</Name>
      </>
    ),
    follows: condition.follows,
    commands: condition.do,
    runbook: condition.runbook,
    since: condition.since,
    isCritical: condition.critical,
  });
  // Every node reports a missing leader, so these reports share one alert.
  const leaderless = cluster.conditions.filter(({ name }) => name === "leader-missing");
  const alerts = cluster.conditions.filter((condition) => !leaderless.includes(condition)).map(alertOf);
  if (leaderless[0]) {
    alerts.unshift({
      ...alertOf(leaderless[0]),
      cause: <Name>{`${leaderless.map(nameOf).join(", ")} cannot find a leader`}</Name>,
      details: leaderless.map((condition) => `${nameOf(condition)}: ${condition.text}`),
    });
  }
  return alerts;
}

function unhealthy(instances: readonly Health[], namespace: string | undefined): Alert[] {
  const owners = instances.filter((instance) => instance.state === "unhealthy");
  const needs: Alert[] = owners.slice(0, maxAgents).map((owner) => ({
    id: `agent ${owner.agent}`,
    cause: (
      <>
        <AgentLink name={owner.agent} />: <Name>{owner.reasons.join("; ")}</Name>
      </>
    ),
    follows: "The agent is stalled until this process recovers or another one takes over.",
    commands: [command("hawser", "agent", "health", ...targetArgs(namespace, owner.agent))],
  }));
  if (owners.length > maxAgents) {
    needs.push({
      id: "more agents",
      cause: `${digits(owners.length - maxAgents)} more agents are unhealthy`,
      commands: [command("hawser", "agent", "health", ...targetArgs(namespace))],
    });
  }
  return needs;
}

/** Returns the agents that have waited long for a service. */
function stalled(instances: readonly Health[], namespace: string | undefined): Alert[] {
  const owners = instances.filter(
    ({ state, reasons }) => state !== "unhealthy" && reasons.some((r) => r.startsWith(stalledReason)),
  );
  const needs: Alert[] = owners.slice(0, maxAgents).map((owner) => ({
    id: `service of ${owner.agent}`,
    cause: (
      <>
        <AgentLink name={owner.agent} /> is waiting for a service: <Name>{owner.waits_for ?? ""}</Name>
      </>
    ),
    follows: "The agent retries until the service recovers. Some causes need manual action, such as an account without credit.",
    commands: [command("hawser", "agent", "health", ...targetArgs(namespace, owner.agent))],
  }));
  if (owners.length > maxAgents) {
    needs.push({
      id: "more services",
      cause: `${digits(owners.length - maxAgents)} more agents are waiting for a service`,
      commands: [command("hawser", "agent", "health", ...targetArgs(namespace))],
    });
  }
  return needs;
}

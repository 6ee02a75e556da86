// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The list of all agents, by name or by tag.

import { useContext, useEffect, useRef, useState } from "preact/hooks";
import { type Status, statuses } from "../activity";
import { type Agent, fetchJSON, type HealthAnswer, type HealthState, isForbidden, isTransient } from "../api";
import { Leaderless } from "../cluster-status";
import { AgentLink, Ago, Breadcrumbs, Commands, Failure, Find, LoadNotice, Name, Pending, useCanReadAll } from "../components";
import type { LiveEvent } from "../events";
import { bytes, capitalize, command, count, digits, targetArgs } from "../format";
import { retryInterval, useEvents, useLoad } from "../hooks";
import { isThread, parentOf } from "../kinds";
import { LargestNamespace } from "../namespaces";
import { change, go, href, type Place } from "../route";
import { Rows } from "../rows";
import { Undo } from "../undo";

const pageSize = 100;
const groupsShown = 12;
const sizesShown = 24;
const maxPages = 100; // max pages of agent groups to load, which is enough for two million agents
const maxRefreshed = 20; // max rows whose status is reloaded at a time
const runningInterval = 5000; // ms between reloads of the running rows
const kinds = ["VERSION_SAVED", "AGENT_DELETED", "CLAIM_GRANTED", "CLAIM_ENDED", "MESSAGE_SENT", "MESSAGE_CONSUMED"];

interface Listed extends Agent {
  inbox?: number;
  sizes?: number[];
  status?: Status;
}

/** An agent as the table shows it. */
export interface Row {
  agent: string;
  head: number;
  savedAt: string;
  owner: string;
  /** The number of messages in the inbox, or undefined if it was not loaded. */
  inbox: number | undefined;
  /** The sizes of the newest states, oldest first. */
  sizes: readonly number[];
  stored: number;
  /** The status of a conversation or a run. */
  status?: Status | undefined;
}

/** The "Agents" screen. */
export function Agents({ place }: { place: Place }) {
  const { ns, find, tag } = place.query;
  const status = statuses.find((known) => known === place.query.status);
  const sort = find || tag || status ? undefined : place.query.sort; // the list by size has no filters
  const [partial, setPartial] = useState<Sums>();
  const loaded = useLoad((signal) => summarize(ns, place.name, setPartial, signal), [], 5000);
  const canReadAll = useCanReadAll(ns, place.name);
  const sums = loaded.data ?? partial; // with many agents, show partial sums while loading
  const health = useLoad(
    (signal) =>
      fetchJSON<HealthAnswer>("health", { query: { namespace: ns, prefix: place.name, state: "unhealthy,degrading" }, signal }),
    [ns, place.name],
    10_000,
  );
  const states = new Map(health.data?.instances.filter(({ role }) => role === "owner").map(({ agent, state }) => [agent, state]));
  const total = sums?.groups.reduce((sum, group) => sum + group.agents, 0) ?? 0;
  const stored = sums?.groups.reduce((sum, group) => sum + group.stored_size, 0) ?? 0;
  // Each thread with subgraphs would also appear as a group.
  const hasThreads = sums?.largest.some((agent) => isThread(agent) && parentOf(agent.agent) === place.name);
  const groups = hasThreads ? [] : (sums?.groups ?? []).filter((group) => group.agents > 1 && group.name !== place.name);
  return (
    <>
      {place.name && <Breadcrumbs name={place.name} />}
      <h1 class="sentence" tabIndex={-1}>
        {sums?.groups.length === 0
          ? "There are no agents yet."
          : sums
            ? `${loaded.data ? "" : "More than "}${capitalize(count(total, "agent"))} ${total === 1 ? "stores" : "store"} ${bytes(stored)}.`
            : "Agents"}
        {loaded.data && total > 1 && <LargestAgent largest={loaded.data.largest[0]} stored={stored} />}
      </h1>
      <LoadNotice error={loaded.error} canReadAll={canReadAll} />
      {!place.name && <LargestNamespace current={ns} />}
      <Groups groups={groups} stored={stored} />
      {place.name && total > 0 && <Undo place={place} done={loaded.reload} />}
      {!isForbidden(loaded.error) && (
        <>
          <form class="filter" onSubmit={(event) => event.preventDefault()}>
            <Find also={{ sort: undefined }} />
            <Find name="tag" label="Tag" also={{ sort: undefined }} />
            <label>
              Status{" "}
              <select
                value={status ?? ""}
                onChange={(event) => go(change(place, { status: event.currentTarget.value, sort: undefined }), true)}
              >
                <option value="">any</option>
                {statuses.map((name) => (
                  <option key={name}>{name}</option>
                ))}
              </select>
            </label>
            <label>
              Order{" "}
              <select
                value={sort ?? ""}
                disabled={Boolean(tag)}
                onChange={(event) =>
                  go(change(place, { sort: event.currentTarget.value, find: undefined, status: undefined }), true)
                }
              >
                <option value="">{tag ? "newest first" : "by name"}</option>
                <option value="size">by size</option>
              </select>
            </label>
          </form>
          {sort === "size" ? (
            <Table rows={(sums?.largest ?? []).map(rowOf)} stored={stored} states={states} more={() => {}} />
          ) : (
            <List
              key={JSON.stringify([status, find, tag])}
              tag={tag}
              namespace={ns}
              prefix={place.name}
              find={find}
              status={status}
              states={states}
              begun={loaded.reload}
            />
          )}
        </>
      )}
    </>
  );
}

/** Names the largest agent, if it uses at least half of the storage. */
function LargestAgent({ largest, stored }: { largest: Agent | undefined; stored: number }) {
  if (!largest || 2 * largest.stored_size < stored) return null;
  return (
    <>
      {" "}
      <AgentLink name={largest.agent} /> has {share(largest.stored_size, stored)} of it.
    </>
  );
}

function share(part: number, all: number): string {
  const percent = Math.floor((100 * part) / Math.max(1, all));
  return percent > 0 ? `${percent}\u00a0%` : "";
}

interface Group {
  name: string;
  agents: number;
  owned: number;
  stored_size: number;
}

interface Sums {
  groups: Group[];
  largest: Agent[];
}

/**
 * Sums agents by the next segment of their names, using stale reads. It passes partial sums to
 * `show`.
 */
async function summarize(
  namespace: string | undefined,
  prefix: string,
  show: (sums: Sums) => void,
  signal: AbortSignal,
): Promise<Sums> {
  const groups = new Map<string, Group>();
  let largest: Agent[] = [];
  let page = "";
  for (let pages = 0; pages < maxPages; pages++) {
    const answer = await fetchJSON<Sums & { next: string }>("groups", {
      query: { namespace, prefix, page },
      headers: { "Hawser-Consistency": "stale" },
      signal,
    });
    for (const group of answer.groups) {
      const known = groups.get(group.name);
      if (!known) groups.set(group.name, group);
      else {
        known.agents += group.agents;
        known.owned += group.owned;
        known.stored_size += group.stored_size;
      }
    }
    largest = [...largest, ...answer.largest].sort((a, b) => b.stored_size - a.stored_size).slice(0, 50);
    const sums = { groups: [...groups.values()].sort((a, b) => b.stored_size - a.stored_size), largest };
    page = answer.next;
    if (!page) return sums;
    show(sums);
  }
  throw new Error("There are too many agents to summarize. Add a prefix to the URL.");
}

function Groups({ groups, stored }: { groups: readonly Group[]; stored: number }) {
  const [isComplete, setComplete] = useState(false);
  if (groups.length === 0) return null;
  return (
    <>
      <ul class="groups">
        {groups.slice(0, isComplete ? undefined : groupsShown).map((group) => (
          <li key={group.name}>
            <a href={href("agents", group.name)}>
              <b>
                <Name>{group.name.slice(group.name.lastIndexOf("/") + 1)}</Name>
              </b>
              <span class="muted">
                {digits(group.agents)} agents, {bytes(group.stored_size)}
              </span>
              <meter min={0} max={stored || 1} value={group.stored_size} aria-label="Share of stored data" />
            </a>
          </li>
        ))}
      </ul>
      {groups.length > groupsShown && !isComplete && (
        <button type="button" onClick={() => setComplete(true)}>
          {digits(groups.length - groupsShown)} more
        </button>
      )}
    </>
  );
}

interface ListProps {
  namespace: string | undefined;
  prefix: string;
  find: string | undefined;
  tag: string | undefined;
  status: Status | undefined;
  states: Map<string, HealthState>;
  /** Called when the first agent appears in an empty list. */
  begun: () => void;
}

interface Loading {
  /** The page to load next: "" for the first one, undefined after the last. */
  next: string | undefined;
  isBusy: boolean;
  end: AbortController;
}

/** The table of agents, without the subgraphs of threads. It loads pages on scrolling, and applies live events. */
function List({ namespace, prefix, find, tag, status, states, begun }: ListProps) {
  const [rows, setRows] = useState<readonly Row[]>([]);
  const [error, setError] = useState<Error>();
  const [isLoaded, setLoaded] = useState(false);
  const loading = useRef<Loading>({ next: "", isBusy: false, end: new AbortController() });
  useEffect(() => () => loading.current.end.abort(), []);

  const threads = useRef(new Set<string>()).current;
  const others = useRef(new Set<string>()).current; // agents below a thread that are not subgraphs
  const isSubgraph = (name: string) => parentOf(name) !== prefix && threads.has(parentOf(name)) && !others.has(name);
  const shown = rows.filter((row) => !isSubgraph(row.agent) && (!status || row.status === status));

  // Events do not contain labels, so the rows that may have a new status are loaded again. A running
  // row is also polled: a crash, or the end of a run of the LangGraph server, causes no event for it.
  const stale = useRef(new Set<string>()).current;
  const running = useRef<string[]>([]);
  running.current = rows.filter((row) => row.status === "running").map((row) => row.agent);
  const refresh = useLoad(
    async (signal) => {
      if (stale.size === 0) for (const name of running.current) stale.add(name);
      for (const name of [...stale].slice(0, maxRefreshed)) {
        stale.delete(name);
        const agent = await loadListed(namespace, name, signal).catch((cause) => {
          stale.add(name);
          throw cause;
        });
        if (!agent) continue;
        if (isThread(agent)) threads.add(name);
        setRows((before) => before.map((row) => (row.agent === name ? { ...row, status: agent.status } : row)));
      }
      if (stale.size > 0) refresh.reload();
    },
    [],
    runningInterval,
  );

  const more = async () => {
    const now = loading.current;
    if (now.isBusy || now.next === undefined) return;
    now.isBusy = true;
    const query = { namespace, prefix, contains: find, tag, detail: true, limit: pageSize, page: now.next };
    try {
      const answer = await fetchJSON<{ agents: Listed[]; next: string }>("agents", { query, signal: now.end.signal });
      for (const agent of answer.agents) if (isThread(agent)) threads.add(agent.agent);
      for (const agent of answer.agents) if (!isThread(agent) && isSubgraph(agent.agent)) others.add(agent.agent);
      const found = answer.agents
        .filter((agent) => agent.version && !isSubgraph(agent.agent))
        .map(rowOf)
        .filter((row) => !status || row.status);
      const hasMatch = found.some((row) => !status || row.status === status);
      const isFirst = now.next === "";
      setRows((before) =>
        isFirst ? found : [...before, ...found.filter(({ agent }) => !tag || before.every((row) => row.agent !== agent))],
      );
      setError(undefined);
      now.next = answer.next || undefined;
      setLoaded(hasMatch || !answer.next);
      now.isBusy = false;
      if (!hasMatch) void more(); // continue, because an empty page may be followed by one with agents
    } catch (cause) {
      if (!now.end.signal.aborted) setError(cause as Error);
      now.isBusy = false;
    }
  };
  useEffect(() => {
    if (!error || !isTransient(error)) return;
    const timer = setTimeout(more, retryInterval);
    return () => clearTimeout(timer);
  }, [error]);
  const shownError = useContext(Leaderless) ? undefined : error; // the page explains an election once
  const again = () => {
    loading.current.end.abort();
    loading.current = { next: "", isBusy: false, end: new AbortController() };
    void more();
  };
  useEvents(
    { namespace, prefix, kinds },
    (events) => {
      if (rows.length === 0) begun();
      const known = new Set(rows.map(({ agent }) => agent));
      const own = events.filter(({ name }) => !isSubgraph(name) && (!tag || known.has(name))); // events do not contain tags
      const after = update(rows, own, loading.current.next === undefined, find ?? "");
      const changed = new Set(own.map(({ name }) => name));
      const mayHaveStatus = (row: Row) => row.status || threads.has(row.agent) || !known.has(row.agent);
      for (const row of after) if (changed.has(row.agent) && mayHaveStatus(row)) stale.add(row.agent);
      if (stale.size > 0) refresh.reload();
      setRows((before) => update(before, own, loading.current.next === undefined, find ?? ""));
    },
    again,
  );
  return (
    <>
      {isLoaded && <Failure error={shownError} />}
      {(shown.length > 0 || !isLoaded) && <Table rows={shown} states={states} more={more} />}
      {!isLoaded && <Pending error={shownError} />}
      {isLoaded && shown.length === 0 && <None namespace={namespace} prefix={prefix} find={find} tag={tag} status={status} />}
    </>
  );
}

/** Loads one agent with its status, or returns undefined if it is gone. */
async function loadListed(namespace: string | undefined, name: string, signal: AbortSignal): Promise<Listed | undefined> {
  const query = { namespace, prefix: name, detail: true, limit: 1 };
  const { agents } = await fetchJSON<{ agents: Listed[] }>("agents", { query, signal });
  return agents.find(({ agent }) => agent === name);
}

/** The placeholder for an empty table. */
function None({ namespace, prefix, find, tag, status }: Omit<ListProps, "states" | "begun">) {
  if (status) return <p>No matching thread or run has the status “{status}”.</p>;
  if (tag) {
    return (
      <p>
        No matching agent has the tag <Name>{tag}</Name>.
      </p>
    );
  }
  if (find) {
    return (
      <p>
        No agent has <Name>{find}</Name> in its name.
      </p>
    );
  }
  const save = command("hawser", "state", "save", ...targetArgs(namespace, prefix ? `${prefix}/writer` : "crew/writer"));
  return (
    <>
      <p>An agent appears here when it first saves its state:</p>
      <Commands lines={[`echo '{"step":1}' | ${save}`]} />
    </>
  );
}

function rowOf(agent: Listed): Row {
  return {
    agent: agent.agent,
    head: agent.version?.version ?? 0,
    savedAt: agent.version?.created_at ?? agent.created_at,
    owner: agent.owner,
    inbox: agent.inbox,
    sizes: agent.sizes ?? (agent.version ? [agent.version.size] : []),
    stored: agent.stored_size,
    status: agent.status,
  };
}

/** Applies events to rows. `isComplete` means that all pages are loaded. */
export function update(rows: readonly Row[], events: readonly LiveEvent[], isComplete: boolean, find: string): readonly Row[] {
  const byName = new Map<string, LiveEvent[]>();
  for (const event of events) byName.set(event.name, [...(byName.get(event.name) ?? []), event]);
  const changed: Row[] = [];
  for (const row of rows) {
    const own = byName.get(row.agent);
    byName.delete(row.agent);
    const after = own ? own.reduce<Row | undefined>(step, row) : row;
    if (after) changed.push(after);
  }
  for (const [name, own] of byName) {
    const after = own.reduce<Row | undefined>(step, undefined);
    if (!after || !name.toLowerCase().includes(find.toLowerCase())) continue;
    const place = changed.findIndex((row) => row.agent > name);
    if (place >= 0) changed.splice(place, 0, after);
    else if (isComplete) changed.push(after);
  }
  return changed;
}

function step(row: Row | undefined, event: LiveEvent): Row | undefined {
  const number = event.number ?? 0;
  if (event.kind === "VERSION_SAVED") {
    if (row && number <= row.head) return row; // the row is already up to date
    const before = row ?? { agent: event.name, owner: "", inbox: 0, sizes: [], stored: 0 };
    return { ...before, head: number, savedAt: event.time, sizes: [...before.sizes, event.size ?? 0].slice(-sizesShown) };
  }
  if (!row) return undefined;
  switch (event.kind) {
    case "AGENT_DELETED":
      return undefined;
    case "CLAIM_GRANTED":
      return { ...row, owner: event.instance ?? "" };
    case "CLAIM_ENDED":
      return { ...row, owner: "" };
    case "MESSAGE_SENT":
      return { ...row, inbox: (row.inbox ?? 0) + 1 };
    case "MESSAGE_CONSUMED":
      return { ...row, inbox: Math.max(0, (row.inbox ?? 0) - ((event.last ?? number) - number + 1)) };
  }
  return row;
}

interface TableProps {
  rows: readonly Row[];
  /** The total stored size, if the table is sorted by size. */
  stored?: number;
  states: Map<string, HealthState>;
  more: () => void;
}

function Table({ rows, stored, states, more }: TableProps) {
  return (
    <table class={stored === undefined ? "agents" : "agents by-size"}>
      <thead>
        <tr>
          <th scope="col">Agent</th>
          {stored !== undefined && <th scope="col">Stored</th>}
          <th scope="col">Last step</th>
          <th scope="col">Owner</th>
          <th scope="col">Newest state</th>
          {stored === undefined && <th scope="col">Inbox</th>}
        </tr>
      </thead>
      <Rows
        items={rows}
        more={more}
        row={(row) => (
          <tr key={row.agent}>
            <th scope="row">
              <AgentLink name={row.agent} />
            </th>
            {stored !== undefined && (
              <td>
                {bytes(row.stored)} <span class="muted">{share(row.stored, stored)}</span>
              </td>
            )}
            <td>
              {row.status && (
                <>
                  <span class={row.status === "failed" || row.status === "crashed" ? "needed" : ""}>{row.status}</span>,{" "}
                </>
              )}
              <Ago at={row.savedAt} /> <span class="muted">#{row.head}</span>
            </td>
            <td>
              {row.owner ? <Name>{row.owner}</Name> : <span class="muted">none</span>}{" "}
              {states.has(row.agent) && <strong class="needed">{states.get(row.agent)}</strong>}
            </td>
            <td>
              <Sparkline sizes={row.sizes} /> {bytes(row.sizes.at(-1) ?? 0)}
            </td>
            {stored === undefined && (
              <td>{row.inbox === undefined ? "" : row.inbox > 0 ? digits(row.inbox) : <span class="muted">0</span>}</td>
            )}
          </tr>
        )}
      />
    </table>
  );
}

/** A sparkline of the state's size. */
function Sparkline({ sizes }: { sizes: readonly number[] }) {
  const max = Math.max(...sizes, 1);
  const points = sizes.map((size, i) => `${(i * 60) / Math.max(1, sizes.length - 1)},${18 - (16 * size) / max}`);
  if (points.length < 2) points.push("60,2");
  return (
    <svg class="growth" viewBox="0 0 60 20" width="60" height="20" aria-hidden="true">
      <polyline points={points.join(" ")} />
    </svg>
  );
}

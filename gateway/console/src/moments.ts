// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Loads and summarizes the cluster's history. In this code, a "moment" is one entry of that
// history.

import { type Cluster, fetchJSON, type Member } from "./api";
import { capitalize, count, escapeBidi } from "./format";
import { newest } from "./newest";
import { href, type Query } from "./route";

const maxPages = 10;
const named = 20; // agents named per incident in a post-mortem
/** The period in ms that the console shows before and after a selected history entry. */
export const close = 5 * 60_000;
const incidentGap = 10_000; // max ms between the history entries of one incident

/** An entry of the history. */
export interface Moment {
  sequence: number;
  time: string;
  kind: string;
  /** What happened, with the evidence. */
  text: string;
  node?: string;
  namespace?: string;
  agent?: string;
  instance?: string;
  /**
   * A second process or node involved in the event, such as the process that took over the agent
   * immediately.
   */
  other?: string;
  reason?: string;
  /** The start time, if the event has a duration. */
  since?: string;
  count: number;
  /** Whether this entry comes from the audit log. */
  isFromAudit?: boolean;
}

/** Selects entries of the cluster's history by namespace, agent and period. */
export interface Span {
  namespace: string | undefined;
  /** An agent, a prefix that ends in a slash, or "" for everything. */
  agent: string;
  /** The start and the end of the period, in milliseconds since 1970. */
  from: number;
  to: number;
}

/** The entries of the cluster's history that were loaded for a period. */
export interface Past {
  moments: Moment[];
  /** Whether the oldest history entries were omitted because there are too many. */
  isTruncated: boolean;
}

/** Loads the history of a time span, without audit entries. */
export async function load({ namespace, agent, from, to }: Span, signal: AbortSignal): Promise<Past> {
  const members = fetchJSON<Cluster>("cluster", { signal }).then(
    (cluster) => cluster.members,
    () => [], // if the members cannot be loaded, nodes are shown by id
  );
  const query = {
    namespace: agent ? namespace : undefined,
    agent,
    since: new Date(from).toISOString(),
    until: new Date(to).toISOString(),
  };
  const { entries, isTruncated } = await newest(async (after, limit) => {
    const answer = await fetchJSON<{ moments: Moment[]; more: boolean }>("cluster/history", {
      query: { ...query, after, limit },
      signal,
    });
    return { entries: answer.moments, more: answer.more };
  }, maxPages);
  return { moments: order(nameNodes(entries, await members)), isTruncated };
}

/**
 * Returns the history entries that contain every word of `find`, ignoring case. A word that starts
 * with a minus sign excludes the entries that contain it.
 */
export function matching(moments: readonly Moment[], find: string): Moment[] {
  const words = find.toLowerCase().split(/\s+/).filter(Boolean);
  return moments.filter(({ text, kind, namespace, agent, node }) => {
    const all = [text, kind, namespace, agent, node].join(" ").toLowerCase();
    return words.every((word) => (/^-./.test(word) ? !all.includes(word.slice(1)) : all.includes(word)));
  });
}

const begun = new Set(["NODE_STARTED", "NODE_SILENT", "CONDITION_BEGAN"]);

/**
 * Sorts history entries by time. An event that was detected late is sorted by its start time, as on
 * the other screens.
 */
function order(moments: readonly Moment[]): Moment[] {
  return moments
    .map((moment) => (begun.has(moment.kind) && moment.since ? { ...moment, time: moment.since } : moment))
    .sort((a, b) => Date.parse(a.time) - Date.parse(b.time));
}

/**
 * Replaces node ids with names, as the other screens do. Nodes that share a name keep their ids.
 */
export function nameNodes(moments: readonly Moment[], members: readonly Pick<Member, "id" | "name">[]): Moment[] {
  const isOnly = (name: string) => members.filter((member) => member.name === name).length === 1;
  const names = new Map(members.filter(({ name }) => name && isOnly(name)).map(({ id, name }) => [id, name]));
  return moments.map((moment) => {
    if (moment.agent !== undefined) return moment;
    const text = moment.text.replace(/[^\s,;:()]+/g, (word) => names.get(word) ?? word);
    return moment.node === undefined ? { ...moment, text } : { ...moment, text, node: names.get(moment.node) ?? moment.node };
  });
}

/** Returns the most recent occurrence of a time of day such as "03:12". */
export function lastTime(timeOfDay: string, now: number): number {
  const [hours = 0, minutes = 0] = timeOfDay.split(":").map(Number);
  const time = new Date(now);
  time.setHours(hours, minutes, 0, 0);
  if (time.getTime() > now) time.setDate(time.getDate() - 1);
  return time.getTime();
}

/**
 * Returns the URL of the history screen for the period around an entry, with extra query
 * parameters.
 */
export function around({ time, sequence }: Moment, name = "", query: Query = {}): string {
  const at = (distance: number) => new Date(Date.parse(time) + distance).toISOString();
  return href("history", name, { from: at(-close), to: at(close), at: String(sequence), ...query });
}

/**
 * Groups similar consecutive history entries into incidents, such as the loss of all agents of a
 * process that died.
 */
export function incidents(moments: readonly Moment[]): Moment[][] {
  const found: Moment[][] = [];
  for (const moment of moments) {
    const last = found.at(-1);
    const before = last?.at(-1);
    const isAlike =
      before?.agent !== undefined &&
      moment.agent !== undefined &&
      before.kind === moment.kind &&
      before.instance === moment.instance &&
      Date.parse(moment.time) - Date.parse(before.time) < incidentGap;
    if (last && isAlike) last.push(moment);
    else found.push([moment]);
  }
  return found;
}

/**
 * Returns the history entries about lost claims, for the agents that no process has taken over
 * since.
 */
export function orphans(moments: readonly Moment[]): Moment[] {
  const lost = new Map<string, Moment>();
  for (const moment of moments) {
    const agent = `${moment.namespace}/${moment.agent}`;
    if (moment.kind === "CLAIM_LOST" && !moment.other) lost.set(agent, moment);
    else if (moment.kind === "CLAIM_LOST" || moment.kind === "TAKEN_OVER") lost.delete(agent);
  }
  return [...lost.values()];
}

/** Summarizes history entries in one sentence. */
export function summarize(moments: readonly Moment[]): string {
  const of = (kind: string) => moments.filter((moment) => moment.kind === kind);
  const agents = new Set(of("CLAIM_LOST").map(({ namespace, agent }) => `${namespace}/${agent}`)).size;
  const refused = of("WRITE_REFUSED").reduce((sum, moment) => sum + moment.count, 0);
  const parts = [
    some(of("LEADER_ELECTED").length, "election"),
    some(of("NODE_SILENT").length, "unresponsive node"),
    agents > 0 ? `${count(agents, "agent")} that lost ${agents === 1 ? "its owner" : "their owners"}` : "",
    some(refused, "rejected write"),
    some(moments.filter(({ isFromAudit }) => isFromAudit).length, "manual change"),
  ].filter(Boolean);
  if (parts.length === 0) return moments.length === 0 ? "nothing" : "no problems";
  const last = parts.pop() as string;
  return parts.length === 0 ? last : `${parts.join(", ")} and ${last}`;
}

function some(n: number, one: string, many?: string): string {
  return n === 0 ? "" : count(n, one, many);
}

/** One row of the time axis. */
export interface Lane {
  name: string;
  isAgent: boolean;
  marks: Mark[];
}

/**
 * A marker on the time axis. It represents the history entries that fall into one time slot of a
 * row.
 */
export interface Mark {
  /**
   * The position at which the marker starts. `at` and `length` are fractions of the time axis, from
   * 0 to 1.
   */
  at: number;
  length: number;
  moments: Moment[];
}

const slots = 160; // max markers in one row of the time axis
const agentLanes = 8;

/**
 * Groups history entries into the rows of the time axis. Each node gets its own row, and so does
 * each of the agents with the most entries. All other agents share one row.
 */
export function lanes(moments: readonly Moment[], from: number, to: number): Lane[] {
  const byName = new Map<string, Moment[]>();
  for (const moment of moments) {
    const name = moment.agent === undefined ? `n ${moment.node ?? ""}` : `a ${moment.agent}`;
    const known = byName.get(name);
    if (known) known.push(moment);
    else byName.set(name, [moment]);
  }
  const nodes = [...byName].filter(([name]) => name.startsWith("n ")).sort(([a], [b]) => a.localeCompare(b));
  const agents = [...byName].filter(([name]) => name.startsWith("a ")).sort(([, a], [, b]) => b.length - a.length);
  const others = agents.splice(agentLanes).flatMap(([, own]) => own);
  return [
    ...nodes.map(([name, own]) => ({ name: name.slice(2) || "the cluster", isAgent: false, marks: marks(own, from, to) })),
    ...agents.map(([name, own]) => ({ name: name.slice(2), isAgent: true, marks: marks(own, from, to) })),
    ...(others.length > 0 ? [{ name: "other agents", isAgent: false, marks: marks(others, from, to) }] : []),
  ];
}

function marks(moments: readonly Moment[], from: number, to: number): Mark[] {
  const found = new Map<number, Mark>();
  const place = (time: string) => Math.min(1, Math.max(0, (Date.parse(time) - from) / (to - from)));
  for (const moment of moments) {
    const end = place(moment.time);
    const begin = moment.since === undefined ? end : Math.min(end, place(moment.since));
    const slot = Math.floor(end * slots);
    const known = found.get(slot);
    if (!known) found.set(slot, { at: begin, length: end - begin, moments: [moment] });
    else {
      const last = Math.max(known.at + known.length, end);
      known.at = Math.min(known.at, begin);
      known.length = last - known.at;
      known.moments.push(moment);
    }
  }
  return [...found.values()];
}

/** Escapes a string for Markdown, as one line. */
function plain(text: string): string {
  return escapeBidi(text)
    .replace(/[\\`*_[\]<>|~&#]/g, "\\$&")
    .replace(/[\s\p{Cc}]+/gu, " ");
}

/**
 * Returns a section of a post-mortem in Markdown. Names and reasons are untrusted, so they are
 * escaped.
 */
export function markdown(moments: readonly Moment[], from: number, to: number): string {
  const time = (at: string | number) => new Date(at).toISOString().slice(0, 19).replace("T", " ");
  const rows = incidents(moments).map((alike) => {
    const [first, ...others] = alike as [Moment, ...Moment[]];
    const names = others.slice(0, named).map(({ agent }) => plain(agent ?? ""));
    const rest = others.length > named ? `, and ${count(others.length - named, "more agent")}` : "";
    return `| ${time(first.time)} | ${plain(first.text)}${others.length > 0 ? ` (also ${names.join(", ")}${rest})` : ""} |`;
  });
  const title = `## What happened from ${time(from)} to ${time(to)}`;
  return [title, "", `${capitalize(summarize(moments))}.`, "", "| time (UTC) | what happened |", "|---|---|", ...rows].join("\n");
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Adds the actions of users and programs, from the audit log, to the cluster's history.

import { fetchJSON, isAllowed } from "./api";
import { displayName } from "./format";
import { load as loadMoments, type Moment, type Past, type Span } from "./moments";
import { newest } from "./newest";

const maxPages = 5;

/** An entry of the audit log. */
export interface Entry {
  sequence: number;
  time: string;
  /**
   * The authenticated identity and the caller's address. The cluster's own actions have no address.
   */
  identity?: string;
  address?: string;
  instance?: string;
  action: string;
  namespace?: string;
  name?: string;
  detail?: string;
  refused?: string;
}

let isShown: Promise<boolean> | undefined; // whether the user may read the audit log, which is for administrators

/** Loads the history of a time span, with audit entries if the user may read them. */
export async function load(span: Span, signal: AbortSignal): Promise<Past> {
  const [past, audited] = await Promise.all([loadMoments(span, signal), loadAuditEntries(span, signal)]);
  const moments = [...past.moments, ...audited.moments].sort(
    (a, b) => Date.parse(a.time) - Date.parse(b.time) || a.sequence - b.sequence,
  );
  return { moments, isTruncated: past.isTruncated || audited.isTruncated };
}

async function loadAuditEntries({ namespace, agent, from, to }: Span, signal: AbortSignal): Promise<Past> {
  isShown ??= isAllowed("audit", AbortSignal.timeout(10_000));
  const known = await isShown.catch(() => {
    isShown = undefined;
    return false;
  });
  if (!known) return { moments: [], isTruncated: false };
  const query = { namespace: agent ? namespace : undefined, name: agent, since: new Date(from).toISOString() };
  const { entries, isTruncated } = await newest(async (after, limit) => {
    const answer = await fetchJSON<{ entries: Entry[] }>("audit", { query: { ...query, after, limit }, signal });
    const inTime = answer.entries.filter(({ time }) => Date.parse(time) < to);
    return { entries: inTime, more: inTime.length === limit };
  }, maxPages);
  return { moments: entries.filter(({ address, refused }) => address && !refused).map(toMoment), isTruncated };
}

/**
 * Maps each action in the audit log to a function that describes it. The description omits who
 * performed the action.
 */
const sentences: Record<string, (agent: string, detail: string) => string> = {
  "roll back": (agent, detail) => `rolled ${agent} back ${detail.replace(", by force", "")}`,
  "delete agent": (agent, detail) => `deleted ${agent} ${detail}`,
  "undelete agent": (agent) => `undeleted ${agent}`,
  "save by force": (agent, detail) => `saved ${agent} by force, bypassing its owner${detail && `: ${detail}`}`,
  "restore agent": (agent, detail) => `restored ${agent} ${detail}`,
  "hand over agent": (agent, detail) => `handed ${agent} over ${detail}`,
  "unclaim agent": (agent, detail) => `took ${agent} from its owner: ${detail}`,
  "resolve effect": (agent, detail) =>
    `resolved an effect of ${agent}: ${detail.replace(/ is retry(?=: |$)/, " will be retried")}`,
  "resolve transaction": (agent, detail) => `acknowledged a transaction for ${agent}: ${detail}`,
};

/** Converts an entry of the audit log to an entry of the cluster's history. */
export function toMoment({ sequence, time, identity, instance = "", action, namespace, name = "", detail = "" }: Entry): Moment {
  const person = identity && !instance.startsWith(`${identity}@`) ? identity : displayName(instance);
  const subject = namespace && namespace !== "default" ? `${namespace}/${name}` : name;
  const sentence = sentences[action];
  const text = sentence ? sentence(subject, detail) : `asked to ${`${action} ${subject}`.trim()}${detail && `: ${detail}`}`;
  const moment = {
    sequence,
    time,
    kind: action,
    text: `${person} ${text.trim()}`,
    instance: person,
    count: 1,
    isFromAudit: true,
  };
  return sentence && name ? { ...moment, namespace: namespace ?? "default", agent: name } : moment;
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Loads the items that wait for a person, and builds the operations that resolve them.

import { useState } from "preact/hooks";
import { fetchJSON, path } from "./api";
import type { Thread } from "./checkpoint";
import { command, targetArgs } from "./format";
import { useLoad } from "./hooks";

const maxPages = 500; // max pages per scan; a node spends at most about a second on each page
const maxFound = 2000;

/** An item that is blocked until a person acts. */
export interface Waiting {
  kind: "question" | "message" | "effect" | "transaction" | "quarantine" | "crash" | "inbox";
  agent: string;
  /** The id of the effect or transaction, or the agent whose inbox is full. */
  id?: string;
  /** The number of the message, or of the version that contains the question or crashed. An agent that keeps failing has none. */
  number?: number;
  since: string;
  text?: string;
  /** The effect's idempotency key at the called service. */
  key?: string;
  /** The effect's attempt whose outcome is unknown. */
  attempt?: number;
  instance?: string;
}

/** The items that wait for a person, as far as the scan has found them. */
export interface Known {
  /**
   * The items in the order found, oldest first within a page. The order is stable while the user
   * answers.
   */
  all: readonly Waiting[];
  /** The last agent scanned, or undefined once the scan is complete. */
  scannedTo: string | undefined;
  /** Whether the scan ended early because it reached the limit on items. */
  isTruncated: boolean;
}

interface Page {
  waiting: Waiting[];
  next: string;
  looked_to?: string;
}

/**
 * Scans periodically for waiting items, and shows each page as it arrives. One scan's results stay
 * until the next scan finishes. `drop` immediately removes an item that the user has resolved.
 */
export function useWaiting(namespace: string | undefined, prefix: string, every: number, isEnabled = true) {
  const [known, setKnown] = useState<Known>();
  const { error, reload } = useLoad(
    async (signal) => {
      if (!isEnabled) return;
      const seen = new Set<string>();
      let page = "";
      for (let pages = 1; ; pages++) {
        const answer = await fetchJSON<Page>("waiting", { query: { namespace, prefix, page, limit: 1000 }, signal });
        for (const one of answer.waiting) seen.add(idOf(one));
        const isLast = !answer.next || seen.size >= maxFound || pages === maxPages;
        const ids = new Set(seen);
        setKnown((before) => add(before, answer, ids, isLast));
        if (isLast) return;
        page = answer.next;
      }
    },
    [namespace, prefix, isEnabled],
    every,
  );
  const drop = (gone: Waiting) =>
    setKnown((before) => before && { ...before, all: before.all.filter((one) => idOf(one) !== idOf(gone)) });
  return { known, error, reload, drop };
}

/**
 * Adds one page of scan results to the known items that wait for a person. `seen` holds the ids of
 * the items that the current scan has found so far.
 */
function add(before: Known | undefined, page: Page, seen: ReadonlySet<string>, isLast: boolean): Known {
  const agents = new Set(page.waiting.map(({ agent }) => agent));
  const kept = (before?.all ?? []).filter((one) => seen.has(idOf(one)) || !(isLast || agents.has(one.agent)));
  const found = page.waiting.toSorted((a, b) => Date.parse(a.since) - Date.parse(b.since));
  const all = [...new Map([...kept, ...found].map((one) => [idOf(one), one])).values()];
  if (before && !isLast && (before.isTruncated || before.scannedTo === undefined)) return { ...before, all };
  const scannedTo = page.next ? page.looked_to || page.waiting.at(-1)?.agent || before?.scannedTo || "" : undefined;
  return { all, scannedTo, isTruncated: isLast && page.next !== "" };
}

/**
 * Returns the headline of a question. Savers up to 0.2.0 stored the beginning of an approval's JSON
 * as its text, so this function extracts the name of the first tool.
 */
export function headline(text: string): string {
  const tool = /^\[?\{"(?:action_requests?|actionRequests)": ?\[?\{"(?:name|action)": ?"([^"\\]+)"/.exec(text)?.[1];
  return tool ? `Approve ${tool}?` : text;
}

/** Reports whether an item is an agent whose step fails, as opposed to a crashed thread. */
export function isFailing({ kind, number }: Waiting): boolean {
  return kind === "crash" && !number;
}

/** Returns a unique key for a waiting item. */
export function idOf({ kind, agent, id, number, attempt }: Waiting): string {
  return JSON.stringify([kind, agent, id, number ?? attempt]);
}

/** An operation that a user can perform, as an API call and as equivalent commands. */
export interface Operation {
  /** `title` is the button's label. `past` is the confirmation that is shown afterwards. */
  title: string;
  past: string;
  /** A description of the operation's consequences. */
  follows: string;
  /**
   * What the user must still do after the operation, if anything. It is shown next to the commands.
   */
  next?: string;
  commands: string[];
  /** The API call, or undefined if the operation can be performed only in a terminal. */
  call?: { method: string; route: string; body: unknown; headers?: Record<string, string> };
}

/**
 * Reports whether an agent is a durable run. A run stores its questions in its state, whereas other
 * agents store their question in a label.
 */
export function isRun(agent: string): boolean {
  return agent.startsWith("runs/");
}

/** Returns the operation that answers a LangGraph thread's question. */
export function answerThread({ agent, number }: Waiting, thread: Thread, answer: unknown): Operation {
  return {
    title: "Answer",
    past: "Answered",
    next: "If the thread's program is waiting for answers, it resumes immediately. Otherwise resume it with this call:",
    follows:
      "Your answer is stored in the thread. If the thread's program is waiting for answers, it resumes immediately. Otherwise resume it with this call:",
    commands: [resumption(thread)],
    call: { method: "POST", route: path("answers", agent), body: { version: number, answer } },
  };
}

/**
 * Returns the code with which a program resumes a thread. `input` is omitted if the thread already
 * has the answer.
 */
export function resumption({ id, isPython }: Thread, input?: string): string {
  const thread = JSON.stringify(id);
  return isPython
    ? `graph.invoke(${input ? `Command(resume=${input})` : "None"}, {"configurable": {"thread_id": ${thread}}})`
    : `await graph.invoke(${input ? `new Command({ resume: ${input} })` : "null"}, { configurable: { thread_id: ${thread} } })`;
}

/** Returns the operation that answers a durable run's question. */
export function answerRun(namespace: string | undefined, agent: string, question: string, answer: unknown): Operation {
  const isText = typeof answer === "string";
  const words = [
    ...(isText ? [] : ["--json"]),
    "--question",
    question,
    "--",
    agent.replace(/^runs\//, ""),
    isText ? answer : JSON.stringify(answer),
  ];
  return {
    title: "Answer",
    past: "Answered",
    follows: "A worker continues the run with this answer.",
    commands: namespace && namespace !== "default" ? [] : [command("python", "-m", "hawserdb.durable", "answer", ...words)],
    call: { method: "POST", route: path("answers", agent), body: { question, answer } },
  };
}

/** Returns the operation that answers a question on behalf of an agent. */
export function answerMessage(
  namespace: string | undefined,
  { agent, number = 0, instance }: Waiting,
  answer: string,
): Operation {
  return {
    title: "Answer",
    past: "Answered the question to",
    follows: `${instance} gets the answer. The question is removed from the inbox, and the state of ${agent} does not change.`,
    commands: [
      `${command("printf", "%s", answer)} | ${command("hawser", "message", "answer", ...targetArgs(namespace, agent, String(number)))}`,
    ],
    call: { method: "POST", route: path("answers", agent), body: { message: number, answer } },
  };
}

/** How an effect ended. */
export type Outcome = "done" | "failed" | "retry";

/** Returns the operation that records an effect's outcome. */
export function resolveEffect(
  namespace: string | undefined,
  { agent, id = "", attempt }: Waiting,
  state: Outcome,
  reason: string,
  result: string,
): Operation {
  const why = reason || "WHY";
  const flags = {
    done: ["--done", ...(result ? ["-f", "-"] : []), "--reason", why],
    failed: ["--failed", why],
    retry: ["--retry", "--reason", why],
  };
  const only = attempt ? ["--attempt", String(attempt)] : [];
  const line = command("hawser", "effect", "resolve", ...flags[state], ...only, ...targetArgs(namespace, agent, id));
  return {
    title: "Record",
    past: `Recorded the outcome of ${id} for`,
    follows: {
      done: "The agent receives this result on its next attempt, and does not repeat the call. This cannot be undone.",
      failed: "The agent receives a failure, and does not repeat the call. This cannot be undone.",
      retry: "The agent repeats the call the next time it reaches this effect.",
    }[state],
    commands: [state === "done" && result ? `${command("printf", "%s", result)} | ${line}` : line],
    call: {
      method: "POST",
      route: path("resolve", agent),
      headers: attempt ? { "If-Attempt": String(attempt) } : {},
      body: { id, state, reason, ...(state === "done" && result ? { result } : {}) },
    },
  };
}

/** Returns the operation that leaves the crashed run of a LangGraph thread unfinished. */
export function dismiss(namespace: string | undefined, { agent, number = 0 }: Waiting): Operation {
  const version = String(number);
  return {
    title: "Dismiss",
    past: "Dismissed the run of",
    follows: "The thread keeps its checkpoints, and is not resumed automatically.",
    commands: [
      command("hawser", "state", "rollback", "--force", "--expect-version", version, ...targetArgs(namespace, agent, version)),
    ],
    call: {
      method: "POST",
      route: path("rollback", agent),
      body: { version: number, force: true },
      headers: { "If-Match": `"${version}"` },
    },
  };
}

/** Returns the operation that ends a quarantine. */
export function release(namespace: string | undefined, { agent }: Waiting, reason: string): Operation {
  return {
    title: "Release",
    past: "Released",
    follows: "The agent can run again as soon as a program claims it.",
    commands: [command("hawser", "agent", "unquarantine", "--reason", reason || "WHY", ...targetArgs(namespace, agent))],
    call: { method: "DELETE", route: path("quarantine", agent), body: { reason } },
  };
}

/**
 * Returns the operation that acknowledges a decision on behalf of an agent that will not run again.
 */
export function acknowledge(namespace: string | undefined, { agent, id = "" }: Waiting, reason: string): Operation {
  return {
    title: "Acknowledge",
    past: `Acknowledged ${id} for`,
    follows:
      "The decision does not change, and the agent is no longer notified of it. This does not perform the agent's external work.",
    commands: [command("hawser", "txn", "resolve", "--reason", reason || "WHY", ...targetArgs(namespace, id, agent))],
    call: { method: "POST", route: path("transactions", id), body: { agent, reason } },
  };
}

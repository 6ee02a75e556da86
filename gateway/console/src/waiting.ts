// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// What waits for a person, and the commands that settle it.

import { useState } from "preact/hooks";
import { ask, path } from "./api";
import type { Thread } from "./checkpoint";
import { about, command } from "./text";
import { useLoad } from "./use";

const mostPages = 500; // each takes about a second at most
const mostFound = 2000;

/** Something that goes on only when a person has done something. */
export interface Waiting {
  kind: "question" | "message" | "effect" | "transaction" | "quarantine";
  agent: string;
  /** The effect or transaction. */
  id?: string;
  /** The message, or the version that asks. */
  number?: number;
  since: string;
  text?: string;
  /** By which the other side of an effect recognises the call. */
  key?: string;
  instance?: string;
}

/** What is known to wait. */
export interface Known {
  /** In the order in which it was found, and of one page the oldest first. Nothing moves while somebody answers it. */
  all: readonly Waiting[];
  /** The last agent that was looked at, undefined once all were. */
  lookedTo: string | undefined;
  /** Whether the search has ended early, because it has found enough. */
  isCut: boolean;
}

interface Page {
  waiting: Waiting[];
  next: string;
  looked_to?: string;
}

/**
 * Looks for what waits, again and again, and shows each page as it comes. The result of one search stays until the next
 * search is over. drop takes away at once what the person has settled.
 */
export function useWaiting(namespace: string | undefined, prefix: string, every: number) {
  const [known, setKnown] = useState<Known>();
  const { error, reload } = useLoad(
    async (signal) => {
      const met = new Set<string>();
      let page = "";
      for (let pages = 1; ; pages++) {
        const answer = await ask<Page>("waiting", { query: { namespace, prefix, page, limit: 1000 }, signal });
        for (const one of answer.waiting) met.add(idOf(one));
        const isLast = !answer.next || met.size >= mostFound || pages === mostPages;
        const ids = new Set(met);
        setKnown((before) => add(before, answer, ids, isLast));
        if (isLast) return;
        page = answer.next;
      }
    },
    [namespace, prefix],
    every,
  );
  const drop = (gone: Waiting) =>
    setKnown((before) => before && { ...before, all: before.all.filter((one) => idOf(one) !== idOf(gone)) });
  return { known, error, reload, drop };
}

/** Returns what is known after one more page of a search that has met some ids so far. */
function add(before: Known | undefined, page: Page, met: ReadonlySet<string>, isLast: boolean): Known {
  const agents = new Set(page.waiting.map(({ agent }) => agent));
  const kept = (before?.all ?? []).filter((one) => met.has(idOf(one)) || !(isLast || agents.has(one.agent)));
  const found = page.waiting.toSorted((a, b) => Date.parse(a.since) - Date.parse(b.since));
  const all = [...new Map([...kept, ...found].map((one) => [idOf(one), one])).values()];
  if (before && !isLast && (before.isCut || before.lookedTo === undefined)) return { ...before, all };
  const lookedTo = page.next ? page.looked_to || page.waiting.at(-1)?.agent || before?.lookedTo || "" : undefined;
  return { all, lookedTo, isCut: isLast && page.next !== "" };
}

/** Returns what tells something from all else that waits. */
export function idOf({ kind, agent, id, number }: Waiting): string {
  return JSON.stringify([kind, agent, id, number]);
}

/** Something that a person can do: how it is done here, and in a terminal. */
export interface Deed {
  /** What the button says, and what the console says afterwards. */
  title: string;
  past: string;
  /** What it leads to. */
  follows: string;
  /** What may be left to do, with the commands. Mostly nothing is. */
  next?: string;
  commands: string[];
  /** Undefined for what only a terminal can do. */
  call?: { method: string; route: string; body: unknown };
}

/** Reports whether an agent is a durable run, whose state has its questions. Others ask by a label. */
export function isRun(agent: string): boolean {
  return agent.startsWith("runs/");
}

/** Returns how to answer what a thread of LangGraph asks. */
export function answerThread({ agent, number }: Waiting, thread: Thread, answer: unknown): Deed {
  return {
    title: "Answer",
    past: "Answered",
    next: "Its program goes on at once if it waits for answers, else with this call:",
    follows: "The thread keeps your answer. Its program goes on with it: at once if it waits for answers, else with this call:",
    commands: [resumption(thread)],
    call: { method: "POST", route: path("answers", agent), body: { version: number, answer } },
  };
}

/** Returns the call by which a program goes on with a thread. What it is resumed with is left out if the thread has it. */
export function resumption({ id, isPython }: Thread, input?: string): string {
  const thread = JSON.stringify(id);
  return isPython
    ? `graph.invoke(${input ? `Command(resume=${input})` : "None"}, {"configurable": {"thread_id": ${thread}}})`
    : `await graph.invoke(${input ? `new Command({ resume: ${input} })` : "null"}, { configurable: { thread_id: ${thread} } })`;
}

/** Returns how to answer what a durable run asks. */
export function answerRun(namespace: string | undefined, agent: string, question: string, answer: unknown): Deed {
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

/** Returns how to answer a question in the place of an agent. */
export function answerMessage(namespace: string | undefined, { agent, number = 0, instance }: Waiting, answer: string): Deed {
  return {
    title: "Answer",
    past: "Answered the question to",
    follows: `${instance} gets the answer. The question is gone from the inbox, and the state of ${agent} stays as it is.`,
    commands: [
      `${command("printf", "%s", answer)} | ${command("hawser", "message", "answer", ...about(namespace, agent, String(number)))}`,
    ],
    call: { method: "POST", route: path("answers", agent), body: { message: number, answer } },
  };
}

/** How an effect ended. */
export type Outcome = "done" | "failed" | "retry";

/** Returns how to record the outcome of an effect. */
export function resolveEffect(
  namespace: string | undefined,
  { agent, id = "" }: Waiting,
  state: Outcome,
  reason: string,
  result: string,
): Deed {
  const why = reason || "WHY";
  const flags = {
    done: ["--done", ...(result ? ["-f", "-"] : []), "--reason", why],
    failed: ["--failed", why],
    retry: ["--retry", "--reason", why],
  };
  const line = command("hawser", "effect", "resolve", ...flags[state], ...about(namespace, agent, id));
  return {
    title: "Record it",
    past: `Recorded how ${id} ended for`,
    follows: {
      done: "The agent gets this result the next time, and does not make the call again. That cannot be changed later.",
      failed: "The agent is told that it failed, and does not make the call again. That cannot be changed later.",
      retry: "The agent makes the call again the next time it comes to it.",
    }[state],
    commands: [state === "done" && result ? `${command("printf", "%s", result)} | ${line}` : line],
    call: {
      method: "POST",
      route: path("resolve", agent),
      body: { id, state, reason, ...(state === "done" && result ? { result } : {}) },
    },
  };
}

/** Returns how to end a quarantine. */
export function release(namespace: string | undefined, { agent }: Waiting, reason: string): Deed {
  return {
    title: "Release",
    past: "Released",
    follows: "The agent runs again when a program asks for it.",
    commands: [command("hawser", "agent", "unquarantine", "--reason", reason || "WHY", ...about(namespace, agent))],
    call: { method: "DELETE", route: path("quarantine", agent), body: { reason } },
  };
}

/** Returns how to acknowledge a decision in the place of an agent that is gone. */
export function acknowledge(namespace: string | undefined, { agent, id = "" }: Waiting, reason: string): Deed {
  return {
    title: "Acknowledge it",
    past: `Acknowledged ${id} for`,
    follows:
      "The decision stays what it is, and the agent is not asked about it again. What it had to do elsewhere is not done by this.",
    commands: [command("hawser", "txn", "resolve", "--reason", reason || "WHY", ...about(namespace, id, agent))],
    call: { method: "POST", route: path("transactions", id), body: { agent, reason } },
  };
}

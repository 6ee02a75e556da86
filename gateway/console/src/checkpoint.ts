// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Reads LangGraph checkpoints. Their first line lists the values that follow, with their lengths:
// see sdk/python/src/hawserdb/langgraph/record.py.

import { Problem, path, request } from "./api";
import { conversationIn, type Turn } from "./conversation";
import { maxLoad, parse, piece, readText } from "./decode";
import { unpack } from "./msgpack";

export const checkpointType = "application/vnd.langgraph.checkpoint";

interface Head {
  thread?: unknown;
  id?: unknown;
  newest?: unknown;
  parts?: unknown[];
}

/** Returns the bytes of a state in the range [first, end). */
type Get = (first: number, end: number) => Promise<Uint8Array>;

/**
 * Describes one serialized value in a checkpoint. `about` identifies the value, such as ["channel",
 * "messages", 3], and `at` and `length` locate its bytes.
 */
interface Part {
  about: unknown[];
  kind: string;
  at: number;
  length: number;
}

function partsOf(head: Head, begin: number): Part[] {
  const parts: Part[] = [];
  let at = begin;
  for (const part of Array.isArray(head.parts) ? head.parts : []) {
    if (!Array.isArray(part) || part[0] === "history") continue;
    const [kind, sizes] = part.slice(-2) as [string, number | number[]];
    const length = [sizes].flat().reduce((sum, size) => sum + size, 0);
    parts.push({ about: part.slice(0, -2), kind, at, length });
    at += length;
  }
  return parts;
}

/** Returns the value of a part, or undefined if the value is encrypted or too long. */
async function read({ kind, at, length }: Part, state: Uint8Array, get: Get): Promise<unknown> {
  if (length > maxLoad || (kind !== "json" && kind !== "msgpack")) return undefined;
  const bytes = at + length <= state.length ? state.subarray(at, at + length) : await get(at, at + length);
  return kind === "json" ? parse(readText(bytes) ?? "") : unpack(bytes);
}

/**
 * Returns the messages of a checkpoint. `state` may hold only the first bytes of the checkpoint,
 * and `get` loads the remaining bytes.
 */
export async function turnsOf(state: Uint8Array, header: string, get: Get): Promise<Turn[] | undefined> {
  const messages = partsOf((parse(header) ?? {}) as Head, state.indexOf(10) + 1).find(
    ({ about }) => about[0] === "channel" && about[1] === "messages",
  );
  return messages && conversationIn(await read(messages, state, get));
}

/** A question that a graph asks with interrupt(). */
export interface Interrupt {
  id: string;
  value: unknown;
}

/** A thread that waits for an answer. */
export interface Thread {
  /** LangGraph's thread id. */
  id: string;
  isPython: boolean;
  /** The thread's questions, or undefined if they are encrypted. */
  interrupts: Interrupt[] | undefined;
}

/**
 * Returns the id of the thread that an agent stores. A fork stores the id of the original thread,
 * so the stored id is used only if its hash matches the agent's name. The hash itself also works as
 * a thread id.
 */
async function threadId(agent: string, stored: string): Promise<string> {
  const segment = agent.slice(agent.lastIndexOf("/") + 1);
  try {
    if (!segment.startsWith("sha256-")) return decodeURIComponent(segment);
    const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(stored)));
    return segment === `sha256-${Array.from(digest, (byte) => byte.toString(16).padStart(2, "0")).join("")}` ? stored : segment;
  } catch {
    return segment; // the segment is not valid percent-encoding, or the page has no crypto.subtle because it is served without TLS
  }
}

/** Loads a thread's questions, or returns undefined if the agent is not a LangGraph thread. */
export async function loadThread(namespace: string | undefined, agent: string, signal: AbortSignal): Promise<Thread | undefined> {
  const open = async (label?: string) => {
    const answer = await request(path("state", agent), {
      query: { namespace, label },
      headers: { Range: `bytes=0-${piece - 1}` },
      signal,
    });
    const version = answer.headers.get("ETag")?.replace(/^W\/|"/g, "");
    const state = new Uint8Array(await answer.arrayBuffer());
    const get: Get = async (first, end) => {
      const headers = { Range: `bytes=${first}-${end - 1}` };
      return new Uint8Array(
        await (await request(path("state", agent), { query: { namespace, version }, headers, signal })).arrayBuffer(),
      );
    };
    const begin = state.indexOf(10) + 1;
    const head = (parse(readText(state.subarray(0, begin)) ?? "") ?? {}) as Head;
    return { isThread: answer.headers.get("Content-Type") === checkpointType, state, get, head, begin };
  };
  let found = await open();
  if (!found.isThread) return undefined;
  // The agent's newest version may hold an older checkpoint that received a late write. In that
  // case, load the newest checkpoint instead.
  if (found.head.id !== found.head.newest) found = await open(`checkpoint=${found.head.newest}`);
  const writes = partsOf(found.head, found.begin).filter(({ about }) => about[0] === "write");
  const finished = new Set(writes.filter(({ about }) => Number(about[2]) >= 0).map(({ about }) => about[1]));
  const asking = writes.filter(({ about }) => about[3] === "__interrupt__" && !finished.has(about[1]));
  const values = await Promise.all(
    asking.map((part) =>
      read(part, found.state, found.get).catch((error: Error) => {
        if (error instanceof Problem) throw error;
        return undefined; // the value is malformed
      }),
    ),
  );
  return {
    id: await threadId(agent, String(found.head.thread)),
    isPython: !asking.some(({ kind }) => kind.startsWith("json")),
    interrupts: values.every(Array.isArray) ? (values.flat() as Interrupt[]) : undefined,
  };
}

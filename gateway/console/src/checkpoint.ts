// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Reads LangGraph checkpoints. Their first line lists the values that follow, with their lengths:
// see sdk/python/src/hawserdb/langgraph/record.py.

import { path, request, type Version } from "./api";
import { isFields, maxLoad, parse, piece, readText, Undecoded } from "./decode";
import { unpack } from "./msgpack";

export const checkpointType = "application/vnd.langgraph.checkpoint";

/** Returns the bytes of a state in the range [first, end). */
export type Get = (first: number, end: number) => Promise<Uint8Array>;

/** Returns a function that loads ranges of a version's state. */
export function rangesOf(
  namespace: string | undefined,
  { agent, version, size }: Pick<Version, "agent" | "version" | "size">,
  signal: AbortSignal,
): Get {
  return async (first, end) => {
    if (first >= Math.min(end, size)) return new Uint8Array();
    const headers = { Range: `bytes=${first}-${end - 1}` };
    const answer = await request(path("state", agent), { query: { namespace, version }, headers, signal });
    return new Uint8Array(await answer.arrayBuffer());
  };
}

/**
 * Describes one serialized value in a checkpoint. `about` identifies the value, such as ["channel",
 * "messages", 3], and `at` and `length` locate its bytes. `sizes` are the lengths of its pieces.
 */
export interface Part {
  about: string[];
  kind: string;
  at: number;
  length: number;
  sizes: number[];
}

/** A stored checkpoint, whose values are loaded on demand. */
export interface Checkpoint {
  head: Record<string, unknown>;
  parts: Part[];
  /** Returns the values of parts. A value that is encrypted, malformed or too large is an `Undecoded`. */
  read: (parts: readonly Part[]) => Promise<unknown[]>;
}

/**
 * Reads the header of a checkpoint, or returns undefined if it is malformed. `start` holds the
 * first bytes of the state, and `get` loads other bytes.
 */
export async function openCheckpoint(start: Uint8Array, size: number, get: Get): Promise<Checkpoint | undefined> {
  const state = start.includes(10) || start.length >= size ? start : await get(0, maxLoad);
  const begin = state.indexOf(10) + 1;
  const head = parse(readText(state.subarray(0, begin)) ?? "");
  if (!isFields(head) || head.format !== 1 || !Array.isArray(head.parts)) return undefined;
  const parts: Part[] = [];
  let at = begin;
  for (const part of head.parts) {
    if (!Array.isArray(part)) return undefined;
    if (part[0] === "history") continue;
    const [kind, sizes] = [part.at(-2), [part.at(-1)].flat()];
    if (typeof kind !== "string" || !sizes.every((n) => Number.isInteger(n) && n >= 0)) return undefined;
    const length = sizes.reduce((sum, n) => sum + n, 0);
    const about = part.slice(0, -2).map((word) => (typeof word === "object" ? "" : String(word)));
    parts.push({ about, kind, at, length, sizes });
    at += length;
  }
  if (at > size) return undefined;

  const read = async (wanted: readonly Part[]) => {
    // Select the parts that fit the limit, and load each run of adjacent parts with one request.
    const runs: { at: number; end: number; parts: Part[] }[] = [];
    let total = 0;
    for (const part of wanted) {
      if (total + part.length > maxLoad) continue;
      total += part.length;
      if (runs.at(-1)?.end !== part.at) runs.push({ at: part.at, end: part.at, parts: [] });
      const run = runs.at(-1) as (typeof runs)[number];
      run.parts.push(part);
      run.end += part.length;
    }
    const values = new Map<Part, unknown>();
    for (const run of runs) {
      const bytes = run.end <= state.length ? state.subarray(run.at, run.end) : await get(run.at, run.end);
      for (const part of run.parts) {
        const offset = part.at - run.at;
        values.set(part, decode(part.kind, bytes.subarray(offset, offset + part.length), part.sizes));
      }
    }
    return wanted.map((part) => (values.has(part) ? values.get(part) : new Undecoded("too large to show", part.length)));
  };
  return { head, parts, read };
}

/** Reports whether a part is a write of the checkpoint's parent, which the checkpoint carries. */
export function isCarried({ about }: Part): boolean {
  return about[0] === "past" && about[1] === "__hawser_carried";
}

/** Returns a checkpoint with the writes that its child carries, unless it has its own writes. */
export function withCarried(checkpoint: Checkpoint, child: Checkpoint | undefined): Checkpoint {
  if (!child || checkpoint.parts.some(({ about }) => about[0] === "write")) return checkpoint;
  const writes = child.parts.filter(isCarried).map((part) => ({ ...part, about: ["write", ...part.about.slice(2)] }));
  const read = async (wanted: readonly Part[]) => {
    const own = await checkpoint.read(wanted.filter((part) => !writes.includes(part)));
    const carried = await child.read(wanted.filter((part) => writes.includes(part)));
    return wanted.map((part) => (writes.includes(part) ? carried : own).shift());
  };
  return { head: checkpoint.head, parts: [...checkpoint.parts, ...writes], read };
}

function decode(kind: string, bytes: Uint8Array, sizes: readonly number[] = []): unknown {
  try {
    if (kind === "null") return null;
    if (kind === "msgpack") return unpack(bytes);
    if (kind === "json") return JSON.parse(new TextDecoder().decode(bytes), revive);
    if (kind === "hawser-transcript" && sizes.length > 0) return decodeTranscript(bytes, sizes);
  } catch {
    return new Undecoded("malformed", bytes.length, bytes);
  }
  return kind.includes("+") ? new Undecoded("encrypted", bytes.length) : new Undecoded(kind, bytes.length, bytes);
}

/** Decodes the messages of a transcript. Its first piece is an id, and each other piece has a header line. */
function decodeTranscript(bytes: Uint8Array, [first = 0, ...sizes]: readonly number[]): unknown[] {
  let at = first;
  return sizes.map((size) => {
    const entry = bytes.subarray(at, at + size);
    at += size;
    const begin = entry.indexOf(10) + 1;
    return decode(JSON.parse(new TextDecoder().decode(entry.subarray(0, begin)))[1], entry.subarray(begin));
  });
}

/** Replaces the wrappers that LangGraph.js puts around objects with the objects' data. */
function revive(_key: string, value: unknown): unknown {
  if (!isFields(value)) return value;
  if (value.lc === 2) return value.type === "constructor" ? Object(value.args)[0] : (value.value ?? null);
  if (value.lc !== 1 || !Array.isArray(value.id) || !isFields(value.kwargs)) return value;
  const type = /^(\w+)Message(Chunk)?$/.exec(value.id.at(-1))?.[1]?.toLowerCase();
  return type ? { ...value.kwargs, type } : value.kwargs;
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
export async function threadId(agent: string, stored: string): Promise<string> {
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
    const headers = { Range: `bytes=0-${piece - 1}` };
    const answer = await request(path("state", agent), { query: { namespace, label }, headers, signal });
    const state = new Uint8Array(await answer.arrayBuffer());
    if (answer.headers.get("Content-Type") !== checkpointType) return undefined;
    const version = Number(answer.headers.get("ETag")?.replace(/^W\/|"/g, ""));
    const size = Number(answer.headers.get("Content-Range")?.split("/")[1] ?? state.length);
    return openCheckpoint(state, size, rangesOf(namespace, { agent, version, size }, signal));
  };
  let found = await open();
  // The agent's newest version may hold an older checkpoint that received a late write. In that
  // case, load the newest checkpoint instead.
  if (found && found.head.id !== found.head.newest) found = await open(`checkpoint=${found.head.newest}`);
  if (!found) return undefined;
  const writes = found.parts.filter(({ about }) => about[0] === "write");
  const finished = new Set(writes.filter(({ about }) => Number(about[2]) >= 0).map(({ about }) => about[1]));
  const asking = writes.filter(({ about }) => about[3] === "__interrupt__" && !finished.has(about[1]));
  const values = await found.read(asking);
  return {
    id: await threadId(agent, String(found.head.thread)),
    isPython: !asking.some(({ kind }) => kind.startsWith("json")),
    interrupts: values.every(Array.isArray) ? (values.flat() as Interrupt[]) : undefined,
  };
}

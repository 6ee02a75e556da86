// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Atomic batches: saves of several agents, with the messages that they consume and send.

import { type Bytes, join, random, sha256 } from "../base/bytes.js";
import { corrupt, HawserError, hasCode, type Problem } from "../base/errors.js";
import type { TagOptions } from "../base/tags.js";
import type { Version, VersionRef } from "../base/version.js";
import { apply } from "../codec/delta.js";
import { decodeJson, type Encoded, isJson } from "../codec/state.js";
import { type Answer, type Call, inboxWaitHeader, keepCommitsHeader } from "../transport/call.js";
import type { Connection } from "../transport/connection.js";
import type { Handle } from "./handle.js";
import { partOf } from "./message.js";

/** A message to another agent. */
export type Sending = [
  agent: string,
  payload: Bytes,
  labels?: Record<string, string> | undefined,
  create?: boolean | undefined,
  tags?: readonly string[] | undefined,
  question?: string | undefined,
];

/** The recipient and the id of a question to withdraw. */
export type Withdrawal = [agent: string, question: string];

/** One agent's save in an atomic batch: its state, its metadata and its messages. */
export interface Saving extends Encoded, TagOptions {
  labels?: Record<string, string> | undefined;
  schema?: string | undefined;
  /** The numbers of the messages to remove from the inbox. */
  consume?: number[];
  /** Messages to other agents. */
  send?: Sending[];
  /** Questions to withdraw, after the messages are sent. */
  withdraw?: Withdrawal[];
  /** If false, the save throws at once if the inbox of a recipient is full. */
  waitsForInbox?: boolean;
  /** Whether the save records the progress of a step, so that the node forgets the step's commits. */
  endsStep?: boolean;
}

/** Returns the header with which a save under a claim keeps the commits of the agent's step, unless it ends that step. */
export function keepCommits(agent: Handle, endsStep = false): Record<string, string> {
  return !endsStep && agent.fence()["Hawser-Fence"] ? { [keepCommitsHeader]: "true" } : {};
}

/** The difference between a state and the version that its save is based on. */
export interface Delta {
  data: Bytes;
  /** The SHA-256 of the whole state, in hex. */
  sha256: string;
  /** The time in ms that a node may take to rebuild the state. */
  wait: number;
}

/** Saves all agents atomically, unless one of the agents in `missing` exists. */
export async function saveAll(db: Connection, savings: [Handle, Saving][], missing?: string[]): Promise<Version[]> {
  const parts = savings.flatMap(([agent, saving], i) =>
    encodePart({ ...headOf(db, agent, saving), if_missing: i === 0 ? missing : undefined }, saving.data),
  );
  const answer = await db.call("POST", "save-all", { ...newWrite(db, savings), body: join(parts) });
  return recordVersions(answer, savings);
}

/** Saves one agent with its messages. If a node cannot use the delta, it sends the whole state as a retry of the same write. */
export async function saveWithMessages(agent: Handle, saving: Saving, delta: Delta | undefined): Promise<Version> {
  const { db } = agent;
  const head = headOf(db, agent, saving);
  const write = newWrite(db, [[agent, saving]]);
  if (saving.waitsForInbox === false) write.headers = { ...write.headers, [inboxWaitHeader]: "false" };
  const send = async (part: Bytes[], wait = 0) => {
    const answer = await db.call("POST", "save-all", { ...write, body: join(part), wait });
    return recordVersions(answer, [[agent, saving]])[0] as Version;
  };
  const sendWhole = () => send(encodePart(head, saving.data));
  if (!delta) return sendWhole();
  try {
    return await send(encodePart({ ...head, delta: true, sha256: delta.sha256 }, delta.data), delta.wait);
  } catch (error) {
    if (hasCode(error, "keyframe_needed")) return sendWhole();
    throw error;
  }
}

/** Returns the options that all attempts of one batch share. */
function newWrite(db: Connection, savings: [Handle, Saving][]): Call {
  const [first, saving] = savings[0] ?? [];
  const keep = first && savings.length === 1 && keepCommits(first, saving?.endsStep); // a save of several agents ends no step
  const headers = { "Idempotency-Key": random(16), "Hawser-Instance": db.instance, ...keep };
  return { headers, write: true, admit: first?.admit, attempts: { unknown: 0 } };
}

/** Returns the fields of a part's JSON line that do not depend on the form of the state. */
function headOf(db: Connection, agent: Handle, saving: Saving): object {
  const { type, labels, tags, order, schema, consume, send, withdraw } = saving;
  const sent = send?.map(([to, payload, labels, create, recipientTags, question]) => ({
    agent: db.nameOf(to),
    labels,
    question,
    ...(create && { create, tags: recipientTags }),
    ...partOf(payload),
  }));
  const withdrawals = withdraw?.map(([to, question]) => ({ agent: db.nameOf(to), withdraw: question }));
  const messages = withdrawals ? [...(sent ?? []), ...withdrawals] : sent;
  return { agent: agent.name, content_type: type, labels, tags, order, schema, consume, send: messages, ...agent.condition() };
}

function encodePart(head: object, content: Bytes): Bytes[] {
  return [new TextEncoder().encode(`${JSON.stringify({ ...head, size: content.length })}\n`), content];
}

/** Bases each handle on its new version, and returns the versions. */
function recordVersions(answer: Answer, savings: [Handle, Saving][]): Version[] {
  const { versions } = answer.json() as { versions: (Version & { seen: string })[] };
  return versions.map(({ seen, ...version }, i) => {
    savings[i]?.[0].setBase(version.version, seen, savings[i]?.[1].data, version.schema, version.labels);
    return version;
  });
}

/**
 * Loads states, and returns `undefined` for each missing state. Callers should list the versions of
 * one agent together, oldest first, so that the node can send deltas.
 */
export async function loadAll(db: Connection, wanted: VersionRef[], hasNewToken = false): Promise<unknown[]> {
  if (wanted.length === 0) return [];
  const get = wanted.map((ref) => (ref.namespace ? ref : { ...ref, agent: db.nameOf(ref.agent) }));
  const { body } = await db.call("POST", "states", { body: JSON.stringify({ get, deltas: true }) });
  const states: unknown[] = [];
  let state: Bytes = new Uint8Array();
  for (let at = 0; states.length < wanted.length;) {
    const { problem, delta, begin, end, ...found } = partAt(body, at);
    at = end;
    if (!problem) {
      const sent = body.subarray(begin, at);
      state = delta ? apply(state, sent) : sent;
      if ((await sha256(state)).toHex() === found.sha256) states.push(isJson(found.content_type) ? decodeJson(state) : state);
      else if (!delta) throw corrupt(found.version, found.agent);
      // The state rebuilt from the delta has the wrong hash. The node does not verify the deltas
      // that it sends, so request the whole state, which makes the node search for an intact copy.
      else states.push(...(await loadAll(db, [{ agent: found.agent, version: found.version }])));
    } else if (problem.code === "not_found" || problem.code === "version_gone") {
      states.push(undefined);
    } else if (problem.code === "unauthenticated" && !hasNewToken) {
      await checkToken(db);
      return loadAll(db, wanted, true);
    } else if (problem.retry === "never" || states.length === 0 || wanted.slice(states.length).some(({ version }) => !version)) {
      // Do not request the remaining states separately, because a second request would read the
      // newest versions at a different point in time.
      throw new HawserError(problem);
    } else {
      // Request only the remaining states. If that request is rejected, the transport backs off and
      // tries other nodes.
      return [...states, ...(await loadAll(db, wanted.slice(states.length)))];
    }
  }
  return states;
}

/**
 * Makes the transport replace a rejected token, or throws the rejection. The transport does not notice
 * a rejection inside a successful response.
 */
async function checkToken(db: Connection): Promise<void> {
  await db.call("GET", "agents", { query: { limit: 1 } }).catch((error) => {
    if (error instanceof HawserError && error.code === "unauthenticated") throw error;
  });
}

/** The header of one part of a response, and the offsets of the part's bytes. */
type Part = Version & { problem?: Problem; delta?: number; begin: number; end: number };

/**
 * Returns the part at offset `at`. A proxy can end an interrupted response normally, so an
 * incomplete part is returned as a problem.
 */
function partAt(body: Bytes, at: number): Part {
  const begin = body.indexOf(10, at) + 1;
  const head = (begin > 0 ? JSON.parse(new TextDecoder().decode(body.subarray(at, begin))) : {}) as Part;
  const end = head.problem ? begin : begin + (head.delta ?? head.size);
  if (begin > 0 && end <= body.length) return { ...head, begin, end };
  const problem: Problem = { code: "unavailable", retry: "backoff", detail: "the response ended before all states" };
  return { ...head, problem, begin, end: body.length };
}

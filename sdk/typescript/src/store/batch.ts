// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Atomic batches: saves of several agents, with the messages that they consume and send.

import { type Bytes, hex, join, random, sha256 } from "../base/bytes.js";
import { corrupt, HawserError, type Problem } from "../base/errors.js";
import type { TagOptions } from "../base/tags.js";
import type { Version, VersionRef } from "../base/version.js";
import { apply } from "../codec/delta.js";
import { decodeJson, type Encoded, isJson } from "../codec/state.js";
import type { Connection } from "../transport/connection.js";
import type { Handle } from "./handle.js";
import { partOf } from "./message.js";

/** A message to another agent. */
export type Sending = [agent: string, payload: Bytes, labels?: Record<string, string> | undefined, create?: boolean | undefined];

/** One agent's save in an atomic batch: its state, its metadata and its messages. */
export interface Saving extends Encoded, TagOptions {
  labels?: Record<string, string> | undefined;
  schema?: string | undefined;
  /** The numbers of the messages to remove from the inbox. */
  consume?: number[];
  /** Messages to other agents. */
  send?: Sending[];
}

/** Saves all agents atomically, unless one of the agents in `missing` exists. */
export async function saveAll(db: Connection, savings: [Handle, Saving][], missing?: string[]): Promise<Version[]> {
  const parts = savings.flatMap(([agent, { data, type, labels, tags, order, schema, consume, send }], i) => {
    const head = {
      agent: agent.name,
      size: data.length,
      content_type: type,
      labels,
      tags,
      order,
      schema,
      consume,
      send: send?.map(([agent, payload, labels, create]) => ({
        agent: db.nameOf(agent),
        labels,
        ...(create && { create }),
        ...partOf(payload),
      })),
      ...agent.condition(),
      if_missing: i === 0 ? missing : undefined,
    };
    return [new TextEncoder().encode(`${JSON.stringify(head)}\n`), data];
  });
  const headers = { "Idempotency-Key": random(16), "Hawser-Instance": db.instance };
  const answer = await db.call("POST", "save-all", { headers, body: join(parts), write: true, admit: savings[0]?.[0].admit });
  const { versions } = answer.json() as { versions: (Version & { seen: string })[] };
  return versions.map(({ seen, ...version }, i) => {
    savings[i]?.[0].setBase(version.version, seen, savings[i]?.[1].data, version.schema);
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
  for (let at = 0; states.length < wanted.length; ) {
    const { problem, delta, begin, end, ...found } = partAt(body, at);
    at = end;
    if (!problem) {
      const sent = body.subarray(begin, at);
      state = delta ? apply(state, sent) : sent;
      if (hex(await sha256(state)) === found.sha256) states.push(isJson(found.content_type) ? decodeJson(state) : state);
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

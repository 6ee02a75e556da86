// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The storage format of a checkpoint: one state, with a header that lists the parts, followed by
// the parts. Python uses the same format.

import { compareWritesSortKeys } from "@langchain/langgraph-checkpoint";
import { ThreadLocation } from "./location.js";

export const contentType = "application/vnd.langgraph.checkpoint";

/** A serialized value. */
export interface Value {
  /** The serializer's type tag. */
  kind: string;
  /**
   * The serialized bytes. An encrypted value is split into pieces that are encrypted separately,
   * and a plain value has one piece.
   */
  pieces: Uint8Array[];
  /** The plaintext pieces, if this process knows them. */
  plain?: Uint8Array[];
}

/** What a task wrote to a channel. The next checkpoint applies it. */
export interface Write {
  task: string;
  /**
   * The position among the task's writes. It is negative for errors, interrupts and other special
   * writes.
   */
  index: number;
  channel: string;
  path: string;
  value: Value;
}

/**
 * What is needed to rebuild a LangGraph delta channel whose value a checkpoint does not contain:
 * the last full value, and the writes since then.
 */
export interface History {
  seed?: Value | undefined;
  writes: Write[];
}

/** A checkpoint and the writes of the tasks that followed it. */
export interface Record {
  id: string;
  /** The id of the parent checkpoint, or "" for none. */
  parent: string;
  /**
   * The checkpoint without its channel values. It is missing if writes arrived before their
   * checkpoint.
   */
  checkpoint?: Value | undefined;
  metadata?: Value | undefined;
  channels: Map<string, { version: string | number; value: Value }>;
  writes: Write[];
  histories: Map<string, History>;
  /**
   * The labels to put on each agent version that stores this checkpoint, in addition to the label
   * with the checkpoint's id.
   */
  labels: { [label: string]: string };
  /** The arguments of the last run that has saved or continued a root checkpoint. Old checkpoints lack them. */
  request?: Value | undefined;
}

/**
 * The decoded contents of one agent version: a checkpoint with its writes, and data about its
 * thread.
 */
export interface Unpacked {
  /**
   * The thread and subgraph for which the state was saved. After a fork or a restore, the agent may
   * belong to a different thread.
   */
  place: ThreadLocation;
  record: Record;
  /** The greatest checkpoint id in this thread or subgraph. */
  newest: string;
  /**
   * The greatest id for which the thread has stored a checkpoint or writes. Writes may arrive
   * before their checkpoint.
   */
  last: string;
}

/**
 * Adds writes to a record. A task's existing writes are kept, but its errors and interrupts are
 * replaced.
 */
export function withWrites(record: Record, writes: Write[]): Record {
  const every = new Map(record.writes.map((write) => [JSON.stringify([write.task, write.index]), write]));
  let isChanged = false;
  for (const write of writes) {
    const key = JSON.stringify([write.task, write.index]);
    const old = every.get(key);
    if (old && (write.index >= 0 || isSame(old, write))) continue;
    every.set(key, write);
    isChanged = true;
  }
  if (!isChanged) return record;
  const sorted = [...every.values()].sort((a, b) => compareWritesSortKeys([a.path, a.task, a.index], [b.path, b.task, b.index]));
  return { ...record, writes: sorted };
}

function isSame(a: Write, b: Write): boolean {
  return isSameValue(a.value, b.value) && a.channel === b.channel && a.path === b.path;
}

/** Reports whether two values exist and have the same stored form. */
export function isSameValue(a: Value | undefined, b: Value | undefined): boolean {
  return Boolean(a && b && (a === b || (a.kind === b.kind && Buffer.concat(a.pieces).equals(Buffer.concat(b.pieces)))));
}

type Part = (string | number | number[])[];

/**
 * Encodes a checkpoint and its writes as an agent's state. The values are written in a stable
 * order, so that deltas between states are small.
 */
export function pack({ place, record, newest, last }: Unpacked): Uint8Array {
  const parts: Part[] = [];
  const data: Uint8Array[] = [];
  const add = (value: Value | undefined, ...what: Part) => {
    if (!value) return;
    const [size = 0, ...more] = value.pieces.map((piece) => piece.length);
    parts.push([...what, value.kind, more.length > 0 ? [size, ...more] : size]);
    data.push(...value.pieces);
  };
  const addWrite = ({ task, index, channel, path, value }: Write, ...what: Part) =>
    add(value, ...what, task, index, channel, path);

  add(record.checkpoint, "checkpoint");
  add(record.metadata, "metadata");
  for (const [name, { version, value }] of sorted(record.channels)) add(value, "channel", name, version);
  for (const [name, { seed, writes }] of sorted(record.histories)) {
    parts.push(["history", name]);
    add(seed, "seed", name);
    for (const write of writes) addWrite(write, "past", name);
  }
  for (const write of record.writes) addWrite(write, "write");
  add(record.request, "request");
  const { id, parent, labels } = record;
  const head = { format: 1, thread: place.thread, ns: place.ns, id, parent, labels, newest, last, parts };
  return Buffer.concat([Buffer.from(`${JSON.stringify(head)}\n`), ...data]);
}

/** Reverses `pack`. */
export function unpack(state: Uint8Array): Unpacked {
  let at = state.indexOf(10) + 1;
  const head = JSON.parse(new TextDecoder().decode(state.subarray(0, at)));
  if (head.format !== 1) throw new Error(`unsupported checkpoint format ${head.format}: upgrade @hawserdb/langgraph to read it`);
  const { id, parent, labels, newest, last } = head;
  const record: Record = { id, parent, labels, channels: new Map(), writes: [], histories: new Map() };
  for (const [what, ...about] of head.parts) {
    if (what === "history") {
      record.histories.set(about[0], { writes: [] });
      continue;
    }
    const sizes: number | number[] = about.pop();
    const pieces = [sizes].flat().map((size) => {
      at += size;
      return state.subarray(at - size, at);
    });
    const value: Value = { kind: about.pop(), pieces };
    if (what === "checkpoint") record.checkpoint = value;
    else if (what === "metadata") record.metadata = value;
    else if (what === "request") record.request = value;
    else if (what === "channel") record.channels.set(about[0], { version: about[1], value });
    else if (what === "write") record.writes.push(writeOf(about, value));
    else if (what === "seed") (record.histories.get(about[0]) as History).seed = value;
    else if (what === "past") record.histories.get(about[0])?.writes.push(writeOf(about.slice(1), value));
  }
  return { place: new ThreadLocation(head.thread, head.ns), record, newest, last };
}

function writeOf([task, index, channel, path]: [string, number, string, string], value: Value): Write {
  return { task, index, channel, path, value };
}

function sorted<T>(entries: Map<string, T>): [string, T][] {
  return [...entries].sort(([a], [b]) => (a < b ? -1 : 1));
}

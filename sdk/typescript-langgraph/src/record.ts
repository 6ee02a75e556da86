// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// How a checkpoint is stored: as one state, which says what it consists of and has it one after the
// other. Python has the same format.

import { compareWritesSortKeys } from "@langchain/langgraph-checkpoint";
import { Place } from "./place.js";

export const contentType = "application/vnd.langgraph.checkpoint";

/** A value as bytes. */
export interface Value {
  /** The serializer's name for how to read them. */
  kind: string;
  /** One piece, or several that are encrypted each for itself. */
  pieces: Uint8Array[];
  /** What was encrypted, if this process knows it. */
  plain?: Uint8Array[];
}

/** What a task wrote to a channel. The next checkpoint applies it. */
export interface Write {
  task: string;
  /** Its place among the writes of the task; below 0 for errors, interrupts and the like. */
  index: number;
  channel: string;
  path: string;
  value: Value;
}

/** How a delta channel that a checkpoint has no value for came about: a value, and the writes since. */
export interface History {
  seed?: Value | undefined;
  writes: Write[];
}

/** A checkpoint and the writes of the tasks that followed it. */
export interface Record {
  id: string;
  /** Empty for none. */
  parent: string;
  /** All of it but the values of the channels. It is missing if writes came before their checkpoint. */
  checkpoint?: Value | undefined;
  metadata?: Value | undefined;
  channels: Map<string, { version: string | number; value: Value }>;
  writes: Write[];
  histories: Map<string, History>;
  /** What lists of versions show, beside the id. */
  labels: { [label: string]: string };
}

/** What a state holds. */
export interface Unpacked {
  /** Where the state was first saved. After a fork or a restore it is another place than that of the agent. */
  place: Place;
  record: Record;
  /** The greatest id of a checkpoint of the place. */
  newest: string;
  /** The greatest id of any record. */
  last: string;
}

/** Returns a record with more writes. What a task wrote stays; its errors and interrupts are replaced. */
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
  const isSameValue = a.value.kind === b.value.kind && Buffer.concat(a.value.pieces).equals(Buffer.concat(b.value.pieces));
  return isSameValue && a.channel === b.channel && a.path === b.path;
}

type Part = (string | number | number[])[];

/** Returns the state that holds a record. What rarely changes keeps its order, so that two states differ in little. */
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
  const { id, parent, labels } = record;
  const head = { format: 1, thread: place.thread, ns: place.ns, id, parent, labels, newest, last, parts };
  return Buffer.concat([Buffer.from(`${JSON.stringify(head)}\n`), ...data]);
}

/** Returns what pack made a state of. */
export function unpack(state: Uint8Array): Unpacked {
  let at = state.indexOf(10) + 1;
  const head = JSON.parse(new TextDecoder().decode(state.subarray(0, at)));
  if (head.format !== 1)
    throw new Error(`the checkpoint has format ${head.format}: install a newer @hawserdb/langgraph to read it`);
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
    else if (what === "channel") record.channels.set(about[0], { version: about[1], value });
    else if (what === "write") record.writes.push(writeOf(about, value));
    else if (what === "seed") (record.histories.get(about[0]) as History).seed = value;
    else if (what === "past") record.histories.get(about[0])?.writes.push(writeOf(about.slice(1), value));
  }
  return { place: new Place(head.thread, head.ns), record, newest, last };
}

function writeOf([task, index, channel, path]: [string, number, string, string], value: Value): Write {
  return { task, index, channel, path, value };
}

function sorted<T>(entries: Map<string, T>): [string, T][] {
  return [...entries].sort(([a], [b]) => (a < b ? -1 : 1));
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Reads the fields of a graph's state, and the writes of its tasks, from a LangGraph checkpoint.

import { type Checkpoint, isCarried } from "./checkpoint";
import { turnOf } from "./conversation";
import { type Fields, isFields, Undecoded, word } from "./decode";

/** The writes of one execution of a node. */
export interface TaskWrites {
  id: string;
  /** The name of the node, or "" if it is unknown. */
  node: string;
  /** The task's position among the checkpoint's Send packets, or -1 if no Send has started it. */
  sendIndex: number;
  /** Pairs of a channel and a value. */
  writes: [string, unknown][];
}

/** A decoded checkpoint. */
export interface GraphState {
  id: string;
  parent: string;
  fields: Fields;
  /** The names of the fields that were rebuilt from the writes of a delta channel. */
  rebuilt: string[];
  /** The tasks that have written since the checkpoint. */
  tasks: TaskWrites[];
  /** The nodes that the checkpoint's Send packets start. */
  sends: { node: string }[];
  /** The path of the parent's task whose writes the checkpoint carries, or "" for none. */
  carriedPath: string;
}

/** Reports whether a channel is a field of the state. LangGraph uses its other channels to schedule nodes. */
export function isField(channel: string): boolean {
  return channel === "__root__" || !/^(__|branch:|join:|start:)/.test(channel);
}

/** Loads all fields and writes of a checkpoint. */
export async function loadGraphState(checkpoint: Checkpoint): Promise<GraphState> {
  const fields = await loadFields(checkpoint, (name) => isField(name) || name === "__start__" || name === "__previous__");
  const pasts = checkpoint.parts.filter((part) => part.about[0] === "past" && !isCarried(part));
  const sends = await loadSends(checkpoint);
  return {
    id: word(checkpoint.head.id),
    parent: word(checkpoint.head.parent),
    fields: Object.fromEntries(fields),
    rebuilt: [...new Set(pasts.map(({ about }) => about[1] ?? ""))],
    tasks: await loadWrites(checkpoint, sends),
    sends,
    carriedPath: checkpoint.parts.find(isCarried)?.about[5] ?? "",
  };
}

/** Loads the values of the channels for which `isWanted` returns true. */
export async function loadFields(checkpoint: Checkpoint, isWanted: (channel: string) => boolean): Promise<Map<string, unknown>> {
  const parts = checkpoint.parts.filter(
    ({ about: [what = "", name = ""] }) => /^(channel|seed|past)$/.test(what) && isWanted(name),
  );
  const values = await checkpoint.read(parts);
  const fields = new Map<string, unknown>();
  const pasts = new Map<string, unknown[]>();
  parts.forEach(({ about: [what, name = ""] }, i) => {
    if (what !== "past") fields.set(name, values[i]);
    else if (!pasts.get(name)?.push(values[i])) pasts.set(name, [values[i]]);
  });
  for (const [name, writes] of pasts) fields.set(name, replay(name, fields.get(name), writes));
  return fields;
}

/** Loads the Send packets that start tasks after a checkpoint. */
export async function loadSends(checkpoint: Checkpoint): Promise<{ node: string; input: unknown }[]> {
  const value = (await loadFields(checkpoint, (name) => name === "__pregel_tasks")).get("__pregel_tasks");
  // Python stores a packet as a list. LangGraph.js stores it as an object, and may wrap the packets in a second list.
  const isWrapped = Array.isArray(value) && value.length === 2 && value.every((item) => Array.isArray(item) && !word(item[0]));
  const packets: unknown = isWrapped ? value[1] : value;
  return (Array.isArray(packets) ? packets : []).map((packet) => ({
    node: word(packet?.node ?? packet?.[0]),
    input: packet?.args ?? packet?.arg ?? packet?.[1],
  }));
}

/**
 * Decodes the path of a task: "~__pregel_pull, NODE", or "~__pregel_push, INDEX, ..." for a Send. The
 * path of a task of the functional API begins with "~__pregel_push, ~" and does not contain its name.
 */
export function taskAt(path: string, sends: readonly { node: string }[]): Pick<TaskWrites, "node" | "sendIndex"> {
  const sendIndex = Number(/^~__pregel_push, (\d+)/.exec(path)?.[1] ?? -1);
  return { node: /^~__pregel_pull, (.*)/s.exec(path)?.[1] ?? sends[sendIndex]?.node ?? "", sendIndex };
}

/** Loads the writes of a checkpoint, grouped by task. */
export async function loadWrites(checkpoint: Checkpoint, sends: readonly { node: string }[]): Promise<TaskWrites[]> {
  const parts = checkpoint.parts.filter(({ about }) => about[0] === "write");
  const values = await checkpoint.read(parts);
  const tasks = new Map<string, TaskWrites>();
  parts.forEach(({ about: [, id = "", , channel = "", path = ""] }, i) => {
    const task = tasks.get(id) ?? { id, ...taskAt(path, sends), writes: [] };
    task.writes.push([channel, values[i]]);
    tasks.set(id, task);
  });
  return [...tasks.values()];
}

/**
 * Applies the writes of a delta channel to its last full value. The graph's reducer is not stored,
 * so this function assumes the usual reducers: it adds messages as add_messages does, concatenates
 * lists, and merges objects. For other values it returns the seed and the writes.
 */
export function replay(channel: string, seed: unknown, all: readonly unknown[]): unknown {
  const reset = all.findLastIndex((write) => overwriteOf(write));
  const base = overwriteOf(all[reset])?.[0] ?? (reset < 0 ? seed : undefined) ?? undefined;
  const writes = all.slice(reset + 1);
  if (writes.length === 0) return base ?? null;
  const values = base === undefined ? writes : [base, ...writes];
  if (!values.some((value) => value instanceof Undecoded)) {
    if (channel === "messages" || values.flat().some(isMessage)) return addMessages(values.flatMap(messagesIn));
    if (values.every(Array.isArray)) return values.flat();
    if (values.every(isFields)) {
      const merged = new Map(values.flatMap(Object.entries));
      return Object.fromEntries([...merged].filter(([, value]) => value !== null)); // null deletes a key
    }
  }
  return base === undefined ? { writes } : { seed: base, writes };
}

/** Returns a list with the new value if a write is an Overwrite, and otherwise undefined. */
export function overwriteOf(write: unknown): [unknown] | undefined {
  if (!isFields(write)) return undefined;
  if ("__overwrite__" in write) return [write.__overwrite__];
  return write.type === "__overwrite__" ? [write.value] : undefined;
}

/** Reports whether a value is a message of LangChain, or a dictionary that LangChain accepts as a message. */
export function isMessage(value: unknown): value is Fields {
  return (
    isFields(value) &&
    "content" in value &&
    (value.type === "remove" || turnOf(value) !== undefined) &&
    ("role" in value || messageTypes.test(word(value.type)))
  );
}

const messageTypes = /^(human|ai|tool|system|function|chat|remove|\w+MessageChunk)$/;

/** Returns the items of a write to a channel of messages. A string or a pair of role and text is converted to a message. */
export function messagesIn(write: unknown): unknown[] {
  const isPair = (value: unknown): value is [string, unknown] =>
    Array.isArray(value) && value.length === 2 && /^(user|human|assistant|ai|system)$/.test(word(value[0]));
  return (Array.isArray(write) && !isPair(write) ? write : [write]).map((item) => {
    if (typeof item === "string") return { role: "user", content: item };
    return isPair(item) ? { role: item[0], content: item[1] } : item;
  });
}

function addMessages(messages: readonly unknown[]): unknown[] {
  const byId = new Map<string | number, unknown>();
  messages.forEach((message, i) => {
    const { id, type } = Object(message);
    if (type !== "remove") byId.set(word(id) || i, message);
    else if (id === "__remove_all__") byId.clear();
    else byId.delete(id);
  });
  return [...byId.values()];
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Describes what the tasks that followed one LangGraph checkpoint have done.

import { isField, isMessage, loadFields, loadSends, loadWrites, messagesIn, overwriteOf, type TaskWrites } from "./channels";
import type { Checkpoint } from "./checkpoint";
import { plain, type Turn, turnOf } from "./conversation";
import { type Fields, isFields, Undecoded, word } from "./decode";

/** A call of a tool. A model's task knows only the arguments, and a tool's task may know only the result. */
export interface ToolCall {
  id: string;
  name: string;
  args: unknown;
  result?: unknown;
}

/** One execution of a node. */
export interface Task {
  /** LangGraph's task id, or "" if the task has written nothing. */
  id: string;
  node: string;
  state: "done" | "failed" | "waiting" | "unfinished";
  /** The last error. A task that is done may have failed in an earlier attempt. */
  error: string;
  /** The values of the task's interrupts. */
  questions: unknown[];
  answer: unknown;
  /** The names of all fields that the task wrote. */
  changed: string[];
  /** The written values, except for messages. */
  values: [string, unknown][];
  /** The new messages, except for the results of tools. */
  turns: Turn[];
  /** The tool calls that the task's messages request. */
  requested: ToolCall[];
  /** The tool calls that the task executes. */
  calls: ToolCall[];
  /** The tokens that each new message has used. `id` is the message's id, or "" for none. */
  usage: { id: string; input: number; output: number }[];
}

/** The run of the LangGraph server that has saved a checkpoint. */
export interface Served {
  graph: string;
  assistant: string;
  /** Whether the project's `auth` has identified a user. */
  hasUser: boolean;
}

async function loadServed(checkpoint: Checkpoint): Promise<Served | undefined> {
  const [metadata] = await checkpoint.read(checkpoint.parts.filter(({ about }) => about[0] === "metadata"));
  const { graph_id: graph, assistant_id: assistant, langgraph_auth_user_id: user } = Object(metadata);
  return word(graph) && word(assistant) ? { graph, assistant, hasUser: Boolean(user) } : undefined;
}

/** The data of a checkpoint that its step needs. */
export interface Snapshot {
  id: string;
  parent: string;
  thread: string;
  /** The namespace of the subgraph, or "" for the thread's own graph. */
  ns: string;
  isPython: boolean;
  served: Served | undefined;
  /** The time in milliseconds at which the program created the checkpoint, or NaN if it is unknown. */
  time: number;
  /** The version of each channel. */
  versions: Fields;
  /** For each node, the versions of the channels that it has seen. */
  seen: Fields;
  tasks: Task[];
}

/** Returns a task that has done nothing. */
export function emptyTask(node: string, state: Task["state"]): Task {
  const lists = { questions: [], changed: [], values: [], turns: [], requested: [], calls: [], usage: [] };
  return { id: "", node, state, error: "", answer: undefined, ...lists };
}

/** Loads the tasks of a checkpoint, including those that are scheduled and have not finished. */
export async function loadSnapshot(checkpoint: Checkpoint): Promise<Snapshot> {
  const { head, parts } = checkpoint;
  const own = parts.filter(({ about }) => about[0] === "checkpoint");
  const { ts, channel_versions: versions, versions_seen: seen } = Object((await checkpoint.read(own))[0]);
  const sends = await loadSends(checkpoint);
  const written = await loadWrites(checkpoint, sends);

  // A subgraph returns the whole conversation. Only its new messages belong to the task.
  const lists = written.flatMap(({ writes }) => writes.map(([name, value]) => [name, overwriteOf(value)?.[0] ?? value] as const));
  const repeated = new Set(
    lists.filter(([, list]) => Array.isArray(list) && list.length > 1 && list.some(isMessage)).map(([name]) => name),
  );
  const before = await loadFields(checkpoint, (name) => repeated.has(name));
  const old = new Set(
    [...before.values()]
      .flat()
      .filter(isMessage)
      .filter(({ id }) => id)
      .map(keyOf),
  );

  const tasks = written.map((task) => describe(task, sends[task.sendIndex]?.input, old));
  const started = new Set(written.map(({ node, sendIndex }) => (sendIndex < 0 ? node : sendIndex)));
  for (const { about } of parts) {
    const node = about[0] === "channel" && /^branch:to:(.*)/s.exec(about[1] ?? "")?.[1];
    if (node && !started.has(node)) tasks.push(emptyTask(node, "unfinished"));
  }
  sends.forEach(({ node, input }, i) => {
    if (!started.has(i)) tasks.push({ ...emptyTask(node, "unfinished"), calls: callsIn(input) });
  });
  return {
    id: word(head.id),
    parent: word(head.parent),
    served: await loadServed(checkpoint),
    thread: word(head.thread),
    ns: word(head.ns),
    isPython: !own[0]?.kind.startsWith("json"),
    time: Date.parse(word(ts)),
    versions: Object(versions),
    seen: Object(seen),
    // LangGraph stores the answer to an interrupt a second time, under the id of no task.
    tasks: tasks.filter(({ id, changed }) => !/^[0-]+$/.test(id) || changed.length > 0),
  };
}

/** Returns the sums of the input tokens and of the output tokens of tasks. */
export function tokensOf(tasks: readonly Task[]): [number, number] {
  const usage = tasks.flatMap((task) => task.usage);
  return [usage.reduce((sum, { input }) => sum + input, 0), usage.reduce((sum, { output }) => sum + output, 0)];
}

function keyOf({ id, content, tool_calls: calls }: Fields): string {
  return JSON.stringify([id, content, calls ?? []]);
}

/** Describes a task. `input` is the argument of its Send, and `old` identifies the messages that existed before it. */
function describe({ id, node, writes }: TaskWrites, input: unknown, old: ReadonlySet<string>): Task {
  const task = { ...emptyTask(node, "done"), id, calls: callsIn(input) };
  const special = new Map(writes.filter(([channel]) => /^__(error|error_source_node|interrupt|resume)__$/.test(channel)));
  if (special.has("__error__")) task.error = errorText(special.get("__error__"));
  if (special.has("__interrupt__")) task.questions = [special.get("__interrupt__")].flat().map((one) => Object(one).value ?? one);
  task.answer = special.get("__resume__");
  if (writes.every(([channel]) => special.has(channel))) {
    task.state = task.error ? "failed" : task.questions.length > 0 ? "waiting" : "unfinished";
  }
  for (const [channel, value] of writes) {
    if (channel === "__return__" || channel === "__end__") task.values.push(["result", value]);
    if (!isField(channel)) continue;
    if (!task.changed.includes(channel)) task.changed.push(channel);
    const content = overwriteOf(value)?.[0] ?? value;
    const messages = channel === "messages" ? messagesIn(content) : [content].flat();
    if (messages.length === 0 || !messages.every(isMessage)) task.values.push([channel, content]);
    else for (const message of messages) if (!old.has(keyOf(message))) addMessage(task, channel, message);
  }
  return task;
}

function addMessage(task: Task, channel: string, message: Fields): void {
  const { input_tokens: input, output_tokens: output } = Object(message.usage_metadata);
  if (Number.isFinite(input) && Number.isFinite(output)) task.usage.push({ id: word(message.id), input, output });
  const turn = turnOf(message);
  if (!turn || message.type === "remove") {
    task.values.push([`removed from ${channel}`, message.id]);
  } else if (turn.who === "Tool") {
    const id = word(message.tool_call_id);
    const matches = (call: ToolCall) => call.id === id;
    const call = task.calls.find(matches) ?? { id, name: word(message.name), args: task.requested.find(matches)?.args };
    if (!task.calls.includes(call)) task.calls.push(call);
    call.result = message.content;
    if (message.status === "error") task.error ||= plain(message.content);
  } else {
    const calls = callsIn(message.tool_calls);
    task.requested.push(...calls);
    const pieces = turn.pieces.filter(({ kind }) => kind !== "call" || calls.length === 0);
    if (pieces.length > 0) task.turns.push({ ...turn, pieces });
  }
}

/** Returns the tool calls in a message's tool_calls, or in the argument of a Send to a tool node. */
function callsIn(value: unknown): ToolCall[] {
  return [Object(value).tool_call ?? Object(value).lg_tool_call ?? value]
    .flat()
    .filter((call) => isFields(call) && word(call.name) && "args" in call && "id" in call)
    .map(({ id, name, args }) => ({ id: word(id), name, args }));
}

/** Returns the text of an error. Python stores its repr, and LangGraph.js stores its name and message. */
function errorText(error: unknown): string {
  if (error instanceof Undecoded) return `The error is ${error.reason}.`;
  const { name, message } = Object(error);
  return (word(message) ? [word(name), message].filter(Boolean).join(": ") : plain(error)) || "Unknown error";
}

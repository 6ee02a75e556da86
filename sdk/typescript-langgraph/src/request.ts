// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The arguments of a run, which its checkpoints store for the process that resumes it. Python uses
// the same format.

import { randomBytes } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type { RunnableConfig } from "@langchain/core/runnables";
import { type CheckpointPendingWrite, ERROR, INTERRUPT, RESUME } from "@langchain/langgraph-checkpoint";
import { breakpointsOf, errorPrefix, internalKey, nullTask, type Side, sides } from "./compat.js";
import { CannotResume } from "./errors.js";
import { runningName } from "./identity.js";
import type { Record, Value } from "./record.js";

/** The key in the config of a resumed run that holds the id of its request. */
export const resumedKey = "__hawser_request";
/**
 * The key in `configurable` with the name of a graph. In the config of a resumed run, it names the
 * graph that may continue the thread. A stored request uses it too, because Python rejects an unknown field.
 */
export const graphKey = "__hawser_graph";

const sections = ["configurable", "metadata"] as const;
const options = { recursion_limit: "recursionLimit", max_concurrency: "maxConcurrency", run_name: "runName" } as const;
const secret = /^__|key|token|secret|password|auth|credential|cookie/i; // includes LangGraph's words for traces
const maxDepth = 16; // of nested arrays and objects

type Fields = { [key: string]: unknown };

/** The config of a run, with the options that LangGraph adds to LangChain's. */
export type RunConfig = RunnableConfig & { context?: unknown; durability?: string; checkpointDuring?: boolean };

/** Converts between values and their stored form. */
export interface Codec {
  dump(value: unknown): Promise<Value>;
  load(value: Value | undefined): Promise<unknown>;
  /** Whether a thread's contents must be hidden from nodes. */
  isSecret(): boolean;
  /** Whether requests include the run's context. */
  storesContext: boolean;
}

/** The arguments of one call of `invoke` or `stream`. A takeover keeps the request of the run that it resumes. */
export interface Request {
  id: string;
  /** The number of answers from the console with which the request has continued. */
  turn?: number;
  config?: Fields & { configurable?: Fields; metadata?: Fields; tags?: string[] };
  durability?: string;
  /** The nodes before and after which the run stops. "*" stands for all nodes. */
  breakpoints?: { [side in Side]?: string[] };
  /** The sides on which the call has replaced the compiled breakpoints. */
  overrides?: Side[];
  /** Set if the saver could not read the breakpoints. Python cannot decode such a request, and declines it too. */
  unknown_breakpoints?: boolean;
  /** The answers that the run has received, by the ids of their interrupts. */
  answers?: Fields;
  context?: unknown;
  /** Set if the run had a context, even if that context is not stored. It is the name of a Python class. */
  context_type?: string;
  /** The keys of `configurable` and `metadata` whose values are not stored. */
  omitted?: { configurable?: string[]; metadata?: string[] };
  /** The values that are not stored, and with which the call has replaced defaults of the graph: "SECTION.KEY" or "context". */
  replaced?: string[];
  /** If the run started at an explicit checkpoint, the id before which its subgraphs look up their memory. */
  replay?: string;
}

/** Returns the request of a starting run. */
export async function requestOf(given: RunConfig, codec: Codec): Promise<Request> {
  const config: NonNullable<Request["config"]> = {};
  const request: Request = { id: randomBytes(6).toString("hex"), config };
  const breakpoints = breakpointsOf(given);
  const defaults: RunConfig = breakpoints?.defaults ?? {};
  const noteReplaced = (name: string, value: unknown, fallback: unknown) => {
    if (fallback !== undefined && value !== fallback) request.replaced = [...(request.replaced ?? []), name];
  };
  for (const [name, option] of Object.entries(options)) if (given[option]) config[name] = given[option];
  for (const section of sections) {
    for (const [key, value] of Object.entries(given[section] ?? {})) {
      if (value === undefined || internalKey.test(key) || (section === "metadata" && key === "thread_id")) continue;
      const isPlain = !key.startsWith("__") && isData(value, maxDepth, secret.test(key));
      if (isPlain && (typeof value !== "object" || (await survives(codec, value)))) {
        config[section] = { ...config[section], [key]: value };
      } else if (key !== "thread_id") {
        request.omitted = { ...request.omitted, [section]: [...(request.omitted?.[section] ?? []), key] };
        noteReplaced(`${section}.${key}`, value, defaults[section]?.[key]);
      }
    }
  }
  if (!breakpoints) request.unknown_breakpoints = true;
  const tags = given.tags?.filter((tag) => !defaults.tags?.includes(tag));
  if (tags?.length) config.tags = tags;
  const durability = given.durability ?? (given.checkpointDuring === false ? "exit" : undefined);
  if (durability) request.durability = durability;
  for (const side of sides) {
    const names = breakpoints?.names(side);
    if (names?.length) request.breakpoints = { ...request.breakpoints, [side]: names };
    if (breakpoints?.overrides.includes(side)) request.overrides = [...(request.overrides ?? []), side];
  }
  if (given.context != null) {
    request.context_type = "dict";
    if (codec.storesContext && (await survives(codec, given.context))) request.context = given.context;
    else noteReplaced("context", given.context, defaults.context);
  }
  return withGraph(request, runningName(given));
}

/** Returns the name of a request's graph, if it is known. */
export function graphOf(request: Request): string | undefined {
  return request.config?.configurable?.[graphKey] as string | undefined;
}

/** Returns a request that belongs to the graph with a name. It returns `request` itself if nothing changes. */
export function withGraph(request: Request, name: string | undefined): Request {
  if (name === undefined || name === graphOf(request)) return request;
  return { ...request, config: { ...request.config, configurable: { ...request.config?.configurable, [graphKey]: name } } };
}

/** Returns the request of a checkpoint, or throws `CannotResume`. */
export async function loadRequest(codec: Codec, record: Record): Promise<Request> {
  if (!record.request) throw new CannotResume("the run's arguments are unknown, because its checkpoint does not store them");
  const request = (await codec.load(record.request).catch((cause) => {
    throw new CannotResume("this process cannot decode the run's arguments", { cause });
  })) as Request;
  if (request.unknown_breakpoints) {
    throw new CannotResume("the run's breakpoints are unknown, because its graph did not come from saver.track");
  }
  return request;
}

/** Returns the config with which the graph of a name resumes a request on a thread. */
export function configFor(request: Request, thread: string, graph: string): RunnableConfig {
  const { configurable = {}, metadata, tags } = request.config ?? {};
  // A fork has another id. Otherwise a number stays a number.
  const threadId = String(configurable.thread_id) === thread ? configurable.thread_id : thread;
  const config: Fields = { metadata, tags, durability: request.durability, context: request.context };
  config.configurable = { ...configurable, thread_id: threadId, [resumedKey]: request.id, [graphKey]: graph };
  for (const [name, option] of Object.entries(options)) config[option] = request.config?.[name];
  for (const side of request.overrides ?? []) {
    const names = request.breakpoints?.[side] ?? [];
    config[side === "before" ? "interruptBefore" : "interruptAfter"] = names.includes("*") ? "*" : names;
  }
  return Object.fromEntries(Object.entries(config).filter(([, value]) => value !== undefined));
}

/** Gives a request's arguments to a starting run, or throws `CannotResume`. The run's own values and context have priority. */
export function restore(request: Request, config: RunConfig, isSecret: boolean): void {
  const breakpoints = breakpointsOf(config);
  const defaults: RunConfig = breakpoints?.defaults ?? {};
  const isBare = config.configurable?.[resumedKey] === undefined; // the config is not from configFor, so defaults fill its gaps
  const isMissing = (name: string, value: unknown, fallback: unknown, isStored: boolean) =>
    value === undefined || (value === fallback && (isStored ? isBare : request.replaced?.includes(name)));
  const lacks = (section: (typeof sections)[number], key: string, isStored: boolean) =>
    isMissing(`${section}.${key}`, config[section]?.[key], defaults[section]?.[key], isStored);
  for (const section of sections) {
    const key = request.omitted?.[section]?.find((key) => lacks(section, key, false));
    if (key !== undefined) {
      const name = isSecret ? "a key" : JSON.stringify(key.slice(0, 100));
      throw new CannotResume(`the value of ${name} in ${section} is not stored, because it is an object or may be a secret`);
    }
  }
  if (
    request.context_type &&
    isMissing("context", config.context ?? undefined, defaults.context, request.context !== undefined)
  ) {
    if (request.context === undefined) throw new CannotResume("the run had a context, which is not stored");
    config.context = request.context;
  }
  for (const side of sides) {
    const names = request.breakpoints?.[side] ?? [];
    if (breakpoints) breakpoints.add(side, names);
    else if (request.overrides?.includes(side) && isBare) {
      throw new CannotResume("the run had breakpoints, and the resumed run has neither its config nor a tracked graph");
    }
  }
  for (const section of sections) {
    const stored = Object.entries(request.config?.[section] ?? {}).filter(
      ([key]) => key !== graphKey && lacks(section, key, true),
    );
    config[section] = { ...config[section], ...Object.fromEntries(stored) };
  }
  for (const [name, option] of Object.entries(options)) {
    if (request.config?.[name] !== undefined) Object.assign(config, { [option]: request.config[name] });
  }
}

/** Reports whether LangGraph reads the `resume` of a `Command` as a map from the ids of interrupts to answers. */
export function isById(answer: unknown): answer is Fields {
  const keys = answer && typeof answer === "object" ? Object.keys(answer) : [];
  return keys.length > 0 && keys.every((key) => /^[0-9a-f]{32}$/.test(key));
}

/** Returns the answers in the `resume` of a `Command` by id, or by default the answer in `writes`. */
export function answersOf(given: unknown, writes: CheckpointPendingWrite[]): Fields {
  if (isById(given)) return given;
  const answer = given ?? writes.find(([task, channel]) => task === nullTask && channel === RESUME)?.[2];
  const [id, ...others] = new Set(questions(writes).map(({ id }) => id));
  return id && others.length === 0 && answer != null ? { [id]: answer } : {};
}

/** Returns a request's answers to the questions that are still open in the writes of a checkpoint. */
export function unusedAnswers({ answers = {} }: Request, writes: CheckpointPendingWrite[]): Fields {
  const written = (task: string, channel: string) => writes.find((write) => write[0] === task && write[1] === channel)?.[2];
  const open = questions(writes).filter(({ task, id }) => {
    const isUsed = written(task, ERROR) && isDeepStrictEqual([written(task, RESUME)].flat().at(-1), answers[id]);
    return id in answers && !isUsed;
  });
  return Object.fromEntries(open.map(({ id }) => [id, answers[id]]));
}

/** Returns the task and the id of each interrupt whose task has not finished. */
function questions(writes: CheckpointPendingWrite[]): { task: string; id: string }[] {
  const outputs = writes.filter(([, channel]) => channel !== INTERRUPT && channel !== RESUME && !channel.startsWith(errorPrefix));
  const finished = new Set(outputs.map(([task]) => task));
  const asked = writes.filter(([task, channel]) => channel === INTERRUPT && !finished.has(task));
  return asked.flatMap(([task, , value]) => [value].flat().map((each) => ({ task, id: (each as { id?: string })?.id ?? "" })));
}

/** Reports whether a value is plain data, with no string below a key that suggests a secret. */
function isData(value: unknown, depth: number, isSecret: boolean): boolean {
  if (typeof value === "string") return !isSecret;
  if (value == null || typeof value === "boolean" || Number.isFinite(value)) return true;
  if (depth === 0 || !(Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype)) return false;
  return Object.entries(value).every(([key, item]) => isData(item, depth - 1, isSecret || secret.test(key)));
}

/** Reports whether the serializer restores a value unchanged. */
async function survives(codec: Codec, value: unknown): Promise<boolean> {
  try {
    return isDeepStrictEqual(await codec.load(await codec.dump(value)), value);
  } catch {
    return false;
  }
}

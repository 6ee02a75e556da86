// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Follows one call of a root graph, tracked or not, and makes a resumed call continue as the
// interrupted one would have.
//
// To LangGraph, every resumed run is a person's request: it passes the breakpoint at which it
// starts, and offers the last answer again. Each checkpoint therefore has a label with the request
// that has saved it. A request has approved the checkpoints that existed before it, and none of its
// own.

import { isDeepStrictEqual } from "node:util";
import type { RunnableConfig } from "@langchain/core/runnables";
import { type Checkpoint, type CheckpointTuple, INTERRUPT, maxChannelVersion, RESUME } from "@langchain/langgraph-checkpoint";
import { inputTask, nullTask, resumeMapKey, resumingKey } from "./compat.js";
import { CannotResume, ConcurrentRun } from "./errors.js";
import { checkGraphName, runningName } from "./identity.js";
import { answeredLabel } from "./questions.js";
import type { Record, Value } from "./record.js";
import {
  answersOf,
  type Codec,
  graphKey,
  isById,
  loadRequest,
  type Request,
  requestOf,
  restore,
  resumedKey,
  unusedAnswers,
  withGraph,
} from "./request.js";
import type { Run } from "./run.js";
import type { ThreadLog } from "./thread-log.js";

/** The label `ID/TURN/` of the request that has saved a checkpoint. Python appends the last step of the graph. */
export const requestLabel = "request";
/** The label of a checkpoint that follows a node in `interruptAfter`. */
export const breakpointLabel = "breakpoint";
/** The label of a checkpoint that a resumed run has saved. */
export const resumedLabel = "resumed";
/**
 * The name of a channel that no graph has. LangGraph approves a breakpoint by marking the versions
 * of the graph's channels as seen, so a version of this channel keeps the breakpoint in force.
 */
export const unapprovedChannel = "__hawser_unapproved";

const scopeKey = Symbol("hawserdb scope");

/** One call of a graph or subgraph. LangGraph passes it in the config to each save, and to the graph's subgraphs. */
export interface Scope {
  execution: Execution;
  ns: string;
  /** Whether the request has saved the checkpoint at which this graph, or a graph around it, has started. */
  isUnapproved: boolean;
}

type Scoped = { [scopeKey]?: Scope };

/** Returns the scope in a config, unless a node has passed its config on to another thread or saver. */
export function scopeOf(config: RunnableConfig, log: ThreadLog): Scope | undefined {
  const scope = (config.configurable as Scoped | undefined)?.[scopeKey];
  return scope?.execution.log === (log.root ?? log) ? scope : undefined;
}

/** Reports whether a graph reads its first checkpoint with this config. Only the config of a run has the key "control". */
export function isStarting(config: RunnableConfig): boolean {
  return "control" in config && !(scopeKey in config);
}

/** One call of a root graph. */
export class Execution {
  readonly log: ThreadLog;
  /** The run, if the graph is tracked or is resumed by a takeover. */
  readonly run: Run | undefined;
  request: Request = { id: "" };
  /** The serialized request. */
  stored: Value | undefined;
  /** Whether the call continues a stored request, after a crash or an answer in the console. */
  isResumed = false;
  /** The checkpoint at which a task of this call has last asked a question. */
  askedAt = "";
  #hasNewAnswer = false; // whether this call is the first one to receive an answer from the console
  #hasYielded = false;
  readonly #purges: number; // the purges of the thread before the call's first read
  #origin = ""; // the checkpoint whose tasks the call continues, if it does not begin with a new checkpoint
  #savesCommand = false; // whether the call begins by saving the writes of a Command
  #expected: string[]; // the ids that the newest checkpoint can have if no other writer has saved one

  constructor(log: ThreadLog, run: Run | undefined) {
    this.log = log;
    this.run = run;
    this.#expected = [log.newest];
    this.#purges = log.purges;
  }

  /** Records the arguments of the call, which has read its first checkpoint. A resumed call gets the stored arguments instead. */
  async prepare(
    config: RunnableConfig,
    codec: Codec,
    record: Record | undefined,
    saved: CheckpointTuple | undefined,
  ): Promise<void> {
    const { log, run } = this;
    const [input, isAddressed] = [run?.input, Boolean(config.configurable?.checkpoint_id)];
    const mayBeAnswered = record?.request && record.writes.some(({ task }) => task === nullTask);
    const isMarked = config.configurable?.[resumedKey] !== undefined;
    // The input of an untracked graph is unknown, so only the config shows that the call resumes a request.
    if (!isAddressed && (run ? input == null : isMarked)) {
      this.#hasNewAnswer = !run?.takeover && Boolean(mayBeAnswered && (await log.newestLabels())[answeredLabel]);
      this.isResumed = this.#hasNewAnswer || isMarked || run?.takeover !== undefined;
    }
    if (this.isResumed) await this.#restore(config, codec, record, saved);
    else {
      this.request = await requestOf(config, codec);
      if (record && saved) this.#continue(input, isAddressed, record, saved);
      this.stored = await codec.dump(this.request);
    }
    if (!run) return;
    run.stored = this.stored;
    if (!run.takeover && this.#origin && !this.#savesCommand) {
      // A node may run before LangGraph saves anything.
      await log.relabel({ unless: "done", run, request: this.#origin === log.newest ? this.stored : undefined });
    }
  }

  /** Records how a new request continues from an existing checkpoint. */
  #continue(input: unknown, isAddressed: boolean, record: Record, saved: CheckpointTuple): void {
    const given = input as { lg_name?: string; resume?: unknown; update?: unknown; goto?: unknown } | null | undefined;
    const command = given?.lg_name === "Command" ? given : undefined;
    const isBranch = saved.metadata?.source === "update" || saved.metadata?.source === "fork";
    const isOld = record.id !== this.log.newest;
    const isReplay = isAddressed && command?.resume == null && (isOld || isBranch);
    if (isReplay) this.request.replay = (isBranch && record.parent) || record.id;
    if ((input != null && !command) || (isReplay && isOld)) return;
    this.#origin = record.id;
    this.#savesCommand = Boolean(
      command && (command.update || [command.goto ?? []].flat().length > 0 || !isById(command.resume)),
    );
    if (this.run) this.request.answers = answersOf(command?.resume, saved.pendingWrites ?? []);
  }

  async #restore(
    config: RunnableConfig,
    codec: Codec,
    record: Record | undefined,
    saved: CheckpointTuple | undefined,
  ): Promise<void> {
    const { head } = this.log;
    checkGraphName(this.log.place.thread, config.configurable?.[graphKey], runningName(config));
    if (!record?.request || !saved || this.run?.isSuperseded) throw this.#overtaken();
    try {
      this.request = await loadRequest(codec, record);
      if ((config.configurable?.[resumedKey] ?? this.request.id) !== this.request.id) throw this.#overtaken();
      restore(this.request, config, codec.isSecret());
    } catch (error) {
      if (error instanceof CannotResume) await this.log.decline(head, error);
      throw error;
    }
    this.#origin = record.id;
    const loaded = this.request;
    this.request = withGraph(loaded, runningName(config)); // adopts the thread
    if (this.#hasNewAnswer) {
      const { replay: _, turn = 0, ...request } = this.request;
      this.request = { ...request, turn: turn + 1, answers: answersOf(undefined, saved.pendingWrites ?? []) };
    }
    this.stored = this.request === loaded ? record.request : await codec.dump(this.request);
  }

  /** Adds the scope of a starting graph or subgraph to its config. */
  enter(config: RunnableConfig, log: ThreadLog): Scope {
    const isUnapproved = Boolean(log.root && scopeOf(config, log)?.isUnapproved);
    const scope: Scoped = { [scopeKey]: { execution: this, ns: log.place.ns, isUnapproved } };
    Object.assign(config, scope, { configurable: { ...config.configurable, ...scope } });
    return scope[scopeKey] as Scope;
  }

  /** Reports whether the call's request has saved a checkpoint. */
  hasSaved(record: Record): boolean {
    return record.labels[requestLabel]?.split("/")[0] === this.request.id;
  }

  /** Prepares a graph of a resumed call to continue from a checkpoint, and changes `saved` to what the graph must see. */
  resume(scope: Scope, config: RunnableConfig, record: Record, saved: CheckpointTuple): void {
    const where = config.configurable ?? {};
    scope.isUnapproved ||= this.hasSaved(record);
    if (scope.ns && scope.isUnapproved && !isDeepStrictEqual(saved.metadata?.parents, { ...where.checkpoint_map })) {
      takeInput(config); // the checkpoint is the subgraph's memory of an earlier call
    } else if (scope.isUnapproved && (!scope.ns || where[resumingKey])) {
      if (record.labels[breakpointLabel] && !scope.ns) throw new CannotResume("the thread waits at a breakpoint");
      if (record.labels[breakpointLabel]) throw breakpoint();
      keepBreakpoints(saved.checkpoint);
    }
    if (this.#hasNewAnswer) return;
    // An answer without an id would go to the next question, even if the interrupted run has already used that answer.
    const writes = saved.pendingWrites ?? [];
    if (!scope.ns || where[resumeMapKey]) where[resumeMapKey] = unusedAnswers(this.request, writes);
    saved.pendingWrites = writes.filter(([task, channel]) => task !== nullTask || channel !== RESUME);
  }

  /** Throws `ConcurrentRun` if the call must yield to another writer. For a subgraph's log, it first loads the thread. */
  async check(log: ThreadLog): Promise<void> {
    if (log.root && (this.isResumed || this.run?.takeover || this.run?.isInDoubt)) await this.log.read("");
    if (this.log.purges !== this.#purges) throw this.log.purgeError();
    if (this.#hasYielded || this.run?.isSuperseded || (this.isResumed && !this.#expected.includes(this.log.newest)))
      this.giveWay();
  }

  /** Throws `ConcurrentRun`, and rejects all further saves of the call. */
  giveWay(): never {
    this.#hasYielded = true;
    if (this.run) this.run.isSuperseded = true;
    throw this.#overtaken();
  }

  #overtaken(): ConcurrentRun {
    return new ConcurrentRun(this.log.place.thread, "was continued by another writer");
  }

  /** Records that the call saves a checkpoint, and reports whether no other writer has saved one since the call began. */
  advance(id: string): boolean {
    const { newest } = this.log;
    if (newest !== id && !this.#expected.includes(newest)) return false;
    this.#expected = [newest, id];
    return true;
  }

  /** Reports whether the writes of a task make an existing checkpoint part of this call's request. */
  continues(id: string, task: string): boolean {
    return id === this.#origin && (task === nullTask || (!this.#savesCommand && task !== inputTask(id)));
  }
}

/** Makes a subgraph apply its input, although its parent resumes. */
export function takeInput(config: RunnableConfig): void {
  delete config.configurable?.[resumingKey];
}

/** Makes a graph check `interruptBefore` at its first checkpoint, as a graph does that has just saved that checkpoint. */
function keepBreakpoints({ channel_versions: versions, versions_seen: seen }: Checkpoint): void {
  const isUpdated = Object.entries(versions).some(([name, version]) => version !== seen[INTERRUPT]?.[name]);
  if (isUpdated) versions[unapprovedChannel] = maxChannelVersion(...Object.values(versions));
}

/** Returns the error by which a subgraph reports a breakpoint to its parent. LangGraph recognizes it by these fields. */
function breakpoint(): Error {
  return Object.assign(new Error("the subgraph waits at a breakpoint"), {
    name: "GraphInterrupt",
    interrupts: [],
    is_bubble_up: true,
  });
}

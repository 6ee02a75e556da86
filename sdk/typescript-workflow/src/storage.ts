// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Stores workflow runs. Each run is stored in an agent, with one line per event. Each hook token
// has its own agent, which records the hook that holds the token.

import { randomInt } from "node:crypto";
import { HookNotFoundError, WorkflowRunNotFoundError, WorkflowWorldError } from "@workflow/errors";
import {
  type AnyEventRequest,
  type Event,
  type EventResult,
  type EventsResolveData,
  type Hook,
  isTerminalRunEventType,
  type PaginationOptions,
  requireEventSlot,
  type Storage,
  slotToEventId,
} from "@workflow/world";
import type { Hawser } from "hawserdb";
import { Recent } from "hawserdb/adapter";
import { decodeRow, Rows } from "hawserdb/records";
import type { Catalog, RunQuery } from "./catalog.js";
import type { Keys } from "./keys.js";
import { Log, StepOwned } from "./log.js";
import { hookTagsOf } from "./metadata.js";
import { deleteJobsOfEndedRun, isQueued } from "./queue.js";
import { eventOf, type RecordParams, Run } from "./run.js";
import { renewStreams } from "./streams.js";

type Params = { resolveData?: EventsResolveData; pagination?: PaginationOptions };
type Holder = { runId: string; hookId: string; token: string };

/** The runtime's storage, with the methods that the other parts of the World need. */
interface RunStorage extends Storage {
  /** Updates the labels and tags of a run's agents. */
  retag(name: string): Promise<void>;
  /** Reports whether a run still needs the result of a step. */
  awaitsStep(runId: string, stepId: string): Promise<boolean>;
}

/** Returns the runs, steps, events and hooks below a prefix. */
export function createStorage(hawser: Hawser, prefix: string, catalog: Catalog, keys: Keys): RunStorage {
  const all = new Rows<Event>(hawser, `${prefix}/runs`);
  const recent = new Recent((name) => new Run(hawser, prefix, name));
  const runOf = (id: string) => recent.get(all.nameOf(id));
  const tokens = new Rows<Holder>(hawser, `${prefix}/hooks`);
  const withLog = <T>(id: string, pick: (log: Log) => T) => runOf(id).withLog(id, pick);
  const hookOf = (holder?: Holder) => holder && withLog(holder.runId, (log) => log.hooks.get(holder.hookId));

  /**
   * Reserves a hook's token before the hook is created. If another hook holds the token, it returns
   * the id of that hook's run instead. A hook loses its token when the hook or its run ends. An
   * ended hook or run never resumes, so no two resumable hooks share a token.
   */
  async function reserve(wanted: Holder): Promise<string | undefined> {
    let conflictingRun: string | undefined;
    const take = async (holders: Holder[]) => {
      const holder = holderOf(wanted.token, holders);
      const holds = ({ isOver, hooks, created }: Log, id: string) => !isOver && (hooks.has(id) || !created.has(id));
      const isOther = holder && (holder.runId !== wanted.runId || holder.hookId !== wanted.hookId);
      conflictingRun = isOther && (await withLog(holder.runId, (log) => holds(log, holder.hookId))) ? holder.runId : undefined;
      return [conflictingRun ? (holder as Holder) : wanted];
    };
    await tokens.change(wanted.token, take, (holders) => holders.flatMap(({ runId }) => hookTagsOf(runId)));
    return conflictingRun;
  }

  /**
   * Appends the events of a request. The runtime assumes that a message has died after 860 s, and starts
   * its step in another message. Here a step stays with its message for as long as that message is in
   * the queue, because the message either runs the step or repeats it in its next delivery.
   */
  async function record(runId: string, request: AnyEventRequest, params: RecordParams, conflictingRun?: string) {
    try {
      return await runOf(runId).record(runId, request, params, conflictingRun);
    } catch (error) {
      if (!(error instanceof StepOwned) || (await isQueued(hawser, prefix, runId, error.owner))) throw error;
      return runOf(runId).record(runId, request, { ...params, endedOwner: error.owner });
    }
  }

  async function create(id: string | null, given: AnyEventRequest, params: RecordParams = {}): Promise<EventResult> {
    const runId = id || newRunId();
    let request = given;
    if (given.eventType === "run_created") {
      request = { ...given, eventData: { ...given.eventData, executionContext: keys.stamp(given.eventData.executionContext) } };
    }
    if (given.eventType === "run_created" || given.eventType === "run_started") await catalog.prepare();
    const isEnd = isTerminalRunEventType(request.eventType);
    if (isEnd) await renewStreams(hawser, prefix, runId); // the old pages of an ended run would expire at once
    let conflictingRun: string | undefined;
    if (request.eventType === "hook_created") {
      await withLog(runId, (log) => log.accept(runId, request)); // validate the request first, so that a rejected hook reserves no token
      conflictingRun = await reserve({ runId, hookId: request.correlationId, token: request.eventData.token });
    }
    const { result, freed } = await record(runId, request, params, conflictingRun);
    const release = ({ token, hookId }: Hook) =>
      tokens.change(token, (holders) => holders.filter((holder) => holder.runId !== runId || holder.hookId !== hookId));
    await Promise.allSettled(freed.map(release)); // ignore failures, because the token of an ended hook counts as free anyway
    if (isEnd) await deleteJobsOfEndedRun(hawser, prefix, runId);
    return result;
  }

  async function retag(name: string): Promise<void> {
    const run = recent.get(name);
    const [first] = await run.read();
    const runId = first && all.idOf(name, decodeRow<Event>(first).runId);
    if (!runId) return;
    if (await run.withLog(runId, (log) => log.isOver)) await renewStreams(hawser, prefix, runId);
    await run.retag(runId);
  }

  async function listEvents(params: Params & { runId: string; correlationId?: string }) {
    const lines = await runOf(params.runId).read();
    const { correlationId: id, pagination } = params;
    let slots = lines.map((line, i) => [slotToEventId(i + 1), line] as const);
    if (id !== undefined) slots = slots.filter(([, line]) => decodeRow<Event>(line).correlationId === id);
    const found = page(slots, ([eventId]) => eventId, { ...pagination, sortOrder: pagination?.sortOrder ?? "asc" }, slots.length);
    return { ...found, data: found.data.map(([, line]) => eventOf(params.runId, line, params)) };
  }

  async function listHooks(runId?: string): Promise<Hook[]> {
    if (runId) return withLog(runId, (log) => [...log.hooks.values()]);
    const hooks: (Hook | undefined)[] = [];
    for await (const [name, [holder]] of tokens.readNamed((await tokens.list()).map(({ name }) => name))) {
      if (holder && tokens.nameOf(holder.token) === name) hooks.push(await hookOf(holder));
    }
    return hooks.filter((hook) => hook !== undefined);
  }

  const missing = (what: string) => fail(new WorkflowWorldError(`${what} not found`, { status: 404 }));
  return {
    retag,
    awaitsStep: (runId, stepId) => withLog(runId, (log) => log.awaitsStep(stepId)),
    runs: {
      get: async (id: string, params?: Params) =>
        shown((await withLog(id, (log) => log.run)) ?? fail(new WorkflowRunNotFoundError(id)), params),
      async list(params: Params & RunQuery = {}) {
        const { names, ...found } = await catalog.find(params);
        const data = [];
        for await (const [name, events] of all.readNamed(names)) {
          const runId = all.idOf(name, events[0]?.runId);
          if (!runId) continue;
          const log = new Log();
          for (const event of events) log.add({ ...event, runId });
          if (log.run) data.push(shown(log.run, params));
        }
        return { ...found, data };
      },
    },
    steps: {
      get: async (runId: string, id: string, params?: Params) =>
        shown((await withLog(runId, (log) => log.steps.get(id))) ?? missing(`step "${id}" of run "${runId}"`), params),
      async list(params: Params & { runId: string }) {
        const found = await withLog(params.runId, (log) =>
          page([...log.steps.values()], (step) => step.stepId, params.pagination),
        );
        return { ...found, data: found.data.map((step) => shown(step, params)) };
      },
    },
    events: {
      create,
      get: async (runId, id, params = {}) =>
        eventOf(
          runId,
          (await runOf(runId).read())[requireEventSlot(id) - 1] ?? missing(`event "${id}" of run "${runId}"`),
          params,
        ),
      list: listEvents,
      listByCorrelationId: listEvents,
    },
    hooks: {
      get: async (id, params) =>
        shown((await listHooks()).find((hook) => hook.hookId === id) ?? fail(new HookNotFoundError(id)), params),
      getByToken: async (token, params) =>
        shown((await hookOf(holderOf(token, await tokens.read(token)))) ?? fail(new HookNotFoundError(token)), params),
      async list(params) {
        const found = page(await listHooks(params.runId), (hook) => `${hook.hookId} ${hook.runId}`, params.pagination);
        return { ...found, data: found.data.map((hook) => shown(hook, params)) };
      },
    },
  } as RunStorage;
}

/** Returns a page of items in the order of their keys, by default descending. A cursor is the last key of a page. */
function page<T>(items: T[], key: (item: T) => string, options: PaginationOptions = {}, usual = 100) {
  const { cursor, limit = usual } = options;
  const order = (a: string, b: string) => (Number(a > b) - Number(a < b)) * (options.sortOrder === "asc" ? 1 : -1);
  const rest = items.filter((item) => !cursor || order(key(item), cursor) > 0).sort((a, b) => order(key(a), key(b)));
  const data = rest.slice(0, limit);
  return { data, cursor: data.length > 0 ? key(data.at(-1) as T) : null, hasMore: rest.length > limit };
}

/**
 * Returns the entry for the hook that holds a token. It ignores an entry for a different token,
 * which appears if the agent was copied from another token's agent.
 */
const holderOf = (token: string, holders: Holder[]) => holders.find((holder) => holder.token === token);

/** Returns a run, step or hook with or without its payloads. */
function shown<T extends object>(entity: T, params?: Params): T {
  return params?.resolveData === "none" ? { ...entity, input: undefined, output: undefined, metadata: undefined } : entity;
}

/** Returns "wrun_" and a ULID. */
function newRunId(): string {
  const digits = [...Date.now().toString(32).padStart(10, "0")].map((digit) => Number.parseInt(digit, 32));
  while (digits.length < 26) digits.push(randomInt(32));
  return `wrun_${digits.map((digit) => "0123456789ABCDEFGHJKMNPQRSTVWXYZ"[digit]).join("")}`;
}

function fail(error: Error): never {
  throw error;
}

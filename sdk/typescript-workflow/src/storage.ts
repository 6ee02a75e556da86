// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Stores workflow runs. Each run is stored in an agent, with one line per event. Each hook token
// has its own agent, which records the hook that holds the token.

import { randomInt } from "node:crypto";
import { HookNotFoundError, WorkflowRunNotFoundError, WorkflowWorldError } from "@workflow/errors";
import {
  type AnyEventRequest,
  type CreateEventParams,
  type Event,
  type EventResult,
  type EventsResolveData,
  getMaxEventsPerRun,
  type Hook,
  type PaginationOptions,
  requireEventSlot,
  SPEC_VERSION_CURRENT,
  type Storage,
  slotToEventId,
  stripEventDataRefs,
} from "@workflow/world";
import type { Hawser } from "hawserdb";
import { Recent } from "hawserdb/adapter";
import { decodeRow, encodeRow, Lines, Rows } from "hawserdb/records";
import { Log } from "./log.js";

type Params = { resolveData?: EventsResolveData; pagination?: PaginationOptions };
type Holder = { runId: string; hookId: string; token: string };

/** The events of one run. */
class Run extends Lines {
  #log = new Log();
  #added: readonly string[] = [];

  /**
   * Returns the run's state as derived from the events in `lines`. The result is valid until the
   * next call. It decodes only the events that were added since the previous call.
   */
  logOf(runId: string, lines: readonly string[]): Log {
    if (this.#added.at(-1) !== lines[this.#added.length - 1]) [this.#log, this.#added] = [new Log(), []];
    for (const line of lines.slice(this.#added.length)) this.#log.add(decodeEvent(runId, line));
    this.#added = lines;
    return this.#log;
  }

  /**
   * Loads the run's current event log, calls `pick` with it, and returns a deep copy of the result.
   */
  async withLog<T>(runId: string, pick: (log: Log) => T): Promise<T> {
    const lines = await this.read();
    return structuredClone(pick(this.logOf(runId, lines ?? [])));
  }

  /**
   * Appends the events of a request. `conflictingRun` is the run, if any, that already holds the token of
   * the hook to create.
   */
  async append(runId: string, request: AnyEventRequest, params: CreateEventParams, conflictingRun?: string) {
    let result: EventResult = {};
    let freed: Hook[] = [];
    let labels = {};
    const edit = (before: readonly string[]) => {
      const log = this.logOf(runId, before);
      const resumeId = request.eventType === "hook_received" ? params.resumeId : undefined;
      const repeated = log.resumes.get(resumeId ?? "");
      const accepted: object[] = repeated ? [] : log.accept(runId, request);
      if (conflictingRun && request.eventType === "hook_created") {
        accepted[0] = {
          ...request,
          eventType: "hook_conflict",
          eventData: { token: request.eventData.token, conflictingRunId: conflictingRun },
        };
      }
      const stamp = { runId, resumeId, createdAt: new Date(), specVersion: request.specVersion ?? SPEC_VERSION_CURRENT };
      const added = accepted.map((event, i) => encodeRow({ ...event, ...stamp, eventId: slotToEventId(before.length + i + 1) }));
      const [open, lines, id] = [[...log.hooks.values()], [...before, ...added], request.correlationId ?? ""];
      const { run, steps, hooks } = this.logOf(runId, lines);
      freed = open.filter(({ hookId }) => !hooks.has(hookId));
      labels = { status: run?.status, workflow: labelOf(run?.workflowName) };
      const line = repeated ? lines[requireEventSlot(repeated) - 1] : added.at(-1);
      const entities = /^(run|attr)_/.test(request.eventType) ? { run } : { step: steps.get(id), hook: hooks.get(id) };
      result = {
        ...structuredClone(entities),
        ...(entities.run && { maxEvents: getMaxEventsPerRun() }),
        ...(line && { event: eventOf(runId, line, params) }),
        ...(request.eventType === "step_started" && added.length > 1 && { stepCreated: true }),
        ...(added.length > 0 && unseen(runId, lines, params)),
      } as EventResult;
      return added.length > 0 ? lines : undefined;
    };
    await this.change(edit, () => labels);
    return { result, freed };
  }
}

/** Returns the runs, steps, events and hooks below a prefix. */
export function createStorage(hawser: Hawser, prefix: string): Storage {
  const all = new Rows<Event>(hawser, `${prefix}/runs`);
  const recent = new Recent((name) => new Run(hawser, name));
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
    await tokens.change(wanted.token, async (holders) => {
      const holder = holderOf(wanted.token, holders);
      const holds = ({ isOver, hooks, created }: Log, id: string) => !isOver && (hooks.has(id) || !created.has(id));
      const isOther = holder && (holder.runId !== wanted.runId || holder.hookId !== wanted.hookId);
      conflictingRun = isOther && (await withLog(holder.runId, (log) => holds(log, holder.hookId))) ? holder.runId : undefined;
      return [conflictingRun ? (holder as Holder) : wanted];
    });
    return conflictingRun;
  }

  async function create(id: string | null, request: AnyEventRequest, params: CreateEventParams = {}): Promise<EventResult> {
    const runId = id || newRunId();
    let conflictingRun: string | undefined;
    if (request.eventType === "hook_created") {
      await withLog(runId, (log) => log.accept(runId, request)); // validate the request first, so that a rejected hook reserves no token
      conflictingRun = await reserve({ runId, hookId: request.correlationId, token: request.eventData.token });
    }
    const { result, freed } = await runOf(runId).append(runId, request, params, conflictingRun);
    const release = ({ token, hookId }: Hook) =>
      tokens.change(token, (holders) => holders.filter((holder) => holder.runId !== runId || holder.hookId !== hookId));
    await Promise.allSettled(freed.map(release)); // ignore failures, because the token of an ended hook counts as free anyway
    return result;
  }

  async function listEvents(params: Params & { runId: string; correlationId?: string }) {
    const lines = (await runOf(params.runId).read()) ?? [];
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
    runs: {
      get: async (id: string, params?: Params) =>
        shown((await withLog(id, (log) => log.run)) ?? fail(new WorkflowRunNotFoundError(id)), params),
      async list(params: Params & { workflowName?: string; status?: string | string[] } = {}) {
        const { workflowName, status } = params;
        const matches = ({ labels }: { labels: Record<string, string> }) =>
          (!workflowName || labels.workflow === labelOf(workflowName)) &&
          (!status || [status].flat().includes(labels.status ?? ""));
        const found = page((await all.list()).filter(matches), ({ name }) => name, params.pagination);
        const data = [];
        for await (const [name, events] of all.readNamed(found.data.map(({ name }) => name))) {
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
          (await runOf(runId).read())?.[requireEventSlot(id) - 1] ?? missing(`event "${id}" of run "${runId}"`),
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
  } as Storage;
}

/**
 * Returns the events that the caller of an append has not seen yet. With `sinceCursor`, these are
 * all events after that cursor. Otherwise they are the events after the first `eventCount`,
 * excluding the event just appended.
 */
function unseen(runId: string, lines: readonly string[], params: CreateEventParams) {
  const { sinceCursor, eventCount = lines.length } = params;
  const events = sinceCursor ? lines.slice(requireEventSlot(sinceCursor)) : lines.slice(eventCount, -1);
  const cursor = sinceCursor ? slotToEventId(lines.length) : null;
  return events.length > 0 && { events: events.map((line) => eventOf(runId, line, params)), cursor, hasMore: false };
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

/** Parses an event of a run. In a copied run the stored `runId` names the original, so it is replaced. */
const decodeEvent = (runId: string, line: string): Event => ({ ...decodeRow<Event>(line), runId });

const eventOf = (runId: string, line: string, params: Params) =>
  stripEventDataRefs(decodeEvent(runId, line), params.resolveData ?? "all");
const labelOf = (workflowName = "") => workflowName.slice(-128).toWellFormed(); // 128 characters always fit into a label's 512 bytes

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

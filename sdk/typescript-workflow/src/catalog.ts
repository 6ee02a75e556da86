// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds runs by status and workflow.
//
// The cluster indexes the tags of runs, but old runs have none. The agent PREFIX/index
// therefore records whether all tags are current. Until they are, a query reads the names and labels
// of all runs, and servers repair the tags in the background.

import { WorkflowWorldError } from "@workflow/errors";
import type { PaginationOptions } from "@workflow/world";
import { type AgentInfo, type Hawser, hasCode, type Version } from "hawserdb";
import { defaultDeployment, hasEnded, orderOf, runTag, tagOf, tagValue, versionsBelow, workflowLabel } from "./metadata.js";

const statuses = ["pending", "running", "completed", "failed", "cancelled"]; // in the order in which a run passes them
const maxClockSkew = 60_000_000; // microseconds by which the clocks of two servers may differ
const maxPage = 1000;

/** The state of the agent PREFIX/index. */
interface IndexState {
  /** Whether the tags of all runs are current. */
  isComplete: boolean;
  /** The time of the last repair in ms since 1970, or 0. */
  repairedAt: number;
}

/** The parameters of `runs.list`. */
export interface RunQuery {
  workflowName?: string | undefined;
  status?: string | string[] | undefined;
  pagination?: PaginationOptions | undefined;
}

/** A run that matches a query. */
interface Match {
  name: string;
  order: number;
  /** Sorts the runs by their order and name. */
  key: string;
  /** The token of the index's page that contains the run. */
  page: string;
}

/** The key of the last run of a page, and for each query of the index the token from which to continue. */
type Cursor = [key: string, pages: string[]];

/** The runs below a prefix. */
export class Catalog {
  readonly #hawser: Hawser;
  readonly #runs: string;
  readonly #index: string;
  #prepared: Promise<void> | undefined;

  constructor(hawser: Hawser, prefix: string) {
    this.#hawser = hawser;
    this.#runs = `${prefix}/runs`;
    this.#index = `${prefix}/index`;
  }

  /** Marks the index as complete if the prefix has no runs yet. Only the first call has an effect, and it never rejects. */
  prepare(): Promise<void> {
    const prepare = async () => {
      const index = this.#hawser.agent(this.#index);
      if (await index.load<IndexState | null>({ default: null })) return;
      for await (const _ of this.#hawser.agents({ prefix: this.#runs, limit: 1 })) return;
      await index.save({ isComplete: true, repairedAt: 0 } satisfies IndexState);
    };
    this.#prepared ??= prepare().catch(() => {}); // after a failure, `repair` writes the state
    return this.#prepared;
  }

  /** Reports whether the tags of all runs are known to be current. */
  async isComplete(): Promise<boolean> {
    return (await this.#hawser.agent(this.#index).load({ default: { isComplete: false } })).isComplete;
  }

  /** Returns a page of the names of runs, by default newest first. */
  async find(query: RunQuery): Promise<{ names: string[]; cursor: string | null; hasMore: boolean }> {
    const { workflowName, pagination: { cursor, limit = 100, sortOrder } = {} } = query;
    const wanted = query.status ? statuses.filter((status) => [query.status].flat().includes(status)) : undefined;
    const [after, pages] = parseCursor(cursor);
    const compare = (a: string, b: string) => (Number(a > b) - Number(a < b)) * (sortOrder === "asc" ? 1 : -1);
    const matches = ({ labels }: Version, key: string) =>
      (!workflowName || labels.workflow === workflowLabel(workflowName)) &&
      (!wanted || wanted.includes(labels.status ?? "")) &&
      (!after || compare(key, after) > 0);

    const workflow = workflowName ? [tagOf("workflow", workflowName)] : [];
    const byTags = (wanted?.map((status) => tagOf("status", status)) ?? [runTag]).map((tag) => [...workflow, tag]);
    const isIndexed = await this.isComplete();
    const isSorted = isIndexed && sortOrder !== "asc"; // the index returns the newest runs first
    const results = [];
    for (const [i, tags] of (isIndexed ? byTags : [[]]).entries()) {
      results.push(await this.#read(tags, (isSorted && pages[i]) || "", isSorted ? limit : Number.POSITIVE_INFINITY, matches));
    }

    const distinct = new Map(results.flatMap(({ found }) => found).map((match) => [match.name, match]));
    const sorted = [...distinct.values()].sort((a, b) => compare(a.key, b.key));
    const last = sorted.slice(0, limit).at(-1);
    const nextPages = results.map(({ found, page }) => found.find(({ key }) => last && compare(key, last.key) > 0)?.page ?? page);
    const next: Cursor | undefined = last && [last.key, isSorted ? nextPages : []];
    return {
      names: sorted.slice(0, limit).map(({ name }) => name),
      cursor: next ? Buffer.from(JSON.stringify(next)).toString("base64url") : null,
      hasMore: sorted.length > limit,
    };
  }

  /** Yields at least the runs that were created after `order`, and are unfinished when the search ends. It may repeat a run. */
  async *unfinishedSince(order: number): AsyncGenerator<Version> {
    const began = 1000 * Date.now();
    if (await this.isComplete()) {
      yield* this.#unfinished(tagOf("status", "pending"), order);
      yield* this.#unfinished(tagOf("status", "running"), order);
    } else yield* this.#unfinished(undefined, order);
    yield* this.#unfinished(runTag, began); // the runs that were created during the search
  }

  async *#unfinished(tag: string | undefined, since: number): AsyncGenerator<Version> {
    for await (const version of versionsBelow(this.#hawser, this.#runs, tag)) {
      const isOlder = (version.order ?? since) < since - maxClockSkew;
      if (isOlder && tag) return; // the index returns the newest runs first
      if (!isOlder && !hasEnded(version)) yield version;
    }
  }

  /**
   * Reads the runs with the tags, from the page with the token `first` on, until the newest
   * `limit + 1` matches are known. It returns the matches and the token of the last page that it read.
   */
  async #read(tags: string[], first: string, limit: number, matches: (version: Version, key: string) => boolean) {
    const found: Match[] = [];
    for (let page = first; ;) {
      const query = { prefix: this.#runs, tag: tags, limit: Math.min(limit + 2, maxPage), page: page || undefined };
      const { agents, next } = (await this.#hawser.call("GET", "agents", { query })).json() as {
        agents: AgentInfo[];
        next: string;
      };
      let order = Number.POSITIVE_INFINITY;
      for (const { agent: name, version, created_at } of agents) {
        if (!version) continue;
        order = version.order ?? orderOf(name.slice(this.#runs.length + 1), new Date(created_at));
        const key = `${String(order).padStart(16, "0")} ${name}`;
        if (matches(version, key)) found.push({ name, order, key, page });
      }
      if (!next || order < (found[limit]?.order ?? 0)) return { found, page };
      page = next;
    }
  }

  /**
   * Calls `retag` for each run with missing or outdated tags or labels. It then
   * records whether the index is complete, and returns that result.
   */
  async repair(retag: (name: string) => Promise<void>, signal: AbortSignal): Promise<boolean> {
    const index = this.#hawser.agent(this.#index);
    let state = await index.load<IndexState>({ default: { isComplete: false, repairedAt: 0 } });
    const save = async (next: IndexState) => {
      state = next;
      await index.save(state);
    };
    let hasRepaired = false;
    let hasOldRuns = false; // their jobs have no tags, so the caller must delete them
    try {
      for await (const version of versionsBelow(this.#hawser, this.#runs)) {
        signal.throwIfAborted();
        const isOld = tagValue(version, "deployment") === defaultDeployment && (version.order ?? 0) <= 1000 * state.repairedAt;
        hasOldRuns ||= isOld && !hasEnded(version);
        if (!isOutdated(version)) continue;
        if (!hasRepaired) await save({ isComplete: false, repairedAt: Date.now() });
        hasRepaired = true;
        await retag(version.agent);
      }
      if (state.isComplete) return true;
      if (hasOldRuns || hasRepaired) return false;
      await save({ ...state, isComplete: true });
      return true;
    } catch (error) {
      if (hasCode(error, "conflict")) return false; // another server is repairing the index
      throw error;
    }
  }
}

function isOutdated(version: Version): boolean {
  const { status, "hawser.finished": finished } = version.labels;
  return status !== undefined && (tagValue(version, "status") !== status || (hasEnded(version) && !finished));
}

function parseCursor(cursor: string | undefined): Cursor {
  if (!cursor) return ["", []];
  try {
    const [key, pages] = JSON.parse(Buffer.from(cursor, "base64url").toString());
    if (typeof key === "string" && Array.isArray(pages)) return [key, pages];
  } catch {}
  throw new WorkflowWorldError("the cursor does not come from runs.list; list the runs from the first page", { status: 400 });
}

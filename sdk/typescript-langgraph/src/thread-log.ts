// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The agent that stores the checkpoints of one thread or subgraph, and the queue of changes to it.

import { type Agent, type ClaimOptions, type Hawser, type HawserError, hasCode, type Owned, type Version } from "hawserdb";
import { checkOwner, leaseOf, patiently, Remembered } from "hawserdb/adapter";
import { type CannotResume, CheckpointGone } from "./errors.js";
import { maxConflicts } from "./limits.js";
import { idLabel, newestFirst, recordsOf } from "./list.js";
import type { ThreadLocation } from "./location.js";
import { asksLabel, labelled } from "./questions.js";
import { contentType, pack, type Record, type Unpacked, unpack, type Value } from "./record.js";
import { withMark } from "./running.js";
import { type Active, crashedLabel, declinedLabel, type Labels, leaseLabel, type TakeoverState, ThreadStatus } from "./status.js";

const maxCached = 4; // records that are cached per thread
const maxReason = 170; // characters of a reason that always fit into a label
const purgedReason = "purged"; // the reason of an error for a version that a purge has removed
const maxRemoved = 512; // max versions that one call removes

/**
 * Returns the changed record, or its argument to change nothing. It may be called again after a
 * conflict with another process. `undefined` means that the record does not exist.
 */
export type Apply = (record: Record | undefined, log: ThreadLog) => Promise<Record | undefined>;

/** The conditions and the content of a save by `relabel`. */
interface Relabel {
  /** The number that the newest version must have. */
  at?: number;
  /** A status that the newest version must not have. */
  unless?: string;
  /** A run that must still be in progress. Otherwise the thread may belong to a takeover. */
  run?: Active;
  /** Replaces the checkpoint's request. */
  request?: Value | undefined;
}

interface Change {
  id: string;
  apply: Apply;
  tags: readonly string[] | undefined;
  isDone: boolean;
  error?: unknown;
}

/**
 * The records of one thread or subgraph. A record is a checkpoint together with its writes.
 *
 * Each change of a record creates an agent version that is labelled with the record's id. The
 * newest version with that label therefore holds the record, even if other records were changed
 * since. Changes of one record apply in call order, and queued changes are saved together.
 *
 * Retention always keeps an agent's newest version, so that version should hold the newest
 * checkpoint. After a change of any other record, the newest checkpoint is therefore saved again.
 */
export class ThreadLog extends Remembered {
  place: ThreadLocation;
  /** For a subgraph, the parent thread. The owner of a thread also owns its subgraphs. */
  root: ThreadLog | undefined;
  /** The greatest checkpoint id, or "" for none. */
  newest = "";
  /**
   * The greatest checkpoint id that the thread had when it was deleted. Later writes for this id or
   * a smaller id are dropped.
   */
  deleted = "";
  /** The greatest id before the thread was purged. A checkpoint that continues such an id is rejected. */
  purged = "";
  /** The number of purges that have removed a version which this object knew. */
  purges = 0;
  /** Whether the last load has found no agent because of a purge. */
  isPurged = false;
  /** The runs on the thread. A subgraph has none. */
  readonly status = new ThreadStatus();
  /** The takeover by which this process resumes the thread after a crash. */
  takeover: TakeoverState | undefined;
  readonly #hawser: Hawser;
  readonly #unclaimed: Agent; // the handle for writes without a claim
  #agent: Agent;
  #last = ""; // the greatest id of any record; it exceeds `newest` if writes arrive before their checkpoint
  #isKnown = false; // whether the cached fields match the newest version
  #unchecked = 0; // the version for which the check for a purge has failed
  #isCovered = false; // whether this object's last save was of a record other than the newest checkpoint
  readonly #records = new Map<string, Record>();
  readonly #changes: Change[] = [];

  constructor(hawser: Hawser, agent: Agent, place: ThreadLocation) {
    super();
    this.#hawser = hawser;
    this.place = place;
    this.#unclaimed = this.#agent = agent;
  }

  /** Whether this object writes as the owner of its agent, and no other process can write. */
  get isOwned(): boolean {
    return this.#agent !== this.#unclaimed && !this.takeover;
  }

  /** The number of the newest version that this object knows. */
  get head(): number {
    return this.#agent.head;
  }

  /** The lease under which this object owns its agent, or "". */
  get ownersLease(): string {
    return this.isOwned ? leaseOf(this.#agent as Owned) : "";
  }

  /**
   * Makes later writes use the claim of `takeover`. With `undefined`, later writes use no claim
   * again.
   */
  async takeOver(takeover: TakeoverState | undefined, own = this.#unclaimed): Promise<void> {
    const before = this.takeover?.claim.own;
    this.takeover = takeover;
    this.users += takeover ? 1 : -1;
    await this.inTurn(async () => (takeover || this.#agent === before) && this.#writeAs(own));
  }

  /**
   * Saves the newest checkpoint again with the current status labels, and reports whether it was
   * saved. Nothing is saved if another process saves first, or if a condition fails.
   */
  relabel({ at, unless, run, request }: Relabel): Promise<boolean> {
    return this.inTurn(async () => {
      const { newest } = this;
      if (unless && (await this.newestLabels()).status === unless) return false;
      await this.#refresh();
      if ((run && (run.isSuperseded || !this.status.runs.has(run))) || (request && newest !== this.newest)) return false;
      return (at === undefined || at === this.head) && this.#relabel(request);
    });
  }

  /** Replaces the status with `labels`, unless the thread has changed since version `at`. It reports whether it has saved. */
  giveUp(at: number, labels: Labels): Promise<boolean> {
    return this.inTurn(async () => {
      let isSaved = false;
      await this.#asOwner(async () => {
        await this.#refresh();
        if (at !== this.head) return;
        this.status.stop = { id: this.newest, labels };
        isSaved = await this.#relabel().finally(() => {
          this.status.stop = undefined;
        });
      });
      return isSaved;
    });
  }

  /** Lists the thread as waiting for a person, unless it has changed since version `at`. */
  async decline(at: number, error: CannotResume): Promise<void> {
    if (await this.giveUp(at, { [crashedLabel]: "1", [declinedLabel]: error.detail.slice(0, maxReason).toWellFormed() })) {
      console.error(`hawserdb: ${this.#agent.name} is not resumed: ${error.message}`);
    }
  }

  async #relabel(request?: Value): Promise<boolean> {
    const record = await this.find(this.newest || this.#last);
    if (!record || this.status.isSuperseded) return false;
    try {
      await this.#save(request ? { ...record, request } : record);
      return true;
    } catch (error) {
      this.#isKnown = false;
      if (hasCode(error, "conflict")) return false;
      throw error;
    }
  }

  /**
   * Saves the newest checkpoint again with `labels` in place of the label that names this process's
   * lease. It does nothing if the thread no longer has that label, or if another run has started.
   */
  replaceLease(labels: Labels): Promise<void> {
    return this.inTurn(async () => {
      if (!this.status.lease) return;
      await this.#refresh();
      if ((await this.newestLabels())[leaseLabel] !== this.status.lease || this.status.active) return;
      this.status.stop = { id: this.newest, labels };
      await this.#relabel();
    });
  }

  /** Returns the labels of the newest version. */
  async newestLabels(): Promise<Labels> {
    try {
      return (await this.#agent.show()).version?.labels ?? {};
    } catch (error) {
      if (hasCode(error, "not_found")) return {};
      throw error;
    }
  }

  /** Changes a record, and returns once the change is saved. `tags` replaces the tags of the thread. */
  async change(id: string, apply: Apply, tags?: readonly string[]): Promise<void> {
    const change: Change = { id, apply, tags, isDone: false };
    this.#changes.push(change);
    await this.inTurn(async () => {
      if (change.isDone) return;
      if (this.#isKnown && id > this.#last) {
        await new Promise((resolve) => setTimeout(resolve)); // wait briefly, so that a new checkpoint and its first writes go into one save
      }
      const group = this.#changes.filter((other) => other.id === id);
      for (const other of group) this.#changes.splice(this.#changes.indexOf(other), 1);
      try {
        await this.#saveTogether(group);
        if (this.#changes.length === 0) await this.#resaveNewest(); // if more changes are queued, the last of them does this
      } catch (error) {
        this.#isKnown = false;
        for (const other of group) other.error ??= error;
      }
      for (const other of group) other.isDone = true;
    });
    if (change.error) throw change.error;
  }

  /** Applies changes to one record and saves it, retrying after conflicts. */
  async #saveTogether(group: Change[]): Promise<void> {
    const purges = this.root?.purges ?? 0;
    for (let attempt = 1; ; attempt++) {
      const isDeleted = this.deleted !== "" && this.#agent.head === 0; // reload a deleted thread, because it may have been undeleted since
      if (!this.#isKnown || isDeleted) await this.#refresh(attempt > 1);
      const before = await this.find(group[0]?.id as string);
      let record = before;
      for (const change of group) {
        delete change.error;
        try {
          record = await change.apply(record, this);
        } catch (error) {
          change.error = error;
        }
      }
      if (!record || record === before) return;
      if (this.root) await checkOwner(this.root.#agent);
      const isFirst = this.head === 0;
      try {
        await this.#save(record, group.find((change) => change.tags !== undefined && !change.error)?.tags);
        if (isFirst && this.root) await this.#followPurgedRoot(this.root, purges);
        return;
      } catch (error) {
        if (!hasCode(error, "conflict") || attempt === maxConflicts) throw error;
        this.#isKnown = false;
      }
    }
  }

  /**
   * Saves the newest checkpoint again if this object's last save was of a different record. The
   * agent's newest version then holds the newest checkpoint.
   */
  async #resaveNewest(): Promise<void> {
    const record = this.#isCovered && (await this.find(this.newest));
    try {
      if (record) await this.#save(record);
    } catch (error) {
      if (!hasCode(error, "conflict")) throw error;
      // Another process has saved since, and is now responsible for saving the newest checkpoint
      // again.
      this.#isKnown = this.#isCovered = false;
    }
  }

  async #save(record: Record, tags?: readonly string[]): Promise<void> {
    const last = greater(this.#last, record.id);
    const newest = record.checkpoint ? greater(this.newest, record.id) : this.newest;
    const state = pack({ place: this.place, record, newest, last });
    // Copy the label with the thread's open question from the newest checkpoint. The agent's newest
    // version needs that label even if it stores an old checkpoint that received a late write.
    const current = record.id >= newest ? record : await this.find(newest);
    const labels = { [idLabel]: record.id, ...labelled(record.labels, current?.labels[asksLabel]) };
    const status = this.status.labels(newest, current?.request);
    await this.#agent.save(state, { contentType, labels: { ...labels, ...status }, tags });
    this.isPurged = false;
    this.status.onSaved(status);
    this.#remember(record);
    this.newest = newest;
    this.#last = last;
    this.#isCovered = record.id !== newest;
    this.size = state.length;
  }

  /** Returns the error of a save that is based on a purged version. */
  purgeError(): CheckpointGone {
    return new CheckpointGone(
      this.place,
      this.purged,
      "The thread was purged. Start a new run, which begins with an empty thread",
    );
  }

  /**
   * Purges a new subgraph, and throws `CheckpointGone`, if its thread was purged during the run. The check follows
   * the subgraph's first save, so that either the purge finds the subgraph or this check finds the purge. `purges` is
   * the thread's count before the save.
   */
  async #followPurgedRoot(root: ThreadLog, purges: number): Promise<void> {
    const [version, isKnown] = await root.inTurn(async () => [root.head, root.purges !== purges] as const);
    if (!isKnown && !(version && (await root.#isVersionPurged(version)))) return;
    await this.#agent.delete({ purge: true });
    await root.inTurn(() => root.#refresh(true));
    throw root.purgeError();
  }

  async #isVersionPurged(version: number): Promise<boolean> {
    try {
      const headers = { "If-None-Match": `"${version}"` }; // transfers no state
      await this.#hawser.call("GET", `state/${this.#agent.name}`, { query: { version }, headers });
      return false;
    } catch (error) {
      if (hasCode(error, "not_found", "version_gone")) return (error as HawserError).reasonCode === purgedReason;
      throw error;
    }
  }

  /** Records a purge if one has removed `version`, which the cached fields describe. A later call repeats a failed check. */
  async #checkPurge(version: number): Promise<void> {
    this.#unchecked ||= version;
    this.#isKnown = false;
    if (this.#unchecked && (await this.#isVersionPurged(this.#unchecked))) {
      this.purged = this.deleted = greater(this.deleted, this.#last);
      this.purges++;
    }
    this.#unchecked = 0;
  }

  /** Loads changes by other processes. */
  async #refresh(isAfterConflict = false): Promise<void> {
    const { head } = this.#agent;
    try {
      const state = await patiently(this.#agent, (agent) =>
        this.#isKnown ? agent.loadNewer<Uint8Array>() : agent.load<Uint8Array>(),
      );
      if (!state) return;
      if (head !== this.#agent.head) this.status.onForeignSave();
      this.isPurged = false;
      const isWriting = isAfterConflict || this.status.runs.size > 0; // a new thread may have the name of a purged one
      await this.#checkPurge(head !== this.#agent.head && isWriting ? head : 0);
      const found = this.#unpack(state);
      this.newest = found.newest;
      this.#last = found.last;
      this.size = state.length;
      this.#records.clear();
      this.#remember(found.record);
      this.#isKnown = false; // mark the cache as stale, in case the next call fails
      await this.#checkNewest();
    } catch (error) {
      if (!hasCode(error, "not_found")) throw error;
      if (head !== 0) this.status.onForeignSave();
      this.isPurged = (error as HawserError).reasonCode === purgedReason;
      await this.#checkPurge(head);
      this.deleted = greater(this.deleted, this.#last);
      this.newest = this.#last = "";
      this.#records.clear();
    }
    this.#isKnown = true;
    this.#isCovered = false;
  }

  /**
   * Decodes a stored state. If the state was copied from another thread, the method removes the
   * "running" label, because that label describes a run of the other thread.
   */
  #unpack(state: Uint8Array): Unpacked {
    const found = unpack(state);
    this.place = this.place.resolve(found.place);
    return found.place.path("") === this.place.path("") ? found : { ...found, record: withMark(found.record, false) };
  }

  /**
   * Sets `newest` to the newest checkpoint that still exists. The checkpoint id stored in the state
   * may refer to a checkpoint that is missing after a fork, or that retention has removed.
   */
  async #checkNewest(): Promise<void> {
    if (!this.newest || (await this.find(this.newest))) return;
    let newest = "";
    for await (const { id } of newestFirst(this.#agent)) {
      if (!(await this.find(id))?.checkpoint) continue;
      newest = id;
      break;
    }
    this.newest = newest;
  }

  /**
   * Returns the record with this id, without checking whether another process has saved since the
   * last refresh. Call it only from an operation that `inTurn` runs.
   */
  async find(id: string): Promise<Record | undefined> {
    if (!id || id > this.#last) return undefined;
    const known = this.#records.get(id);
    if (known) return known;
    try {
      const { record } = this.#unpack(
        await patiently(this.#agent, (agent) => agent.load<Uint8Array>({ labels: { [idLabel]: id } })),
      );
      this.#remember(record);
      return record;
    } catch (error) {
      if (hasCode(error, "not_found")) return undefined;
      throw error;
    }
  }

  /** Returns the current record of a checkpoint, or of the newest checkpoint if `id` is empty. */
  async read(id: string): Promise<Record | undefined> {
    return this.inTurn(async () => {
      await this.#refresh();
      if (id !== this.newest) this.#records.delete(id); // bypass the cache, because the record may have been removed without any new version
      if (!id) await this.#checkNewest();
      const record = await this.find(id || this.newest);
      return record?.checkpoint && record;
    });
  }

  /** Reports whether checkpoints before the oldest one were removed. */
  async isTruncated(): Promise<boolean> {
    let oldest = "";
    for await (const { id } of newestFirst(this.#agent)) oldest = id;
    return Boolean(oldest && (await this.read(oldest))?.parent);
  }

  /** Deletes all records. */
  async delete(): Promise<void> {
    await this.inTurn(() => this.#delete());
  }

  async #delete(): Promise<void> {
    for (;;) {
      await this.#refresh();
      if (this.#agent.head === 0) return;
      this.#isKnown = false;
      try {
        await this.#asOwner(() => this.#agent.delete());
      } catch (error) {
        if (!hasCode(error, "conflict", "not_found")) throw error; // another process changed it first: retry
      }
    }
  }

  /**
   * Removes each checkpoint, with its writes, that is stored in a version for which `isGone` is
   * true. A thread with nothing left is deleted.
   */
  async remove(isGone: (version: Version) => boolean): Promise<void> {
    await this.inTurn(() => this.#asOwner(() => this.#remove(isGone)));
  }

  /**
   * Runs `work`, which writes to the agent. An agent that was ever claimed accepts writes only from
   * its owner, so this method claims the agent if needed. It fails if another process owns the
   * agent.
   */
  async #asOwner(work: () => Promise<void>): Promise<void> {
    try {
      return await work();
    } catch (error) {
      if (!hasCode(error, "fenced")) throw error;
    }
    const free = this.#agent;
    const owning = (own: Agent) => {
      this.#writeAs(own);
      return work().finally(() => this.#writeAs(free));
    };
    await this.#claim(owning, { timeout: 0 });
  }

  async #remove(isGone: (version: Version) => boolean): Promise<void> {
    const idOf = (version: Version) => version.labels[idLabel] as string;
    for (let attempt = 1; ; attempt++) {
      await this.#refresh();
      const found: Version[] = [];
      for await (const version of recordsOf(this.#agent)) found.push(version);
      const gone = new Set(found.filter(isGone).map(idOf));
      const left = found.map(idOf).filter((id) => !gone.has(id));
      if (gone.size === 0) return;
      if (left.length === 0) return this.#delete();
      try {
        if (gone.has(idOf(found[0] as Version)) || gone.has(this.newest)) await this.#rollBack(left);
      } catch (error) {
        if (!hasCode(error, "conflict") || attempt === maxConflicts) throw error;
        this.#isKnown = false;
        continue;
      }
      const numbers = found.flatMap((version) => (gone.has(idOf(version)) && !version.pinned ? [version.version] : []));
      for (let i = 0; i < numbers.length; i += maxRemoved) await this.#agent.remove(...numbers.slice(i, i + maxRemoved));
      for (const id of gone) this.#records.delete(id);
      return;
    }
  }

  /** Removes all records before the newest checkpoint. */
  async keepNewest(): Promise<void> {
    await this.remove(({ labels }) => (labels[idLabel] as string) < this.newest);
  }

  /** Makes the newest of the remaining checkpoints current, by saving it again. */
  async #rollBack(left: string[]): Promise<void> {
    const ids = [...new Set(left)].sort();
    const last = ids.at(-1) as string;
    for (const id of ids.reverse()) {
      const record = await this.find(id);
      if (!record?.checkpoint) continue;
      this.newest = "";
      this.#last = last;
      return this.#save(record);
    }
  }

  /** Owns the agent while `work` runs. */
  async own<T>(work: (signal: AbortSignal) => Promise<T>, options?: ClaimOptions): Promise<T> {
    // If this process has already claimed the thread to resume it, run under that claim. Waiting
    // for a second claim would deadlock the loop that resumes the thread.
    if (this.takeover?.config && !this.takeover.run) return work(this.takeover.claim.own.signal);
    this.users++;
    try {
      return await this.#claim(async (own) => {
        await this.inTurn(async () => this.#writeAs(own));
        try {
          return await work(own.signal);
        } finally {
          await this.inTurn(async () => this.#writeAs(this.#unclaimed));
        }
      }, options);
    } finally {
      this.users--;
    }
  }

  /** Claims the agent with a new handle, which starts at the newest version. `#writeAs` makes the log load that version. */
  #claim<T>(work: (own: Owned) => Promise<T>, options?: ClaimOptions): Promise<T> {
    return this.#hawser.agent(this.#unclaimed.name).claim(work, options);
  }

  #writeAs(agent: Agent): void {
    this.#agent = agent;
    this.#isKnown = false;
  }

  #remember(record: Record): void {
    this.#records.delete(record.id);
    for (const id of this.#records.keys()) {
      if (this.#records.size < maxCached) break;
      this.#records.delete(id);
    }
    this.#records.set(record.id, record);
  }
}

const greater = (a: string, b: string): string => (a > b ? a : b);

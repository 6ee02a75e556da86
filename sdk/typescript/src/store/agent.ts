// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { type Bytes, random, sha256 } from "../base/bytes.js";
import { corrupt, HawserError, hasCode, invalid } from "../base/errors.js";
import { type CreateOptions, checkedCreation, checkedTags, type TagOptions, tagHeaders } from "../base/tags.js";
import { type AgentInfo, type Diff, labelFilter, labelHeader, labelsIn, lastSave, type Version } from "../base/version.js";
import { type Wake, wakeLabels, wakeOf } from "../base/wake.js";
import { apply, deltaType } from "../codec/delta.js";
import type { IfChanged, Recorded } from "../codec/recorded.js";
import { isSearchable, SaveCache } from "../codec/save-cache.js";
import type { StateOptions } from "../codec/schema.js";
import { decode, type Encoded, encode, json } from "../codec/state.js";
import { type ClaimOptions, type Hold, hold, longPoll } from "../leases/lease.js";
import { inEffect } from "../tasks/watched.js";
import type { Admit, Answer, Call } from "../transport/call.js";
import { timeFor } from "../transport/retry.js";
import { type Delta, keepCommits, type Saving, type Sending, saveWithMessages } from "./batch.js";
import {
  type AnyEffectOptions,
  currentAttempt,
  type EffectOptions,
  type ParsedEffectOptions,
  type Resolution,
  resolutionOf,
  runOnce,
} from "./effect.js";
import type { StoreConnection } from "./handle.js";
import { KnownVersion } from "./known-version.js";
import { answers, Message } from "./message.js";
import { readAsStep } from "./reader.js";
import { checkPurge, checkUndelete } from "./remaining.js";
import { type FollowStreamOptions, followStream, type StreamEvent, type StreamURL, signStream } from "./stream-reader.js";

/** Options for `Agent.save`. */
export interface SaveOptions extends TagOptions {
  /** Labels by which `load` and `versions` can find the version. A save without them keeps the wake time, and `{}` removes it. */
  labels?: Record<string, string>;
  /**
   * Identifies the format of the state, for later readers. Default: that of the version that the
   * handle last loaded or saved. `""` removes it.
   */
  schema?: string;
  /** The content type of a binary state. Default: `application/octet-stream`. */
  contentType?: string;
  /** Saves even if another writer has saved since the last load. */
  overwrite?: boolean;
  /** Messages to remove from the agent's inbox atomically with the save. */
  consume?: Iterable<Message>;
  /** Messages to send atomically with the save, as pairs of recipient and payload. */
  send?: Iterable<readonly [agent: string, payload: unknown]>;
  /** The time at which `Hawser.serve` runs a step of the agent. A later save with `wake` or `labels` replaces it. */
  wake?: Wake;
}

/** Options for `Agent.load`. */
export interface LoadOptions<T> {
  /** The number of an older version to load instead of the newest one. */
  version?: number;
  /** Selects the newest version that has all of these labels. */
  labels?: Record<string, string>;
  /** The value to return if the agent does not exist. */
  default?: T;
}

/** @internal A version that the reader has, so that the node can send a delta against it. */
export interface Base {
  version: number;
  data: Bytes;
  sha256: string;
}

/** Options for waiting for a message. */
export interface ReceiveOptions {
  /** The maximum wait in ms. Default: no limit. */
  timeout?: number;
  /** Cancels the wait. */
  signal?: AbortSignal;
}

/** @internal Options for `Agent.inbox`. */
export interface InboxOptions {
  signal?: AbortSignal | undefined;
  /** The max number of messages. Default: `maxPage`. */
  limit?: number;
  /** Selects only the answers for which `ask` waits. Other messages then end no wait. */
  answers?: true;
}

/** @internal The max number of messages that one read of an inbox returns. */
export const maxPage = 100;

/**
 * A handle to an agent. Each save is conditional on the version that the handle last loaded or
 * saved, so a new handle can only create the agent. If another handle has saved in between, the
 * save fails with the code `conflict`.
 */
export class Agent {
  /** The name of the agent. */
  readonly name: string;
  /** @internal */
  readonly db: StoreConnection;
  /** @internal Extra time in ms that a node may take to restore the state. */
  loadTime = 0;
  /** @internal */
  readonly cache = new SaveCache();
  /** @internal */
  known = new KnownVersion();
  /** @internal If set, saves, reads of the inbox and the beginnings of effects wait for a place. The outcome of an effect never waits. */
  admit: Admit | undefined;
  /**
   * @internal Set while a step withholds its votes. A wait for a message calls it once the inbox has proved empty, and
   *   calls its result afterwards.
   */
  beginWait: (() => () => void) | undefined;
  /** The claim of this handle whose `work` is running. */
  #claim: Owned | undefined;
  #head = 0;
  #seen: string | undefined;
  /** A save whose response was lost. The next save finds out whether it was applied. */
  #lostSave: { parent: number; sha256: string; what: string } | undefined;
  /** The number of the last message that receive has returned. */
  #taken = 0;
  /** Whether the last read of the inbox has returned several messages, so that the next read needs no wait. */
  #hasBacklog = false;

  /** @internal */
  constructor(db: StoreConnection, name: string) {
    if (typeof name !== "string") throw new TypeError(`the agent name must be a string, not ${name}`);
    this.db = db;
    this.name = db.nameOf(name);
  }

  /** The version that the next save is based on, or 0 for none. */
  get head(): number {
    return this.#head;
  }

  /** @internal Returns the fencing header, if this process owns the agent. */
  fence(): Record<string, string> {
    const fence = this.db.given(this.name);
    return fence ? { "Hawser-Fence": fence } : {};
  }

  /** @internal Returns the precondition and the fencing token for a batch save. */
  condition(): { if_match: number; seen: string | undefined; fence: string | undefined } {
    return { if_match: this.#head, seen: this.#seen, fence: this.fence()["Hawser-Fence"] };
  }

  /** @internal Sets the version that the next save is based on. */
  setBase(head: number, seen?: string | null, state?: Encoded["data"], schema?: string, labels?: Record<string, string>): void {
    this.known.record(head, seen ?? undefined, schema, labels);
    this.keepBase(state);
    this.#head = head;
    this.#seen = seen ?? undefined;
    this.#lostSave = undefined;
  }

  /** @internal Remembers the stored bytes of the head version, against which the next save builds its delta. */
  keepBase(state: Encoded["data"] | undefined): void {
    this.cache.keep(state, this.maySearch(state?.length ?? 0));
  }

  /**
   * @internal Reports whether searching for a delta against a state of `size` bytes is worth its CPU time. The JSON
   * encoder finds some deltas without a search, and those are sent to local nodes too.
   */
  protected maySearch(size: number): boolean {
    return this.db.sendsDeltas && isSearchable(size);
  }

  /**
   * Saves a state as the next version. Values are stored as JSON, and bytes unchanged. Messages are
   * consumed and sent atomically with the save.
   */
  async save(state: unknown, options: SaveOptions = {}): Promise<Version> {
    const { schema = this.known.schema, contentType, overwrite, consume = [], send = [], wake } = options;
    const labels = wake ? { ...options.labels, ...wakeLabels(this.name, wake) } : (options.labels ?? this.keptWake());
    const encoded = this.cache.encodeForSave(state);
    if (contentType) encoded.type = contentType;
    const messages = {
      consume: Array.from(consume, (message) => message.number),
      send: Array.from(send, ([to, payload]): Sending => [to, encode(payload).data]),
    };
    return this.write({ ...encoded, labels, schema, ...messages, ...checkedTags(options) }, overwrite);
  }

  /** @internal Returns the labels of a program's save that passes none. */
  keptWake(): Record<string, string> | undefined {
    return this.known.wake;
  }

  /** @internal Saves an encoded state. */
  async write(saving: Saving, overwrite = false): Promise<Version> {
    const { data, labels, schema, tags, order, consume = [], send = [], withdraw = [] } = saving;
    const hasMessages = consume.length + send.length + withdraw.length > 0;
    if (overwrite && hasMessages) throw invalid("cannot overwrite in a save with messages: load the agent, then save");
    const digest = await this.cache.sha256(data);
    const what = () =>
      JSON.stringify([labels, schema, tags, order, consume, send.map(([to, payload]) => [to, payload.toBase64()])]);
    for (;;) {
      try {
        if (!hasMessages) return this.#recordVersion(await this.#put(saving, digest, overwrite), data);
        return await saveWithMessages(this, saving, this.#delta(data, digest));
      } catch (error) {
        const parent = this.#head;
        if (hasCode(error, "outcome_unknown")) this.#lostSave = { parent, sha256: digest.toHex(), what: what() };
        if (!hasCode(error, "conflict")) throw error;
        const lost = this.#lostSave;
        this.#lostSave = undefined;
        const found = error.version;
        const isOwn =
          found && found.parent === lost?.parent && found.sha256 === lost.sha256 && found.instance === this.db.instance;
        if (isOwn) {
          this.#head = found.version;
          this.known.record(found.version, this.#seen, found.schema, found.labels);
          const isSameState = found.sha256 === digest.toHex();
          this.keepBase(isSameState ? data : undefined);
          if (isSameState && lost.what === what()) return found;
        } else if (!overwrite) throw error; // with overwrite, retry: another writer has just created the agent
      }
    }
  }

  /** Returns the delta from the previous state, if there is a short one. */
  #delta(state: Encoded["data"], digest: Uint8Array): Delta | undefined {
    const baseSize = this.cache.base?.length ?? 0;
    const data = this.cache.delta(state, this.maySearch(baseSize));
    // Allow time for the full size of both states. Even for a short delta, the node restores the
    // base state and rebuilds the whole new state.
    return data && { data, sha256: digest.toHex(), wait: timeFor(baseSize + state.length) };
  }

  /** Sends a state, in full or as a delta against the previous state. */
  async #put(saving: Saving, digest: Uint8Array, overwrite: boolean): Promise<Answer> {
    const { data, type, labels, schema } = saving;
    const headers = {
      "Content-Type": type,
      "Repr-Digest": digestHeader(digest),
      ...labelHeader(labels),
      ...tagHeaders(saving),
      ...keepCommits(this, saving.endsStep),
      ...(schema && { "Hawser-Schema": schema }),
      "Idempotency-Key": random(16),
    };
    if (overwrite) return this.#change("PUT", "state", data, headers, await this.#latest());
    const condition = this.#condition();
    const delta = this.#delta(data, digest);
    if (!delta) return this.#change("PUT", "state", data, headers, condition);
    const types = { "Content-Type": deltaType, "Hawser-Content-Type": type };
    const attempts = { unknown: 0 };
    try {
      return await this.#change("PUT", "state", delta.data, { ...headers, ...types }, condition, { wait: delta.wait, attempts });
    } catch (error) {
      if (!hasCode(error, "keyframe_needed")) throw error;
    }
    return this.#change("PUT", "state", data, { ...headers, "Hawser-Attempt": "2" }, condition, { attempts });
  }

  /** Returns the precondition headers of a write. They also let the node recognize a retry. */
  #condition(): Record<string, string> {
    const condition = this.#head === 0 ? { "If-None-Match": "*" } : { "If-Match": `"${this.#head}"` };
    return { ...condition, ...(this.#seen && { "Hawser-Seen": this.#seen }) };
  }

  /** Returns the headers for a write on top of the newest version, whichever that is. */
  async #latest(): Promise<Record<string, string>> {
    try {
      const answer = await this.db.call("GET", `agents/${this.name}`);
      return { "Hawser-Seen": answer.headers.get("Hawser-Seen") ?? "" };
    } catch (error) {
      if (!hasCode(error, "not_found")) throw error;
      return { "If-None-Match": "*" };
    }
  }

  async #change(
    method: string,
    route: string,
    body: Call["body"] | undefined,
    headers: Record<string, string>,
    condition: Record<string, string>,
    call: Pick<Call, "wait" | "attempts"> = {},
  ): Promise<Answer> {
    const all: Record<string, string> = { ...headers, ...condition, ...this.fence() };
    all["Idempotency-Key"] ??= random(16);
    if (method !== "DELETE") all["Hawser-Instance"] = this.db.instance;
    return this.db.call(method, `${route}/${this.name}`, {
      headers: all,
      write: true,
      ...call,
      admit: this.admit,
      ...(body !== undefined && { body }),
    });
  }

  #recordVersion(answer: Answer, state?: Encoded["data"]): Version {
    const version = answer.json() as Version;
    this.setBase(version.version, answer.headers.get("Hawser-Seen"), state, version.schema, version.labels);
    return version;
  }

  /**
   * Returns the state that the next step of `run` or `serve` would get with these options. It writes nothing, and does
   * not change the handle.
   */
  load<T>(options: StateOptions<T> & { parse: unknown; default?: NoInfer<T> }): Promise<T>;
  /** Returns the state that the next step would get. A value such as a `Date` has the type of its JSON. */
  load<T>(
    options: Omit<StateOptions<NoInfer<Recorded<T>>>, "start"> & { start: T; default?: NoInfer<Recorded<T>> },
    ...none: IfChanged<T>
  ): Promise<Recorded<T>>;
  /** Returns the state that the next step would get, if that is plain data. */
  load<T>(options: StateOptions<T> & { default?: NoInfer<T> }): Promise<T>;
  /** Loads a state in which a value such as a `Date` has the type of its JSON. */
  load<T>(options?: LoadOptions<never>, ...none: IfChanged<T>): Promise<Recorded<T>>;
  /** Loads a state in which a value such as a `Date` has the type of its JSON. The default is returned unchanged. */
  load<T>(options: LoadOptions<T>, ...none: IfChanged<T>): Promise<Recorded<T> | T>;
  /**
   * Returns the newest state, and bases the next save on it. `version` and `labels` select an older
   * state, and do not change the handle.
   */
  load<T = unknown>(options?: LoadOptions<T>): Promise<T>;
  async load(given: object = {}): Promise<unknown> {
    const options: LoadOptions<unknown> & Partial<StateOptions<unknown>> = given;
    if ("start" in options && (options.version !== undefined || options.labels))
      throw invalid("load cannot combine start with version or labels");
    if (!("start" in options) && (options.schema || options.migrations || options.parse || options.check))
      throw invalid("load needs start for schema, migrations, parse and check");
    try {
      if ("start" in options) return await readAsStep(this, { ...options, start: options.start });
      const { data, type } = await this.read(options);
      return decode(data, type);
    } catch (error) {
      if (options.default === undefined || !hasCode(error, "not_found")) throw error;
      return options.default;
    }
  }

  /**
   * Like `load`, but returns `undefined` without transferring the state if this handle has already
   * loaded or saved the newest version.
   */
  async loadNewer<T = unknown>(): Promise<T | undefined> {
    const found = await this.#read({}, this.#head);
    return found && (decode(found.data, found.type) as T);
  }

  /** @internal Like `load`, but returns the encoded state. */
  async read(options: LoadOptions<unknown> = {}, base?: Base): Promise<Encoded> {
    return (await this.#read(options, 0, base)) as Encoded;
  }

  /** Loads a state. Returns `undefined` instead if the state's version number equals `unless`. */
  async #read(options: LoadOptions<unknown>, unless = 0, base?: Base): Promise<Encoded | undefined> {
    const { version, labels } = options;
    const query = { version, ...labelFilter(labels), base: base?.version, base_sha256: base?.sha256 };
    const isNewest = version === undefined && Object.keys(labels ?? {}).length === 0;
    const headers: Record<string, string> = unless > 0 ? { "If-None-Match": `"${unless}"` } : {};
    const responseSize = isNewest && !unless && !base ? this.headSize() : undefined;
    let answer: Answer;
    try {
      answer = await this.db.call("GET", `state/${this.name}`, { query, headers, wait: this.loadTime, responseSize });
    } catch (error) {
      if (isNewest && hasCode(error, "not_found")) this.setBase(0, error.seen);
      throw error;
    }
    if (answer.status === 304) return undefined;
    const number = Number(answer.headers.get("ETag")?.replace(/^W\/|"/g, "")); // a proxy may make the ETag weak
    const isDelta = base !== undefined && answer.headers.get("Content-Type") === deltaType;
    const data = isDelta ? tryApply(base.data, answer.body) : answer.body;
    if (!data || digestHeader(await sha256(data)) !== answer.headers.get("Repr-Digest")) {
      if (isDelta) return this.#read(options, unless); // for a whole state, the node searches for an intact copy
      throw corrupt(number, this.name);
    }
    const schema = answer.headers.get("Hawser-Schema") ?? "";
    const stored = labelsIn(answer.headers.get("Hawser-Label"));
    // A rollback to a cut may have returned messages.
    if (isNewest && number !== this.#head && answer.headers.get("Hawser-Resumes")) this.#taken = 0;
    if (isNewest) this.setBase(number, answer.headers.get("Hawser-Seen"), data, schema, stored);
    else if (number === this.#head) this.known.record(number, this.#seen, schema, stored);
    // A program may load through this handle, and save through its claim.
    if (isNewest && this.#claim && this.#claim.head < number) this.#claim.setBase(number, this.#seen, undefined, schema, stored);
    return { data, type: answer.headers.get(isDelta ? "Hawser-Content-Type" : "Content-Type") ?? "" };
  }

  /** @internal Returns the size of the newest state, if it is known without a request. */
  headSize(): number | undefined {
    return undefined;
  }

  /** Returns the agent's metadata, such as its owner. */
  async show(): Promise<AgentInfo> {
    return (await this.db.call("GET", `agents/${this.name}`)).json() as AgentInfo;
  }

  /**
   * Yields the versions, newest first, up to `limit`. With `at`, it yields only the version that the
   * agent had at that time, and throws `version_gone` if that version may have been removed.
   */
  versions(options: { limit?: number; labels?: Record<string, string>; at?: Date } = {}): AsyncGenerator<Version> {
    const at = options.at?.toISOString().replace("Z", "999999Z"); // include the whole millisecond
    return this.db.pages<Version>(`versions/${this.name}`, "versions", { ...labelFilter(options.labels), at }, options.limit);
  }

  /** @internal Returns the newest version, undefined if there is none. */
  async newest(): Promise<Version | undefined> {
    try {
      return (await this.show()).version;
    } catch (error) {
      if (hasCode(error, "not_found")) return undefined;
      throw error;
    }
  }

  /** Compares two versions. Version 0 means the newest. With `full`, long values are whole, up to a total of 16 MiB. */
  async diff(from: number, to = 0, options: { full?: boolean } = {}): Promise<Diff> {
    const query = { from, to, full: options.full ? "true" : undefined };
    return (await this.db.call("GET", `diff/${this.name}`, { query })).json() as Diff;
  }

  /** Creates a new version with the state of an older version. */
  async rollback(version: number): Promise<Version> {
    if (this.#head === 0) this.#adopt(await this.#newestNumber());
    return this.#recordVersion(
      await this.#change("POST", "rollback", JSON.stringify({ version }), { "Content-Type": json }, this.#condition()),
    );
  }

  /**
   * Creates a new agent from a version of this agent, by default the newest. The two share the
   * stored data.
   */
  async fork(name: string, options: { version?: number } = {}): Promise<Agent> {
    const body = JSON.stringify({ from: { agent: this.name, version: options.version ?? 0 } });
    const to = new Agent(this.db, name);
    to.#recordVersion(await to.#change("POST", "fork", body, { "Content-Type": json }, {}));
    return to;
  }

  /** Pins or unpins a version. Retention never removes a pinned version. */
  async pin(version: number, pinned = true): Promise<void> {
    const headers = { "Content-Type": json };
    await this.db.call("POST", `pin/${this.name}`, { headers, body: JSON.stringify({ version, pinned }) });
  }

  /**
   * Removes versions permanently and atomically. It throws an error with the code `refused` for the
   * newest version, a pinned version or a version in a cut. Versions that are already removed are
   * ignored.
   */
  async remove(...versions: number[]): Promise<void> {
    await this.db.call("POST", `remove/${this.name}`, { headers: { "Content-Type": json }, body: JSON.stringify({ versions }) });
  }

  /**
   * Deletes the agent and all of its versions, unless another writer has saved since the last load.
   * `undelete` can restore it for 7 days, unless you set `purge`. You can also purge an agent that
   * is already deleted. To be certain that a whole conversation is gone, use `erase`.
   * If a purge leaves parts of this agent's conversation, it purges this agent and throws an error whose
   * `reasonCode` is `erasure_incomplete`, and whose `remaining` names those parts.
   */
  async delete({ purge = false }: { purge?: boolean } = {}): Promise<void> {
    if (this.#head === 0) this.#adopt(purge ? ((await this.newest())?.version ?? 0) : await this.#newestNumber());
    const isDeleted = this.#head === 0 && purge;
    const condition = isDeleted ? { "If-Deleted": "true" } : { ...this.#condition(), "Idempotency-Key": random(16) };
    const headers = { ...condition, ...this.fence() };
    const query = { purge: purge ? "true" : undefined };
    const answer = await this.db.call("DELETE", `state/${this.name}`, { query, headers, write: true });
    this.setBase(0, answer.headers.get("Hawser-Seen"));
    checkPurge(this.name, answer);
  }

  /**
   * Purges the conversation with this name, and returns warnings about shared data and about backups
   * that it cannot check or rewrite. It ends any claim, ignores newer versions, and is safe to repeat.
   * It throws `outcome_unknown` if no response arrives, and may then still be executed.
   * If other agents of the conversation remain, it purges this agent and throws an error whose
   * `reasonCode` is `erasure_incomplete`, and whose `remaining` names those agents.
   */
  async erase(): Promise<string[]> {
    const answer = await this.db.call("POST", `erase/${this.name}`, { write: true });
    this.setBase(0, null);
    return (answer.json() as { warnings: string[] }).warnings;
  }

  /** Bases the next write on a version that was looked up. An earlier `Hawser-Seen` may predate a restore of the cluster. */
  #adopt(head: number): void {
    this.#head = head;
    this.#seen = undefined;
  }

  /** Returns the number of the newest version. After an undelete, `head` is higher: it is the number of the delete. */
  async #newestNumber(): Promise<number> {
    const { head, version } = await this.show();
    return version?.version ?? head;
  }

  /**
   * Restores an agent that was deleted in the last 7 days, and returns its newest version. Load the
   * agent before you save. A conversation is restored with the agents that were deleted with it, and a
   * warning names those that were deleted separately. If it needs an agent that is permanently gone, the
   * call restores the rest and throws `refused`. A thread of the LangGraph server whose id is in use again needs `force`.
   * It throws `outcome_unknown` if no response arrives, and may then still be executed.
   */
  async undelete({ force = false }: { force?: boolean } = {}): Promise<Version> {
    const query = { force: force ? "true" : undefined };
    const answer = await this.db.call("POST", `undelete/${this.name}`, { query, write: true });
    const { missing, lost, ...version } = answer.json() as Version & { missing?: string[]; lost?: string[] };
    checkUndelete(this.name, missing, lost);
    return version;
  }

  /**
   * Revokes the owner's claim, and allows any process to write until the next claim.
   * It throws `outcome_unknown` if no response arrives, and may then still be executed.
   */
  async unclaim(reason: string): Promise<void> {
    const headers = { "Content-Type": json, "Hawser-Instance": this.db.instance };
    await this.db.call("POST", `open/${this.name}`, { headers, body: JSON.stringify({ reason }), write: true });
  }

  /**
   * Sends a message to the agent, and returns the message's number. The message stays in the inbox
   * until a save consumes it. `create` creates the agent, with `tags`, if it does not exist; its first
   * step then gets the `start` state.
   */
  async send(payload: unknown, options: CreateOptions & { labels?: Record<string, string> } = {}): Promise<number> {
    const { create, tags } = checkedCreation(options);
    return this.db.sender.send(this.name, payload, options.labels, create, tags);
  }

  /** @internal Makes `receive` start again at the oldest message after the number `after`. */
  rewindInbox(after = 0): void {
    this.#taken = after;
  }

  /**
   * Waits for the agent's next message. The message stays in the inbox until a save consumes it,
   * and a new handle starts at the oldest message.
   */
  receive(options?: { signal?: AbortSignal }): Promise<Message>;
  /** Waits for the next message, and returns `undefined` after `timeout`. */
  receive(options: ReceiveOptions): Promise<Message | undefined>;
  async receive(options: ReceiveOptions = {}): Promise<Message | undefined> {
    return (await this.receiveUpTo(1, options))[0];
  }

  /** @internal Like `receive`, but returns up to `count` messages, and none after `timeout`. */
  async receiveUpTo(count: number, { timeout = Number.POSITIVE_INFINITY, signal }: ReceiveOptions): Promise<Message[]> {
    const end = performance.now() + timeout;
    for (let after = this.#taken, limit = count; ;) {
      const remaining = Math.max(end - performance.now(), 0);
      const page = await this.inbox(after, Math.min(remaining, longPoll), { signal, limit });
      const found = page.filter(({ labels }) => !(answers in labels)).slice(0, count); // Turn.ask handles the answers
      const last = found.at(-1);
      if (last) {
        this.#taken = last.number;
        return found;
      }
      // Only a read that lasts until the deadline shows that nothing came.
      if (page.length === 0 && remaining <= longPoll) return [];
      after = page.at(-1)?.number ?? after;
      limit = Math.min(limit + page.length, maxPage);
    }
  }

  /**
   * @internal Returns the oldest messages after the number `after`, waiting up to `ms` if there are
   *   none.
   */
  async inbox(after: number, ms: number, options: InboxOptions = {}): Promise<Message[]> {
    if (!this.admit && !this.#hasBacklog && !this.beginWait) return this.#readInbox(after, Math.round(ms), options);
    // A long poll must hold no place, so a read without a wait comes first.
    const end = performance.now() + ms;
    const ready = await this.#readInbox(after, 0, options, this.admit);
    const wait = Math.round(end - performance.now());
    if (ready.length > 0 || wait <= 0) return ready;
    const endWait = this.beginWait?.();
    return this.#readInbox(after, wait, options).finally(endWait);
  }

  async #readInbox(after: number, wait: number, options: InboxOptions, admit?: Admit): Promise<Message[]> {
    const query = { after, wait_ms: wait, limit: options.limit, answers: options.answers && "true" };
    const answer = await this.db.call("GET", `messages/${this.name}`, { signal: options.signal, admit, query, wait });
    const { messages } = answer.json() as { messages: ConstructorParameters<typeof Message>[0][] };
    this.#hasBacklog = messages.length > 1;
    return messages.map((message) => new Message(message, this.name));
  }

  /**
   * Yields the events of the agent's output stream in order, until an `end` event. It waits if the
   * agent does not exist yet. If a node fails, it resumes at another node without a gap or a
   * duplicate. It throws an error with the code `compacted` if the events that follow `after` have
   * expired or were deleted.
   */
  followStream(options: FollowStreamOptions = {}): AsyncGenerator<StreamEvent> {
    return followStream(this, options);
  }

  /**
   * Returns a URL with which a browser can read the agent's output stream, and nothing else. The
   * agent need not exist. The URL is valid for `ttl` ms: one hour by default, and 7 days at most. It
   * stops working earlier if this client loses its permission to read the agent.
   */
  signStream(options: { ttl?: number } = {}): Promise<StreamURL> {
    return signStream(this, options);
  }

  /**
   * Waits until the agent is free, and owns it while `work` runs, so that no other process can save
   * it. If ownership is lost, `own.signal` aborts and further writes fail.
   *
   * If this handle or one of its claims has loaded or saved, the claim starts at that version, and its save throws
   * `conflict` if another writer has saved since. So load inside `work`. Otherwise the claim starts at the newest version.
   */
  async claim<T>(work: (own: Owned) => Promise<T>, options: ClaimOptions = {}): Promise<T> {
    const query = { priority: options.priority };
    return hold(this.db, "claims", this.name, options, query, async (held) => {
      const own = new Owned(this.db, held, this.known);
      this.#claim = own;
      try {
        return await work(own);
      } finally {
        if (this.#claim === own) this.#claim = undefined;
      }
    });
  }

  /**
   * Makes a call that must not happen twice, such as a payment, and returns its result. If the
   * agent's journal has a result for `id`, it returns that result without calling. `key` is an
   * idempotency key for the called service.
   *
   * Results are stored as JSON; `Set`, `Map` and `Uint8Array` are preserved. A result of an
   * unsupported type is still returned, but other processes get the error `effect_result_gone`. A
   * result of more than 16 MiB throws that error at once. If the cluster is unavailable, recording the
   * result is retried for up to five minutes.
   * `parse` converts the recorded result, both for the first call and for a replay.
   */
  effect<T, R>(id: string, call: (key: string) => Promise<T> | T, options: ParsedEffectOptions<T, R>): Promise<R>;
  /** Makes a call whose result changes in JSON: a `Date` comes back as a string, and an instance without its methods. */
  effect<T>(
    id: string,
    call: (key: string) => Promise<T> | T,
    options?: EffectOptions,
    ...none: IfChanged<T>
  ): Promise<Recorded<T>>;
  /** Makes a call whose result is plain data. */
  effect<T>(id: string, call: (key: string) => Promise<T> | T, options?: EffectOptions): Promise<T>;
  async effect(id: string, call: (key: string) => unknown, options: AnyEffectOptions = {}): Promise<unknown> {
    const run = () => inEffect(() => runOnce(this, id, call, options));
    return this instanceof Owned ? this.hold.detector.during("effect", run) : run();
  }

  /**
   * Records the outcome of an effect that threw `effect_unknown`. `done`: it happened, and `effect`
   * returns `result`. `retry`: it did not happen, and the next attempt makes the call. `failed`: it
   * did not happen and must not be retried.
   * It throws `outcome_unknown` if no response arrives, and may then still be executed.
   */
  async resolveEffect(id: string, state: "done" | "failed" | "retry", resolution: Resolution): Promise<void> {
    const body = JSON.stringify({ id, state, ...resolutionOf(state, resolution) });
    const attempt = resolution.attempt ?? (await currentAttempt(this, id));
    // A node that would ignore If-Attempt rejects Hawser-Attempt.
    const headers = { "Content-Type": json, "If-Attempt": String(attempt), "Hawser-Attempt": "1" };
    await this.db.call("POST", `resolve/${this.name}`, { headers, body, write: true });
  }

  /**
   * Submits metrics for anomaly detection against the agent's earlier metrics. Returns a
   * description of the anomaly, or "" for none. The cluster keeps the newest 500 samples, and
   * evaluates from the 51st on. `hawser agent anomalies` and the console show an anomalous sample
   * for an hour. If the cluster is unavailable or full, the sample is dropped.
   */
  async observe(metrics: Record<string, number>): Promise<string> {
    for (const [name, value] of Object.entries(metrics)) {
      if (!Number.isFinite(value)) throw invalid(`metric ${name} must be a finite number, not ${value}`);
    }
    try {
      const call = { body: JSON.stringify({ metrics }), headers: { "Content-Type": json } };
      return ((await this.db.call("POST", `metrics/${this.name}`, call)).json() as { odd: string }).odd;
    } catch (error) {
      if (hasCode(error, "storage_full") || (error instanceof HawserError && error.retry !== "never")) return "";
      throw error;
    }
  }
}

/** A handle to an agent that this process owns. See `Agent.claim` for the version at which it starts. */
export class Owned extends Agent {
  /** Aborts when the ownership is lost. Pass it to whatever the agent calls. */
  readonly signal: AbortSignal;
  /** @internal */
  readonly hold: Hold;
  /** @internal When this signal aborts, any wait for messages ends. */
  stop: AbortSignal;
  /**
   * @internal Caches `lastSave` for a head version that a transaction created. It holds that
   *   version's number, and the number of the newest version that no transaction created.
   */
  byTxn: [version: number, lastSave: number];

  /** @internal */
  constructor(db: StoreConnection, held: Hold, known = new KnownVersion()) {
    super(db, held.name);
    this.setBase(...known.baseOfClaim(held.version?.version ?? 0, held.seen ?? undefined));
    this.known = known; // after setBase, because the program may not have loaded the version of the grant
    this.hold = held;
    this.signal = held.signal;
    this.stop = held.signal;
    const { txn, resumes, labels } = held.version ?? {};
    this.byTxn = [this.head, Number((txn || resumes) && labels?.[lastSave]) || resumes || this.head];
  }

  /**
   * @internal The number of the newest version that was not created by a transaction. It stays the
   *   same when a step is retried, also after a rollback to a cut.
   */
  get lastSave(): number {
    return this.byTxn[0] === this.head ? this.byTxn[1] : this.head;
  }

  /** Throws if the agent may belong to another process by now. */
  check(): void {
    this.hold.check();
  }

  /**
   * Releases the agent unless `progress` is called again within `ms`. Without `ms` there is no
   * limit.
   */
  progress(ms?: number): void {
    this.hold.progress(ms);
  }

  /** @internal */
  override keptWake(): Record<string, string> | undefined {
    return this.known.isEmpty ? wakeOf(this.hold.version?.labels) : this.known.wake;
  }

  /** @internal */
  override headSize(): number | undefined {
    const granted = this.hold.version;
    return granted?.version === this.head ? granted.size : undefined;
  }

  /** @internal */
  override fence(): Record<string, string> {
    this.check();
    this.hold.detector.touch();
    return { "Hawser-Fence": this.hold.fence };
  }

  /** @internal */
  override async inbox(after: number, ms: number, { signal, ...filter }: InboxOptions = {}): Promise<Message[]> {
    this.check();
    const stop = signal ? AbortSignal.any([signal, this.stop]) : this.stop;
    return this.hold.detector.during("wait", () => super.inbox(after, ms, { ...filter, signal: stop }));
  }
}

/** Applies a delta, and returns `undefined` if it is damaged. */
function tryApply(base: Bytes, delta: Bytes): Bytes | undefined {
  try {
    return apply(base, delta);
  } catch {
    return undefined;
  }
}

function digestHeader(digest: Uint8Array): string {
  return `sha-256=:${digest.toBase64()}:`;
}

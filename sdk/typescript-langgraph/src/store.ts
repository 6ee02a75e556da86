// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// LangGraph's store: long-term memory that all threads share. The Python package uses the same
// storage format.

import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import {
  BaseStore,
  type GetOperation,
  InvalidNamespaceError,
  type Item,
  type ListNamespacesOperation,
  type MatchCondition,
  type Operation,
  type OperationResults,
  type SearchItem,
  type SearchOperation,
} from "@langchain/langgraph-checkpoint";
import { type Agent, Hawser, hasCode } from "hawserdb";
import { optionsOf, Recent, Remembered, savable, segmentOf, textOfSegment } from "hawserdb/adapter";
import { connect } from "./connection.js";
import { ClusterClock, Expiry } from "./expiry.js";
import { maxConflicts } from "./limits.js";

const batch = 100; // max namespaces that are loaded in one request
const maxLength = 512; // max bytes of an agent's name
const maxStem = 400; // max bytes of the readable part of an agent name that ends in a hash
const hashed = "%-"; // marks the last segment of a name as a hash; no segment from segmentOf begins like this
const pathLabels = Array.from({ length: 8 }, (_, i) => `namespace-${i}`); // these labels store the full namespace if the agent's name contains only its hash
const expiresLabel = "expires"; // the time at which the first item of a namespace expires, or "inf"
const warned = new Set<string>();

/** An item as it is stored, under its key. */
interface Stored {
  value: unknown;
  created_at: string;
  updated_at: string;
  /** The end of the item's time to live, in seconds since 1970. */
  expires?: number;
}

type Located = [namespace: string[], key: string, item: Stored];

/** A namespace that has items, which may have expired. */
interface Listed {
  agent: string;
  namespace: string[];
  /** The time at which the first item expires. It is NaN if no item expires, or if the time is unknown. */
  expires: number;
}

/**
 * The items of one LangGraph store namespace, which are saved together as the state of one agent.
 */
class NamespaceItems extends Remembered {
  readonly #agent: Agent;
  #items = new Map<string, Stored>(); // the items in the version that #agent last loaded or saved

  constructor(agent: Agent) {
    super();
    this.#agent = agent;
  }

  /** Returns all items by key. The caller must not modify them. */
  read(): Promise<ReadonlyMap<string, Stored>> {
    return this.inTurn(() => this.#refresh());
  }

  async #refresh(): Promise<ReadonlyMap<string, Stored>> {
    try {
      const state = await this.#agent.loadNewer<{ [key: string]: Stored }>();
      if (state) this.#items = new Map(Object.entries(state));
    } catch (error) {
      if (!hasCode(error, "not_found")) throw error;
      this.#items = new Map();
    }
    return this.#items;
  }

  /** Sets and removes items, retrying after conflicts with other writers. */
  write(values: ReadonlyMap<string, unknown>, labels: { [label: string]: string }, expiry: Expiry): Promise<void> {
    return this.inTurn(async () => {
      for (let attempt = 1; ; attempt++) {
        const items = new Map(await this.#refresh());
        const now = time();
        for (const [key, value] of values) {
          const old = items.get(key);
          items.delete(key); // move a changed item to the end of the map, which keeps deltas small
          if (value === null || value === undefined) continue;
          const isNew = !old || (await expiry.hasExpired(this.#agent.name, old.expires));
          items.set(key, { value, created_at: isNew ? now : old.created_at, updated_at: now });
        }
        const isUnchanged = [...values.keys()].every((key) => !items.has(key) && !this.#items.has(key));
        if (isUnchanged) return;
        const removal = items.size < this.#items.size && { "hawser.removal": "true" }; // full storage accepts such a save
        const options = { labels: { ...labels, ...removal, [expiresLabel]: firstExpiry(items.values()) } };
        try {
          if (items.size > 0) this.size = (await this.#agent.save(Object.fromEntries(items), options)).size;
          else if (this.#agent.head > 0) await this.#agent.delete();
          this.#items = items;
          return;
        } catch (error) {
          if (!hasCode(error, "conflict", "not_found") || attempt === maxConflicts) throw error;
        }
      }
    });
  }
}

/** Options for `HawserStore`. */
export interface HawserStoreOptions {
  /** The client. Default: a client of `$HAWSER_URL`, or of the node on this machine. */
  hawser?: Hawser;
  /** The prefix of agent names. Default: `langgraph-store`. */
  prefix?: string;
}

/**
 * A LangGraph store backed by Hawser. Python reads and writes the same items.
 *
 * Each namespace is an agent: the items of `["users", "42"]` are the JSON state of
 * `langgraph-store/users/42`. It suits up to about 10,000 items per namespace. Semantic search is
 * not supported: a `query` or an `index` is ignored with a warning. Reads omit the items whose time
 * to live has ended, and do not renew that time.
 */
export class HawserStore extends BaseStore {
  /** The client of the cluster. */
  readonly hawser: Hawser;
  readonly #prefix: string;
  readonly #clock: ClusterClock;
  readonly #namespaceCache: Recent<NamespaceItems>;

  constructor(options: HawserStoreOptions = {}) {
    super();
    const { hawser = new Hawser(), prefix = "langgraph-store" } = optionsOf(options);
    if (!prefix) throw new TypeError('the prefix must not be empty: use a name such as "langgraph-store"');
    this.hawser = hawser;
    this.#prefix = prefix;
    this.#clock = new ClusterClock(hawser);
    this.#namespaceCache = new Recent((name) => new NamespaceItems(hawser.agent(name)));
  }

  /**
   * Creates a store as `PostgresStore` does, from the addresses of nodes or from `file:PATH`. It
   * rejects a connection string for PostgreSQL, and ignores `schema`.
   */
  static fromConnString(connString: string, options: Omit<HawserStoreOptions, "hawser"> & { schema?: string } = {}): HawserStore {
    return new HawserStore({ ...options, hawser: connect(connString) });
  }

  /** Does nothing, because Hawser needs no tables. It exists for programs that were written for PostgreSQL. */
  async setup(): Promise<void> {}

  /** Returns the name of a namespace's agent. It ends in a hash if it would be too long. */
  async #name(namespace: string[]): Promise<string> {
    const name = [this.#prefix, ...segmentsOf(namespace)].join("/");
    if (Buffer.byteLength(name) <= maxLength) {
      const saved = await savable(this.hawser, name);
      if (Buffer.byteLength(saved) <= maxLength) return saved;
    }
    return `${this.#stem(namespace.slice(0, -1))}/${hashed}${createHash("sha256").update(pathOf(namespace)).digest("hex")}`;
  }

  /**
   * Returns an agent name built from as many leading parts of the namespace as fit. The name leaves
   * space for appending a hash.
   */
  #stem(namespace: string[]): string {
    let name = this.#prefix;
    for (const segment of segmentsOf(namespace)) {
      if (Buffer.byteLength(`${name}/${segment}`) > maxStem) break;
      name += `/${segment}`;
    }
    return name;
  }

  /** Runs a batch of operations: first all reads, then all writes, with one save per namespace. */
  override async batch<Op extends Operation[]>(operations: Op): Promise<OperationResults<Op>> {
    const puts = new Map<string, Map<string, unknown>>();
    const expiry = new Expiry(this.hawser, this.#clock);
    const results = operations.map(async (operation) => {
      if ("namespacePrefix" in operation) return this.#search(operation, expiry);
      if (!("namespace" in operation)) return this.#list(operation, expiry);
      if (!("value" in operation)) return this.#get(operation, expiry);
      if (operation.index) warn("put() ignores index");
      const path = pathOf(operation.namespace);
      const values = puts.get(path) ?? new Map();
      puts.set(path, values.set(String(operation.key).toWellFormed(), plain(operation.value)));
      return null;
    });
    const found = await Promise.all(results);
    await Promise.all(Array.from(puts, ([path, values]) => this.#put(path, values, expiry)));
    return found as OperationResults<Op>;
  }

  async #put(path: string, values: ReadonlyMap<string, unknown>, expiry: Expiry): Promise<void> {
    const name = await this.#name(namespaceOf(path));
    const parts = name.includes(`/${hashed}`, this.#prefix.length) ? (path.match(/.{1,512}/g) ?? []) : [];
    if (parts.length > pathLabels.length) {
      throw new InvalidNamespaceError("the namespace exceeds 4,096 bytes when percent-encoded: shorten it");
    }
    const labels = Object.fromEntries(parts.map((part, i) => [pathLabels[i], part]));
    await this.#namespaceCache.get(name).write(values, labels, expiry);
  }

  async #get({ namespace, key }: GetOperation, expiry: Expiry): Promise<Item | null> {
    const name = await this.#name(namespace);
    const found = (await this.#namespaceCache.get(name).read()).get(String(key).toWellFormed());
    return found && !(await expiry.hasExpired(name, found.expires)) ? itemOf(namespace, key, found) : null;
  }

  /** Returns the namespaces below a prefix that have items, with the names of their agents. */
  async #namespaces(prefix: string[] = []): Promise<Listed[]> {
    const found = [];
    const stem = this.#stem(pathOf(prefix).endsWith(" ") ? prefix.slice(0, -1) : prefix);
    for await (const { agent, version } of this.hawser.agents({ prefix: stem })) {
      if (!version) continue;
      const isHashed = agent.includes(`/${hashed}`, this.#prefix.length);
      const path = isHashed ? pathLabels.map((key) => version.labels[key]).join("") : agent.slice(this.#prefix.length + 1);
      const namespace = namespaceOf(path);
      if (!prefix.every((part, i) => part === namespace[i])) continue;
      // Skip an agent whose name does not match its namespace. This happens to a copied agent,
      // whose labels still contain the namespace of the original.
      if ((await this.#name(namespace)) === agent)
        found.push({ agent, namespace, expires: Number(version.labels[expiresLabel]) });
    }
    return found;
  }

  /** Yields the items of namespaces, except those that have expired. */
  async *#items(namespaces: Listed[], expiry: Expiry): AsyncGenerator<Located> {
    for (let i = 0; i < namespaces.length; i += batch) {
      const some = namespaces.slice(i, i + batch);
      const states = await this.hawser.loadAll(some.map(({ agent }) => ({ agent, version: 0 })));
      for (const [j, { agent, namespace }] of some.entries()) {
        for (const [key, item] of Object.entries((states[j] ?? {}) as { [key: string]: Stored })) {
          if (!(await expiry.hasExpired(agent, item.expires))) yield [namespace, key, item];
        }
      }
    }
  }

  /** Returns the items below a prefix that match, the newest first. */
  async #search(
    { namespacePrefix, filter, query, limit = 10, offset = 0 }: SearchOperation,
    expiry: Expiry,
  ): Promise<SearchItem[]> {
    if (query) warn("search() ignores the query, and returns the newest items that match the filter");
    const found: Located[] = [];
    for await (const [namespace, key, item] of this.#items(await this.#namespaces(namespacePrefix), expiry)) {
      if (matches(item.value, filter ?? {})) found.push([namespace, key, item]);
    }
    found.sort(([, , a], [, , b]) => (a.updated_at < b.updated_at ? 1 : -1));
    return found.slice(offset, offset + limit).map((item) => itemOf(...item));
  }

  /** Returns the matching namespaces, truncated to `maxDepth`. */
  async #list(
    { matchConditions = [], maxDepth, limit = 100, offset = 0 }: ListNamespacesOperation,
    expiry: Expiry,
  ): Promise<string[][]> {
    for (const { path } of matchConditions) segmentsOf(path);
    const found = new Map<string, string[]>();
    const prefix = matchConditions.find(({ matchType }) => matchType === "prefix")?.path ?? [];
    const literal = prefix.includes("*") ? prefix.slice(0, prefix.indexOf("*")) : prefix;
    const add = (namespace: string[]) => {
      const cut = namespace.slice(0, maxDepth);
      found.set(cut.join("\0"), cut);
    };
    const withExpired: Listed[] = []; // these namespaces count only if another item remains
    for (const listed of await this.#namespaces(literal)) {
      if (!matchConditions.every((condition) => fits(condition, listed.namespace))) continue;
      if (await expiry.hasExpired(listed.agent, listed.expires)) withExpired.push(listed);
      else add(listed.namespace);
    }
    for await (const [namespace] of this.#items(withExpired, expiry)) add(namespace);
    const sorted = Array.from(found.keys()).sort();
    return sorted.slice(offset, offset + limit).map((key) => found.get(key) as string[]);
  }
}

/** Emits a warning once per process. */
function warn(what: string): void {
  if (!warned.has(what)) process.emitWarning(`HawserStore does not support semantic search: ${what}`);
  warned.add(what);
}

/**
 * Encodes a namespace as name segments. It rejects an empty part, which would name the parent
 * namespace.
 */
function segmentsOf(namespace: string[]): string[] {
  if (!Array.isArray(namespace) || !namespace.every((part) => typeof part === "string" && part)) {
    throw new InvalidNamespaceError(`a namespace must be a list of non-empty strings, not ${JSON.stringify(namespace)}`);
  }
  return namespace.map(segmentOf);
}

function pathOf(namespace: string[]): string {
  return segmentsOf(namespace).join("/");
}

function namespaceOf(path: string): string[] {
  return path ? path.split("/").map(textOfSegment) : [];
}

/** Returns the value of the label `expires`, in a form that Python parses. */
function firstExpiry(items: Iterable<Stored>): string {
  let first = Number.POSITIVE_INFINITY;
  for (const { expires = first } of items) first = Math.min(first, expires);
  return Number.isFinite(first) ? String(first) : "inf";
}

let last = 0; // the last timestamp returned, in microseconds

/**
 * Returns the current time in Python's format. The result strictly increases within this process.
 */
function time(): string {
  last = Math.max(1000 * Date.now(), last + 1);
  const micros = String(last % 1000).padStart(3, "0");
  return new Date(last / 1000).toISOString().replace("Z", `${micros}+00:00`);
}

function itemOf(namespace: string[], key: string, { value, created_at, updated_at }: Stored): Item {
  const copy = structuredClone(value) as Item["value"];
  return { namespace, key, value: copy, createdAt: new Date(created_at), updatedAt: new Date(updated_at) };
}

/**
 * Returns a deep copy of a value as it would come back from JSON: NaN becomes null, and a lone
 * surrogate U+FFFD.
 */
function plain(value: unknown): unknown {
  if (typeof value === "string") return value.toWellFormed();
  if (typeof value === "number") return Number.isFinite(value) ? value : null;
  if (typeof value !== "object" || value === null) return value;
  if ("toJSON" in value && typeof value.toJSON === "function") return plain(value.toJSON(""));
  if (Array.isArray(value)) return value.map(plain);
  if (Object.prototype.toString.call(value) !== "[object Object]") return value; // leave other objects unchanged; the save rejects them, and reports where they are
  return Object.fromEntries(
    Object.entries(value).flatMap(([key, item]) => (item === undefined ? [] : [[key.toWellFormed(), plain(item)]])),
  );
}

/** Reports whether a namespace matches a prefix or suffix condition. `*` matches any part. */
function fits({ matchType, path }: MatchCondition, namespace: string[]): boolean {
  const part = matchType === "prefix" ? namespace.slice(0, path.length) : namespace.slice(-path.length);
  return path.length <= namespace.length && path.every((wanted, i) => wanted === "*" || wanted === part[i]);
}

const operators: { [name: string]: (value: unknown, other: unknown) => boolean } = {
  $eq: isDeepStrictEqual,
  $ne: (value, other) => !isDeepStrictEqual(value, other),
  $gt: (value, other) => compare(value, other) > 0,
  $gte: (value, other) => compare(value, other) >= 0,
  $lt: (value, other) => compare(value, other) < 0,
  $lte: (value, other) => compare(value, other) <= 0,
  $in: (value, others) => Array.isArray(others) && others.some((other) => isDeepStrictEqual(value, other)),
  $nin: (value, others) => !(Array.isArray(others) && others.some((other) => isDeepStrictEqual(value, other))),
};

/**
 * Returns a negative number, zero or a positive number for the order of two values, or NaN if they
 * have none. Values are compared as numbers if possible. Other strings, such as dates, are sorted.
 */
function compare(value: unknown, other: unknown): number {
  const difference = Number(value) - Number(other);
  if (!Number.isNaN(difference) || typeof value !== "string" || typeof other !== "string") return difference;
  return value < other ? -1 : Number(value > other);
}

/** Reports whether a value matches a filter, by equality of the named fields or by operators. */
function matches(value: unknown, wanted: unknown): boolean {
  if (typeof wanted !== "object" || wanted === null || Array.isArray(wanted)) return isDeepStrictEqual(value, wanted);
  return Object.entries(wanted).every(([key, other]) => {
    if (!key.startsWith("$")) {
      const has = typeof value === "object" && value !== null && Object.hasOwn(value, key);
      return matches(has ? (value as { [key: string]: unknown })[key] : undefined, other);
    }
    const operator = operators[key];
    if (!operator) throw new TypeError(`unknown filter operator ${key}; expected one of ${Object.keys(operators).join(", ")}`);
    return operator(value, other);
  });
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Stores a growing list of lines, and sends only the new lines with each save.
//
// A node accepts at most 64 appends on top of a whole state. When the chain of appends is full, the
// next save therefore starts from an older version and repeats the lines since. Such merged appends
// are merged in the same way. In the first 1,800 saves, each line is sent at most twice.

import { createHash, type Hash, randomBytes } from "node:crypto";
import { WorkflowWorldError } from "@workflow/errors";
import { type Agent, type Answer, type Hawser, hasCode, type Version } from "hawserdb";
import { patiently, Remembered, timeFor } from "hawserdb/adapter";

const contentType = "application/jsonl";
const chainLabel = "appends"; // stores the chain with each version, so that any process can continue it
const maxDepth = 60;
const mergeSize = 4 << 20; // bytes from which plain appends are merged, although the chain is not full
const maxTail = 7 << 20; // a node accepts 8 MiB

/** Consecutive appends of one level, on top of the version `base`. A plain append has level 0. */
type Group = [level: number, count: number, base: number, baseSize: number];

/** The labels, tags and order of a version. */
export interface Metadata {
  labels: Record<string, string>;
  tags: string[];
  order: number;
}

/** The result of an edit: the lines to append, and the metadata of the new version. */
export interface Addition extends Metadata {
  lines: string[];
}

/** The lines in the state of one agent. An append never loses lines that other writers add concurrently. */
export class AppendedLines extends Remembered {
  readonly #hawser: Hawser;
  readonly #agent: Agent;
  readonly name: string;
  // These fields describe the version that was last loaded or saved.
  #head = 0;
  #seen: string | null = null;
  #lines: readonly string[] = [];
  #hash = createHash("sha256");
  #chain: Group[] = [];

  constructor(hawser: Hawser, name: string) {
    super();
    this.#hawser = hawser;
    this.#agent = hawser.agent(name);
    this.name = name;
  }

  /** Returns the newest lines. The list is empty if the agent does not exist. */
  read(): Promise<readonly string[]> {
    return this.inTurn(async () => {
      await this.#refresh();
      return this.#lines;
    });
  }

  /**
   * Saves the addition that `edit` returns. `edit` first gets the cached lines, which saves a read.
   * It is called again with the newest lines after a conflict, and if it throws or returns
   * `undefined` for the cached lines.
   */
  append(edit: (lines: readonly string[]) => Addition | undefined): Promise<void> {
    return this.inTurn(async () => {
      for (let isFresh = false; ; isFresh = true) {
        if (isFresh) await this.#refresh();
        let addition: Addition | undefined;
        try {
          addition = edit(this.#lines);
        } catch (error) {
          if (isFresh) throw error;
        }
        if (!addition && isFresh) return;
        try {
          if (addition) return await this.#save(addition);
        } catch (error) {
          if (!hasCode(error, "conflict", "not_found")) throw error;
        }
      }
    });
  }

  async #refresh(): Promise<void> {
    const headers: Record<string, string> = this.#head > 0 ? { "If-None-Match": `"${this.#head}"` } : {};
    let answer: Answer | undefined;
    let seenIfDeleted: string | undefined;
    try {
      answer = await patiently(this.#agent, (_, wait) => this.#hawser.call("GET", `state/${this.name}`, { headers, wait }));
    } catch (error) {
      if (!hasCode(error, "not_found")) throw error;
      seenIfDeleted = error.seen;
    }
    if (answer?.status === 304) return;
    const state = answer?.body ?? new Uint8Array();
    const hash = createHash("sha256").update(state);
    if (answer && digestOf(hash) !== answer.headers.get("Repr-Digest")) {
      const advice = "check the agent with `hawser state verify`";
      throw new WorkflowWorldError(`the state of ${this.name} does not match its SHA-256; ${advice}`, { status: 503 });
    }
    this.#head = Number(answer?.headers.get("ETag")?.replace(/^W\/|"/g, "") ?? 0); // a proxy may make the ETag weak
    this.#seen = answer?.headers.get("Hawser-Seen") ?? seenIfDeleted ?? null;
    this.#lines = new TextDecoder().decode(state).split("\n").slice(0, -1);
    this.#hash = hash;
    this.#chain = parseChain(answer?.headers.get("Hawser-Label") ?? "", state.length);
    this.size = state.length;
  }

  async #save(addition: Addition): Promise<void> {
    const added = encode(addition.lines);
    const lines = [...this.#lines, ...addition.lines];
    const hash = this.#hash.copy().update(added);
    const size = this.size + added.length;
    const send = async (method: string, route: string, body: Bytes, chain: Group[], base?: Base) => {
      const labels = { ...addition.labels, [chainLabel]: chain.map((group) => group.join("-")).join("_") };
      const headers = {
        ...this.#precondition(),
        ...headersOf({ ...addition, labels }),
        "Repr-Digest": digestOf(hash),
        ...(base && { "Hawser-Base-Digest": base.digest, "Content-Digest": digestOf(createHash("sha256").update(body)) }),
      };
      const query = base ? { base: base.version, base_size: base.size, keep: base.size } : {};
      const wait = base ? timeFor(size) : 0; // the node checks the digest of the whole state
      const answer = await this.#hawser.call(method, `${route}/${this.name}`, { headers, query, body, wait, write: true });
      this.#head = (answer.json() as Version).version;
      this.#seen = answer.headers.get("Hawser-Seen");
      this.#lines = lines;
      this.#hash = hash;
      this.#chain = chain;
      this.size = size;
    };

    const merged = mergedChain(this.#chain, size);
    if (merged) {
      const { chain, version, baseSize } = merged;
      const state = encode(lines);
      // The digest comes from this state, so the node refuses a base with other content, as after a rollback.
      const base = { version, size: baseSize, digest: digestOf(createHash("sha256").update(state.subarray(0, baseSize))) };
      if (await isAccepted(send("POST", "append", state.subarray(baseSize), chain, base))) return;
    }
    if (this.#head > 0 && added.length <= maxTail) {
      // After a refused merge, retention has probably removed the older bases too.
      const chain = extended(merged ? [] : this.#chain, 0, this.#head, this.size);
      const base = { version: this.#head, size: this.size, digest: digestOf(this.#hash) };
      if (await isAccepted(send("POST", "append", added, chain, base))) return;
    }
    await send("PUT", "state", encode(lines), []);
  }

  #precondition(): Record<string, string> {
    return {
      ...(this.#head > 0 ? { "If-Match": `"${this.#head}"` } : { "If-None-Match": "*" }),
      ...(this.#seen && { "Hawser-Seen": this.#seen }),
      "Idempotency-Key": randomBytes(16).toString("hex"),
      "Hawser-Instance": this.#hawser.instance,
    };
  }
}

type Bytes = Uint8Array<ArrayBuffer>;

/** The version whose whole state an append keeps. */
interface Base {
  version: number;
  size: number;
  digest: string;
}

/** Returns the chain with one more append of a level, on top of the given version. */
function extended(chain: Group[], level: number, version: number, size: number): Group[] {
  const last = chain.at(-1);
  if (last?.[0] !== level) return [...chain, [level, 1, version, size]];
  return chain.with(-1, [level, last[1] + 1, last[2], last[3]]);
}

/** Returns the new chain and the base if the save of a state with `size` bytes should merge the last group. */
function mergedChain(chain: Group[], size: number) {
  const last = chain.at(-1);
  if (!last) return undefined;
  const [level, , version, baseSize] = last;
  const isFull = chain.reduce((depth, [, count]) => depth + count, 0) >= maxDepth;
  const isLarge = level === 0 && size - baseSize >= mergeSize;
  if (!(isFull || isLarge) || size - baseSize > maxTail) return undefined;
  return { chain: extended(chain.slice(0, -1), level + 1, version, baseSize), version, baseSize };
}

/** Returns the chain in a header with labels. The chain is empty if the label is missing or does not fit the state's size. */
function parseChain(header: string, size: number): Group[] {
  const text = header.match(new RegExp(`(?:^|,) *${chainLabel}=([\\d_-]+)`))?.[1];
  const groups = text?.split("_").map((group) => group.split("-").map(Number)) ?? [];
  return groups.every((group) => group.length === 4 && group[2] !== 0 && (group[3] as number) <= size) ? (groups as Group[]) : [];
}

/** Waits for an append, and returns false if the node needs another base or the whole state. */
async function isAccepted(append: Promise<void>): Promise<boolean> {
  try {
    await append;
    return true;
  } catch (error) {
    if (hasCode(error, "keyframe_needed", "not_found")) return false;
    throw error;
  }
}

function headersOf({ labels, tags, order }: Metadata): Record<string, string> {
  return {
    "Content-Type": contentType,
    "Hawser-Label": Object.entries(labels)
      .map((label) => label.map(encodeURIComponent).join("="))
      .join(", "),
    "Hawser-Tag": tags.map(encodeURIComponent).join(", "),
    "Hawser-Order": String(order),
  };
}

const encode = (lines: readonly string[]): Bytes => new TextEncoder().encode(lines.map((line) => `${line}\n`).join(""));
const digestOf = (hash: Hash) => `sha-256=:${hash.copy().digest("base64")}:`;

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * A session store for the Claude Agent SDK.
 *
 * @module
 */

import {
  foldSessionSummary,
  type SessionKey,
  type SessionStore,
  type SessionStoreEntry,
  type SessionSummaryEntry,
} from "@anthropic-ai/claude-agent-sdk";
import { Hawser, type Version } from "hawserdb";
import { optionsOf, Recent, textOfSegment } from "hawserdb/adapter";
import { Lines, nameOf } from "hawserdb/records";

const summaryLabel = "claude.summary-"; // prefix of the numbered labels that hold a session's summary, as JSON
const part = 512; // max bytes of one label's value
const maxParts = 8; // max labels per summary; a longer summary is not stored, and the SDK reads the transcript instead

/** Options for `HawserSessionStore`. */
export interface HawserSessionStoreOptions {
  /** The client. Default: a client of `$HAWSER_URL`, or of the node on this machine. */
  hawser?: Hawser;
  /** The prefix of agent names. Default: `claude`. */
  prefix?: string;
  /**
   * Overrides the project key, which the SDK derives from the working directory, so that a session
   * can resume in any directory.
   */
  project?: string;
}

/**
 * A store that saves each transcript as a Hawser agent, `claude/<projectKey>/<sessionId>`.
 *
 * Entries are deduplicated by their uuid.
 */
export class HawserSessionStore implements SessionStore {
  readonly #hawser: Hawser;
  readonly #prefix: string;
  readonly #project: string | undefined;
  readonly #open: Recent<Transcript>;

  /** Creates a store. */
  constructor(options: HawserSessionStoreOptions = {}) {
    const { hawser = new Hawser(), prefix = "claude", project } = optionsOf(options);
    this.#hawser = hawser;
    this.#prefix = prefix;
    this.#project = project;
    this.#open = new Recent((name) => new Transcript(hawser, name));
  }

  /**
   * Returns the agent name for a project and these ids. Without ids, the result is the prefix of
   * all of the project's agents.
   */
  #name(project: string, ...ids: string[]): string {
    return nameOf(this.#prefix, this.#project || project, ...ids);
  }

  #nameOf({ projectKey, sessionId, subpath }: SessionKey): string {
    const below = subpath?.split("/").filter(Boolean) ?? [];
    if (subpath && below.length === 0) throw new TypeError(`the subpath ${subpath} does not identify a subagent`);
    return this.#name(projectKey, sessionId, ...below);
  }

  #transcript(key: SessionKey): Transcript {
    return this.#open.get(this.#nameOf(key));
  }

  /**
   * Yields the newest version of each transcript whose agent name begins with `name`. `rest` holds
   * the decoded name segments that follow `name`.
   */
  async *#below(name: string): AsyncGenerator<{ rest: string[]; version: Version }> {
    for await (const { agent, version } of this.#hawser.agents({ prefix: name })) {
      const rest = agent.slice(name.length + 1);
      if (version) yield { rest: rest ? rest.split("/").map(textOfSegment) : [], version };
    }
  }

  /** Appends entries to a transcript atomically. */
  async append(key: SessionKey, entries: SessionStoreEntry[]): Promise<void> {
    if (entries.length > 0) await this.#transcript(key).append(key, entries);
  }

  /** Returns a transcript, or `null` if it does not exist. */
  async load(key: SessionKey): Promise<SessionStoreEntry[] | null> {
    const lines = await this.#transcript(key).read();
    if (!lines?.length && !this.#project && !key.subpath) {
      const hint =
        "if the session started in another directory, pass that directory's project key to HawserSessionStore as project";
      process.emitWarning(`project ${key.projectKey} has no session ${key.sessionId}; ${hint}`);
    }
    return lines?.length ? lines.map((line) => entryOf(line, key.sessionId)) : null;
  }

  /** Returns the sessions of a project, without those of its subagents. */
  async listSessions(projectKey: string): Promise<{ sessionId: string; mtime: number }[]> {
    const sessions: { sessionId: string; mtime: number }[] = [];
    for await (const { rest, version } of this.#below(this.#name(projectKey))) {
      if (rest.length === 1 && version.size > 0)
        sessions.push({ sessionId: rest[0] as string, mtime: Date.parse(version.created_at) });
    }
    return sessions;
  }

  /** Returns the summaries of a project's sessions, without loading the transcripts. */
  async listSessionSummaries(projectKey: string): Promise<SessionSummaryEntry[]> {
    const summaries: SessionSummaryEntry[] = [];
    for await (const { rest, version } of this.#below(this.#name(projectKey))) {
      const data = summaryOf(version.labels);
      if (data && rest.length === 1) {
        summaries.push({ sessionId: rest[0] as string, mtime: Date.parse(version.created_at), data });
      }
    }
    return summaries;
  }

  /**
   * Deletes a transcript and all of its versions. Deleting a session also deletes its subagents'
   * transcripts.
   */
  async delete(key: SessionKey): Promise<void> {
    if (key.subpath === "") return; // an empty subpath names no subagent, and must not select all subagents
    const name = this.#nameOf(key);
    const names = [name];
    if (!key.subpath) for await (const { version } of this.#below(name)) names.push(version.agent);
    for (const name of names) await this.#open.get(name).delete();
  }

  /** Returns the subpaths of a session, which are the transcripts of its subagents. */
  async listSubkeys({ projectKey, sessionId }: { projectKey: string; sessionId: string }): Promise<string[]> {
    const subpaths: string[] = [];
    for await (const { rest, version } of this.#below(this.#name(projectKey, sessionId))) {
      if (rest.length > 0 && version.size > 0) subpaths.push(rest.join("/"));
    }
    return subpaths;
  }
}

/** Parses an entry of a session. In a copied transcript the stored `sessionId` names the original, so it is replaced. */
function entryOf(line: string, sessionId: string): SessionStoreEntry {
  const entry = JSON.parse(line);
  return "sessionId" in entry ? { ...entry, sessionId } : entry;
}

/** The transcript of a session or a subagent, with cached ids and summary. */
class Transcript extends Lines {
  #of: readonly string[] | undefined; // the transcript from which #ids and #summary were computed
  #ids = new Set<string>();
  #summary: SessionSummaryEntry | undefined;

  /** Appends the entries that the transcript does not already have. */
  async append(key: SessionKey, entries: SessionStoreEntry[]): Promise<void> {
    const add = (lines: readonly string[]): readonly string[] | undefined => {
      if (lines !== this.#of) {
        this.#ids = new Set();
        this.#summary = undefined;
        this.#take(
          key,
          lines.map((line) => JSON.parse(line)),
        );
      }
      this.#of = undefined; // invalidate the cache, in case an entry cannot be serialized
      const added = this.#take(key, entries);
      this.#of = added.length > 0 ? [...lines, ...added.map((entry) => JSON.stringify(entry))] : lines;
      return added.length > 0 ? this.#of : undefined;
    };
    await this.change(add, () => (this.#summary ? labelsOf(this.#summary.data) : {}));
  }

  /**
   * Updates the cached entry ids and session summary with these entries. Returns the entries whose
   * ids were not known before.
   */
  #take(key: SessionKey, entries: SessionStoreEntry[]): SessionStoreEntry[] {
    const added = entries.filter(({ uuid }) => {
      if (uuid !== undefined && this.#ids.has(uuid)) return false;
      if (uuid !== undefined) this.#ids.add(uuid);
      return true;
    });
    if (!key.subpath) this.#summary = foldSessionSummary(this.#summary, key, added);
    return added;
  }
}

// The Python and TypeScript Claude Agent SDKs have the same fields in a session summary. This
// package stores the fields under their snake_case Python names.

/** Returns the labels that hold a summary. */
function labelsOf(data: SessionSummaryEntry["data"]): Record<string, string> {
  const named = Object.entries(data).map(([key, value]) => [
    key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
    value,
  ]);
  const json = JSON.stringify(Object.fromEntries(named));
  const text = json.replace(/[^ -~]/g, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);
  const parts = text.match(new RegExp(`.{1,${part}}`, "g")) ?? [];
  return parts.length <= maxParts ? Object.fromEntries(parts.map((text, i) => [summaryLabel + i, text])) : {};
}

/** Returns the summary that labels hold. */
function summaryOf(labels: Record<string, string>): SessionSummaryEntry["data"] | undefined {
  const parts = Array.from({ length: maxParts }, (_, i) => labels[summaryLabel + i] ?? "");
  if (!parts[0]) return undefined;
  const named = Object.entries(JSON.parse(parts.join("")) as object);
  return Object.fromEntries(named.map(([key, value]) => [key.replace(/_(.)/g, (_, letter) => letter.toUpperCase()), value]));
}

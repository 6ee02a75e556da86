// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/** Names a version of an agent. */
export interface VersionRef {
  /** That of the client if it is missing. */
  namespace?: string;
  /** The name of the agent. */
  agent: string;
  /** The number, from 1. */
  version: number;
}

/** One saved state of an agent, without the state itself. */
export interface Version extends VersionRef {
  /** Bytes of the state. */
  size: number;
  /** Bytes that the cluster stored for it: what changed. */
  stored_size: number;
  /** That of the state, as hex digits. */
  sha256: string;
  /** The version that it followed, 0 for none. */
  parent: number;
  /** When it was saved, in RFC 3339. */
  created_at: string;
  /** What it was saved with. */
  labels: Record<string, string>;
  /** The process that saved it. */
  instance: string;
  /** `application/json` for values. */
  content_type: string;
  /** What wrote the state. */
  schema: string;
  /** Whether retention leaves it alone. */
  pinned: boolean;
  /** Whether the state can be loaded: `gone` was removed, `bad` does not have its SHA-256. */
  state: "live" | "gone" | "bad";
  /** The version whose content a fork or a rollback repeats. */
  origin?: VersionRef;
  /** The transaction that made it. */
  txn?: string;
  /** @internal The ownership under which it was saved. */
  epoch?: number;
}

/** An agent in a list. */
export interface AgentInfo {
  /** Where its name is unique. */
  namespace: string;
  /** Its name. */
  agent: string;
  /** The last number that was used. A delete uses a number too, so `version.version` can be lower. */
  head: number;
  /** How many versions it has. */
  versions: number;
  /** Bytes that the cluster stores for it. */
  stored_size: number;
  /** When it was first saved, in RFC 3339. */
  created_at: string;
  /** The instance that owns it, empty for none. */
  owner: string;
  /** Its newest version; missing for a deleted agent. */
  version?: Version;
}

/** One difference between two states of JSON. */
export interface Change {
  /** What happened to the value. */
  change: "added" | "removed" | "changed";
  /** Where it is, as a JSON Pointer such as `/notes/ropes`. */
  path: string;
  /** What was there, as JSON, shortened. */
  old?: string;
  /** What is there now. */
  new?: string;
}

/** What differs between two versions. */
export interface Diff {
  /** The older one. */
  from: Version;
  /** The newer one. */
  to: Version;
  /** The differences between states of JSON. */
  changes: Change[];
  /** The differences between other states, by offsets of bytes. */
  ranges: { old_start: number; old_end: number; new_start: number; new_end: number }[];
  /** Whether more may differ. */
  truncated: boolean;
}

export const finished = "hawser.finished"; // the label by which all languages know an agent's last version

/** Returns labels as a header. */
export function labelHeader(labels: Record<string, string> = {}): Record<string, string> {
  const all = Object.entries(labels).map((label) => label.map(encodeURIComponent).join("="));
  return all.length > 0 ? { "Hawser-Label": all.join(", ") } : {};
}

/** Returns labels as parameters of a query. */
export function labelQuery(labels: Record<string, string> = {}): string[] {
  return Object.entries(labels).map((label) => label.join("="));
}

/** The label of a version that a transaction made: the newest version that none made. */
export const lastSave = "hawser.last-save";

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/** Identifies a version of an agent. */
export interface VersionRef {
  /** The namespace. Default: the client's namespace. */
  namespace?: string;
  /** The name of the agent. */
  agent: string;
  /** The version number. Numbers start at 1, or higher if the namespace had agents that were deleted over 30 days ago. */
  version: number;
}

/** The metadata of one saved state of an agent. */
export interface Version extends VersionRef {
  /** The size of the state, in bytes. */
  size: number;
  /** The number of bytes that the cluster stored for this version's changes. */
  stored_size: number;
  /** The SHA-256 of the state, in hex. */
  sha256: string;
  /** The previous version, or 0 for none. */
  parent: number;
  /** When the version was saved, in RFC 3339. */
  created_at: string;
  /** The labels that the version was saved with. */
  labels: Record<string, string>;
  /** The process that saved the version. */
  instance: string;
  /** The content type: `application/json` for values. */
  content_type: string;
  /** The name of the state's format, as given in the option `schema` of the save. */
  schema: string;
  /** Whether the version is exempt from retention. */
  pinned: boolean;
  /**
   * Whether the state can be loaded. `gone` means removed, and `bad` means that its SHA-256 does
   * not match.
   */
  state: "live" | "gone" | "bad";
  /** The version that a fork or a rollback copied. */
  origin?: VersionRef;
  /** After a rollback to a cut, the version from which the agent continues. */
  resumes?: number;
  /** The id of the transaction that created the version, if any. */
  txn?: string;
  /** The agent's tags as of this version, sorted. It is missing if there are none. */
  tags?: string[];
  /** The order that was saved with the tags, if any. */
  order?: number;
  /** @internal The epoch of the claim under which the version was saved. */
  epoch?: number;
}

/** The metadata of an agent. */
export interface AgentInfo {
  /** The agent's namespace. */
  namespace: string;
  /** The agent's name. */
  agent: string;
  /**
   * The highest version number that the agent has used. A delete also uses up a version number, so
   * `version.version` can be lower.
   */
  head: number;
  /** The number of versions that the agent has. */
  versions: number;
  /** The number of bytes that the cluster stores for the agent. */
  stored_size: number;
  /** When the agent was first saved, in RFC 3339. */
  created_at: string;
  /** The instance that owns the agent, or "" for none. */
  owner: string;
  /** The agent's newest version. It is missing if the agent was deleted. */
  version?: Version;
}

/** One difference between two JSON states. */
export interface Change {
  /** What happened to the value. */
  change: "added" | "removed" | "changed";
  /** The location, as a JSON Pointer such as `/notes/ropes`. */
  path: string;
  /** The old value, as truncated JSON. */
  old?: string;
  /** The new value. */
  new?: string;
  /** The location in the old state, if it differs from `path`. */
  old_path?: string;
  /** Whether `old` or `new` is only a part of its value. */
  shortened?: boolean;
  /** The changed passages of a long string, each between two unchanged texts. */
  edits?: { before: string; old: string; new: string; after: string }[];
}

/** The differences between two versions. */
export interface Diff {
  /** The older version. */
  from: Version;
  /** The newer version. */
  to: Version;
  /** The differences between JSON states. */
  changes: Change[];
  /** If the states are not JSON, their differences as byte ranges. */
  ranges: { old_start: number; old_end: number; new_start: number; new_end: number }[];
  /** Whether differences may have been omitted. */
  truncated: boolean;
}

export const finished = "hawser.finished"; // the label that marks an agent's final version, in all languages

/** Returns the labels in a response's header `Hawser-Label`. */
export function labelsIn(header: string | null): Record<string, string> {
  return Object.fromEntries(header ? header.split(",").map((label) => label.trim().split("=").map(decodeURIComponent)) : []);
}

/** Returns labels as a header. */
export function labelHeader(labels: Record<string, string> = {}): Record<string, string> {
  const all = Object.entries(labels).map((label) => label.map(encodeURIComponent).join("="));
  return all.length > 0 ? { "Hawser-Label": all.join(", ") } : {};
}

/** Returns labels as the values of the query parameter `label`, which cannot express a key with "=". */
export function labelQuery(labels: Record<string, string> = {}): string[] {
  return Object.entries(labels).map((label) => label.join("="));
}

/** @internal Returns the query of a filter. Only a key with "=" needs the encoded form. */
export function labelFilter(labels: Record<string, string> = {}): { label: string[]; encoded_label: string[] } {
  const all = Object.entries(labels);
  return {
    label: labelQuery(Object.fromEntries(all.filter(([key]) => !key.includes("=")))),
    encoded_label: all.filter(([key]) => key.includes("=")).map((label) => label.map(encodeURIComponent).join("=")),
  };
}

/**
 * A label on each version that a transaction creates. Its value is the number of the agent's newest
 * version that was not created by a transaction.
 */
export const lastSave = "hawser.last-save";

/** Reports whether a version marks its agent as done. A fork or a plain rollback does not. */
export function isFinished({ labels, origin, resumes }: Version): boolean {
  return finished in labels && (!origin || Boolean(resumes));
}

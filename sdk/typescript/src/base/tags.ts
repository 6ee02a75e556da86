// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The tags of saves, messages and queries. The nodes check their limits.

import { invalid } from "./errors.js";

/** More than any valid tags. A node rejects a much larger header without naming the cause. */
const maxBytes = 8 << 10;

/** The options with which a save replaces the tags of its agent. */
export interface TagOptions {
  /** Replaces the tags by which `Hawser.agents` finds the agent, and its order. Default: keep both. */
  tags?: readonly string[] | undefined;
  /** With `tags`, the agent's sort key, a positive integer. Default: its creation time in Unix microseconds. */
  order?: number | undefined;
}

/** Returns the tags and the order in the options, or throws if a request cannot carry them unchanged. */
export function checkedTags({ tags, order }: TagOptions): TagOptions {
  if (tags !== undefined && !Array.isArray(tags)) throw new TypeError(`tags must be an array such as ["user=anna"], not ${tags}`);
  for (const tag of tags ?? []) {
    if (typeof tag !== "string") throw new TypeError(`a tag must be a string such as "user=anna", not ${tag}`);
    if (!tag || /\p{Surrogate}/u.test(tag)) throw invalid(`tag ${JSON.stringify(tag)} is empty or is not valid Unicode`);
  }
  if (order !== undefined && !Number.isSafeInteger(order))
    throw new TypeError(`order must be a safe integer such as Date.now() * 1000, not the ${typeof order} ${order}`);
  const distinct = tags && [...new Set(tags)];
  const size = distinct ? new TextEncoder().encode(distinct.join("")).length : 0;
  if (size > maxBytes)
    throw invalid(`the tags have ${size} bytes; the limit is 16 tags per agent and 4 per query, of 117 bytes each`);
  return { tags: distinct, order };
}

/** The options with which a message creates its recipient. */
export interface CreateOptions {
  /** Creates the recipient if it does not exist. Its first step then gets the `start` state. */
  create?: boolean | undefined;
  /** With `create`, the tags of the new agent. An existing agent keeps its tags. */
  tags?: readonly string[] | undefined;
}

/** Returns the options without duplicate tags and without an empty list, or throws if they are invalid. */
export function checkedCreation({ create, tags }: CreateOptions): CreateOptions {
  const distinct = checkedTags({ tags }).tags;
  if (!distinct?.length) return create ? { create } : {};
  if (!create) throw invalid("a message can tag only an agent that it creates; pass create: true");
  return { create, tags: distinct };
}

/** Returns checked tags as the headers of a save. */
export function tagHeaders({ tags, order }: TagOptions): Record<string, string> {
  const headers: Record<string, string> = order === undefined ? {} : { "Hawser-Order": String(order) };
  if (tags?.length) headers["Hawser-Tag"] = tags.map(encodeURIComponent).join(", ");
  else if (tags) headers["Hawser-Clear-Tags"] = "true";
  return headers;
}

/** Returns tags as the values of the query parameter `tag`. */
export function tagQuery(tags: readonly string[] | undefined): string[] {
  if (checkedTags({ tags }).tags?.length === 0)
    throw invalid("tags is empty, which would select every agent; pass a tag, or omit the option");
  return [...new Set(tags)];
}

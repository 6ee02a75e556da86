// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds the first message, the graph and the user of a conversation or a run. It makes at most two
// requests, each for the beginning of one state.

import type { Item } from "./activity";
import { Problem, path, request, type Version } from "./api";
import { loadFields, messagesIn } from "./channels";
import { checkpointType, openCheckpoint } from "./checkpoint";
import { conversationIn, type Turn, turnOf } from "./conversation";
import { type Fields, isFields, parse, piece, readText, word } from "./decode";
import { shorten } from "./format";

const maxTitle = 200; // characters
const maxLines = 100; // lines of a session that are searched for the first message
const kindsWithoutMessages = ["durable", "workflow-sdk", "eino"]; // a checkpoint of Eino is opaque
/** The keys of tags and metadata that name a user, in the order of precedence. */
const userKeys = ["langgraph_auth_user_id", "user", "user_id", "userId", "owner", "resourceId"];

/** The description of an item. An unknown field is "". */
export interface Summary {
  /** The user's first message, or the name of the workflow. */
  title: string;
  graph: string;
  user: string;
}

/** The parts of a state that a summary uses. */
interface Beginning {
  turns: Turn[];
  metadata: Fields;
}

/** Returns the fields of a summary that need no request. */
export function knownSummary({ kind, version }: Pick<Item, "kind" | "version">): Summary {
  const tags = Object.fromEntries((version.tags ?? []).map((tag) => tag.split(/=(.*)/s, 2)));
  const isNamedByUser = kind === "adk" || kind === "a2a"; // PREFIX/.../USER/ID
  const user = userIn(tags) || (isNamedByUser ? idIn(version.agent, -2) : scopeOf(version.labels));
  return { title: workflowOf(kind, version.labels.workflow), graph: word(tags.graph_id), user };
}

/** Returns the id that a segment of a name encodes. The default is the last segment. */
export function idIn(name: string, position = -1): string {
  const segment = name.split("/").at(position) ?? "";
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment === "%" ? "" : segment; // the adapters write "%" for an empty id
  }
}

function workflowOf(kind: string, label = ""): string {
  if (kind === "durable") return label.replace(/^v\d+:(?=.*:)/, "").replace(/^:/, "");
  return kind === "workflow-sdk" ? (label.split("//").at(-1) ?? "") : "";
}

/** Returns the scope of a conversation of Pydantic AI. Numbered labels hold its record as JSON. */
function scopeOf(labels: Record<string, string>): string {
  const parts = Object.keys(labels).filter((name) => /^conversation-\d$/.test(name));
  return word(Object(parse(parts.map((_, i) => labels[`conversation-${i}`]).join(""))).scope);
}

function userIn(fields: Fields): string {
  const user = userKeys.map((key) => fields[key]).find((value) => word(value) || typeof value === "number");
  return user === undefined ? "" : String(user);
}

/** Completes a summary from the item's states. */
export async function loadSummary(
  namespace: string | undefined,
  item: Pick<Item, "kind" | "version" | "checkpoints">,
  signal: AbortSignal,
): Promise<Summary> {
  const summary = knownSummary(item);
  const newest = item.kind === "langgraph-server" ? item.checkpoints : item.version;
  if (!newest || kindsWithoutMessages.includes(item.kind)) return summary;
  // A graph may trim or summarize its messages, but its first checkpoint contains the first input.
  const isGraph = newest.content_type === checkpointType;
  for (const number of new Set(isGraph ? [1, newest.version] : [newest.version, 1])) {
    const state = await loadStart(namespace, newest, number, signal);
    if (!state) continue;
    const { turns, metadata } = isGraph ? await readCheckpoint(state) : readSession(state);
    summary.title = titleOf(turns) || word(metadata.workflow_name);
    summary.graph ||= word(metadata.graph_id) || word(metadata.lc_agent_name);
    summary.user ||= userIn(metadata);
    if (summary.title) break;
  }
  return summary;
}

/** Returns the first bytes of a state, or undefined if the version is gone or empty. */
async function loadStart(namespace: string | undefined, { agent }: Version, version: number, signal: AbortSignal) {
  try {
    const headers = { Range: `bytes=0-${piece - 1}` };
    const answer = await request(path("state", agent), { query: { namespace, version }, headers, signal });
    return new Uint8Array(await answer.arrayBuffer());
  } catch (error) {
    if (error instanceof Problem && [404, 410, 416].includes(error.status)) return undefined;
    throw error;
  }
}

async function readCheckpoint(start: Uint8Array): Promise<Beginning> {
  // Values beyond the loaded bytes decode as malformed, and cause no request.
  const checkpoint = await openCheckpoint(start, Number.POSITIVE_INFINITY, async () => new Uint8Array());
  if (!checkpoint) return { turns: [], metadata: {} };
  const [metadata] = await checkpoint.read(checkpoint.parts.filter(({ about }) => about[0] === "metadata"));
  const fields = Object.fromEntries(await loadFields(checkpoint, () => true));
  const input = isFields(fields.__start__) ? fields.__start__.messages : fields.__start__;
  const listed = [fields.messages, input].flatMap((messages) => messagesIn(messages ?? []));
  const turns = listed.map(turnOf).filter((turn) => turn !== undefined);
  return { turns: turns.length > 0 ? turns : (conversationIn(fields) ?? []), metadata: isFields(metadata) ? metadata : {} };
}

/** Reads a JSON document, or JSON Lines whose last line may be cut off. */
function readSession(start: Uint8Array): Beginning {
  const values = (readText(start) ?? "").split("\n", maxLines).map(parse);
  const turns = values.flatMap((value) => turnOf(value) ?? conversationIn(value) ?? []);
  const [first] = values;
  const record = Array.isArray(first) ? first[2] : undefined; // a row of Mastra: table, key and record
  return { turns, metadata: isFields(record) ? record : {} };
}

/** Returns the first text of the user as one line. Instructions can precede that text in the same message. */
function titleOf(turns: readonly Turn[]): string {
  const texts = turns.map(({ who, pieces }) => (who === "Person" ? pieces.findLast(({ kind }) => kind === "text")?.text : ""));
  const text = (texts.find((one) => one?.trim()) ?? "").replace(/\s+/g, " ").trim();
  return shorten(text, maxTitle);
}

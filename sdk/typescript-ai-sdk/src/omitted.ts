// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds and marks the user messages that the model does not get, because they would fail every later answer.

import {
  APICallError,
  DownloadError,
  InvalidDataContentError,
  InvalidPromptError,
  isFileUIPart,
  NoSuchProviderReferenceError,
  StreamProviderError,
  type UIMessage,
  type UIMessageChunk,
  UnsupportedFunctionalityError,
} from "ai";
import { causes, statusOf } from "hawserdb/adapter";
import type { State } from "./format.js";

const contentStatuses = [400, 413, 422];
/** Some providers use the status 400 for a wrong key or setting too. */
const wrongSetting = /api[ _-]?key|model_not_found|unsupported_(parameter|value)|invalid_function_parameters/i;
/** The errors with which the SDK refuses a file before it calls the provider. */
const fileErrors = [
  DownloadError,
  InvalidDataContentError,
  InvalidPromptError,
  NoSuchProviderReferenceError,
  UnsupportedFunctionalityError,
];

/** Reports whether the content of a message can cause an error. */
function canCause({ parts }: UIMessage, error: unknown): boolean {
  const isInvalidBase64 = error instanceof DOMException && error.name === "InvalidCharacterError";
  if (isInvalidBase64 || fileErrors.some((kind) => kind.isInstance(error))) return parts.some(isFileUIPart);
  if (!APICallError.isInstance(error) && !StreamProviderError.isInstance(error)) return false;
  return contentStatuses.includes(statusOf(error)) && !wrongSetting.test(`${error.message} ${JSON.stringify(error.data)}`);
}

/**
 * Returns the ids of the messages to omit after a permanent error. Of the messages since the model's last output, that is
 * the newest that can cause the error. An older message is included once omitting a later message has not helped.
 */
export function blame({ messages, rejected = [] }: State, error: unknown): string[] {
  const unanswered = messages.slice(messages.findLastIndex(({ role }) => role !== "user") + 1);
  const isOmitted = ({ id }: UIMessage) => rejected.includes(id);
  const isSuspect = (message: UIMessage) => !isOmitted(message) && causes(error).some((cause) => canCause(message, cause));
  const newest = unanswered.findLastIndex(isSuspect);
  const lastOmitted = unanswered.findLastIndex(isOmitted);
  return unanswered.filter((message, i) => i === newest || (i < lastOmitted && isSuspect(message))).map(({ id }) => id);
}

/** Returns the chunk that passes the ids of all omitted messages to `onData` of `useChat`. No chunk can change a user's message. */
export function omissionChunk({ rejected = [] }: State): UIMessageChunk {
  return { type: "data-hawser-omitted", data: { messageIds: rejected }, transient: true };
}

/** Returns a message with the mark that the model does not get it. Metadata that is not an object moves to the field `value`. */
export function markOmitted(message: UIMessage): UIMessage {
  const { metadata = {} } = message;
  const fields = typeof metadata === "object" && !Array.isArray(metadata) ? metadata : { value: metadata };
  return { ...message, metadata: { ...fields, hawser: { omitted: true } } };
}

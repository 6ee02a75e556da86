// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Parses the server-sent events of a node.

import { HawserError, type Problem } from "../base/errors.js";
import { parse } from "../codec/state.js";
import type { Answer } from "./call.js";

/** One server-sent event. `data` is null if the event has only an id, or is a comment. */
interface ServerEvent {
  id: string | undefined;
  data: unknown;
}

/**
 * Yields the events of a streamed response. It throws the error that an `error` event contains. The end
 * of the stream's token only ends the stream, because the next request may have a new token.
 */
export async function* serverEvents(answer: Answer): AsyncGenerator<ServerEvent> {
  const decoder = new TextDecoder();
  let text = "";
  for await (const part of answer.stream ?? []) {
    const blocks = (text + decoder.decode(part, { stream: true })).split("\n\n");
    text = blocks.pop() ?? "";
    for (const block of blocks) {
      const fields = new Map(block.split("\n").map((line) => line.split(/: (.*)/s, 2) as [string, string]));
      const data = parse(fields.get("data") ?? "null");
      if (fields.get("event") === "error") {
        const problem = data as Problem;
        if (problem.code === "unauthenticated") return;
        throw new HawserError(problem);
      }
      yield { id: fields.get("id"), data };
    }
  }
}

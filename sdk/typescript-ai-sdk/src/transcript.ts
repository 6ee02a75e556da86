// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Writes an answer to a chat's stream and state, so that the two agree at each save.

import { getToolName, readUIMessageStream, type UIMessage, type UIMessageChunk } from "ai";
import { hasCode, type ServeTurn } from "hawserdb";
import { discardChunks, saveWithoutProgress, setLabels } from "hawserdb/adapter";
import { question, toolCalls } from "./calls.js";
import { addChunk, labelNames, newestRequest, type Piece, plain, type State, toJson } from "./format.js";

const slices = /.{1,10000}/gsu; // at most 40 kB each; a streamed value may have 64 KiB

/** Thrown if the changes since the last save can never be saved. The transcript has discarded them. */
export class Unsavable extends Error {
  constructor(cause: unknown) {
    super(`the chat cannot be saved: ${cause}`, { cause });
  }
}

/** The state and the stream of a chat during one step. */
export class Transcript {
  /** Whether a write has failed in such a way that only a retry of the step can continue. */
  isBroken = false;
  readonly #turn: ServeTurn<State>;
  /** The state at the last save. Messages, chunks and `open` are replaced, and never changed in place. */
  #saved: State;
  /** The number of the newest request's chunks in `#saved`. */
  #savedChunks: number;

  constructor(turn: ServeTurn<State>) {
    this.#turn = turn;
    this.#saved = copy(turn.state);
    this.#savedChunks = turn.state.open ? newestRequest(turn.state.chunks).length : 0;
    this.#label({});
  }

  get state(): State {
    return this.#turn.state;
  }

  /** Sets the labels of the following saves. */
  #label(labels: Record<string, string>): void {
    const text = question(this.state);
    setLabels(this.#turn, {
      ...labels,
      ...(text && { [labelNames.question]: text }),
      ...(this.state.open?.unknown && { [labelNames.unknown]: "true" }),
    });
  }

  /** Streams a chunk for the readers of a request. */
  async #publish(request: string, json: string): Promise<void> {
    const texts = json.match(slices) ?? [];
    try {
      for (const [i, text] of texts.entries()) {
        const piece: Piece = { request, base: this.#turn.agent.head, saved: this.#savedChunks, json: text };
        await this.#turn.stream(i < texts.length - 1 ? { ...piece, more: true } : piece);
      }
    } catch (error) {
      this.isBroken = true;
      throw error;
    }
  }

  /** Answers a request that is not open with an error. */
  async refuse(request: string, errorText: string): Promise<void> {
    this.#label({ [labelNames.request]: request, [labelNames.refusal]: errorText });
    await this.#publish(request, toJson({ type: "error", errorText } satisfies UIMessageChunk));
    await this.commit();
  }

  /** Adds chunks to the newest answer, and streams them if a request is open. */
  async append(...added: UIMessageChunk[]): Promise<void> {
    const { chunks, open } = this.state;
    for (const chunk of added) {
      const json = toJson(chunk);
      if (open) await this.#publish(open.id, json);
      addChunk(chunks, JSON.parse(json));
    }
  }

  /** Saves the chunks so far. A retry continues after them. */
  save(): Promise<void> {
    return this.#save(this.state.open?.id ?? "");
  }

  /** Saves only a change of the open request. A tool that the retry calls again then gets its earlier transaction. */
  saveRequest(): Promise<void> {
    return this.#save(this.state.open?.id ?? "", false);
  }

  /** Adds the last chunk of the open request, and saves the answer. */
  async finish(last: UIMessageChunk): Promise<void> {
    const request = this.state.open?.id ?? "";
    await this.append(last);
    this.state.open = undefined;
    await this.#save(request);
  }

  async #save(request: string, isProgress = true): Promise<void> {
    await this.#rebuild();
    const count = newestRequest(this.state.chunks).length;
    this.#label({ [labelNames.request]: request, [labelNames.chunks]: String(count) });
    await this.commit(isProgress);
    this.#savedChunks = count;
  }

  /** Saves the state as it is, and consumes the received message. */
  async commit(isProgress = true): Promise<void> {
    try {
      await (isProgress ? this.#turn.save() : saveWithoutProgress(this.#turn));
    } catch (error) {
      if (hasCode(error, "storage_full", "too_large", "invalid")) return this.#reject(error);
      this.isBroken = true;
      throw error;
    }
    this.#saved = copy(this.state);
  }

  /** Discards the changes since the last save, in the state and in the pages. */
  async revert(): Promise<void> {
    this.#turn.state = copy(this.#saved);
    await discardChunks(this.#turn);
  }

  async #reject(cause: unknown): Promise<never> {
    await this.revert();
    throw new Unsavable(cause);
  }

  /** Rebuilds the newest assistant message from its chunks. An empty answer is left out. */
  async #rebuild(): Promise<void> {
    const { state } = this;
    let answer: UIMessage | undefined;
    try {
      state.chunks = plain(state.chunks);
      answer = await messageOf(state.chunks);
    } catch (error) {
      return this.#reject(error);
    }
    if (state.messages.at(-1)?.role === "assistant") state.messages.pop();
    if (answer?.parts.some((part) => part.type !== "step-start" && !(part.type === "text" && !part.text)))
      state.messages.push(answer);
  }

  /** Ends the unfinished parts of the newest answer. Providers reject a history in which a tool call has no result. */
  async closeParts(reason: string): Promise<void> {
    const ends = new Map<string, UIMessageChunk>();
    for (const chunk of this.state.chunks) {
      if (chunk.type === "text-start" || chunk.type === "reasoning-start") {
        const type = chunk.type === "text-start" ? "text-end" : "reasoning-end";
        ends.set(type + chunk.id, { type, id: chunk.id });
      } else if (chunk.type === "text-end" || chunk.type === "reasoning-end") ends.delete(chunk.type + chunk.id);
    }
    await this.append(...ends.values());
    await this.#rebuild();
    for (const call of toolCalls(this.state)) {
      const { toolCallId } = call;
      if (call.state === "approval-requested") {
        await this.append({ type: "tool-approval-response", approvalId: call.approval.id, approved: false, reason });
        await this.append({ type: "tool-output-denied", toolCallId });
      } else if (call.state === "approval-responded" && !call.approval.approved) {
        await this.append({ type: "tool-output-denied", toolCallId });
      } else if (call.state === "input-streaming") {
        await this.append({ type: "tool-input-error", toolCallId, toolName: getToolName(call), input: {}, errorText: reason });
      } else if (!call.state.startsWith("output-") || (call.state === "output-available" && call.preliminary)) {
        await this.append({ type: "tool-output-error", toolCallId, errorText: reason });
      }
    }
    await this.#rebuild();
  }
}

function copy(state: State): State {
  return { ...state, messages: [...state.messages], chunks: [...state.chunks] };
}

/** Builds a message from its chunks, as `useChat` does. It throws if the chunks do not fit together. */
async function messageOf(chunks: UIMessageChunk[]): Promise<UIMessage | undefined> {
  const stream = new ReadableStream<UIMessageChunk>({
    start(controller) {
      for (const chunk of chunks) if (chunk.type !== "error") controller.enqueue(chunk);
      controller.close();
    },
  });
  let last: UIMessage | undefined;
  for await (const message of readUIMessageStream({ stream, terminateOnError: true })) last = message;
  return last;
}

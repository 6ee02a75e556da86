// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The step that answers one request of a chat.

import { APICallError, type TextStreamPart, type ToolSet, toUIMessageChunk, type UIMessage, type UIMessageChunk } from "ai";
import type { Agent, EffectOptions, Recorded, ServeTurn } from "hawserdb";
import { isTransient, receivePage, scrub, sleep } from "hawserdb/adapter";
import { ApprovedCalls, type BegunCall } from "./approved.js";
import { savedSteps } from "./calls.js";
import { type Command, noSpaceId, type OpenRequest, plain, type State, toJson } from "./format.js";
import { ModelCall } from "./model-call.js";
import { blame, omissionChunk } from "./omitted.js";
import { accept } from "./request.js";
import { Transcript, Unsavable } from "./transcript.js";

/** The attempts at one request, without those that a service refuses with a transient error before the call has output. */
const maxAttempts = 5;
/**
 * The saved steps of a request from which a refusal counts too, if its attempt has saved a step. `stopWhen` starts again
 * in each attempt, so a model that loops would otherwise never be stopped between refusals.
 */
const maxFreeSteps = 50;
const stopPause = 1000; // ms before a failed search for a stop is repeated

/** The result of an approved tool call whose answer has ended without it, for each status of its effect. */
const lostResults: Record<BegunCall["status"], string> = {
  done: "The call was made, but the answer failed before its result was saved. Do not repeat the call.",
  failed: "The call was not made.",
  open: "The call failed, and it is unknown whether it has taken effect.",
  unknown: "The call failed, and it is unknown whether it has taken effect.",
};

const failureText = "the answer failed; the worker's log has the cause";
const omissionText = `${failureText}. Your message may be the cause, so the model will not get it again`;

const isUnknown = ({ status }: BegunCall) => status === "unknown";

/** The context of one call of `streamText`. */
export interface ChatContext {
  /** The id of the chat. */
  id: string;
  /** The history, including the saved steps of this answer. It lacks the messages that are marked as omitted. */
  messages: UIMessage[];
  /** Aborts when the user stops the answer, the attempt fails, or the worker loses the chat. Pass it to `streamText`. */
  abortSignal: AbortSignal;
  /**
   * Runs the work of a tool call that the user has approved as an effect: see `Agent.effect`. It rejects any other tool
   * call. If `call` throws anything except `NotDone`, the outcome is unknown, and the chat waits until it is known.
   */
  once<T>(toolCallId: string, call: (key: string) => Promise<T> | T, options?: EffectOptions): Promise<Recorded<T>>;
}

/** The part of the result of `streamText` that the adapter reads. */
export interface ChatResult<TOOLS extends ToolSet> {
  readonly stream: AsyncIterable<TextStreamPart<TOOLS>>;
}

/** Returns the result of `streamText`. It is called again after an approval, a crash or a transient error. */
export type Respond<TOOLS extends ToolSet> = (context: ChatContext) => ChatResult<TOOLS> | PromiseLike<ChatResult<TOOLS>>;

/** The chat that a step serves. */
export interface Chat<TOOLS extends ToolSet> {
  id: string;
  respond: Respond<TOOLS>;
  /** A second handle of the chat's agent, which reads ahead to find a stop. */
  inbox: Agent;
  log(message: string): void;
}

/** Continues the open request of a chat, or handles its next inbox message. It throws to be retried. */
export async function step<TOOLS extends ToolSet>(turn: ServeTurn<State>, chat: Chat<TOOLS>): Promise<void> {
  const transcript = new Transcript(turn);
  const isRetry = turn.state.open !== undefined;
  try {
    if (isRetry || (await accept(turn, transcript, chat.log))) await new Attempt(turn, transcript, chat).run(isRetry);
  } catch (error) {
    if (error instanceof Unsavable) await turn.effect(noSpaceId(turn.agent.head), () => {}, { onUnknown: "retry" });
    throw error;
  }
}

/** Thrown if a timeout or a signal of the application has aborted `streamText`. A retry would be aborted too. */
class Aborted extends Error {}

/** One attempt to answer the open request. */
class Attempt<TOOLS extends ToolSet> {
  readonly #turn: ServeTurn<State>;
  readonly #transcript: Transcript;
  readonly #chat: Chat<TOOLS>;
  readonly #abort = new AbortController();
  readonly #approved: ApprovedCalls;
  #isStopped = false;
  #call = new ModelCall();

  constructor(turn: ServeTurn<State>, transcript: Transcript, chat: Chat<TOOLS>) {
    this.#turn = turn;
    this.#transcript = transcript;
    this.#chat = chat;
    this.#approved = new ApprovedCalls(turn, this.#abort);
  }

  get #attempts(): number {
    return this.#turn.state.open?.attempts ?? 0;
  }

  async #update(changes: Partial<OpenRequest>): Promise<void> {
    const { state } = this.#turn;
    state.open = { ...(state.open as OpenRequest), ...changes };
    await this.#transcript.saveRequest();
  }

  async run(isRetry: boolean): Promise<void> {
    const abortSignal = AbortSignal.any([this.#turn.signal, this.#abort.signal]);
    await this.#findStop(0, abortSignal);
    if (isRetry && !this.#abort.signal.aborted) {
      const begun = await this.#approved.begun();
      if (this.#isStopped && begun.some(isUnknown)) return this.#stop(begun);
      await this.#awaitOperator(begun);
      if (this.#attempts >= maxAttempts) return this.#fail(`${maxAttempts} attempts have not finished`, begun);
      // Count the attempt first: a crash cannot count it later, and a chat that cannot be saved must not call the model.
      await this.#update({ attempts: this.#attempts + 1, unknown: undefined });
    }
    const watching = this.#watchStop(abortSignal);
    try {
      abortSignal.throwIfAborted();
      const { state } = this.#turn;
      const messages = plain(state.messages.filter((message) => !state.rejected?.includes(message.id)));
      const once = this.#approved.once.bind(this.#approved);
      const { stream } = await this.#chat.respond({ id: this.#chat.id, messages, abortSignal, once });
      await this.#transcript.finish(await this.#read(stream, abortSignal));
    } catch (error) {
      await this.#approved.close();
      await this.#recover(this.#approved.failure ? this.#approved.failure.error : error);
    } finally {
      this.#abort.abort();
      await watching;
    }
  }

  async #findStop(timeout: number, signal: AbortSignal): Promise<void> {
    while (!this.#isStopped) {
      const page = await receivePage(this.#chat.inbox, { timeout, signal });
      if (page.length === 0) return;
      this.#isStopped = page.some((message) => message.json<Command>().type === "stop");
    }
    if (this.#approved.pending.size === 0) this.#abort.abort();
  }

  /** Waits for a stop until the signal aborts. A failure to read the inbox must not discard the model's output. */
  async #watchStop(signal: AbortSignal): Promise<void> {
    while (!this.#isStopped && !signal.aborted) {
      await this.#findStop(Number.POSITIVE_INFINITY, signal).catch(() => sleep(stopPause, signal).catch(() => {}));
    }
  }

  /** Records the parts, and returns the `finish` chunk. It saves between steps, because `useChat` can reset only one step. */
  async #read(stream: AsyncIterable<TextStreamPart<TOOLS>>, signal: AbortSignal): Promise<UIMessageChunk> {
    const { pending } = this.#approved;
    let hasUnsavedStep = false;
    for await (const part of this.#partsOf(stream)) {
      if (this.#approved.failure && signal.aborted) {
        if (part.type !== "start-step") continue;
        this.#call.hasOutput = true; // streamText did not get the signal, and has called the model
      }
      signal.throwIfAborted();
      this.#turn.progress();
      if (hasUnsavedStep && (part.type === "start-step" || part.type === "error")) await this.#saveStep();
      // The model is called after the approved tools, so a call that has no result by then has no `execute`.
      if (part.type === "start-step" || (part.type === "error" && APICallError.isInstance(part.error))) pending.clear();
      const chunk = chunkOf(part);
      if (!chunk) continue;
      if (chunk.type === "finish") return chunk;
      hasUnsavedStep = chunk.type === "finish-step";
      if ("toolCallId" in chunk && pending.has(chunk.toolCallId)) await this.#saveResult(chunk);
      else {
        this.#call.add(chunk);
        await this.#transcript.append(chunk);
      }
      if (this.#isStopped && pending.size === 0) this.#abort.abort();
    }
    throw new Error("the stream of streamText ended without a finish part");
  }

  /** Yields the parts. A call that fails before its response gives an `error` part, and a response that breaks throws. */
  async *#partsOf(stream: AsyncIterable<TextStreamPart<TOOLS>>): AsyncGenerator<TextStreamPart<TOOLS>> {
    try {
      yield* stream;
    } catch (error) {
      this.#call.isAccepted = true;
      throw error;
    }
  }

  async #saveStep(): Promise<void> {
    await this.#transcript.save();
    if (savedSteps(this.#turn.state.messages) < maxFreeSteps) this.#call = new ModelCall(); // no retry repeats that call
  }

  /** Saves the result of an approved call, so that no retry runs its tool again. */
  async #saveResult(chunk: Extract<UIMessageChunk, { toolCallId: string }>): Promise<void> {
    if ("preliminary" in chunk && chunk.preliminary) return; // a retry would take a saved preliminary result as final
    await this.#transcript.append(chunk);
    await this.#transcript.save();
    this.#approved.pending.delete(chunk.toolCallId);
  }

  /** Ends the answer after a stop or an error, unless a retry can change the outcome. Then it throws. */
  async #recover(error: unknown): Promise<void> {
    this.#turn.check();
    if (this.#transcript.isBroken) throw error;
    const begun = await this.#approved.begun();
    if (this.#isStopped && (this.#approved.pending.size === 0 || begun.some(isUnknown))) return this.#stop(begun);
    await this.#awaitOperator(begun);
    const isFinal = error instanceof Aborted || error instanceof Unsavable;
    const isPassing = !isFinal && isTransient(error);
    if (isPassing && this.#call.isRefused(error)) {
      await this.#transcript.revert();
      await this.#update({ attempts: this.#attempts - 1 }); // a refused call costs nothing
      throw error;
    }
    // A retry replays the effects that have begun, and so brings their results into the history.
    const canRetry = isPassing || begun.length > 0 || this.#approved.failure !== undefined;
    if (canRetry && this.#attempts < maxAttempts) throw error;
    const cause = canRetry ? `${maxAttempts} attempts have failed, the last with ${error}` : String(error);
    await this.#fail(cause, begun, canRetry || isFinal ? undefined : error);
  }

  /** Throws if the outcome of a call is unknown, after it has made the wait visible. No model is called during the wait. */
  async #awaitOperator(begun: BegunCall[]): Promise<void> {
    const unknown = begun.filter(isUnknown).map(({ toolCallId }) => toolCallId);
    if (unknown.length === 0) return;
    if (String(unknown) !== String(this.#turn.state.open?.unknown)) {
      await this.#transcript.revert();
      await this.#update({ attempts: 0, unknown });
    }
    const cause = this.#approved.failure ? `failed with ${this.#approved.failure.error}` : "has begun";
    const message = `a tool call ${cause}, and its outcome is unknown; record it in the console, or with \`hawser effect resolve\``;
    throw Object.assign(new Error(message), { transient: true });
  }

  /** Ends the answer after a stop. An unknown outcome stays in the journal, where an operator can still record it. */
  #stop(begun: BegunCall[]): Promise<void> {
    return this.#end("The user stopped the answer.", { type: "finish", finishReason: "interrupted" }, begun);
  }

  /** Ends the answer with an error. `permanent` is the error if the next answer could fail with it too. */
  async #fail(cause: string, begun: BegunCall[], permanent?: unknown): Promise<void> {
    this.#chat.log(`the answer failed, and will not be retried: ${scrub(cause)}`);
    await this.#end("The answer failed.", { type: "error", errorText: failureText }, begun, permanent);
  }

  /** Saves the partial answer. If that is impossible, it ends the answer after its last saved step. */
  async #end(reason: string, last: UIMessageChunk, begun: BegunCall[], permanent?: unknown): Promise<void> {
    const results = begun.map(
      ({ toolCallId, status }): UIMessageChunk => ({ type: "tool-output-error", toolCallId, errorText: lostResults[status] }),
    );
    const save = async () => {
      await this.#transcript.append(...results);
      await this.#transcript.closeParts(reason);
      const { state } = this.#turn;
      const omitted = blame(state, permanent);
      if (omitted.length === 0) return this.#transcript.finish(last);
      state.rejected = [...(state.rejected ?? []), ...omitted];
      await this.#transcript.append(omissionChunk(state));
      await this.#transcript.finish({ type: "error", errorText: omissionText });
    };
    await save().catch((error) => {
      if (!(error instanceof Unsavable)) throw error;
      return save();
    });
  }
}

/** Converts a part of `streamText` to the chunk for the page, if it has one. It throws if the part reports a failure. */
function chunkOf<TOOLS extends ToolSet>(part: TextStreamPart<TOOLS>): UIMessageChunk | undefined {
  if (part.type === "error") throw part.error;
  if (part.type === "abort") throw new Aborted(`streamText was aborted: ${part.reason}`);
  // Do not retry: a provider that never sends the reason would be called, and paid, in every attempt.
  if (part.type === "finish" && (part.finishReason === "error" || part.finishReason === "interrupted"))
    throw new Error(`the model's response may be incomplete: its finish reason is ${part.rawFinishReason ?? "missing"}`);
  const chunk = toUIMessageChunk(part, { sendStart: false, sendSources: true });
  if (chunk?.type !== "tool-output-available") return chunk;
  try {
    return { ...chunk, output: JSON.parse(toJson(chunk.output) ?? "null") };
  } catch {
    const errorText = "The tool has run, but its result is not JSON. Do not repeat the call.";
    return { type: "tool-output-error", toolCallId: chunk.toolCallId, dynamic: chunk.dynamic, errorText };
  }
}

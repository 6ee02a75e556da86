// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The step that answers one request of a chat.

import { APICallError, type TextStreamPart, type ToolSet, toUIMessageChunk, type UIMessage, type UIMessageChunk } from "ai";
import { type Agent, type EffectOptions, HawserError, hasCode, NotDone, type Recorded, type ServeTurn } from "hawserdb";
import { isTransient, scrub } from "hawserdb/adapter";
import { answerId, type Command, type Input, plain, type State, type Ticket } from "./format.js";
import { append, closeParts, publish, rebuild, save, toolCalls } from "./transcript.js";

/** The context of one call of `streamText`. */
export interface ChatContext {
  /** The id of the chat. */
  id: string;
  /** The history, including the saved steps of this answer. It omits each message whose answer failed without output. */
  messages: UIMessage[];
  /** Aborts when the user stops the answer, or the worker loses the chat. Pass it to `streamText`. */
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

/** Opens the next request unless one is open, and reports whether there is a request to answer. */
export async function accept(turn: ServeTurn<State>): Promise<boolean> {
  if (turn.state.open) return true;
  const command = (await turn.receive())?.json<Command>();
  if (!command || command.type === "stop") return false;
  const errorText = refusal(turn.state, command);
  if (errorText) await publish(turn, command.id, { type: "error", errorText });
  else await open(turn, command);
  return !errorText;
}

/** Returns the reason why the input does not fit the history, or `undefined` if it fits. */
function refusal(state: State, input: Input): string | undefined {
  if (input.type === "message") {
    const isKnown = state.messages.some(({ id }) => id === input.message.id || id === answerId(input.message));
    return isKnown ? "the chat already has a message with this id; reload the chat" : undefined;
  }
  const asked = toolCalls(state).flatMap((call) => (call.state === "approval-requested" ? [call.approval.id] : []));
  const given = input.approvals.map(({ approvalId }) => approvalId);
  if (asked.length === given.length && asked.every((id) => given.includes(id))) return undefined;
  return "the responses do not match the open approval requests; reload the chat, and respond to all of them";
}

async function open(turn: ServeTurn<State>, request: Input & Ticket): Promise<void> {
  const { state } = turn;
  if (request.type === "message") {
    await closeParts(turn, "The user sent another message instead.");
    state.messages.push(request.message);
    state.chunks = [];
  }
  state.open = { id: request.id, after: request.after };
  if (request.type === "message") await append(turn, { type: "start", messageId: answerId(request.message) });
  else await append(turn, ...request.approvals);
  await save(turn);
}

/** One attempt to answer the open request. */
export class Attempt {
  readonly #turn: ServeTurn<State>;
  readonly #abort = new AbortController();
  /**
   * Maps each approved tool call without a result to its approval id. Such a call may have been paid, so neither a
   * stop nor an error ends the answer before the result is saved.
   */
  readonly #approved = new Map<string, string>();
  /** The errors that make `serve` retry the step, even if they are not transient. */
  readonly #failures: unknown[] = [];
  #isStopped = false;

  constructor(turn: ServeTurn<State>) {
    this.#turn = turn;
    for (const call of toolCalls(turn.state)) {
      if (call.state === "approval-responded" && call.approval.approved && !call.providerExecuted)
        this.#approved.set(call.toolCallId, call.approval.id);
    }
  }

  /** Answers, or throws to be retried. `inbox` is a second handle of the chat, which reads ahead to find a stop. */
  async run<T extends ToolSet>(id: string, respond: Respond<T>, inbox: Agent, log: (message: string) => void): Promise<void> {
    const turn = this.#turn;
    const abortSignal = AbortSignal.any([turn.signal, this.#abort.signal]);
    await this.#findStop(inbox, 0, abortSignal);
    const watching = this.#findStop(inbox, Number.POSITIVE_INFINITY, abortSignal).catch((error) => {
      if (!abortSignal.aborted) this.#failures.push(error);
    });
    let last: UIMessageChunk;
    try {
      abortSignal.throwIfAborted();
      const messages = plain(turn.state.messages.filter((message) => !turn.state.rejected?.includes(message.id)));
      const { stream } = await respond({ id, messages, abortSignal, once: this.#once });
      last = await this.#read(stream, abortSignal);
    } catch (error) {
      last = await this.#interrupt(error, log);
    } finally {
      this.#abort.abort();
      await watching;
    }
    await append(turn, last);
    await rebuild(turn.state);
    turn.state.open = undefined;
  }

  async #findStop(inbox: Agent, timeout: number, signal: AbortSignal): Promise<void> {
    while (!this.#isStopped) {
      const message = await inbox.receive({ timeout, signal });
      if (!message) return;
      this.#isStopped = message.json<Command>().type === "stop";
    }
    if (this.#approved.size === 0) this.#abort.abort();
  }

  readonly #once: ChatContext["once"] = async (toolCallId, call, options) => {
    // Some providers reuse the ids of tool calls, and a repeated model call has new ones. An approval is unique and saved.
    const approval = this.#approved.get(toolCallId);
    if (!approval)
      throw new Error(`once needs a tool call that the user has approved; set the tool's toolApproval to "user-approval"`);
    try {
      return await this.#turn.effect(approval, call, { ...options, parse: plain });
    } catch (error) {
      const isKnown = error instanceof NotDone || hasCode(error, "effect_failed", "effect_skipped", "effect_result_gone");
      if (!isKnown) this.#failures.push(error); // streamText would report to the model that the tool has failed
      throw error;
    }
  };

  /** Records the parts, and returns the `finish` chunk. It saves between steps, because `useChat` can reset only one step. */
  async #read<T extends ToolSet>(stream: AsyncIterable<TextStreamPart<T>>, signal: AbortSignal): Promise<UIMessageChunk> {
    const turn = this.#turn;
    let hasUnsavedStep = false;
    for await (const part of stream) {
      signal.throwIfAborted();
      turn.progress();
      if (hasUnsavedStep && (part.type === "start-step" || part.type === "error")) await save(turn);
      // The model is called after the approved tools, so a call that has no result by then has no `execute`.
      if (part.type === "start-step" || (part.type === "error" && APICallError.isInstance(part.error))) this.#approved.clear();
      if (part.type === "error") throw part.error;
      if (part.type === "abort") throw new DOMException(`streamText was aborted: ${part.reason}`, "TimeoutError");
      // Do not retry: a provider that never sends the reason would be called, and paid, indefinitely.
      if (part.type === "finish" && (part.finishReason === "error" || part.finishReason === "interrupted"))
        throw new Error(`the model's response may be incomplete: its finish reason is ${part.rawFinishReason ?? "missing"}`);
      const chunk = toUIMessageChunk(part, { sendStart: false, sendSources: true });
      if (!chunk) continue;
      if (chunk.type === "finish") return chunk;
      hasUnsavedStep = chunk.type === "finish-step";
      await append(turn, chunk);
      const isResult = chunk.type.startsWith("tool-output-") && !("preliminary" in chunk && chunk.preliminary);
      const wasApproved = isResult && "toolCallId" in chunk && this.#approved.delete(chunk.toolCallId);
      if (this.#approved.size > 0) continue;
      if (this.#failures.length > 0) throw this.#failures[0];
      if (wasApproved) await save(turn);
      if (this.#isStopped) this.#abort.abort();
    }
    throw new Error("the stream of streamText ended without a finish part");
  }

  /** Ends the answer after a stop or a permanent error, and returns its last chunk. It throws any other error. */
  async #interrupt(error: unknown, log: (message: string) => void): Promise<UIMessageChunk> {
    const turn = this.#turn;
    turn.check();
    if (this.#failures.length > 0) throw this.#failures[0];
    if (this.#approved.size > 0 || error instanceof HawserError) throw error;
    if (this.#isStopped) {
      await closeParts(turn, "The user stopped the answer.");
      return { type: "finish", finishReason: "interrupted" };
    }
    if (isTransient(error)) throw error;
    log(`agent ${turn.agent.name}: the answer failed, and will not be retried: ${scrub(String(error))}`);
    await closeParts(turn, "The answer failed.");
    // The message itself may be the cause, as an unsupported file is. It would then fail every later answer.
    const last = turn.state.messages.at(-1);
    if (last?.role === "user") turn.state.rejected = [...(turn.state.rejected ?? []), last.id];
    return { type: "error", errorText: "the answer failed; the worker's log has the cause" };
  }
}

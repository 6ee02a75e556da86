// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * Keeps chats of the AI SDK running through reloads and crashes.
 *
 * @module
 */

import { convertToModelMessages, isToolUIPart, type ToolSet, type UIMessage, validateUIMessages } from "ai";
import { type Agent, Hawser, hasCode, type ServeOptions, type ServeTurn } from "hawserdb";
import { invalid, optionsOf, receivePage, segmentOf, streamPosition, textOfSegment } from "hawserdb/adapter";
import { type Approval, answerId, type Command, emptyState, type Input, type MessageInput, plain, type State } from "./format.js";
import { markOmitted } from "./omitted.js";
import { type Queued, respondWith } from "./reader.js";
import { cannotRegenerate, removeAnswer, replacesAnswer } from "./request.js";
import { type Respond, step } from "./worker.js";

export { savedSteps } from "./calls.js";
export type { ChatContext, ChatResult, Respond } from "./worker.js";

/** Options for `HawserChats`. */
export interface HawserChatsOptions {
  /** The client. Default: a client for `$HAWSER_URL`. */
  hawser?: Hawser;
  /** The prefix of the chats' agent names. Default: `chats`. */
  prefix?: string;
}

/** Options for `HawserChats.serve`. */
export type ServeChatsOptions = Pick<ServeOptions<unknown>, "concurrency" | "grace" | "log" | "signal" | "stepLimit" | "ttl">;

/** Chats with one agent each. Workers call `serve`. Routes call the other methods, after they have authorized the user. */
export class HawserChats {
  readonly #hawser: Hawser;
  readonly #prefix: string;

  constructor(options: HawserChatsOptions = {}) {
    const { hawser = new Hawser(), prefix = "chats" } = optionsOf(options);
    this.#hawser = hawser;
    this.#prefix = prefix.replace(/\/$/, "");
  }

  /** Returns the agent of a chat, for example to delete the chat. */
  agent(id: string): Agent {
    if (typeof id !== "string" || !id || !id.isWellFormed()) throw invalid("a chat id must be a non-empty string");
    const agent = this.#hawser.agent(`${this.#prefix}/${segmentOf(id)}`);
    if (this.#idOf(agent) !== id) throw invalid("the chat id is too long for an agent name; use a shorter id");
    return agent;
  }

  #idOf({ name }: Agent): string {
    return textOfSegment(name.slice(name.lastIndexOf("/") + 1));
  }

  /** Answers the messages of each chat in order, until `options.signal` aborts. */
  serve<TOOLS extends ToolSet>(respond: Respond<TOOLS>, options: ServeChatsOptions = {}): Promise<void> {
    const { log = (message) => console.warn(`hawserdb: ${message}`) } = options;
    const serveChat = (turn: ServeTurn<State>) => {
      const { name } = turn.agent;
      const inbox = this.#hawser.agent(name);
      return step(turn, { id: this.#idOf(turn.agent), respond, inbox, log: (message) => log(`agent ${name}: ${message}`) });
    };
    return this.#hawser.serve(this.#prefix, serveChat, { ...options, start: emptyState() });
  }

  /**
   * Queues the new message or the approvals in the JSON body that `useChat` posts, and streams the answer. It ignores the
   * body's history. The status is 400 for an invalid body, and 413 for a message above 64 KiB. It accepts `regenerate()`
   * if the newest answer has failed without calling a tool.
   */
  async send(id: string, body: unknown): Promise<Response> {
    try {
      const [agent, input] = [this.agent(id), await inputOf(body)];
      if (input.type === "message" && input.regenerates) await this.#checkRegeneration(id, input);
      const request = { ...input, id: crypto.randomUUID(), after: await streamPosition(agent) };
      const number = await agent.send(request satisfies Command, { create: true });
      return respondWith(agent, { queued: [{ ...request, number }] });
    } catch (error) {
      if (!hasCode(error, "invalid", "too_large")) throw error;
      return new Response(error.detail, { status: error.code === "invalid" ? 400 : 413 });
    }
  }

  /** Throws unless the message's answer can be replaced, or the message has never arrived. The worker checks that again. */
  async #checkRegeneration(id: string, input: MessageInput): Promise<void> {
    const { queued, ...state } = await this.#snapshot(id);
    if (queued.length === 0 && replacesAnswer(state, input)) return;
    const known = [...state.messages, ...queued.flatMap((request) => (request.type === "message" ? [request.message] : []))];
    if (known.some((message) => message.id === input.message.id)) throw invalid(cannotRegenerate);
  }

  /**
   * Returns the initial messages for `useChat`. An answer that is not saved yet has no parts; `resume` supplies them. A
   * message that the model does not get has `metadata.hawser.omitted`.
   */
  async messages(id: string): Promise<UIMessage[]> {
    const { messages, open, queued, rejected } = await this.#snapshot(id);
    const placeholder = (message: UIMessage): UIMessage => ({ id: answerId(message), role: "assistant", parts: [] });
    const last = messages.at(-1);
    if (open && last?.role === "user") messages.push(placeholder(last));
    for (const request of queued) {
      if (request.type === "message" && !messages.some((message) => message.id === request.message.id))
        messages.push(request.message, placeholder(request.message));
    }
    return messages.map((message) => (rejected?.includes(message.id) ? markOmitted(message) : message));
  }

  /**
   * Streams the newest answer from its start, and then the answers to queued messages. It also replays a finished
   * answer, which may have finished after the page called `messages`.
   */
  async resume(id: string): Promise<Response> {
    const { agent, chunks, open, queued } = await this.#snapshot(id);
    if (chunks.length + queued.length === 0) return new Response(null, { status: 204 });
    return respondWith(agent, { chunks, open, queued });
  }

  /**
   * Stops the answers to all messages so far. The worker finishes approved tool calls, and saves the partial answer. A stop
   * also ends a wait for the outcome of a tool call, which then stays unknown.
   */
  async stop(id: string): Promise<Response> {
    try {
      await this.agent(id).send({ type: "stop" } satisfies Command);
    } catch (error) {
      if (!hasCode(error, "not_found")) throw error;
    }
    return new Response(null, { status: 204 });
  }

  /** Returns a chat's state, a handle at the state's version, and the requests that were queued at that version. */
  async #snapshot(id: string): Promise<State & { agent: Agent; queued: Queued[] }> {
    for (;;) {
      const agent = this.agent(id);
      const loaded = await agent.load<State | Uint8Array>({ default: emptyState() });
      const state = loaded instanceof Uint8Array ? emptyState() : plain(loaded); // zero bytes until the first save
      const queued: Queued[] = [];
      if (agent.head === 0) return { ...state, agent, queued };
      const nextPage = () => receivePage(agent, { timeout: 0 });
      for (let page = await nextPage(); page.length > 0; page = await nextPage()) {
        for (const message of page) {
          const command = plain(message.json<Command>());
          if (command.type !== "stop") queued.push({ ...command, number: message.number });
        }
      }
      if (queued[0]?.type === "message" && replacesAnswer(state, queued[0])) {
        removeAnswer(state);
        queued[0].message = state.messages.pop() as UIMessage; // the page's copy may be marked as omitted
      }
      if ((await agent.loadNewer()) === undefined) return { ...state, agent, queued };
    }
  }
}

/** Extracts the user's input from a request body of `useChat`. */
async function inputOf(body: unknown): Promise<Input> {
  const { messages, trigger, messageId } = Object(body);
  let message: UIMessage;
  try {
    [message] = (await validateUIMessages({ messages: messages.slice(-1) })) as [UIMessage];
    await convertToModelMessages([message]); // a saved message that fails here would fail every later answer
  } catch (cause) {
    throw invalid("the body must be parsed JSON whose `messages` end in a valid UI message", cause);
  }
  if (trigger === "regenerate-message") {
    if (message.role !== "user") throw invalid(cannotRegenerate);
    return { type: "message", message, regenerates: true };
  }
  if (messageId && (message.role === "user" || messageId !== message.id))
    throw invalid("cannot change an earlier message, because its tools may have run; send a new message");
  if (message.role === "user") return { type: "message", message };
  const approvals = message.parts.filter(isToolUIPart).flatMap(({ state, approval }): Approval[] => {
    if (state !== "approval-responded") return [];
    return [{ type: "tool-approval-response", approvalId: approval.id, approved: approval.approved, reason: approval.reason }];
  });
  if (approvals.length === 0)
    throw invalid("send a user message or approval responses; tools that run in the page are not supported");
  return { type: "approvals", approvals };
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Questions between agents. Each question is sent once, even if another process repeats the step
// that asks.

import { join, sha256 } from "../base/bytes.js";
import { HawserError, hasCode, invalid } from "../base/errors.js";
import { isFinished, labelHeader } from "../base/version.js";
import { type Encoded, encode } from "../codec/state.js";
import { Agent, type Owned, type ReceiveOptions } from "../store/agent.js";
import { answers, type Message } from "../store/message.js";
import type { Answer, Call } from "../transport/call.js";
import { Occurrences } from "./occurrences.js";

export const answerTo = "hawser.answer-to"; // the label of a question: the agent that waits for the answer

const pollInterval = 5000; // ms between checks that the recipient can still answer
export const maxConsumed = 100; // max messages that one save can consume
const maxKeptTimeout = 10 * 365 * 86_400_000; // ms; the node is not given a longer timeout
const reportTimeout = 2000; // ms for reporting that a question has timed out

/** A question, with the sender session that identifies it. */
interface Question {
  to: string;
  data: Encoded["data"];
  session: string;
}

/** Options for the request that sends a question. With `check`, the request only checks the question. */
type SendOptions = Pick<Call, "headers" | "timeout"> & { check?: "true" };

/**
 * The questions that an agent asks between two saves.
 *
 * A question's id is derived from the agent version at which the step began, the question, and the
 * lowest number that no identical question holds, in flight or answered. If a process dies, the process
 * that repeats the step therefore derives the same id. The SDKs of all languages use the same message
 * labels, but derive different ids.
 */
export class Questions {
  /** Called before the wait for an answer, after the question was sent. Its result is called after the wait. */
  beginWait = (): (() => void) => () => {};
  readonly #own: Owned;
  readonly #ensureVersion: (() => Promise<void>) | undefined;
  #occurrences = new Occurrences();
  readonly #sessions = new Set<string>();
  readonly #seen = new Set<number>();

  /**
   * `ensureVersion` saves the agent's first version, if it has none. An asker outside of a step passes none, and no
   * other process can resume its questions.
   */
  constructor(own: Owned, ensureVersion?: () => Promise<void>) {
    this.#own = own;
    this.#ensureVersion = ensureVersion;
  }

  /** Returns the answer, or undefined after the timeout. */
  async ask(agent: string, question: unknown, options: ReceiveOptions): Promise<Message | undefined> {
    const own = this.#own;
    const to = own.db.nameOf(agent);
    if (to === own.name) throw invalid("an agent cannot ask itself: it would wait forever");
    const { data } = encode(question);
    await this.#ensureVersion?.();
    const { lastSave } = own;
    const [occurrence, free] = this.#occurrences.take(`${to}\n${data.toBase64()}`); // before the digest, to keep the order of calls
    let answer: Message | undefined;
    try {
      const what = await digest(`${own.name}\n${to}\n`, data);
      const session = (await digest(`${what} ${lastSave} ${occurrence}`)).slice(0, 32);
      answer = await this.#getAnswer({ to, data, session }, options);
      return answer;
    } finally {
      if (!answer) free(); // the next equal call resumes the wait
    }
  }

  /** Returns the answer in the inbox, or sends the question and waits for the answer. */
  async #getAnswer(question: Question, options: ReceiveOptions): Promise<Message | undefined> {
    const own = this.#own;
    const { to, session } = question;
    let end = performance.now() + (options.timeout ?? Number.POSITIVE_INFINITY);
    let after = 0;
    const find = async (ms: number): Promise<Message | undefined> => {
      for (let wait = ms; ; wait = 0) {
        const found = await own.inbox(after, wait, { signal: options.signal, answers: true });
        if (found.length === 0) return undefined;
        for (const message of found) {
          after = message.number;
          this.#seen.add(after);
          if (message.labels[answers] === `${session}-1`) return message;
        }
      }
    };
    const earlier = await find(0);
    if (earlier) return earlier;
    let endWait = () => {};
    let sharedEnd: number;
    try {
      await this.#checkAnswerer(to);
      sharedEnd = await this.#sendFirst(question, options.timeout ? end : Number.POSITIVE_INFINITY);
      end = Math.min(end, sharedEnd);
      endWait = this.beginWait();
      for (let left = end - performance.now(); left > 0; left = end - performance.now()) {
        const answer = await find(Math.min(Math.ceil(left), pollInterval));
        if (answer) return answer;
        if (performance.now() < end) await this.#keepAsked(question);
      }
    } catch (error) {
      if (hasCode(error, "refused")) await this.#endSession(session); // so that the failed question can be asked again
      const answer = hasCode(error, "not_found") && (await find(0)); // the recipient may have answered just before it finished
      if (answer) return answer;
      throw error;
    } finally {
      endWait();
    }
    const answer = await find(0); // an answer may have arrived in time while this process was paused or disconnected
    if (!answer && Number.isFinite(sharedEnd)) await this.#reportTimeout(question);
    return answer;
  }

  /**
   * Sends a question that times out at `end`, and returns the end that the node keeps. That end is earlier if a previous
   * owner has begun the timeout, and infinite if the node keeps none.
   */
  async #sendFirst(question: Question, end: number): Promise<number> {
    const left = Math.max(Math.ceil(end - performance.now()), 1);
    const isShared = this.#ensureVersion !== undefined && left <= maxKeptTimeout;
    const response = await this.#send(question, { headers: isShared ? { "Asker-Timeout": String(left) } : {} });
    const { timeout_ms = Number.POSITIVE_INFINITY } = response.json() as { timeout_ms?: number };
    return performance.now() + timeout_ms;
  }

  /** Makes the next ask of a question start a new timeout, in any process. */
  async #reportTimeout(question: Question): Promise<void> {
    const report = { check: "true", headers: { "Asker-Timed-Out": "true" }, timeout: reportTimeout } as const;
    await this.#send(question, report).catch(() => {}); // on failure, another owner times out at once
    this.#own.check();
  }

  /** Sends a question again if its recipient has lost it. Throws if the question will get no answer. */
  async #keepAsked(question: Question): Promise<void> {
    await this.#checkAnswerer(question.to);
    try {
      await this.#send(question, { check: "true" });
    } catch (error) {
      if (hasCode(error, "message_gone")) await this.#send(question);
      else if (hasCode(error, "refused", "invalid")) throw error;
      // After any other error, the caller checks again.
    }
  }

  /**
   * Sends a question to the agent `to`, or only checks it. The cluster ignores the question if it was
   * already sent in this `session`.
   */
  async #send({ to, data, session }: Question, { check, ...call }: SendOptions = {}): Promise<Answer> {
    this.#sessions.add(session);
    const query = { session, sequence: 1, check };
    const headers = {
      ...call.headers,
      "Hawser-Instance": this.#own.db.instance,
      "Asker-Fence": this.#own.hold.fence,
      ...labelHeader({ [answerTo]: this.#own.name }),
    };
    try {
      return await this.#own.db.call("POST", `messages/${to}`, { ...call, query, headers, body: data, write: true });
    } catch (error) {
      if (hasCode(error, "not_found")) throw absent(to, "the agent does not exist, and no process is running it");
      if (hasCode(error, "fenced")) {
        this.#own.hold.lose(error.detail);
        this.#own.check();
      }
      throw error;
    }
  }

  /**
   * Throws if the agent `to`, which should answer a question, has finished and no process runs it.
   */
  async #checkAnswerer(to: string): Promise<void> {
    const { db } = this.#own;
    const newest = await new Agent(db, to).newest(); // an agent without a version may still have an owner
    if (!newest || !isFinished(newest)) return;
    const claim = (await db.call("GET", `claims/${to}`)).json() as { holders: unknown[]; waiters: unknown[] };
    if (claim.holders.length + claim.waiters.length === 0) throw absent(to, "the agent is done, and no process is running it");
  }

  /**
   * Returns the numbers of the messages that the next save should consume. These are `consumed`,
   * plus the answers that have arrived, including late answers.
   */
  settle(consumed: number[]): number[] {
    const late = [...this.#seen].filter((number) => !consumed.includes(number)).sort((a, b) => a - b);
    return [...consumed, ...late.slice(0, Math.max(maxConsumed - consumed.length, 0))];
  }

  /** Forgets the questions asked so far, and ends their sender sessions. Call it after a save. */
  async close(): Promise<void> {
    this.#occurrences = new Occurrences();
    this.#seen.clear();
    const sessions = [...this.#sessions];
    this.#sessions.clear();
    await Promise.all(sessions.map((session) => this.#endSession(session)));
  }

  async #endSession(session: string): Promise<void> {
    // Ignore a failure, because an open session expires after a day.
    await this.#own.db.call("DELETE", `sessions/${session}`, { timeout: 1000 }).catch(() => {});
  }
}

async function digest(text: string, data: Uint8Array = new Uint8Array()): Promise<string> {
  return (await sha256(join([new TextEncoder().encode(text), data]))).toHex();
}

/**
 * Returns the error for a question whose recipient is not running. It is retryable, because agents
 * start at different times.
 */
function absent(agent: string, why: string): HawserError {
  return new HawserError({ code: "not_found", retry: "backoff", detail: `ask ${agent}: ${why}` });
}

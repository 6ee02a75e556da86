// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Plays the chats of a plan in the plain AI SDK and on Hawser, and compares them.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Chat } from "@ai-sdk/react";
import { DefaultChatTransport, isToolUIPart, type UIMessage } from "ai";
import { hasCode } from "hawserdb";
import type { ChatContext } from "../../src/index.js";
import { approve, dropRequest, lines, load, type Page, waiting } from "../page.js";
import { callOf, type Event, respond, resultOf, unfinished } from "./application.js";
import { assertCalls, comparable } from "./compare.js";
import { Deployment } from "./deployment.js";
import { abandoned, type ChatPlan, type Plan } from "./plan.js";

/** The time in ms after which a chat counts as hanging. */
const timeLimit = Number(process.env.TEST_CHAT_SECONDS || 240) * 1000;

/** A user, who has a page. */
interface User {
  page: Page;
  /** Waits for the end of a request that the page has sent. It may replace the page. */
  wait(sent: Promise<void>, turn: number): Promise<void>;
}

const asked = ({ page }: User) =>
  page.lastMessage?.parts.filter(isToolUIPart).filter((part) => part.state === "approval-requested") ?? [];

/** Sends the messages and the approvals of a plan. */
async function converse(plan: ChatPlan, user: User): Promise<void> {
  for (const turn of plan.turns.keys()) {
    await user.wait(user.page.sendMessage({ text: String(turn) }), turn);
    while (asked(user).length > 0) {
      for (const { approval, toolCallId } of asked(user))
        await user.page.addToolApprovalResponse({ id: approval.id, approved: !callOf(plan, toolCallId).isDenied });
      await user.wait(user.page.sendMessage(), turn);
    }
  }
}

/** Plays a chat with an ordinary route, and without any fault. */
async function playPlain(plan: ChatPlan): Promise<{ page: Page; events: Event[] }> {
  const events: Event[] = [];
  const report = async (event: Event) => events.push(event) < 0;
  const once = ((_: string, call: (key: string) => unknown) => call("key")) as ChatContext["once"];
  const transport = new DefaultChatTransport({
    async fetch(_, init) {
      const { messages } = JSON.parse(String(init?.body));
      const result = await respond(plan, report, { id: "", messages, abortSignal: new AbortController().signal, once });
      return result.toUIMessageStreamResponse({ sendSources: true });
    },
  });
  const page = new Chat<UIMessage>({ transport });
  await converse(plan, { page, wait: (sent) => sent });
  return { page, events };
}

/** The user of a chat on Hawser, who also acts as the operator. */
class HawserUser implements User {
  page: Page;
  readonly #deployment: Deployment;
  readonly #plan: ChatPlan;
  readonly #events: Event[];
  readonly #deadline = performance.now() + timeLimit;

  constructor(deployment: Deployment, plan: ChatPlan, page: Page) {
    this.page = page;
    this.#deployment = deployment;
    this.#plan = plan;
    this.#events = deployment.events[Number(page.id)] as Event[];
  }

  async wait(sent: Promise<void>, turn: number): Promise<void> {
    const before = this.#events.length;
    if (!this.#plan.turns[turn]?.reloads) return this.#until(sent, () => false);
    await this.#until(sent, () => this.#events.length > before);
    await this.page.stop();
    this.page = await load(this.#deployment.chats, this.page.id);
    await this.#until(this.page.resumeStream(), () => false);
  }

  /** Leaves a payment's outcome unknown, lets the operator drop the request of a second page, and stops the wait. */
  async abandon(): Promise<void> {
    const { chats, url, namespace } = this.#deployment;
    const { id } = this.page;
    const deadline = sleep(this.#deadline - performance.now(), undefined, { ref: false });
    const inTime = (work: Promise<unknown>) => Promise.race([work, deadline.then(() => assert.fail("the request does not end"))]);
    await inTime(this.page.sendMessage({ text: String(abandoned.turn) }));
    const sent = approve(this.page);
    while (!lines(this.page.messages).at(-1)?.startsWith("Did pay")) await inTime(sleep(50));
    const other = await load(chats, id);
    await inTime(Promise.all([other.sendMessage({ text: "dropped" }), dropRequest(url, namespace, chats, id)]));
    assert.match(String(other.error), /dropped the request/);
    await chats.stop(id);
    await inTime(sent);
    assert.ifError(this.page.error);
    assert.match(String(lines(this.page.messages).at(-1)), /^pay: .* unknown whether/);
    const made = this.#events.filter(({ type, at }) => type === "payment" && at.startsWith(`${abandoned.turn}.`));
    assert.ok(made.length <= 1, "a payment is repeated"); // a kill may come before the payment
  }

  async #until(request: Promise<void>, condition: () => boolean): Promise<void> {
    const ended = request.then(() => true);
    while (!(await Promise.race([ended, sleep(50)])) && !condition()) {
      assert.ok(performance.now() < this.#deadline, "the request does not end");
      const last = this.page.lastMessage?.parts.at(-1);
      if (last?.type === "text" && last.providerMetadata?.hawser && last.state === "done") await this.#resolve(last.text);
    }
  }

  /** Records the outcome of each payment that the console lists, as the bank knows it. */
  async #resolve(notice: string): Promise<void> {
    assert.match(notice, /pay \{"order":\d\}/);
    const agent = this.#deployment.chats.agent(this.page.id);
    for (const { kind, id, text } of await waiting(this.#deployment.hawser, agent.name)) {
      if (kind !== "effect") continue;
      const part = this.page.lastMessage?.parts.filter(isToolUIPart).find(({ approval }) => approval?.id === id);
      assert.ok(part);
      assert.equal(text, `pay ${JSON.stringify(part.input)}`);
      const call = callOf(this.#plan, part.toolCallId);
      const isReceived = this.#events.some(({ type, at }) => type === "payment" && at === part.toolCallId);
      const outcome = !isReceived ? "retry" : call.result === "error" ? "failed" : "done";
      const result = outcome === "done" ? resultOf(call) : undefined;
      await agent.resolveEffect(id, outcome, { reason: "declined", result, force: true }).catch((error) => {
        if (!hasCode(error, "request_mismatch", "refused")) throw error; // a worker has recorded the outcome meanwhile
      });
    }
  }
}

/** Returns messages without the text of a response that has failed. Hawser ends that text, and may have saved less of it. */
function withoutFailedText(messages: UIMessage[]): UIMessage[] {
  const isFailed = (part: UIMessage["parts"][number]) => part.type === "text" && unfinished.startsWith(part.text);
  return messages.map((message) => ({ ...message, parts: message.parts.filter((part) => !isFailed(part)) }));
}

async function playChat(deployment: Deployment, plan: ChatPlan, id: string): Promise<void> {
  const { chats } = deployment;
  const plain = await playPlain(plan);
  const user = new HawserUser(deployment, plan, await load(chats, id));
  try {
    await converse(plan, user);
    const fails = plan.turns.at(-1)?.steps.at(-1)?.failure !== undefined;
    assert.equal(
      user.page.error?.message.split(". ")[0],
      fails ? "the answer failed; the worker's log has the cause" : undefined,
    );
    assert.deepEqual(comparable(await chats.messages(id)), comparable(user.page.messages));
    const shown = ({ messages }: Page) => comparable(fails ? withoutFailedText(messages) : messages);
    assert.deepEqual(shown(user.page), shown(plain.page));
    assertCalls(plan, deployment.events[Number(id)] as Event[], plain.events, deployment.faults.length);

    await user.wait(user.page.sendMessage({ text: String(plan.turns.length) }), plan.turns.length);
    assert.ifError(user.page.error);
    if (plan.isAbandoned) await user.abandon();
    assert.deepEqual(comparable(await chats.messages(id)), comparable(user.page.messages));
  } finally {
    await user.page.stop();
  }
}

/** Plays a plan, and throws an error with the plan of each chat that differs. It returns the number of faults that hit. */
export async function play(url: string, plan: Plan): Promise<number> {
  const deployment = new Deployment(url, plan);
  await deployment.start();
  const outcomes = await Promise.allSettled(plan.chats.map((chat, id) => playChat(deployment, chat, String(id))));
  await deployment.stop();
  const failures = outcomes.flatMap((outcome, id) => {
    if (outcome.status === "fulfilled") return [];
    const log = deployment.log.split("\n").filter((line) => line.startsWith(`agent chats/${id}:`));
    return [
      `chat ${id}: ${outcome.reason?.stack.replace(/(\n +at .*)(\n +at .*)+/, "$1")}\n${JSON.stringify(plan.chats[id])}\n${log.slice(-8).join("\n")}`,
    ];
  });
  assert.ok(failures.length === 0, `${failures.join("\n\n")}\nfaults: ${JSON.stringify(plan.faults)}`);
  return deployment.faults.length;
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The worker process of a plan. It reports each event to its parent, and waits for the reply.

import { once } from "node:events";
import { HawserChats } from "../../src/index.js";
import { type Event, respond } from "./application.js";
import type { ChatPlan, Plan } from "./plan.js";

export interface Question {
  number: number;
  chat: number;
  event: Event;
}

const [plan] = (await once(process, "message")) as [Plan];
const waiting: ((reply: boolean) => void)[] = [];
process.on("message", ([number, reply]: [number, boolean]) => waiting[number]?.(reply));
process.once("disconnect", () => process.exit(1));
const stop = new AbortController();
process.once("SIGTERM", () => stop.abort());

await new HawserChats().serve(
  (context) => {
    const chat = Number(context.id);
    const report = (event: Event) =>
      new Promise<boolean>((resolve) => process.send?.({ number: waiting.push(resolve) - 1, chat, event } satisfies Question));
    return respond(plan.chats[chat] as ChatPlan, report, context);
  },
  { signal: stop.signal, grace: 200, ttl: 30_000, log: console.error },
);
process.exit(0);

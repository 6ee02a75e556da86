// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The worker that record.ts kills. It reports the id of each chat that has reached the point at which it is recorded.

import { HawserChats } from "../../src/index.js";
import { application } from "./application.js";

const reach = (chat: string) => process.send?.(chat);

function hang(chat: string): Promise<never> {
  reach(chat);
  return new Promise(() => {});
}

const respond = application({
  model: (chat, prompt) => chat.startsWith("killed-") && prompt.at(-1)?.role === "tool" && hang(chat),
  pay(chat) {
    if (chat === "unknown-outcome") throw new Error("the bank did not respond");
    return chat === "no-result" ? undefined : { receipt: 1 };
  },
  paid: (chat) => (chat === "killed-after-payment" || chat === "no-result") && hang(chat),
});
await new HawserChats().serve(respond, {
  ttl: 60_000,
  log(line) {
    if (line.includes("outcome is unknown")) reach("unknown-outcome");
    if (line.includes("chats/no-result")) reach("no-result"); // 0.4.0 cannot read that result
  },
});

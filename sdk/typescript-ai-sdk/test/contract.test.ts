// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { test } from "node:test";
import { createOpenAI } from "@ai-sdk/openai";
import { convertToModelMessages, streamText } from "ai";
import { listen } from "../examples/chat/web.js";
import { type ChatContext, HawserChats } from "../src/index.js";
import { Faulty } from "./faults.js";

// The compiled tests are one directory deeper than their sources, so the two paths differ.
const { checkContract, marker }: typeof import("../../typescript/dist/test/contract.js") = await import(
  new URL("../../../typescript/dist/test/contract.js", import.meta.url).href
);

for (const prefix of ["chats", "acme/eu"]) {
  test(`the commands cover all data of ai-sdk below ${prefix}`, () =>
    checkContract("ai-sdk", async (hawser) => {
      const [chats, services, stop] = [new HawserChats({ hawser, prefix }), new Faulty(), new AbortController()];
      const model = createOpenAI({ baseURL: await listen(services.server), apiKey: "none" }).chat("mock");
      const respond = async ({ messages }: ChatContext) =>
        streamText({ model, messages: await convertToModelMessages(messages) });
      const serving = chats.serve(respond, { signal: stop.signal, ttl: 60_000 });
      try {
        const answer = await chats.send("c", { messages: [{ id: "m", role: "user", parts: [{ type: "text", text: marker }] }] });
        await answer.text();
      } finally {
        stop.abort();
        await serving;
        services.server.close().closeAllConnections();
      }
      return { name: `${prefix}/c`, read: () => chats.messages("c") };
    }));
}

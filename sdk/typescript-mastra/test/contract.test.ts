// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { test } from "node:test";
import type { MemoryStorage } from "@mastra/core/storage";
import { HawserStore } from "../src/index.js";

// The compiled tests are one directory deeper than their sources, so the two paths differ.
const { checkContract, marker }: typeof import("../../typescript/dist/test/contract.js") = await import(
  new URL("../../../typescript/dist/test/contract.js", import.meta.url).href
);

for (const prefix of ["mastra", "acme/eu"]) {
  test(`the commands cover all data of mastra below ${prefix}`, () =>
    checkContract("mastra", async (hawser) => {
      const memory = new HawserStore({ hawser, prefix }).stores?.memory as MemoryStorage;
      const [threadId, resourceId, createdAt] = ["t", "anna", new Date()];
      await memory.saveThread({ thread: { id: threadId, resourceId, title: marker, createdAt, updatedAt: createdAt } });
      const content = { format: 2 as const, parts: [{ type: "text" as const, text: marker }] };
      await memory.saveMessages({ messages: [{ id: "m", role: "user", threadId, resourceId, createdAt, content }] });
      await memory.updateResource({ resourceId, workingMemory: marker });
      await memory.initializeObservationalMemory({ threadId, resourceId, scope: "thread", config: { marker } });
      return {
        name: `${prefix}/threads/t`,
        read: async () => [
          await memory.listThreads({}),
          await memory.listThreads({ filter: { resourceId } }),
          await memory.listMessages({ threadId }),
          await memory.listMessagesByResourceId({ resourceId }),
          await memory.listMessagesById({ messageIds: ["m"] }),
          await memory.getObservationalMemory(threadId, resourceId),
        ],
        async delete() {
          await memory.deleteThread({ threadId });
          await memory.clearObservationalMemory(threadId, resourceId);
        },
      };
    }));
}

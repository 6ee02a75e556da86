// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The TypeScript client of tests/network. See Client in its conftest.py for the protocol.

import { randomUUID } from "node:crypto";
import { createInterface } from "node:readline";
import { Hawser } from "../src/index.js";

const db = new Hawser();
const commands = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

async function serve(agent: { save(state: string): Promise<unknown> }): Promise<void> {
  for await (const command of commands) {
    if (command === "claim") {
      return await db.agent(randomUUID()).claim((own) => {
        console.log("ok");
        return serve(own);
      });
    }
    if (command === "save") await agent.save(randomUUID());
    if (command === "burst") await Promise.all(Array.from({ length: 8 }, () => db.agent(randomUUID()).save(1)));
    console.log("ok");
  }
}

await serve(db.agent(randomUUID()));

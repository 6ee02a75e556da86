// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { test } from "node:test";
import { HawserSessionStore } from "../src/claude.js";
import { HawserSession } from "../src/openai.js";

// The compiled tests are one directory deeper than their sources, so the two paths differ.
const { checkContract, marker }: typeof import("../../typescript/dist/test/contract.js") = await import(
  new URL("../../../typescript/dist/test/contract.js", import.meta.url).href
);

for (const prefix of ["sessions", "acme/eu"]) {
  test(`the commands cover all data of openai below ${prefix}`, () =>
    checkContract("openai", async (hawser) => {
      const session = new HawserSession("s", { hawser, prefix });
      await session.addItems([{ role: "user", content: marker }]);
      return { name: `${prefix}/s`, read: () => session.getItems(), delete: () => session.clearSession() };
    }));
}

for (const prefix of ["claude", "acme/eu"]) {
  test(`the commands cover all data of claude below ${prefix}`, () =>
    checkContract("claude", async (hawser) => {
      const store = new HawserSessionStore({ hawser, prefix });
      const session = { projectKey: "p", sessionId: "s" };
      const keys = [session, { ...session, subpath: "subagents/agent-1" }];
      for (const key of keys) await store.append(key, [{ type: "user", uuid: "1", message: { role: "user", content: marker } }]);
      const read = () => Promise.all(keys.map((key) => store.load(key)));
      return { name: `${prefix}/p/s`, read, delete: () => store.delete(session) };
    }));
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { test } from "node:test";
import { HttpResponse, http } from "msw";
import { setupServer } from "msw/node";
import { model, runAgent } from "./program.js";

test("an agent runs beside msw", async (t) => {
  const mock = setupServer(http.get(model.origin + model.path, () => HttpResponse.json(model.reply)));
  mock.listen({ onUnhandledFrame: "bypass" });
  await runAgent(t);
});

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { test } from "node:test";
import nock from "nock";
import { model, runAgent } from "./program.js";

test("an agent runs beside nock", async (t) => {
  nock(model.origin).get(model.path).reply(200, model.reply);
  await runAgent(t);
});

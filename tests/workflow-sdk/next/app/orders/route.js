// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { getRun, resumeHook, start } from "workflow/api";
import { order } from "../../workflows/order.js";

const actions = {
  start: async (id) => (await start(order, [id])).runId,
  approve: (id) =>
    resumeHook(id, "approved").then(
      () => true,
      () => false,
    ),
  result: (runId) => getRun(runId).returnValue,
};

export async function POST(request) {
  const [action, argument] = await request.json();
  return Response.json(await actions[action](argument));
}

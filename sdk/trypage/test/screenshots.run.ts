// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Takes the picture of docs/langgraph-server.md: make screenshots.

import { Stage, say, shows, whole } from "./stage";

const stage = new Stage();
try {
  await stage.serve();
  const page = await stage.open(`${stage.link}#graph=support`, { viewport: { width: 1100, height: 640 } });
  await say(page, "Hello");
  await shows(page, { status: "Ready", messages: whole("Hello") });
  await say(page, "Refund my order 17, please");
  await shows(page, { status: "Waiting for your answer" });
  await page.screenshot({ path: "../../docs/console/try.png" });
  await stage.closePages();
} finally {
  await stage.stop();
}

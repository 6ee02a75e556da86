// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Takes the picture of docs/langgraph-server.md: make generate NAME=screenshots.

import { Stage, say, shows } from "./stage";

const stage = new Stage();
try {
  await stage.serve();
  const page = await stage.open(`${stage.link}#graph=refunds`, { viewport: { width: 1180, height: 900 } });
  await say(page, "Which of my orders are open?");
  await page.getByRole("table").waitFor();
  await shows(page, { status: "Ready" });
  await say(page, "Please refund order 17");
  await shows(page, { status: "Waiting for your answer" });
  await page.screenshot({ path: "../../../docs/console/try.png" });
  await stage.closePages();
} finally {
  await stage.stop();
}

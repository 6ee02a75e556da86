// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Takes the manual's pictures of the cluster and of transactions: make generate NAME=screenshots.

import { Hawser } from "../../../sdk/typescript/src/client/client";
import { makeBank } from "./bank";
import { openBrowser, openConsole } from "./browser";
import { ZonedCluster } from "./zones";

const folder = process.argv[2] ?? "../../docs/console";
const shots = [
  { name: "cluster", address: "", ready: "The last backup is", height: 930 },
  { name: "transactions", address: "#/transactions", ready: "The log has", height: 860 },
];
const browser = await openBrowser();
const cluster = new ZonedCluster();
try {
  await cluster.start();
  await makeBank(new Hawser({ url: cluster.url }));
  for (const { name, address, ready, height } of shots) {
    const { page } = await openConsole(browser, cluster.url, address, { viewport: { width: 1180, height } });
    await page.getByText(ready).waitFor();
    if (name === "cluster") await page.getByText("Nothing needs attention").waitFor();
    await page.evaluate(() => document.fonts.ready);
    await page.screenshot({ path: `${folder}/${name}.png` });
  }
} finally {
  await browser.close();
  await cluster.stop();
}

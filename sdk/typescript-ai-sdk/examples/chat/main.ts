// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Starts the stand-in services, the web server and a worker, and replaces the worker after a `kill -9`.

import { fork } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { HawserChats } from "@hawserdb/ai-sdk";
import { Services } from "./services.js";
import { listen, web } from "./web.js";

const services = new Services();
services.pause = (point) => {
  if (point === "payment") console.log(`The bank has refunded these orders: ${[...services.payments.values()]}`);
  return sleep(300);
};
process.env.HAWSER_URL ||= "file:chat.hawser";
process.env.SERVICES_URL = await listen(services.server);
console.log(`Open ${await listen(await web(new HawserChats()), Number(process.env.PORT ?? 3000))}`);

for (;;) {
  const worker = fork(new URL("worker.js", import.meta.url));
  const stop = () => worker.kill();
  process.once("SIGTERM", stop);
  console.log(`To crash the worker: kill -9 ${worker.pid}`);
  const [code, signal] = await once(worker, "exit");
  if (signal !== "SIGKILL") process.exit(code ?? 0);
  process.off("SIGTERM", stop);
}

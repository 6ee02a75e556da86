// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Sets this process's date back by ten years. The timers of a recording are then overdue whenever a test continues it.

import { syncBuiltinESMExports } from "node:module";
import threads from "node:worker_threads";

const offset = 10 * 365 * 86_400_000;
const realNow = Date.now;

Date.now = () => realNow() - offset;
globalThis.Date = new Proxy(Date, {
  construct: (target, args, derived) => Reflect.construct(target, args.length > 0 ? args : [Date.now()], derived),
});

// The thread that renews leases needs the same date, or every lease seems to have expired.
threads.Worker = new Proxy(threads.Worker, {
  construct: (target, [file, options]) => new target(file, { ...options, execArgv: ["--import", import.meta.url] }),
});
syncBuiltinESMExports();

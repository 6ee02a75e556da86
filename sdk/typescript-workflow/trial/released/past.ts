// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Sets this process's date back by ten years. The timers of a recording are then overdue whenever a test continues it.

const offset = 10 * 365 * 86_400_000;
const realNow = Date.now;

Date.now = () => realNow() - offset;
globalThis.Date = new Proxy(Date, {
  construct: (target, args, derived) => Reflect.construct(target, args.length > 0 ? args : [Date.now()], derived),
});

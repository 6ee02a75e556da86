// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import type { TestContext } from "node:test";

/** Replaces some limits until the end of a test. */
export function override<T extends object>(t: TestContext, target: T, values: Partial<T>): void {
  const old = { ...target };
  Object.assign(target, values);
  t.after(() => Object.assign(target, old));
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Lets code that a step calls reach the step's hang detector.

import type { AsyncLocalStorage } from "node:async_hooks";
import { builtin } from "../base/runtime.js";

interface Detector {
  during<T>(what: "wait" | "effect", work: () => Promise<T>): Promise<T>;
}

let current: AsyncLocalStorage<Detector> | undefined;

/** Runs `work`, and reports its waits and effects to `detector`. */
export function watched<T>(detector: Detector, work: () => Promise<T>): Promise<T> {
  if (builtin) current ??= new (builtin("node:async_hooks").AsyncLocalStorage)();
  return current ? current.run(detector, work) : work();
}

/** Suspends hang detection for the calling step, if any, during work that has its own timeout. */
export function waiting<T>(work: () => Promise<T>): Promise<T> {
  return current?.getStore()?.during("wait", work) ?? work();
}

/**
 * Runs `work` as an effect. If a step is the caller, the longer hang limit for effects applies to
 * that step meanwhile.
 */
export function inEffect<T>(work: () => Promise<T>): Promise<T> {
  return current?.getStore()?.during("effect", work) ?? work();
}

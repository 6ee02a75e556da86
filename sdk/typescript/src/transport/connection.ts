// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import type { Answer, Call } from "./call.js";

/** The calls and settings of a client, for the layers below `Hawser`. That class documents the members. */
export interface Connection {
  readonly namespace: string;
  readonly instance: string;
  readonly cluster: string;
  call(method: string, path: string, call?: Call): Promise<Answer>;
  pages<T>(path: string, key: string, query: Call["query"], limit?: number): AsyncGenerator<T>;
  given(name: string): string | undefined;
  nameOf(agent: string): string;
}

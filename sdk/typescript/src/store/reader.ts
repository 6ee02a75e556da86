// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Reads an agent's state as its next step would get it, without a claim or a write.

import { HawserError, hasCode } from "../base/errors.js";
import type { AgentInfo, Version } from "../base/version.js";
import { decodeState, isBlank, restore, type StateOptions } from "../codec/schema.js";
import { type Encoded, encode } from "../codec/state.js";

/** The part of an agent's handle that a reader uses. */
interface History {
  readonly name: string;
  show(): Promise<AgentInfo>;
  versions(): AsyncIterable<Version>;
  read(options: { version: number }): Promise<Encoded>;
}

/** Returns the newest state, or the one to which a runner would roll the agent back. */
export async function readAsStep<S>(agent: History, options: StateOptions<S>): Promise<S> {
  const { version: newest } = await agent.show();
  if (!newest || isBlank(newest)) return decodeState(encode(options.start), options);
  async function* candidates(newest: Version): AsyncGenerator<Version> {
    yield newest;
    for await (const older of agent.versions()) if (older.version !== newest.version && !isBlank(older)) yield older;
  }
  let cause: unknown;
  for await (const version of candidates(newest)) {
    try {
      const { encoded, state } = await restore(agent.name, version, await agent.read({ version: version.version }), options);
      return options.check ? decodeState(encoded, options) : state; // the check may change the state
    } catch (error) {
      if (!(hasCode(error, "corrupt") || hasCode(error, "invalid") || hasCode(error, "version_gone"))) throw error;
      cause ??= error;
    }
  }
  throw new HawserError({ code: "corrupt", retry: "never", detail: `agent ${agent.name} has no usable version` }, { cause });
}

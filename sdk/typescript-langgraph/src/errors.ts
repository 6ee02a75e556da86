// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The errors of the checkpointer.

import type { ThreadLocation } from "./location.js";

/**
 * Thrown if another run is working on the thread, or has advanced it since this run read it.
 * Nothing of this step was saved.
 */
export class ConcurrentRun extends Error {
  /** The name of the class. */
  override readonly name = "ConcurrentRun";

  /** @internal */
  constructor(thread: string, what: string) {
    super(`thread ${JSON.stringify(thread)} ${what}. Run the graph again to continue from the other run's latest checkpoint`);
  }
}

/**
 * Thrown if the arguments of an interrupted run cannot be restored. No node has run, and the thread
 * is listed as waiting for a person.
 */
export class CannotResume extends Error {
  /** The name of the class. */
  override readonly name = "CannotResume";
  /** The reason, without the advice that `message` adds. */
  readonly detail: string;

  /** @internal */
  constructor(detail: string, options?: ErrorOptions) {
    super(
      `${detail}. Continue the thread with graph.invoke(null, config), and pass a new config with the original arguments`,
      options,
    );
    this.detail = detail;
  }
}

const removedAdvice =
  "Retention or prune() may have removed it. Choose a checkpoint from getStateHistory(), or omit the checkpoint id";

/**
 * Thrown if a run or an update continues from a checkpoint that does not exist. Nothing was saved.
 */
export class CheckpointGone extends Error {
  /** The name of the class. */
  override readonly name = "CheckpointGone";

  /** @internal */
  constructor({ thread, ns }: ThreadLocation, id: string, advice = removedAdvice) {
    const where = `thread ${JSON.stringify(thread)}${ns && `, subgraph ${JSON.stringify(ns)},`}`;
    super(`${where} has no checkpoint ${id && `${id} `}to continue from. ${advice}`);
  }
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Checks the history of a plan.

import { isDeepStrictEqual } from "node:util";
import { family, type Plan, type Program, resultOf, written } from "./plan.ts";

/** The start of a step. */
export interface Call {
  run: string;
  /** The build that started the run. */
  origin: number;
  name: string;
  /** The step that preceded this step in its branch, or "". */
  previous: string;
  server: number;
  build: number;
}

/** A kill, a stall or the end of the grace period of a server, after `calls` calls of the history. */
export interface Interruption {
  server: number;
  calls: number;
}

/** The state of a run at the end of a plan. Only the runs that the plan has started have a build. */
export interface Outcome {
  run: string;
  status: string;
  build?: number | undefined;
  /** Whether the run is the parent that waits through the restarts. */
  isParent?: boolean;
  result?: unknown;
  /** The values that a reader has got from the stream of a root run, unless the stream has not ended. */
  streamed?: unknown[] | undefined;
}

export interface History {
  calls: Call[];
  interruptions: Interruption[];
  outcomes: Outcome[];
  /** The agents of an encrypted plan that contain an upload in the clear. */
  readable?: string[];
}

/** Returns a description of each violation of the rules. */
export function violationsOf(plan: Pick<Plan, "programs">, history: History): string[] {
  const violations = (history.readable ?? []).map((agent) => `readable payload: ${agent}`);
  for (const [i, call] of history.calls.entries()) {
    const { run, name, origin, build } = call;
    if (build !== origin) violations.push(`wrong build: ${name} of ${run} ran on build ${build} instead of ${origin}`);
    const isRepeated = history.calls.slice(i + 1).some((later) => later.run === run && later.name === name);
    if (isRepeated && !wasInterrupted(history, i)) violations.push(`repeated step: ${name} of ${run}`);
  }
  for (const { run, status, build, isParent, result, streamed } of history.outcomes) {
    if (status === "pending" || status === "running") violations.push(`unfinished run: ${run}`);
    else if (status !== "completed") violations.push(`wrong result: ${run} is ${status}: ${result}`);
    else if (build !== undefined) {
      const program = plan.programs[build] as Program;
      const expected = resultOf(program, isParent ? family.parent : program.root, build);
      if (!isDeepStrictEqual(result, expected)) violations.push(`wrong result: ${run} returned ${JSON.stringify(result)}`);
      if (!isParent && !streamed?.includes(written)) violations.push(`${streamed ? "incomplete" : "endless"} stream: ${run}`);
    }
  }
  return violations;
}

/** Reports whether the server of a call was interrupted after the call, and before it began the next step of that branch. */
function wasInterrupted({ calls, interruptions }: History, index: number): boolean {
  const { run, name, server } = calls[index] as Call;
  const isNext = (later: Call) => later.run === run && later.previous === name && later.server === server;
  return interruptions.some((at) => at.server === server && at.calls > index && !calls.slice(index, at.calls).some(isNext));
}

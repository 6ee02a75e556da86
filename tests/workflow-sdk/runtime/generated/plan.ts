// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Generates programs and schedules of faults.

import { smallLimits } from "../limits.ts";

/** One operation of a workflow. Each name is unique within its workflow. */
export type Operation =
  | { kind: "step"; name: string; ms: number; failures?: number }
  | { kind: "write" }
  | { kind: "parallel"; branches: Operation[][] }
  | { kind: "sleep"; seconds?: number }
  | { kind: "hook"; name: string }
  | { kind: "upload" }
  | { kind: "child" }
  | { kind: "approvals"; count: number };

/** The content of the byte stream that is an argument of each root run. The operation `upload` reads it. */
export const uploaded = "the bytes of an upload";

/** The value that the operation `write` adds to the stream of its run. No operation closes that stream. */
export const written = "progress";

/** The runtime awaits the first three of these children in the parent's message, and the others in messages of their own. */
export const childCount = 5;

/** Two workflows that all builds have. */
export const family: Record<"parent" | "approval", Operation[]> = {
  parent: [{ kind: "approvals", count: childCount }],
  approval: [{ kind: "hook", name: "child" }],
};

/** The generated workflows of a build. */
export interface Program {
  root: Operation[];
  child: Operation[];
}

/** `deploy` starts the next build beside the others. `replace` also stops the others until the end of the plan. */
export type Fault = "kill" | "sigterm" | "stall" | "outage" | "long outage" | "deploy" | "replace";

export interface Plan {
  seed: number;
  /** The program of each build. */
  programs: Program[];
  faults: Fault[];
  concurrency: number;
  /** The settings with which the servers lower the runtime's limits. */
  limits: Record<string, string>;
  /** The number of servers of each build. */
  replicas: number;
  isEncrypted: boolean;
  /** The number of times that all servers are killed before the faults, while a parent awaits its children. */
  restarts: number;
}

/** The faults of the first seeds, so that a few plans contain the most important ones. */
const firstFaults: Fault[][] = [
  ["sigterm", "replace", "kill"],
  ["outage", "deploy", "stall"],
  ["long outage", "replace", "sigterm"],
];

/** Returns a generator of integers from 0 to n - 1. */
function randomOf(seed: number): (n: number) => number {
  let state = BigInt(seed);
  return (n) => {
    state = BigInt.asUintN(64, state * 6364136223846793005n + 1442695040888963407n);
    return Number(state >> 33n) % n;
  };
}

/** Returns the plan of a seed. */
export function planOf(seed: number): Plan {
  const random = randomOf(seed);
  const pick = <T>(...choices: T[]) => choices[random(choices.length)] as T;
  const several = <T>(min: number, max: number, make: () => T) => Array.from({ length: min + random(max - min + 1) }, make);
  const insert = <T>(list: T[], item: T, first: number) => list.toSpliced(first + random(list.length - first + 1), 0, item);
  let names = 0;
  const step = (ms = pick(0, 0, 50, 400)): Operation => ({ kind: "step", name: `s${names++}`, ms });
  const hook = (): Operation => ({ kind: "hook", name: `h${names++}` });
  const simple = () => pick<() => Operation>(step, step, step, step, hook, () => ({ kind: "sleep" }))();
  const parallel = (): Operation => ({ kind: "parallel", branches: several(2, 5, () => several(1, 2, simple)) });
  const operations = () => several(1, 3, () => pick(simple, simple, parallel)());

  // A fault hits the second step of a run. Every run has a hook, so that it can wait through a deploy, and a child.
  const root = [step(0), step(1000), step(400), ...operations()];
  const programs: Program[] = [{ root: insert(insert(root, hook(), 3), { kind: "child" }, 3), child: operations() }];

  // The runtime fails a step that was interrupted four times, so a plan has at most three faults besides `deploy`.
  const interruptions = several(1, 2, () => pick<Fault>("kill", "kill", "sigterm", "sigterm", "stall", "outage", "long outage"));
  const drawn = insert(interruptions, pick<Fault>("deploy", "replace"), 1);
  const faults = firstFaults[seed - 1] ?? (random(3) === 0 ? insert<Fault>(drawn, "deploy", 0) : drawn);

  for (const _ of faults.filter((fault) => fault === "deploy" || fault === "replace")) {
    const { root, child } = programs.at(-1) as Program;
    const changed = pick(insert(root, step(), 2), insert(root, simple(), 2), root.toSpliced(2, 1));
    programs.push({ root: changed, child: pick(child, insert(child, step(), 0), operations()) });
  }
  const servers = { concurrency: pick(1, 2, 100), replicas: pick(1, 2), isEncrypted: random(2) === 0 };
  for (const program of programs) program.root = insert(program.root, { kind: "upload" }, 2);

  // Steps and sleeps below and above the small limits.
  const deliveries = Number(smallLimits.WORKFLOW_MAX_QUEUE_DELIVERIES);
  const failing = (): Operation => ({ kind: "step", name: `s${names++}`, ms: 0, failures: pick(1, 3, deliveries + 2) });
  const sleep = (): Operation => ({ kind: "sleep", seconds: pick(1, 3) });
  const long = () => step(pick(2000, 20_000));
  for (const program of programs) {
    const branches = several(2, 4, () => [pick(long, long, failing, sleep, hook)()]);
    program.root = insert(program.root, { kind: "parallel", branches }, 3);
    program.root = insert(program.root, { kind: "write" }, 3);
  }
  const limits = Object.fromEntries(Object.entries(smallLimits).filter(() => random(4) > 0));
  return { seed, programs, faults, limits, ...servers, restarts: seed % 4 === 0 ? 5 : 0 };
}

/** Returns the result of a workflow without faults. */
export function resultOf(program: Program, operations: Operation[], build: number): unknown[] {
  return operations.map((operation) => {
    if (operation.kind === "parallel") return operation.branches.map((branch) => resultOf(program, branch, build));
    if (operation.kind === "child") return resultOf(program, program.child, build);
    if (operation.kind === "approvals") return Array(operation.count).fill(resultOf(program, family.approval, build));
    if (operation.kind === "upload") return uploaded;
    if (operation.kind === "write") return written;
    if (operation.kind === "sleep") return "slept";
    return operation.kind === "step" ? `${operation.name} of build ${build}` : `approved ${operation.name}`;
  });
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// One short plan with a deploy, and the checks of generated plans. generated.test.ts plays further plans.

import { expect, test } from "vitest";
import { type Call, type History, violationsOf } from "./generated/checks.ts";
import { type Plan, planOf, written } from "./generated/plan.ts";
import { play } from "./generated/play.ts";

test("a run stays on its build through SIGTERM and a deploy that changes its program", async () => {
  const plan: Plan = { ...planOf(1), faults: ["replace"], replicas: 1, concurrency: 1, isEncrypted: true };
  expect(plan.programs[1]?.root).not.toEqual(plan.programs[0]?.root);
  expect(violationsOf(plan, await play(plan))).toEqual([]);
});

test("an interruption excuses only the step that its server was running", () => {
  const call = (name: string, previous: string, server: number): Call => ({
    run: "r",
    origin: 0,
    build: 0,
    name,
    previous,
    server,
  });
  const calls = [call("a", "", 0), call("b", "a", 0), call("a", "", 1), call("b", "a", 1)];
  const repeated = (...interruptions: History["interruptions"]) =>
    violationsOf({ programs: [] }, { calls, interruptions, outcomes: [] }).map((text) => text.split(" ")[2]);
  expect(repeated({ server: 0, calls: 2 })).toEqual(["a"]);
  expect(repeated({ server: 0, calls: 1 })).toEqual(["b"]);
  expect(repeated({ server: 1, calls: 2 }, { server: 0, calls: 0 })).toEqual(["a", "b"]);
});

test("the checks find a wrong build, a wrong result and an unfinished run", () => {
  const programs = [{ root: [{ kind: "step" as const, name: "a", ms: 0 }], child: [] }];
  const calls = [{ run: "r", origin: 0, build: 1, name: "a", previous: "", server: 0 }];
  const outcomes = [
    { run: "right", status: "completed", build: 0, result: ["a of build 0"], streamed: [written] },
    { run: "r", status: "completed", build: 0, result: ["a of build 1"], streamed: [written] },
    { run: "failed child", status: "failed" },
    { run: "stuck child", status: "pending" },
  ];
  const kinds = violationsOf({ programs }, { calls, interruptions: [], outcomes }).map((text) => text.split(":")[0]);
  expect(kinds).toEqual(["wrong build", "wrong result", "wrong result", "unfinished run"]);
});

test("the checks find an endless and an incomplete stream", () => {
  const completed = { run: "r", status: "completed", build: 0, result: [] };
  const outcomes = [completed, { ...completed, streamed: [] }];
  const violations = violationsOf({ programs: [{ root: [], child: [] }] }, { calls: [], interruptions: [], outcomes });
  expect(violations).toEqual(["endless stream: r", "incomplete stream: r"]);
});

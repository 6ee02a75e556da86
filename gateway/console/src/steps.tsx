// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The steps of a durable run, from its state. The Python package writes that state (_engine/records.py).

import type { Version } from "./api";
import { Name } from "./components";
import { word } from "./decode";
import { capitalize, count, duration, formatTime, shorten } from "./format";
import { useNow } from "./hooks";
import { href } from "./route";
import { errorOf, hasFailed, numberOf, recordsOf } from "./run-records";
import { laneId, recordedAttempts } from "./run-schedule";
import type { Lane } from "./spans";
import { type Row, RunAxis, useRunHistory } from "./time-axis";
import { NamedValues } from "./value";

const listed = 100;
const lineLength = 300; // max characters of an error message that are shown

/** The facts in a step's record. */
export interface Step {
  key: string;
  state:
    | "done"
    | "failed"
    | "begun"
    | "retries"
    | "sleeps"
    | "waits for a child"
    | "waits for a message"
    | "is in doubt"
    | "was cancelled";
  /** The attempts that have begun. */
  attempts: number;
  /** The time in milliseconds at which the step is retried, or at which its sleep ends. */
  next?: number;
  /** The last error. */
  error: string;
  result: unknown;
  /** The agent of the child run. */
  child: string | undefined;
}

/** Returns the steps in a durable run's state, which may be malformed. */
export function stepsOf(run: unknown): Step[] {
  const isCancelled = "cancelled" in Object(run);
  return [...recordsOf(run)].map(([key, record]): Step => {
    const child = word(record.child) ? `runs/${record.child}` : undefined;
    const isSpawn = child !== undefined && record.result === record.child; // its result is only the child's id
    const step = { key, attempts: recordedAttempts(key, record), error: "", result: isSpawn ? undefined : record.result, child };
    if ("result" in record) return { ...step, state: "done" };
    if ("error" in record) return { ...step, state: "failed", error: errorOf(record) };
    if ("unkept" in record) return { ...step, state: "is in doubt", error: word(record.unkept) };
    if ("began" in record) return { ...step, state: "begun" };
    const waiting = { ...step, error: word(record.last) };
    if (isCancelled || "cancelled" in record) return { ...waiting, state: "was cancelled" };
    if ("child" in record) return { ...waiting, state: "waits for a child" };
    const state = "receives" in record ? "waits for a message" : numberOf(record.failures) > 0 ? "retries" : "sleeps";
    return { ...waiting, state, next: 1000 * numberOf(record.next) };
  });
}

/** Returns the steps by their child or their lane. The wait for a child's result replaces the step that has spawned the child. */
function byRow(steps: readonly Step[]): Map<string, Step> {
  return new Map(steps.map((step) => [step.child ?? laneId(step.key), step]));
}

/** Returns one row for each step, child and question. The steps without a lane come first. */
function rowsOf(steps: ReadonlyMap<string, Step>, lanes: readonly Lane[], isNewest: boolean): Row[] {
  const timed = new Set(lanes.map((lane) => lane.child ?? lane.id));
  const untimed = [...steps]
    .filter(([id]) => !timed.has(id))
    .map(([, { key, attempts, child }]): Lane => ({ id: laneId(key), name: key, spans: [], recorded: attempts, child }));
  return [...untimed, ...lanes].map((lane) => {
    const step = steps.get(lane.child ?? lane.id);
    if (!step) return lane;
    const remark = step.state !== "done" && <Remark step={step} isNewest={isNewest} />;
    const values = { Result: step.result ?? undefined, Error: step.error.length > lineLength ? step.error : undefined };
    return { ...lane, remark, details: <NamedValues values={values} /> };
  });
}

/** Returns the arguments of a run by their positions and names, or its only argument. */
function inputOf(run: unknown): unknown {
  const { input, keywords } = Object(run);
  const positional: unknown[] = Array.isArray(input) ? input : [];
  if (Object.keys(Object(keywords)).length > 0) return { ...positional, ...keywords };
  return positional.length > 1 ? positional : positional[0];
}

const statuses = new Map([
  ["open", "is in progress"],
  ["sleeping", "is sleeping"],
  ["waiting", "is waiting for an answer"],
  ["done", "is done"],
  ["cancelled", "was cancelled"],
]);

interface Props {
  namespace: string | undefined;
  version: Version;
  /** The state of the version. */
  run: unknown;
  isNewest: boolean;
}

/** Shows a run's status, input, result and steps. Only the newest version shows a countdown. */
export function Steps({ namespace, version, run, isNewest }: Props) {
  const { labels } = version;
  const history = useRunHistory(namespace, version, isNewest);
  const steps = byRow(stepsOf(run));
  const done = [...steps.values()].filter(({ state }) => state === "done").length;
  const questions = Object.entries(Object(Object(run).questions)).filter(([, asked]) => !("answer" in Object(asked)));
  return (
    <>
      <p>
        The run {hasFailed(version) ? "has failed" : (statuses.get(labels.run ?? "") ?? "has an unknown status")}.{" "}
        {capitalize(count(done, "step"))} {done === 1 ? "is" : "are"} done.
      </p>
      {labels.run === "waiting" &&
        questions.slice(0, listed).map(([question]) => (
          <p key={question} class="facts">
            Question: <Name>{question}</Name> {isNewest && <a href={href("waiting", "runs")}>Answer</a>}
          </p>
        ))}
      <NamedValues look="run-values" values={{ Input: inputOf(run), Result: Object(run).result }} />
      <RunAxis history={history} rows={rowsOf(steps, history.data?.lanes ?? [], isNewest)} isNewest={isNewest} />
    </>
  );
}

function Remark({ step: { state, next, error }, isNewest }: { step: Step; isNewest: boolean }) {
  return (
    <>
      <span class={error ? "needed" : "muted"}>
        {capitalize(state)}
        {next ? ` ${state === "retries" ? "at" : "until"} ${formatTime(next)}` : ""}
        {next && isNewest ? <Countdown until={next} /> : ""}
        {error && ": "}
      </span>
      {error && <Name>{shorten(error, lineLength)}</Name>}
    </>
  );
}

function Countdown({ until }: { until: number }) {
  const left = until - useNow();
  return <>, {left > 0 ? `in ${duration(left)}` : "due now"}</>;
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The steps of a durable run, from its state. The Python package writes that state (durable/steps.py).

import { useState } from "preact/hooks";
import type { Version } from "./api";
import { Name } from "./components";
import { word } from "./decode";
import { capitalize, count, digits, duration, formatTime } from "./format";
import { useNow } from "./hooks";
import { href } from "./route";
import { errorOf, hasFailed, numberOf, recordsOf } from "./run-records";
import { laneId, recordedAttempts } from "./run-schedule";
import { countAttempts, type Lane } from "./spans";
import { RunAxis, useRunHistory } from "./time-axis";
import { Value } from "./value";

const listed = 100;
const lineLength = 300; // max characters of an error message that are shown

/** A step as the table shows it. */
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
}

/**
 * Returns the steps in a durable run's state, which may be malformed. Unfinished steps come first,
 * followed by the finished steps in the order in which they ended. The lanes of the time axis add the
 * attempts that a record omits.
 */
export function stepsOf(run: unknown, lanes: readonly Lane[] = []): Step[] {
  const onAxis = new Map(lanes.map((lane) => [lane.id, countAttempts(lane)]));
  const isCancelled = "cancelled" in Object(run);
  const steps = [...recordsOf(run)].map(([key, record]): Step => {
    const attempts = Math.max(recordedAttempts(key, record), onAxis.get(laneId(key)) ?? 0);
    const step = { key, attempts, error: "", result: record.result };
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
  const hasEnded = ({ state }: Step) => Number(state === "done" || state === "failed");
  return steps.sort((a, b) => hasEnded(a) - hasEnded(b));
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

/** Shows a run's status, its time axis and its steps. Only the newest version shows a countdown. */
export function Steps({ namespace, version, run, isNewest }: Props) {
  const { labels } = version;
  const history = useRunHistory(namespace, version, isNewest);
  const [limit, setLimit] = useState(listed);
  const steps = stepsOf(run, history.data?.lanes);
  const done = steps.filter(({ state }) => state === "done").length;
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
      <RunAxis history={history} isNewest={isNewest} />
      {steps.length > 0 && (
        <table class="steps">
          <thead>
            <tr>
              <th scope="col">Step</th>
              <th scope="col">Attempts</th>
              <th scope="col">Status</th>
            </tr>
          </thead>
          <tbody>
            {steps.slice(0, limit).map((step) => (
              <Row key={step.key} step={step} isNewest={isNewest} />
            ))}
          </tbody>
        </table>
      )}
      {steps.length > limit && (
        <button type="button" onClick={() => setLimit(limit + 5 * listed)}>
          {digits(steps.length - limit)} more
        </button>
      )}
    </>
  );
}

function Row({ step: { key, state, attempts, next, error, result }, isNewest }: { step: Step; isNewest: boolean }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <tr>
      <th scope="row">
        <Name>{key}</Name>
      </th>
      <td>{attempts > 0 && digits(attempts)}</td>
      <td>
        {result === undefined || result === null ? (
          <span class={error ? "needed" : ""}>{state}</span>
        ) : (
          <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
            <summary>done</summary>
            {isOpen && <Value value={result} />}
          </details>
        )}
        {next ? ` ${state === "retries" ? "at" : "until"} ${formatTime(next)}` : ""}
        {next && isNewest ? <Countdown until={next} /> : ""}
        {error && (
          <div class="muted">
            <Name>{error.slice(0, lineLength)}</Name>
          </div>
        )}
      </td>
    </tr>
  );
}

function Countdown({ until }: { until: number }) {
  const left = until - useNow();
  return <>, {left > 0 ? `in ${duration(left)}` : "due now"}</>;
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The steps of a durable run, from its state. The Python package writes that state (durable/steps.py).

import { useState } from "preact/hooks";
import { Name } from "./components";
import { capitalize, count, digits, duration, formatTime } from "./format";
import { useNow } from "./hooks";
import { href } from "./route";
import { Value } from "./value";

const listed = 100;
const lineLength = 300; // max characters of an error message that are shown

/** A step as the table shows it. */
export interface Step {
  key: string;
  state: "done" | "failed" | "begun" | "retries" | "sleeps" | "is in doubt" | "was cancelled";
  /** The attempts that have begun. */
  attempts: number;
  /** The time in milliseconds at which the step is retried, or at which its sleep ends. */
  next?: number;
  /** The last error. */
  error: string;
  result: unknown;
}

const textOf = (value: unknown) => (typeof value === "string" ? value : "");
const numberOf = (value: unknown) => (typeof value === "number" ? value : 0);

/**
 * Returns the steps in a durable run's state, which may be malformed. Unfinished steps come first,
 * followed by the finished steps in the order in which they ended.
 */
export function stepsOf(run: unknown): Step[] {
  const isCancelled = "cancelled" in Object(run);
  const steps = Object.entries(Object(Object(run).steps)).map(([key, found]): Step => {
    const record = Object(found);
    const step = { key, attempts: numberOf(record.failures) + 1, error: "", result: record.result };
    if ("result" in record) return { ...step, state: "done" };
    if ("error" in record) {
      const { classes, message } = Object(record.error);
      const kind = textOf(classes?.[0]).split(/[.:]/).at(-1);
      return { ...step, state: "failed", error: [kind, textOf(message)].filter(Boolean).join(": ") };
    }
    if ("unkept" in record) return { ...step, state: "is in doubt", error: textOf(record.unkept) };
    if ("began" in record) return { ...step, state: "begun" };
    const attempts = numberOf(record.failures);
    const waiting = { ...step, attempts, error: textOf(record.last) };
    if (isCancelled) return { ...waiting, state: "was cancelled" };
    return { ...waiting, state: attempts > 0 ? "retries" : "sleeps", next: 1000 * numberOf(record.next) };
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

/** Shows a run's status and its steps. Only the newest version shows a countdown. */
export function Steps({ run, labels, isNewest }: { run: unknown; labels: Record<string, string>; isNewest: boolean }) {
  const [limit, setLimit] = useState(listed);
  const steps = stepsOf(run);
  const done = steps.filter(({ state }) => state === "done").length;
  const questions = Object.entries(Object(Object(run).questions)).filter(([, asked]) => !("answer" in Object(asked)));
  return (
    <>
      <p>
        The run {statuses.get(labels.run ?? "") ?? "has an unknown status"}. {capitalize(count(done, "step"))}{" "}
        {done === 1 ? "is" : "are"} done.
      </p>
      {labels.run === "waiting" &&
        questions.slice(0, listed).map(([question]) => (
          <p key={question} class="facts">
            Question: <Name>{question}</Name> {isNewest && <a href={href("waiting", "runs")}>Answer</a>}
          </p>
        ))}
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
        {next ? ` ${state === "sleeps" ? "until" : "at"} ${formatTime(next)}` : ""}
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

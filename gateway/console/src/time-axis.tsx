// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Draws the steps of a run on a time axis. Each lane opens to the same facts as text.

import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Version } from "./api";
import { AgentLink, Failure, Name, Pending } from "./components";
import { count, digits, displayName, duration, formatTime } from "./format";
import { type Loaded, useLoad, useNow } from "./hooks";
import { loadRunHistory, type RunHistory } from "./run-history";
import type { Snapshot } from "./run-schedule";
import { countAttempts, type Lane, type Scale, type Schedule, type Span, scaleOf } from "./spans";
import { ticksOf } from "./ticks";
import { LongText } from "./value";

const listed = 50; // lanes that are shown at first
const firstBudget = 16_000_000; // bytes of states that are loaded without asking the user
const maxBudget = 256_000_000;
const childInterval = 5000; // ms between loads while a child runs; its saves cause no event on this screen
const lineLength = 300; // max characters of an error

const waits: Record<Exclude<Span["kind"], "attempt">, string> = {
  backoff: "Wait for a retry",
  sleep: "Sleep",
  message: "Wait for a message",
  question: "Wait for an answer",
  child: "Child run",
  queue: "Wait for a worker",
};

const legend = {
  attempt: "attempt",
  "attempt failed": "failed",
  "attempt lost": "interrupted",
  sleep: "wait",
  queue: "in the queue",
  child: "child run",
};

const outcomes = { failed: "failed", lost: "was interrupted", cancelled: "was cancelled" };

/** A row of the axis. It has no spans if its step precedes the loaded versions. */
export interface Row extends Lane {
  /** A line about a step that has not succeeded. Such a row is shown even if many rows precede it. */
  remark?: ComponentChildren;
  /** The content that follows the spans in the open row. */
  details?: ComponentChildren;
}

/** The history of a run while it loads. `loadEarlier` is undefined if no more may be loaded. */
interface LoadedHistory extends Omit<Loaded<RunHistory>, "reload"> {
  loadEarlier: (() => void) | undefined;
}

/** Loads the history of a durable run up to a version. */
export function useRunHistory(namespace: string | undefined, version: Version, isNewest: boolean): LoadedHistory {
  const [budget, setBudget] = useState(firstBudget);
  const cache = useRef(new Map<number, Snapshot>()).current;
  const query = useRef({ namespace, last: version, withChildren: isNewest });
  query.current = { namespace, last: version, withChildren: isNewest };
  const { data, error, reload } = useLoad(
    async (signal) => {
      const { last } = query.current;
      return { ...(await loadRunHistory({ ...query.current, budget }, cache, signal)), number: last.version };
    },
    [budget],
  );
  // A new save does not abort the running load, or a very busy run would never be shown.
  useEffect(() => {
    if ((data || error) && data?.number !== version.version) reload();
  }, [version.version, data]);
  useEffect(() => {
    const hasOpenChild = data?.lanes.some(({ child, spans }) => child && spans.at(-1)?.to === undefined);
    const timer = isNewest && hasOpenChild ? setTimeout(reload, childInterval) : undefined;
    return () => clearTimeout(timer);
  }, [data]);
  return { data, error, loadEarlier: budget < maxBudget ? () => setBudget(4 * budget) : undefined };
}

/** Shows the time axis of a durable run. */
export function RunAxis({ history, rows, isNewest }: { history: LoadedHistory; rows: Row[]; isNewest: boolean }) {
  const { data, error, loadEarlier } = history;
  if (!data && !error) return <Pending error={error} />;
  return (
    <>
      <Failure error={error} />
      <TimeAxis schedule={{ takeovers: [], from: 0, to: 0, ...data, lanes: rows }} isLive={isNewest} />
      {data?.hasGaps && <p class="muted">Some versions are not available, so steps may lack their times or appear longer.</p>}
      {data?.hasEarlier && (
        <p class="muted">
          The axis omits the times before {formatTime(data.from)}.{" "}
          {loadEarlier && (
            <button type="button" onClick={loadEarlier}>
              Load earlier times
            </button>
          )}
        </p>
      )}
    </>
  );
}

/** Shows a schedule. With `isLive`, its open spans extend to the current time. */
export function TimeAxis({ schedule, isLive }: { schedule: Schedule & { lanes: Row[] }; isLive: boolean }) {
  const { takeovers, from, to } = schedule;
  const lanes: Row[] = schedule.lanes;
  const [limit, setLimit] = useState(listed);
  const now = useNow();
  if (lanes.length === 0) return null;
  const hasOpenSpan = lanes.some(({ spans }) => spans.some((span) => span.to === undefined));
  const end = isLive && hasOpenSpan ? Math.max(to, now) : to;
  const scale = scaleOf(lanes, from, end);
  const remarked = new Set(lanes.filter(({ remark }) => remark).slice(0, limit));
  const shown = lanes.filter((lane, i) => i < limit || remarked.has(lane));
  return (
    <section class="axis" aria-label="Steps in time">
      <div class="ruler" aria-hidden="true">
        <span>{from > 0 && formatTime(from)}</span>
        <span class="track">
          {ticksOf(scale, from, end).map(({ position, label }) => (
            <span key={position} style={{ left: percent(position) }}>
              {label}
            </span>
          ))}
        </span>
      </div>
      {shown.map((lane) => (
        <LaneView key={lane.id} lane={lane} scale={scale} end={end} takeovers={takeovers} />
      ))}
      {lanes.length > shown.length && (
        <button type="button" onClick={() => setLimit(limit + 5 * listed)}>
          {digits(lanes.length - shown.length)} more steps
        </button>
      )}
      <p class="key" aria-hidden="true">
        {Object.entries({ ...legend, ...(scale.folds.length > 0 && { fold: "long wait, shortened" }) }).map(([kind, text]) => (
          <span key={kind}>
            <i class={kind} /> {text}
          </span>
        ))}
      </p>
      {takeovers.slice(-listed).map(({ at, from: lost, by }) => (
        <p key={at} class="takeover-note">
          <Name>{displayName(by)}</Name> took over from <Name>{lost}</Name> at {formatTime(at)}.
        </p>
      ))}
    </section>
  );
}

interface LaneProps {
  lane: Row;
  scale: Scale;
  end: number;
  takeovers: Schedule["takeovers"];
}

function LaneView({ lane, scale, end, takeovers }: LaneProps) {
  const { name, spans, child, remark, details } = lane;
  const [isOpen, setOpen] = useState(false);
  const place = (from: number, to: number) => ({
    left: percent(scale.positionOf(from)),
    width: percent(scale.positionOf(to) - scale.positionOf(from)),
  });
  const last = spans.at(-1);
  const attempts = spans.filter(({ kind }) => kind === "attempt");
  const total = countAttempts(lane);
  const numberOf = (attempt: Span) => total - attempts.length + attempts.indexOf(attempt) + 1;
  const facts = [
    last && length(durationOf(spans, end)),
    total > 1 && count(total, "attempt"),
    last && (last.to === undefined ? "so far" : last.outcome && outcomes[last.outcome]),
  ];
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <span class="step">
          <Name>{name}</Name>{" "}
          <span class={last?.outcome === "failed" ? "needed" : "muted"}>{facts.filter(Boolean).join(", ")}</span>
        </span>
        <span class="track" aria-hidden="true">
          {scale.folds.map((fold) => (
            <i key={fold.from} class="fold" style={place(fold.from, fold.to)} />
          ))}
          {spans.map((span, i) => (
            <i key={i} class={`${span.kind} ${span.outcome ?? ""}`} style={place(span.from, span.to ?? end)} />
          ))}
          {takeovers.map(({ at }) => (
            <i key={at} class="takeover" style={place(at, at)} />
          ))}
        </span>
        {remark && <span class="remark">{remark}</span>}
      </summary>
      {isOpen && (
        <ul>
          {spans.map((span, i) => (
            <li key={i}>
              {span.kind === "attempt" ? `Attempt ${numberOf(span)}` : waits[span.kind]}
              {span.kind === "child" && child && (
                <>
                  {" "}
                  <AgentLink name={child} />
                </>
              )}
              <SpanFacts span={span} end={end} />
            </li>
          ))}
          {!last && <li>The loaded versions do not have the times of this step. {child && <AgentLink name={child} />}</li>}
        </ul>
      )}
      {isOpen && details}
    </details>
  );
}

/** Returns the time from the first span to the end of the last one. For the queue, it adds the separate waits. */
function durationOf(spans: readonly Span[], end: number): number {
  if (spans[0]?.kind === "queue") return spans.reduce((sum, { from, to = end }) => sum + to - from, 0);
  return (spans.at(-1)?.to ?? end) - (spans[0]?.from ?? end);
}

function SpanFacts({ span: { from, to, instance, outcome, error }, end }: { span: Span; end: number }) {
  const ending = to === undefined ? "has lasted" : outcome ? `${outcomes[outcome]} after` : "took";
  return (
    <>
      {instance && (
        <>
          {" "}
          on <Name>{instance}</Name>
        </>
      )}{" "}
      began at {formatTime(from)} and {ending} {length((to ?? end) - from)}
      {error && (
        <>
          : <LongText text={error} limit={lineLength} />
        </>
      )}
    </>
  );
}

function percent(share: number): string {
  return `${(100 * share).toFixed(2)}%`;
}

/** Formats a duration, with fractions of a second if it is short. */
function length(ms: number): string {
  if (ms < 999.5) return `${Math.round(ms)} ms`;
  return ms < 20_000 ? `${(ms / 1000).toFixed(1)} s` : duration(ms);
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Draws the steps of a run on a time axis. Each lane opens to the same facts as text.

import { useEffect, useRef, useState } from "preact/hooks";
import type { Version } from "./api";
import { AgentLink, Failure, Name, Pending } from "./components";
import { count, digits, displayName, duration, formatTime } from "./format";
import { type Loaded, useLoad, useNow } from "./hooks";
import { loadRunHistory, type RunHistory } from "./run-history";
import type { Snapshot } from "./run-schedule";
import { countAttempts, type Lane, type Scale, type Schedule, type Span, scaleOf } from "./spans";

const listed = 50; // lanes that are shown at first
const firstBudget = 16_000_000; // bytes of states that are loaded without asking the user
const maxBudget = 256_000_000;
const childInterval = 5000; // ms between loads while a child runs; its saves cause no event on this screen
const lineLength = 300; // max characters of an error
const ticks = [0, 0.25, 0.5, 0.75, 1];

const waits: Record<Exclude<Span["kind"], "attempt">, string> = {
  backoff: "Wait for a retry",
  sleep: "Sleep",
  message: "Wait for a message",
  question: "Wait for an answer",
  child: "Child run",
};

const outcomes = { failed: "failed", lost: "was interrupted", cancelled: "was cancelled" };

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
export function RunAxis({ history: { data, error, loadEarlier }, isNewest }: { history: LoadedHistory; isNewest: boolean }) {
  if (!data) return <Pending error={error} />;
  return (
    <>
      <Failure error={error} />
      <TimeAxis schedule={data} isLive={isNewest} />
      {data.hasGaps && <p class="muted">Some versions are not available, so steps may be missing or appear longer.</p>}
      {data.hasEarlier && (
        <p class="muted">
          The axis omits the steps before {formatTime(data.from)}.{" "}
          {loadEarlier && (
            <button type="button" onClick={loadEarlier}>
              Load earlier steps
            </button>
          )}
        </p>
      )}
    </>
  );
}

/** Shows a schedule. With `isLive`, its open spans extend to the current time. */
export function TimeAxis({ schedule: { lanes, takeovers, from, to }, isLive }: { schedule: Schedule; isLive: boolean }) {
  const [limit, setLimit] = useState(listed);
  const now = useNow();
  if (lanes.length === 0) return null;
  const hasOpenSpan = lanes.some(({ spans }) => spans.at(-1)?.to === undefined);
  const end = isLive && hasOpenSpan ? Math.max(to, now) : to;
  const scale = scaleOf(lanes, from, end);
  return (
    <section class="axis" aria-label="Steps in time">
      <div class="ruler" aria-hidden="true">
        <span>{formatTime(from)}</span>
        <span class="track">
          {ticks.map((tick) => (
            <span key={tick} style={{ left: percent(tick) }}>
              {tick === 0 ? "0" : length(scale.timeAt(tick) - from)}
            </span>
          ))}
        </span>
      </div>
      {lanes.slice(0, limit).map((lane) => (
        <LaneView key={lane.id} lane={lane} scale={scale} end={end} takeovers={takeovers} />
      ))}
      {lanes.length > limit && (
        <button type="button" onClick={() => setLimit(limit + 5 * listed)}>
          {digits(lanes.length - limit)} later steps
        </button>
      )}
      <p class="key" aria-hidden="true">
        <i class="attempt" /> attempt <i class="attempt failed" /> failed <i class="attempt lost" /> interrupted{" "}
        <i class="sleep" /> wait <i class="child" /> child run
        {scale.folds.length > 0 && (
          <>
            {" "}
            <i class="fold" /> long wait, shortened
          </>
        )}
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
  lane: Lane;
  scale: Scale;
  end: number;
  takeovers: Schedule["takeovers"];
}

function LaneView({ lane, scale, end, takeovers }: LaneProps) {
  const { name, spans, child } = lane;
  const [isOpen, setOpen] = useState(false);
  const place = (from: number, to: number) => ({
    left: percent(scale.positionOf(from)),
    width: percent(scale.positionOf(to) - scale.positionOf(from)),
  });
  const [first, last] = [spans[0], spans.at(-1)] as [Span, Span];
  const attempts = spans.filter(({ kind }) => kind === "attempt");
  const total = countAttempts(lane);
  const numberOf = (attempt: Span) => total - attempts.length + attempts.indexOf(attempt) + 1;
  const facts = [
    length((last.to ?? end) - first.from),
    total > 1 && count(total, "attempt"),
    last.to === undefined ? "so far" : last.outcome && outcomes[last.outcome],
  ];
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <span class="step">
          <Name>{name}</Name>{" "}
          <span class={last.outcome === "failed" ? "needed" : "muted"}>{facts.filter(Boolean).join(", ")}</span>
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
        </ul>
      )}
    </details>
  );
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
          : <Name>{error.slice(0, lineLength)}</Name>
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

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Charts of the saves, the save latency and the disk usage over the last day.

import { useState } from "preact/hooks";
import { fetchJSON, isAllowed, type Member } from "./api";
import { Name } from "./components";
import { bytes, digits, duration } from "./format";
import { useLoad } from "./hooks";

const minSpan = 3_600_000; // minimum span of a chart in ms; it grows to the one day that nodes keep
const [width, height] = [288, 48]; // a chart's view box, which is stretched to fit

interface Point {
  time: string;
  saves: number;
  save_p99_ms: number;
  used_bytes: number;
  free_bytes: number;
}

interface Trend {
  step_ms: number;
  points: Point[];
  missing: string[];
}

/** Shows three charts if the user may read the whole cluster. */
export function Charts({ members }: { members: readonly Member[] }) {
  const { data, error } = useLoad(
    async (signal) => ((await isAllowed("trend", signal)) ? fetchJSON<Trend>("cluster/trend", { signal }) : undefined),
    [members.filter(({ liveness }) => liveness === "alive").length],
    30_000,
  );
  const last = data?.points.at(-1);
  if (!data || !last) return null;
  const { points, missing } = data;
  const worst = Math.max(...points.map((point) => point.save_p99_ms));
  return (
    <section aria-labelledby="day">
      <h2 id="day">The last day</h2>
      <div class="charts">
        <Chart
          trend={data}
          title="Saves"
          sum={`${digits(points.reduce((sum, point) => sum + point.saves, 0))} in total`}
          of={(point) => point.saves}
          describe={(point) => `${digits(point.saves)} in ${data.step_ms / 60_000} min`}
        />
        <Chart
          trend={data}
          title="Latency, p99"
          sum={worst > 0 ? `${latency(worst)} at peak` : "no saves"}
          of={(point) => point.save_p99_ms}
          describe={(point) => (point.saves > 0 ? latency(point.save_p99_ms) : "no saves")}
        />
        <Chart trend={data} title="Disk" sum={disk(last)} of={(point) => point.used_bytes} describe={disk} />
      </div>
      {missing.length > 0 && (
        <p class="muted">
          Data from <Name>{missing.map((id) => members.find((member) => member.id === id)?.name || id).join(", ")}</Name> is
          missing.
        </p>
      )}
      {error && <p class="muted">The charts are out of date.</p>}
    </section>
  );
}

function latency(ms: number): string {
  return ms < 1000 ? `${ms.toFixed(ms < 10 ? 1 : 0)} ms` : `${(ms / 1000).toFixed(1)} s`;
}

function disk({ used_bytes: used, free_bytes: free }: Point): string {
  return `${bytes(used)}${free > 0 ? `, ${bytes(free)} free` : ""}`;
}

interface ChartProps {
  trend: Trend;
  title: string;
  /** A short summary of the day. */
  sum: string;
  of: (point: Point) => number;
  /** Returns a short description of the point under the pointer. */
  describe: (point: Point) => string;
}

/**
 * Draws one bar per step, starting at zero. The newest step is at the right edge, regardless of the
 * browser's clock.
 */
function Chart({ trend: { points, step_ms: step }, title, sum, of, describe }: ChartProps) {
  const [pointed, setPointed] = useState<Point>();
  const end = Date.parse(points.at(-1)?.time ?? "") + step;
  const span = Math.max(minSpan, end - Date.parse(points[0]?.time ?? ""));
  const left = (point: Point) => width * (1 - (end - Date.parse(point.time)) / span);
  const max = Math.max(...points.map(of)) || 1;
  const bar = (point: Point) => {
    const top = of(point) > 0 ? Math.max(1, (height * of(point)) / max) : 0;
    return `M${left(point).toFixed(2)} ${height}v${-top.toFixed(1)}h${(width * step) / span}V${height}z`;
  };
  const selectNearest = (event: PointerEvent) => {
    const box = (event.currentTarget as Element).getBoundingClientRect();
    const distance = (point: Point) =>
      Math.abs(left(point) + (width * step) / span / 2 - (width * (event.clientX - box.left)) / box.width);
    setPointed(points.reduce((best, point) => (distance(point) < distance(best) ? point : best)));
  };
  const time = (at: number) => new Date(at).toLocaleTimeString("en-GB", { timeStyle: "short" });
  return (
    <figure>
      <figcaption>
        <b>{title}</b> <span class="muted">{pointed ? `${time(Date.parse(pointed.time))}: ${describe(pointed)}` : sum}</span>
      </figcaption>
      <svg
        viewBox={`0 0 ${width} ${height}`}
        preserveAspectRatio="none"
        aria-hidden="true"
        onPointerMove={selectNearest}
        onPointerLeave={() => setPointed(undefined)}
      >
        <path d={points.map(bar).join("")} />
        {pointed && <path class="pointed" d={bar(pointed)} />}
      </svg>
      <div class="clock" aria-hidden="true">
        <span>{duration(span)} ago</span>
        <span>{time(end - span / 2)}</span>
        <span>now</span>
      </div>
    </figure>
  );
}

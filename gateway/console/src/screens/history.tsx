// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The history of nodes and agents, on one time axis.

import { useEffect, useRef, useState } from "preact/hooks";
import { isForbidden } from "../api";
import { load } from "../audit";
import { Commands, Failure, Find, Name, Pending } from "../components";
import { capitalize, command, digits, formatTime, localTime, targetArgs, zone } from "../format";
import { useLoad } from "../hooks";
import { around, close, incidents, lanes, lastTime, type Moment, markdown, matching, summarize } from "../moments";
import { change, go, href, type Place } from "../route";

const spans = new Map<string, [string, number]>([
  ["hour", ["the last hour", 3_600_000]],
  ["day", ["the last day", 86_400_000]],
  ["week", ["the last week", 7 * 86_400_000]],
  ["month", ["the last month", 30 * 86_400_000]],
]);
const listed = 200;

/** The "What happened" screen. */
export function History({ place }: { place: Place }) {
  const { ns: namespace, last, from, to, only, find = "" } = place.query;
  const [title, length] = spans.get(last ?? "") ?? (spans.get("day") as [string, number]);
  const isFixed = Boolean(Date.parse(from ?? "") && Date.parse(to ?? ""));
  const isBackwards = isFixed && Date.parse(from ?? "") > Date.parse(to ?? "");
  const past = useLoad(
    async (signal) => {
      const end = isFixed ? Date.parse(to ?? "") : Date.now();
      const span = { from: isFixed ? Date.parse(from ?? "") : end - length, to: end };
      if (isBackwards) return { ...span, moments: [], isTruncated: false };
      const { moments, isTruncated } = await load({ namespace, agent: below(place), ...span }, signal);
      return { ...span, isTruncated, moments: only === "nodes" ? moments.filter(({ agent }) => agent === undefined) : moments };
    },
    [namespace, place.name, last, from, to, only],
    isFixed ? 0 : 5000,
  );
  const { data } = past;
  const moments = matching(data?.moments ?? [], find);
  return (
    <>
      <h1 class="sentence" tabIndex={-1}>
        {isBackwards
          ? "The end time is before the start time."
          : isForbidden(past.error)
            ? "What happened"
            : `${isFixed ? "In this period" : `In ${title}`}: ${data ? summarize(data.moments) : "…"}.`}
      </h1>
      {data ? <Failure error={past.error} /> : <Pending error={past.error} />}
      <RangeForm place={place} from={data?.from} to={data?.to} isFixed={isFixed} />
      <search class="filter">
        <Find />
        <span class="muted" role="status">
          {data && find && `${digits(moments.length)} of ${digits(data.moments.length)} events`}
        </span>
      </search>
      {data && moments.length > 0 && <Axis place={place} moments={moments} from={data.from} to={data.to} />}
      {data?.isTruncated && <p>There are too many events, so the oldest are not shown. Choose a shorter period to see them.</p>}
      {data && moments.length > 0 && (
        <>
          <ExportPanel place={place} moments={moments} from={data.from} to={data.to} />
          <List place={place} moments={moments} from={data.from} to={data.to} />
        </>
      )}
    </>
  );
}

/**
 * Offers the history as Markdown, a link and commands. It is placed above the list, which can be
 * long.
 */
function ExportPanel({ place, moments, from, to }: ListProps) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details class="export" open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>Export</summary>
      {isOpen && (
        <>
          <p>As Markdown, for sharing or for a post-mortem:</p>
          <Commands lines={[markdown(moments, from, to)]} />
          <p>A link to this page:</p>
          <Commands lines={[new URL(momentAddress(place, undefined, from, to), location.href).href]} />
          {!place.query.only && !place.query.find && (
            <>
              <p>Commands that show the cluster's events and the audit log:</p>
              <Commands lines={exportCommands(place, from, to)} />
            </>
          )}
        </>
      )}
    </details>
  );
}

/** Returns the filter for an agent and all agents below it, or "" for everything. */
function below({ name }: Place): string {
  return name && `${name}/`;
}

function exportCommands(place: Place, from: number, to: number): string[] {
  const agent = [...(place.name ? [`--agent=${below(place)}`] : []), ...targetArgs(place.query.ns)];
  const time = (at: number) => `${new Date(at).toISOString().slice(0, 19)}Z`;
  return [
    command("hawser", "cluster", "history", "--since", time(from), "--until", time(to), ...agent, "--markdown"),
    command("hawser", "audit", "--since", time(from), ...agent),
  ];
}

interface RangeFormProps {
  place: Place;
  from: number | undefined;
  to: number | undefined;
  isFixed: boolean;
}

/** The form that selects the time range. */
function RangeForm({ place, from, to, isFixed }: RangeFormProps) {
  // Apply the range only on submit, because browsers report a change after each digit.
  const show = (event: SubmitEvent) => {
    event.preventDefault();
    const form = event.currentTarget as HTMLFormElement;
    const chosen = (name: string) => String(new FormData(form).get(name) ?? "");
    const around = chosen("around") && lastTime(chosen("around"), Date.now());
    const begin = around ? around - close : Date.parse(chosen("from"));
    const end = around ? around + close : Date.parse(chosen("to"));
    if (!begin || !end) return;
    form.reset();
    const times = { from: new Date(begin).toISOString(), to: new Date(end).toISOString() };
    go(change(place, { ...times, last: undefined, at: undefined }));
  };
  const last = isFixed ? "" : (place.query.last ?? "day");
  return (
    <form class="times" onSubmit={show}>
      {[...spans].map(([name, [title]]) => (
        <a
          key={name}
          href={change(place, { from: undefined, to: undefined, at: undefined, last: name })}
          aria-current={last === name ? "true" : undefined}
        >
          {capitalize(title)}
        </a>
      ))}
      <span class="bounds">
        <label>
          Around <input type="time" name="around" />
        </label>
        <Bound title="or from" name="from" time={from} isFixed={isFixed} />
        <Bound title="to" name="to" time={to} isFixed={isFixed} />
        <button type="submit">Show</button>
        <span class="muted">{zone(to ?? Date.now())}</span>
      </span>
      {(place.name || place.query.only) && (
        <span>
          Only <Name>{place.name || "nodes"}</Name>.{" "}
          <a href={href("history", "", { ...place.query, only: undefined })}>Show all</a>
        </span>
      )}
    </form>
  );
}

interface BoundProps {
  title: string;
  name: string;
  time: number | undefined;
  isFixed: boolean;
}

function Bound({ title, name, time, isFixed }: BoundProps) {
  const input = useRef<HTMLInputElement>(null);
  // While the screen is live, do not overwrite the user's input.
  useEffect(() => {
    if (input.current && time) input.current.defaultValue = input.current.value = localTime(time);
  }, [isFixed ? time : time !== undefined, isFixed]);
  return (
    <label>
      {title} <input ref={input} type="datetime-local" name={name} step="1" />
    </label>
  );
}

/** Returns a permanent link to a history entry. */
function momentAddress(place: Place, moment: Moment | undefined, from: number, to: number): string {
  return change(place, {
    from: new Date(from).toISOString(),
    to: new Date(to).toISOString(),
    last: undefined,
    at: moment ? String(moment.sequence) : place.query.at,
  });
}

/**
 * Draws the history entries on a time axis. The axis is hidden from screen readers, because the
 * list below has the same content.
 */
function Axis({ place, moments, from, to }: ListProps) {
  // Start the axis near the first history entry, so that a short burst in a long range stays
  // readable.
  const first = Date.parse(moments[0]?.since ?? moments[0]?.time ?? "");
  const begin = Math.max(from, first - (to - first) / 20);
  return (
    <div class="history-lanes" aria-hidden="true">
      {lanes(moments, begin, to).map((lane) => (
        <div key={`${lane.isAgent} ${lane.name}`} class="history-lane">
          <span class="muted">
            <Name>{lane.name}</Name>
          </span>
          <div>
            {lane.marks.map((mark) => {
              const [first] = mark.moments as [Moment];
              const isSelected = mark.moments.some(({ sequence }) => String(sequence) === place.query.at);
              return (
                // biome-ignore lint/a11y/useAnchorContent: the list below has the same content for screen readers
                <a
                  key={first.sequence}
                  class={`${isBenign(first) ? "calm" : ""} ${isSelected ? "selected" : ""}`}
                  style={{ left: `min(${100 * mark.at}%, 100% - 5px)`, width: `${100 * mark.length}%` }}
                  href={momentAddress(place, first, from, to)}
                  tabIndex={-1}
                  title={`${formatTime(first.time)}: ${first.text}${mark.moments.length > 1 ? `, and ${digits(mark.moments.length - 1)} more` : ""}`}
                />
              );
            })}
          </div>
        </div>
      ))}
      <div class="history-lane scale muted">
        <span />
        <div>
          <span>{formatTime(begin)}</span>
          <span>{formatTime((begin + to) / 2)}</span>
          <span>{formatTime(to)}</span>
        </div>
      </div>
    </div>
  );
}

/** The kinds of history entries that do not indicate a problem. */
const benignKinds = new Set([
  "NODE_STARTED",
  "NODE_JOINED",
  "NODE_PROMOTED",
  "NODE_BACK",
  "CONDITION_ENDED",
  "LEVEL_RAISED",
  "ARCHIVE_RESTORED",
  "TAKEN_OVER",
  "HEALTHY",
]);

function isBenign({ kind, isFromAudit }: Moment): boolean {
  return isFromAudit || benignKinds.has(kind);
}

interface ListProps {
  place: Place;
  moments: readonly Moment[];
  from: number;
  to: number;
}

/** Lists the history entries, newest first. */
function List({ place, moments, from, to }: ListProps) {
  const all = incidents(moments).reverse();
  const [limit, setLimit] = useState(listed);
  const selected = all.findIndex((alike) => alike.some(({ sequence }) => String(sequence) === place.query.at));
  const end = Math.max(limit, selected + 1);
  const mark = useRef<HTMLLIElement>(null);
  useEffect(() => mark.current?.scrollIntoView({ block: "center" }), [place.query.at]);
  return (
    <>
      <ol class="moments">
        {all.slice(0, end).map((alike, i) => {
          const [one, ...others] = alike as [Moment, ...Moment[]];
          const isSelected = i === selected;
          return (
            <li
              key={one.sequence}
              ref={isSelected ? mark : null}
              class={`${isBenign(one) ? "calm" : ""} ${isSelected ? "selected" : ""}`}
              aria-current={isSelected ? "true" : undefined}
            >
              <a href={momentAddress(place, one, from, to)}>
                <time dateTime={one.time}>{formatTime(one.time)}</time>
              </a>
              <div>
                <Name>{one.text}</Name> <VersionLink moment={one} />
                {isSelected && <ContextLink place={place} moment={one} />}
                {others.length > 0 && <Others moments={others} />}
              </div>
            </li>
          );
        })}
      </ol>
      {all.length > end && (
        <button type="button" class="earlier" onClick={() => setLimit(end + 5 * listed)}>
          {digits(all.length - end)} earlier
        </button>
      )}
    </>
  );
}

/**
 * Links to the history in the minutes around an entry. The link shows the events of the entry's
 * agent, or those of the nodes.
 */
function ContextLink({ place, moment }: { place: Place; moment: Moment }) {
  const { agent, namespace } = moment;
  if (agent === undefined ? place.query.only : place.name === agent) return null;
  const query = agent === undefined ? { only: "nodes" } : { ns: namespace === "default" ? undefined : namespace };
  return (
    <a class="then" href={around(moment, agent, query)}>
      Only {agent === undefined ? "nodes" : "this agent"}, in the minutes around this event
    </a>
  );
}

/** Links to the version that the agent had at the time of a history entry. */
function VersionLink({ moment }: { moment: Moment }) {
  if (!moment.agent) return null;
  return (
    <a
      class="then"
      href={href("agent", moment.agent, { ns: moment.namespace === "default" ? undefined : moment.namespace, when: moment.time })}
    >
      The agent at that time
    </a>
  );
}

function Others({ moments }: { moments: readonly Moment[] }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{digits(moments.length)} more, at the same time</summary>
      {isOpen && (
        <ul>
          {moments.slice(0, 5 * listed).map((moment) => (
            <li key={moment.sequence}>
              <Name>{moment.text}</Name> <VersionLink moment={moment} />
            </li>
          ))}
        </ul>
      )}
    </details>
  );
}

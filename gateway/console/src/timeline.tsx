// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A timeline of an agent's versions, with their owners and related events.

import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Effect, Version } from "./api";
import { bytes, capitalize, count, duration, escapeBidi, formatTime } from "./format";
import { barHeight, columnOf, owners, pauses } from "./lanes";
import { transactionHref } from "./transactions";

const columnWidth = 19; // minimum width in pixels
const labels = 90;

/** Returns the number of versions that fit side by side in the timeline. */
export function useColumns(): number {
  const fitting = () => Math.max(10, Math.min(56, Math.floor((document.body.clientWidth - labels - 32) / columnWidth)));
  const [columns, setColumns] = useState(fitting);
  useEffect(() => {
    const update = () => setColumns(fitting());
    addEventListener("resize", update);
    return () => removeEventListener("resize", update);
  }, []);
  return columns;
}

interface Props {
  /** The displayed versions, oldest first. */
  versions: readonly Version[];
  effects: readonly Effect[];
  /**
   * The number of messages in the inbox, or undefined if `versions` does not include the newest
   * version.
   */
  waiting: number | undefined;
  /**
   * `at` is the number of the selected version, and `from` is the number of the version that it is
   * compared with.
   */
  at: number;
  from: number;
  pick: (at: number, from?: number) => void;
}

/**
 * Shows the rows of an agent's timeline. Arrow keys select a version, and with Shift they extend
 * the compared range.
 */
export function Timeline({ versions, effects, waiting, at, from, pick }: Props) {
  const box = useRef<HTMLDivElement>(null);
  const dragged = useRef(0);
  const isLive = waiting !== undefined;
  const now = versions.length;
  const selected = versions.findIndex((version) => version.version === at);
  const place = selected < 0 ? now - 1 : selected; // the column that the keyboard focuses

  useEffect(() => {
    if (box.current?.contains(document.activeElement)) box.current.querySelector<HTMLElement>('[tabindex="0"]')?.focus();
  }, [at]);

  const move = (event: KeyboardEvent) => {
    const steps: Record<string, number> = { ArrowLeft: place - 1, ArrowRight: place + 1, Home: 0, End: now - 1 };
    const next = steps[event.key];
    if (next === undefined || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    const number =
      versions[next]?.version ?? (next < 0 ? (versions[0]?.version ?? 1) - 1 : isLive ? 0 : (versions.at(-1)?.version ?? 0) + 1);
    if (number > 0) pick(number, event.shiftKey ? from || at : undefined);
  };
  const extend = (number: number) => (number < at ? pick(at, number) : pick(number, from || at));
  const cell = (column: number, end = column + 1) => ({ gridColumn: `${column + 2} / ${end + 2}` });
  const inRange = (number: number) => number > Math.min(from || at, at) && number < Math.max(from || at, at);

  const shown = effects
    .map((effect) => ({ effect, column: columnOf(effect, versions) }))
    .filter(({ column }) => column < now || isLive);
  const messages = versions.flatMap((version, column) => {
    const text = exchange(version);
    return text ? [{ column, text }] : [];
  });
  const txns = versions.flatMap(({ txn, created_at: time }, column) => (txn ? [{ column, txn, time }] : []));
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: the handler receives key events from the buttons inside
    <div ref={box} class="timeline" style={{ "--columns": String(now + 1) }} onKeyDown={move}>
      <Lane name="" isShown>
        {[...pauses(versions)].map(([column, length], i, all) => (
          <span key={column} class="pause" style={cell(column, all[i + 1]?.[0] ?? now + 1)} title={`${duration(length)} later`}>
            {duration(length)} later
          </span>
        ))}
      </Lane>
      <Lane name="Versions" isShown>
        {versions.map((version, column) => (
          <button
            key={version.version}
            type="button"
            class={`version ${version.state} ${inRange(version.version) ? "between" : ""} ${version.version === from ? "from" : ""}`}
            style={cell(column)}
            tabIndex={column === place ? 0 : -1}
            aria-pressed={version.version === at}
            aria-label={describe(version)}
            title={describe(version)}
            onClick={(event) => (event.shiftKey ? extend(version.version) : pick(version.version))}
            onPointerDown={() => {
              dragged.current = version.version;
            }}
            onPointerUp={() => {
              const begun = dragged.current;
              if (begun !== version.version) pick(Math.max(begun, version.version), Math.min(begun, version.version));
            }}
          >
            <span
              class={version.origin ? "bar again" : "bar"}
              style={{ height: `${Math.round(100 * barHeight(version.size, versions))}%` }}
            />
            {version.pinned && <span class="pin" />}
          </button>
        ))}
      </Lane>
      <Lane name="Owner" isShown={versions.some((version) => version.epoch > 0)}>
        {owners(versions).map((span) => (
          <span key={span.first} class="span" style={cell(span.first, span.end)} title={span.text}>
            <bdi>{escapeBidi(span.text)}</bdi>
          </span>
        ))}
      </Lane>
      <Lane name="Effects" isShown={shown.length > 0}>
        {shown.map(({ effect, column }) => (
          <span
            key={effect.id}
            class={`mark ${effect.state}`}
            style={cell(column)}
            title={`${effect.id}: ${effect.state}. ${effect.description}`}
          >
            <span class="hidden">
              {effect.id}: {effect.state}
            </span>
          </span>
        ))}
      </Lane>
      <Lane name="Messages" isShown={messages.length > 0 || Boolean(waiting)}>
        {messages.map(({ column, text }) => (
          <span key={column} class="mark" style={cell(column)} title={text}>
            <span class="hidden">{text}</span>
          </span>
        ))}
        {waiting ? (
          <span class="mark open" style={cell(now)} title={`${capitalize(count(waiting, "message"))} waiting`}>
            <span class="hidden">{count(waiting, "message")} waiting</span>
          </span>
        ) : null}
      </Lane>
      <Lane name="Transactions" isShown={txns.length > 0}>
        {txns.map(({ column, txn, time }) => (
          <a key={column} class="mark" style={cell(column)} title={txn} href={transactionHref(txn, time)}>
            <span class="hidden">Transaction {txn}</span>
          </a>
        ))}
      </Lane>
      <Lane name="" isShown>
        <span class="clock" style={cell(0, now + 1)}>
          <span>{versions[0] && formatTime(versions[0].created_at)}</span>
          {now > 1 && (
            <span>
              {isLive ? "now" : formatTime(versions.at(-1)?.created_at ?? "", Date.parse(versions[0]?.created_at ?? ""))}
            </span>
          )}
        </span>
      </Lane>
    </div>
  );
}

function Lane({ name, isShown, children }: { name: string; isShown: boolean; children: ComponentChildren }) {
  if (!isShown) return null;
  return (
    <div class="lane">
      <span class="muted">{name}</span>
      {children}
    </div>
  );
}

/**
 * Describes whether a version consumed or sent messages, and which versions it was derived from.
 * Returns "" if there is nothing to describe. A message's sender is known only if it was an agent.
 */
function exchange({ version, moved_messages: hasMoved, derived_from: sources = [] }: Version): string {
  const from = sources.map((source) => `${source.agent}@${source.version}`).join(", ");
  if (!hasMoved) return from && `Version ${version} was derived from ${from}`;
  return `Version ${version} consumed or sent messages${from && `, from ${from}`}`;
}

function describe(version: Version): string {
  const kind = version.origin ? `, the same as ${version.origin.agent}@${version.origin.version}` : "";
  const state = version.state === "live" ? "" : `, ${version.state}`;
  return `Version ${version.version}, ${formatTime(version.created_at)}, ${bytes(version.size)}${kind}${state}`;
}

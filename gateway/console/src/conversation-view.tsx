// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows the newest messages of a conversation, and its changes since an earlier version.

import { useState } from "preact/hooks";
import { Edits } from "./changes";
import { Name } from "./components";
import type { Turn } from "./conversation";
import { bytes, capitalize, count, digits } from "./format";
import type { Entry } from "./marks";
import { Speech } from "./speech";
import type { Reading } from "./version-data";

const turnsBefore = 2; // old messages shown before the new ones
const unfolded = 300; // messages that one click shows

/** The entries from `start` up to `end`. */
interface Run {
  start: number;
  end: number;
}

interface Props {
  reading: Reading;
  /** The number of the newest messages that are shown at first, and of the earlier changes. */
  limit: number;
  /** Requests that `bytes` bytes be loaded. */
  more: (bytes: number) => void;
}

/** Shows a conversation. It folds the unchanged messages before the newest ones. */
export function Conversation({ reading: { version, preview, marked }, limit, more }: Props) {
  const [opened, setOpened] = useState<readonly Run[]>([]);
  const entries: readonly Entry[] = marked?.entries ?? preview?.turns?.map((turn) => ({ turn })) ?? [];
  const isShown = shownAtFirst(entries, limit);
  for (const { start, end } of opened) isShown.fill(true, start, end);
  return (
    <>
      {preview?.isTail && (
        <p class="muted">
          The last {bytes(preview.loaded)} of {bytes(version.size)} are loaded.{" "}
          <button type="button" onClick={() => more(4 * preview.loaded)}>
            Load more
          </button>
        </p>
      )}
      {marked?.isTruncated && <p class="muted">There are too many changes to mark all of them.</p>}
      {entries.length === 0 ? (
        <p>The {preview?.isTail && "loaded part of the "}state contains no messages. “State” shows the raw data.</p>
      ) : (
        <ol class="conversation">
          {entries.map((entry, i) => {
            if (isShown[i]) return <Item key={i} entry={entry} />;
            if (isShown[i + 1] === false) return null;
            const fold = { start: isShown.lastIndexOf(true, i) + 1, end: i + 1 };
            const open = () => setOpened([...opened, { start: Math.max(fold.start, fold.end - unfolded), end: fold.end }]);
            return <Fold key={i} entries={entries.slice(fold.start, fold.end)} isFirst={fold.start === 0} open={open} />;
          })}
        </ol>
      )}
    </>
  );
}

/** Selects the new messages at the end with a few before them, or else the newest, and the earlier changes. */
function shownAtFirst(entries: readonly Entry[], limit: number): boolean[] {
  const fresh = entries.length - 1 - entries.findLastIndex(({ mark }) => mark !== "new");
  const newest = entries.length - (fresh === 0 ? limit : Math.min(limit, fresh + turnsBefore));
  const changed = entries.flatMap(({ mark }, i) => (mark && i < Math.min(newest, entries.length - fresh) ? i : []));
  const isShown = entries.map((_, i) => i >= newest);
  for (const i of changed.slice(-limit)) isShown[i] = true;
  return isShown;
}

function Fold({ entries, isFirst, open }: { entries: readonly Entry[]; isFirst: boolean; open: () => void }) {
  const changes = entries.filter(({ mark }) => mark).length;
  return (
    <li>
      <button type="button" onClick={open}>
        {digits(entries.length)} {isFirst ? "earlier" : "more"}
        {changes > 0 && `, with ${count(changes, "change")}`}
      </button>
    </li>
  );
}

function Item({ entry }: { entry: Entry }) {
  if (entry.mark === "removed") return <Removed turns={entry.turns} />;
  return (
    <li class={`${entry.turn.who === "Person" ? "person" : ""} ${entry.mark ?? ""}`}>
      <h3>
        <Name>{entry.turn.who}</Name> {entry.mark && <span class="needed">{entry.mark}</span>}
      </h3>
      {entry.mark === "edited" && <Edits edits={entry.edits} />}
      <Pieces turn={entry.turn} />
    </li>
  );
}

function Removed({ turns }: { turns: readonly Turn[] }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <li class="removed">
      <details onToggle={(event) => setOpen(event.currentTarget.open)}>
        <summary class="needed">{capitalize(count(turns.length, "message"))} removed</summary>
        {isOpen &&
          turns.map((turn, i) => (
            <div key={i}>
              <h3>
                <Name>{turn.who}</Name>
              </h3>
              <Pieces turn={turn} />
            </div>
          ))}
      </details>
    </li>
  );
}

function Pieces({ turn }: { turn: Turn }) {
  return (
    <>
      {turn.pieces.map((part, place) =>
        part.kind === "text" ? (
          <Speech key={place} who={turn.who} text={part.text} />
        ) : (
          <details key={place}>
            <summary>
              {{ thought: "thought", call: "calls", result: "result of" }[part.kind]} <Name>{part.name}</Name>
            </summary>
            <pre>{part.text}</pre>
          </details>
        ),
      )}
    </>
  );
}

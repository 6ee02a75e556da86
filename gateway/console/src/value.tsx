// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows a JSON value as a tree. Collapsed nodes are not rendered.

import { useState } from "preact/hooks";
import { Name } from "./components";
import { Exact, Undecoded } from "./decode";
import { bytes, digits, escapeBidi, shorten } from "./format";

const shown = 100; // items of a list or object that are shown at first; a string shows ten times as many characters
const open = 2; // nesting levels of the tree that are expanded at first
const maxWholeDepth = 20; // the same for a whole value

interface Props<T> {
  value: T;
  depth?: number;
  /** Whether nothing is folded or cut at first, as for a question that the user must read before answering. */
  isWhole?: boolean;
}

/** Shows a JSON value as a collapsible tree. */
export function Value({ value, depth = 0, isWhole = false }: Props<unknown>) {
  if (value instanceof Exact) return <span>{value.digits}</span>;
  if (value instanceof Undecoded) return <Bytes value={value} />;
  if (typeof value === "string") return <LongText text={value} limit={isWhole ? Infinity : 10 * shown} />;
  if (typeof value !== "object" || value === null) return <span>{String(value)}</span>;
  return <Items value={value} depth={depth} isWhole={isWhole} />;
}

function Bytes({ value: { reason, length, excerpt } }: { value: Undecoded }) {
  return (
    <>
      <span class="muted">
        {bytes(length)}, <Name>{reason}</Name>
      </span>
      {excerpt && <pre>{excerpt}</pre>}
    </>
  );
}

/** Shows the first `limit` characters of a text, with a button for the rest. */
export function LongText({ text, limit = 10 * shown }: { text: string; limit?: number }) {
  const [isComplete, setComplete] = useState(false);
  return (
    <bdi class="string">
      {escapeBidi(isComplete ? text : shorten(text, limit))}
      {text.length > limit && !isComplete && (
        <button type="button" onClick={() => setComplete(true)}>
          {digits(text.length - limit)} more characters
        </button>
      )}
    </bdi>
  );
}

function Items({ value, depth, isWhole }: Required<Props<object>>) {
  const [isOpen, setOpen] = useState(depth < (isWhole ? maxWholeDepth : open));
  const [limit, setLimit] = useState(isWhole ? Infinity : shown);
  const entries = Object.entries(value);
  if (entries.length === 0) return <span>{Array.isArray(value) ? "an empty list" : "an empty object"}</span>;
  return (
    <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        {digits(entries.length)} {Array.isArray(value) ? "item" : "field"}
        {entries.length > 1 && "s"}
      </summary>
      {isOpen && (
        <dl class="fields">
          {entries.slice(0, limit).map(([name, item]) => (
            <div key={name}>
              <dt>
                <Name>{name}</Name>
              </dt>
              <dd>
                <Value value={item} depth={depth + 1} isWhole={isWhole} />
              </dd>
            </div>
          ))}
        </dl>
      )}
      {isOpen && entries.length > limit && (
        <button type="button" onClick={() => setLimit(limit + shown)}>
          {digits(entries.length - limit)} more
        </button>
      )}
    </details>
  );
}

const maxLine = 200; // characters

/** Returns the JSON of a small list or object, which is easier to read than its tree. */
function oneLine(value: unknown): string | undefined {
  let isPlain = typeof value === "object";
  const text = JSON.stringify(
    value,
    (_, item) => {
      isPlain &&= !(item instanceof Exact || item instanceof Undecoded);
      return item;
    },
    1,
  ).replace(/\n */g, " ");
  return isPlain && text.length <= maxLine ? text : undefined;
}

/** Shows values beside their names. It omits undefined values. */
export function NamedValues({ values, look = "" }: { values: Record<string, unknown>; look?: string }) {
  const entries = Object.entries(values).filter(([, value]) => value !== undefined);
  if (entries.length === 0) return null;
  return (
    <dl class={`fields ${look}`}>
      {entries.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>
            <Value value={oneLine(value) ?? value} depth={1} />
          </dd>
        </div>
      ))}
    </dl>
  );
}

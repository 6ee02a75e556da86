// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows a JSON value as a tree. Collapsed nodes are not rendered.

import { useState } from "preact/hooks";
import { Name } from "./components";
import { Exact, Undecoded } from "./decode";
import { bytes, digits } from "./format";

const shown = 100; // items of a list or object that are shown at first; a string shows ten times as many characters
const open = 2; // nesting levels of the tree that are expanded at first

/** Shows a JSON value as a collapsible tree. */
export function Value({ value, depth = 0 }: { value: unknown; depth?: number }) {
  if (value instanceof Exact) return <span>{value.digits}</span>;
  if (value instanceof Undecoded) return <Bytes value={value} />;
  if (typeof value === "string") return <LongText text={value} />;
  if (typeof value !== "object" || value === null) return <span>{String(value)}</span>;
  return <Items value={value} depth={depth} />;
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

function LongText({ text }: { text: string }) {
  const [isComplete, setComplete] = useState(false);
  const limit = 10 * shown;
  return (
    <bdi class="string">
      {isComplete ? text : text.slice(0, limit)}
      {text.length > limit && !isComplete && (
        <button type="button" onClick={() => setComplete(true)}>
          {digits(text.length - limit)} more characters
        </button>
      )}
    </bdi>
  );
}

function Items({ value, depth }: { value: object; depth: number }) {
  const [isOpen, setOpen] = useState(depth < open);
  const [limit, setLimit] = useState(shown);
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
                <Value value={item} depth={depth + 1} />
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

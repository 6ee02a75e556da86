// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Virtualized tables, which render only the visible rows.

import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";

/** The height of a row in pixels. It must match style.css. */
const height = 48;
const overscan = 12; // extra rows above and below the viewport

/** Renders the body of a table. It calls `more` when the user scrolls near the last row. */
export function Rows<T>({
  items,
  row,
  more,
}: {
  items: readonly T[];
  row: (item: T, index: number) => ComponentChildren;
  more: () => void;
}) {
  const body = useRef<HTMLTableSectionElement>(null);
  const [{ first, last }, setSeen] = useState({ first: 0, last: 40 });
  const current = useRef(more);
  current.current = more;
  useEffect(() => {
    const update = () => {
      const top = body.current?.getBoundingClientRect().top ?? 0;
      const seen = {
        first: Math.min(items.length, Math.max(0, Math.floor(-top / height) - overscan)),
        last: Math.max(0, Math.ceil((innerHeight - top) / height) + overscan),
      };
      setSeen((before) => (before.first === seen.first && before.last === seen.last ? before : seen));
      if (seen.last >= items.length) current.current();
    };
    update();
    addEventListener("scroll", update, { passive: true });
    addEventListener("resize", update);
    return () => {
      removeEventListener("scroll", update);
      removeEventListener("resize", update);
    };
  }, [items.length]);
  return (
    <tbody ref={body} class="rows">
      <Space rows={first} />
      {items.slice(first, last).map((item, i) => row(item, first + i))}
      <Space rows={items.length - last} />
    </tbody>
  );
}

function Space({ rows }: { rows: number }) {
  return rows > 0 ? <tr class="space" style={{ height: `${rows * height}px` }} /> : null;
}

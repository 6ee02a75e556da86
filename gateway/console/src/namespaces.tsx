// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows the storage used by each namespace, so that a user in any namespace can see which namespace
// fills the disk.

import { useState } from "preact/hooks";
import { fetchJSON } from "./api";
import { Name } from "./components";
import { bytes, digits } from "./format";
import { useLoad } from "./hooks";
import { href } from "./route";

const shown = 4; // namespaces shown initially
const maxPages = 10;

interface Size {
  namespace: string;
  agents: number;
  stored_size: number;
  /** The bytes that deleted agents still use. */
  deleted_size: number;
}

const held = (size: Size) => size.stored_size + size.deleted_size;
const address = (size: Size) => href("agents", "", { ns: size.namespace, sort: "size" });

async function load(signal: AbortSignal): Promise<Size[]> {
  const found: Size[] = [];
  let page = "";
  for (let pages = 0; pages < maxPages; pages++) {
    const query = { sizes: true, limit: 1000, page };
    const answer = await fetchJSON<{ sizes?: Size[]; next: string }>("namespaces", { query, signal });
    found.push(...(answer.sizes ?? []));
    page = answer.next;
    if (!page) break;
  }
  return found.sort((a, b) => held(b) - held(a));
}

/** Names the largest namespace, unless it is the current one. */
export function LargestNamespace({ current = "default" }: { current: string | undefined }) {
  const [largest] = useLoad(load, [], 30_000).data ?? [];
  if (!largest || largest.namespace === current) return null;
  return (
    <p class="aside">
      The largest namespace is{" "}
      <a href={address(largest)}>
        <Name>{largest.namespace}</Name>
      </a>
      , with {bytes(held(largest))}.
    </p>
  );
}

/**
 * Lists the namespaces that the user may read in full, largest first. It shows nothing if the list
 * would contain only the current namespace.
 */
export function Namespaces({ current = "default" }: { current: string | undefined }) {
  const sizes = useLoad(load, [], 30_000).data ?? [];
  const [isComplete, setComplete] = useState(false);
  if (sizes.every(({ namespace }) => namespace === current)) return null;
  const total = sizes.reduce((sum, size) => sum + held(size), 0);
  return (
    <section aria-labelledby="namespaces">
      <h2 id="namespaces">Namespaces store {bytes(total)}</h2>
      <ul class="groups">
        {sizes.slice(0, isComplete ? undefined : shown).map((size) => (
          <li key={size.namespace}>
            <a href={address(size)}>
              <b>
                <Name>{size.namespace}</Name>
              </b>
              <span class="muted">
                {digits(size.agents)} agent{size.agents !== 1 && "s"}, {bytes(size.stored_size)}
                {size.deleted_size > 0 && `, and ${bytes(size.deleted_size)} deleted`}
              </span>
              <meter min={0} max={total || 1} value={held(size)} aria-label="Share of stored data" />
            </a>
          </li>
        ))}
      </ul>
      {sizes.length > shown && !isComplete && (
        <button type="button" onClick={() => setComplete(true)}>
          {digits(sizes.length - shown)} more
        </button>
      )}
    </section>
  );
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds the newest entries of a list that nodes can page only from oldest to newest.

/**
 * Returns up to `limit` entries after the sequence number `after`, oldest first, and reports
 * whether more entries follow.
 */
export type Pager<T> = (after: number | undefined, limit: number) => Promise<{ entries: T[]; more: boolean }>;

const pageSize = 1000;

/**
 * Returns all entries if they fit into `pages` pages. Otherwise it returns the newest entries, and
 * sets `isTruncated`.
 */
export async function newest<T extends { sequence: number }>(
  page: Pager<T>,
  pages: number,
): Promise<{ entries: T[]; isTruncated: boolean }> {
  const from = async (after: number | undefined) => {
    const entries: T[] = [];
    let more = true;
    for (let i = 0; more && i < pages; i++) {
      const next = await page(entries.at(-1)?.sequence ?? after, pageSize);
      entries.push(...next.entries);
      more = next.more;
    }
    return { entries, more };
  };
  const { entries, more } = await from(undefined);
  if (!more) return { entries, isTruncated: false };

  // Search for the sequence number of the last entry. Invariant: at least one entry has a number
  // above `low`, and no entry has a number above `high`.
  const follows = async (sequence: number) => (await page(sequence, 1)).entries.length > 0;
  let low = (entries.at(-1)?.sequence ?? 1) - 1;
  let high = low + pageSize;
  while (await follows(high)) [low, high] = [high, high + 2 * (high - low)];
  while (high - low > pageSize / 2) {
    const middle = Math.floor((low + high) / 2);
    if (await follows(middle)) low = middle;
    else high = middle;
  }
  const start = Math.max(0, high - (pages - 1) * pageSize); // leave one page free for entries that were added during the search
  const latest = await from(start);
  // The pages that were loaded before the search may reach past `start`. Sequence numbers have
  // gaps, so those pages may contain some of the newest entries.
  const overlaps = start <= (entries.at(-1)?.sequence ?? 0);
  const all = [...entries.filter(({ sequence }) => overlaps && sequence <= start), ...latest.entries];
  return { entries: all.slice(-pages * pageSize), isTruncated: true };
}

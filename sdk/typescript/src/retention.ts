// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Rules that say which versions are kept.

import { invalid } from "./errors.js";

/** The rules of `hawser retention set`. A version stays if any rule keeps it. */
export interface RetentionOptions {
  /** Keeps so many of the newest versions. */
  keepLast?: number;
  /** Keeps the versions of the last so many ms. */
  keepWithin?: number;
  /** Keeps a version for each of so many hours. */
  keepHourly?: number;
  /** Keeps a version for each of so many days. */
  keepDaily?: number;
  /** Keeps a version for each of so many weeks. */
  keepWeekly?: number;
  /** Keeps all versions. It excludes the rules above. */
  keepAll?: boolean;
  /** Deletes agents that nobody has changed for so many ms. */
  expireAfter?: number;
  /** Changes nothing. */
  dryRun?: boolean;
}

/** Returns rules as a node takes them. */
export function rulesOf(options: RetentionOptions): string {
  const { keepLast, keepWithin, keepHourly, keepDaily, keepWeekly, keepAll, expireAfter, dryRun: _, ...unknown } = options;
  const [misspelt] = Object.keys(unknown); // a rule that is ignored would remove versions
  if (misspelt) throw invalid(`${misspelt} is no rule of retention`);
  for (const [name, value] of Object.entries({ keepLast, keepWithin, keepHourly, keepDaily, keepWeekly, expireAfter })) {
    if (value === undefined || (Number.isSafeInteger(value) && value >= 0)) continue;
    throw invalid(`${name} is ${value}; give a whole number that is not negative`);
  }
  if (Boolean(keepAll) === Boolean(keepLast || keepWithin || keepHourly || keepDaily || keepWeekly)) {
    throw invalid("name either rules, such as keepLast: 100, or keepAll: true");
  }
  const time = (ms: number | undefined) => (ms ? `${ms}ms` : undefined);
  const counts = { keep_last: keepLast, keep_hourly: keepHourly, keep_daily: keepDaily, keep_weekly: keepWeekly };
  return JSON.stringify({ ...counts, keep_within: time(keepWithin), expire_after: time(expireAfter) });
}

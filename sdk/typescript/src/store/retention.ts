// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Retention rules, which select the versions to keep.

import { invalid } from "../base/errors.js";

/** The rules of `hawser retention set`. A version stays if any rule keeps it. */
export interface RetentionOptions {
  /** The number of newest versions to keep. */
  keepLast?: number;
  /** Keeps the versions that are younger than this age in ms. */
  keepWithin?: number;
  /** The number of hours for which to keep one version each. */
  keepHourly?: number;
  /** The number of days for which to keep one version each. */
  keepDaily?: number;
  /** The number of weeks for which to keep one version each. */
  keepWeekly?: number;
  /** Keeps all versions. It cannot be combined with the rules above. */
  keepAll?: boolean;
  /** Deletes agents that have not changed for this time in ms. */
  expireAfter?: number;
  /** Deletes only finished agents after this time in ms. */
  expireFinishedAfter?: number;
  /** Counts the versions that would be removed, and changes nothing. */
  dryRun?: boolean;
}

/** Validates rules, and returns them as a request body. */
export function rulesOf(options: RetentionOptions): string {
  const { keepLast, keepWithin, keepHourly, keepDaily, keepWeekly, keepAll, dryRun: _, ...rest } = options;
  const { expireAfter, expireFinishedAfter, ...unknown } = rest;
  const [misspelt] = Object.keys(unknown); // ignoring a misspelled rule would remove versions
  if (misspelt) throw invalid(`unknown retention rule ${misspelt}`);
  const numbers = { keepLast, keepWithin, keepHourly, keepDaily, keepWeekly, expireAfter, expireFinishedAfter };
  for (const [name, value] of Object.entries(numbers)) {
    if (value === undefined || (Number.isSafeInteger(value) && value >= 0)) continue;
    throw invalid(`${name} must be a non-negative integer, not ${value}`);
  }
  if (Boolean(keepAll) === Boolean(keepLast || keepWithin || keepHourly || keepDaily || keepWeekly)) {
    throw invalid("specify either retention rules, such as keepLast: 100, or keepAll: true");
  }
  const time = (ms: number | undefined) => (ms ? `${ms}ms` : undefined);
  const counts = { keep_last: keepLast, keep_hourly: keepHourly, keep_daily: keepDaily, keep_weekly: keepWeekly };
  const expiry = { expire_after: time(expireAfter), expire_finished_after: time(expireFinishedAfter) };
  return JSON.stringify({ ...counts, ...expiry, keep_within: time(keepWithin) });
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * Lists, rows and jobs for the framework adapters. Applications do not need them.
 *
 * @module
 */

export {
  type AddOptions,
  type Job,
  Jobs,
  type JobsOptions,
  type Offer,
  type RestartingWork,
  type Work,
} from "./adapters/jobs.js";
export { type Edited, Lines, nameOf } from "./adapters/lines.js";
export { decodeRow, encodeRow, Rows, type RowsOf } from "./adapters/rows.js";

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/** The tables of Mastra's in-memory database that this package stores. */
export const tables = ["threads", "messages", "resources", "workflows", "observationalMemory"] as const;

/** One entry of Mastra's in-memory database: a table name, a key and a value. */
export type Row = [table: (typeof tables)[number], key: string, value: unknown];

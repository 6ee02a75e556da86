// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Accepts the connection strings of programs that were written for PostgreSQL.

import { Hawser } from "hawserdb";

// This matches database URLs, and the key=value form of libpq.
const database = /^\s*(postgres(ql)?(\+\w+)?:|(host|hostaddr|port|dbname|user|password|service|sslmode)\s*=)/i;

/** Returns a client for a connection string. An error never quotes a PostgreSQL string, which may contain a password. */
export function connect(connString: string): Hawser {
  if (typeof connString !== "string") throw new TypeError(`the connection string must be a string, not ${typeof connString}`);
  if (database.test(connString)) {
    throw new TypeError(
      'the connection string is for PostgreSQL; pass the URL of a Hawser node, such as "http://127.0.0.1:7480", or a folder, such as "file:agents.hawser"',
    );
  }
  return new Hawser(connString);
}

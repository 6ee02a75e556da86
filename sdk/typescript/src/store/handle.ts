// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The views of `Hawser`, `Agent` and `Owned` for the modules that those classes import. The classes
// document the members.

import type { Bytes } from "../base/bytes.js";
import type { Hold, LeaseConnection } from "../leases/lease.js";
import type { Admit } from "../transport/call.js";
import type { Sender } from "./message.js";
import type { StreamSender } from "./stream-sender.js";

/** A connection through which agents are read and written. */
export interface StoreConnection extends LeaseConnection {
  readonly sender: Sender;
  readonly sendsDeltas: boolean;
  readonly isLocal: boolean;
  readonly streamSender: StreamSender;
  readonly streamTtl: number | undefined;
}

/** A handle to an agent. */
export interface Handle {
  readonly name: string;
  readonly db: StoreConnection;
  readonly admit: Admit | undefined;
  fence(): Record<string, string>;
  condition(): object;
  setBase(head: number, seen?: string | null, state?: Bytes, schema?: string, labels?: Record<string, string>): void;
}

/** A handle to an agent that this process owns. */
export interface OwnedHandle extends Handle {
  readonly hold: Hold;
  readonly signal: AbortSignal;
  check(): void;
}

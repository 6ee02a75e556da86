// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The options of a call to the HTTP API, and its response.

/**
 * With the value "false", neither the node nor the transport retries a save that meets a full inbox.
 */
export const inboxWaitHeader = "Inbox-Wait";

/** With the value "true", a save under a claim keeps the commits of the agent's step. */
export const keepCommitsHeader = "Keep-Commits";

/** A node omits a response body that exceeds the first header, and reports its size in the second. */
export const maxBodyHeader = "Max-Body-Size";
export const omittedHeader = "Omitted-Body-Size";

/** Waits for a place, and returns an idempotent function that frees it. It throws if the signal aborts. */
export type Admit = (signal: AbortSignal | undefined) => Promise<() => void>;

/** Options for a request to the HTTP API. */
export interface Call {
  /** Query parameters. */
  query?: Record<string, string | number | string[] | undefined>;
  /** Headers, such as `Hawser-Fence`. */
  headers?: Record<string, string>;
  /** The request body: bytes or JSON. */
  body?: Uint8Array<ArrayBuffer> | string;
  /** The time in ms that the node may wait before it responds. */
  wait?: number;
  /**
   * Whether the call has an Idempotency-Key. If so, a lost response is reported as an unknown
   * outcome.
   */
  write?: boolean;
  /** The timeout of the call in ms, including retries and the transfer of a state. */
  timeout?: number;
  /** The time in ms after which another node or connection is tried. Default: 2000. */
  attempt?: number;
  /** Cancels the call. */
  signal?: AbortSignal | undefined;
  /**
   * If set, the response body is streamed through `Answer.stream`. The value is the max time in ms
   * to wait for each chunk.
   */
  silence?: number;
  /** @internal If false, the error of the first attempt is thrown. */
  retries?: boolean;
  /** @internal If false, an unknown outcome that a node reports is thrown at once. */
  retriesUnknown?: boolean;
  /**
   * @internal Limits concurrent calls. The timeout begins after the wait for a place. Only the first
   *   attempt holds the place, so a call that backs off delays no other call. A large transfer waits
   *   for the transport's own limit instead.
   */
  admit?: Admit | undefined;
  /** @internal The size in bytes of the state that the call loads, if it is known. */
  responseSize?: number | undefined;
  /** @internal Shared by the calls that send one write in different forms, so that each continues the earlier attempts. */
  attempts?: Attempts | undefined;
}

/** @internal The attempts of a write. */
export interface Attempts {
  /** The number of attempts that may have been executed. */
  unknown: number;
}

/** A node's response. */
export interface Answer {
  /** The HTTP status code. */
  status: number;
  /** The headers, such as `Hawser-Seen`. */
  headers: Pick<Headers, "get">;
  /** The raw body. */
  body: Uint8Array<ArrayBuffer>;
  /** The body as a stream. It is set only if the request had the option `silence`. */
  stream?: AsyncIterable<Uint8Array>;
  /** @internal Whether an earlier attempt has an unknown outcome, and so may still reach a node. */
  isRetried?: boolean;
  /** Parses the body as JSON. */
  json(): unknown;
}

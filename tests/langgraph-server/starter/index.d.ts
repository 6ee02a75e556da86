// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

export interface Options {
  /** The folder with langgraph.json. */
  project: URL;
  /** Variables in addition to those of this process. */
  env: Record<string, string>;
  /** The default is a free port. */
  port?: string;
  flags?: string[];
  /** Hides the server's warnings and errors, unless it fails to start. */
  isQuiet?: boolean;
}

export interface Server {
  pid: number;
  url: string;
  /** The link to the server's page. */
  page: string;
  /** Sends a signal, by default SIGKILL, and waits until the process has exited. */
  kill(signal?: NodeJS.Signals): Promise<void>;
}

/** The Python that has the frameworks. */
export const python: string;

/** Starts a server process, and waits until it listens. */
export function serve(options: Options): Promise<Server>;

/** Waits until `read` returns the expected value, and fails after three minutes. */
export function eventually<T>(read: () => T | Promise<T>, expected: T): Promise<void>;

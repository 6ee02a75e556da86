// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Opens the connections of one call in Node.js.

import type { Duplex } from "node:stream";

const redialInterval = 2000; // ms after which a connection that hangs gets a competitor
const maxSockets = 10; // per dial; the oldest socket has then had 20 s

/**
 * Sockets that race to become one connection to a node. A slow socket looks like one that hangs, so
 * a dial adds sockets while an attempt waits, and keeps the earlier ones for the call's next attempt.
 */
export class Dial {
  /** Whether the latest attempt has asked for a connection and got none, so that it sent nothing. */
  isUnsent = false;
  readonly #opening = new Set<Duplex>(); // oldest first
  /** A socket that connected while no attempt was waiting. */
  #late: Duplex | undefined;
  /** Ends the wait of the current attempt. */
  #settle: ((error: Error | null, socket?: Duplex) => void) | undefined;

  /** Whether the call avoids idle connections, which may be dead, because its request cannot be repeated. */
  readonly avoidsIdle: boolean;

  constructor(avoidsIdle = false) {
    this.avoidsIdle = avoidsIdle;
  }

  /** Whether the next attempt would get a connection at once. */
  get isReady(): boolean {
    return this.#late?.writable ?? false;
  }

  /** Passes the first connected socket to `done`, or an error if the newest socket fails or the signal aborts. */
  run(connect: () => Duplex, signal: AbortSignal, done: (error: Error | null, socket?: Duplex) => void): void {
    if (this.isReady) {
      const socket = this.#late;
      this.#late = undefined;
      done(null, socket);
      return;
    }
    this.isUnsent = true;
    this.#add(connect());
    const timer = setInterval(() => this.#add(connect()), redialInterval);
    const abort = () => this.#settle?.(signal.reason);
    signal.addEventListener("abort", abort);
    this.#settle = (error, socket) => {
      clearInterval(timer);
      signal.removeEventListener("abort", abort);
      this.#settle = undefined;
      this.isUnsent = !socket;
      done(error, socket);
    };
    if (signal.aborted) abort();
  }

  #add(socket: Duplex): void {
    const [oldest] = this.#opening;
    if (oldest && this.#opening.size >= maxSockets) this.#opening.delete(oldest.destroy());
    this.#opening.add(socket);
    socket.on("error", (error) => {
      if (socket === [...this.#opening].at(-1)) this.#settle?.(error);
      this.#opening.delete(socket);
    });
    socket.once("encrypted" in socket ? "secureConnect" : "connect", () => {
      this.#opening.delete(socket);
      this.close();
      if (this.#settle) this.#settle(null, socket);
      else this.#late = socket;
    });
  }

  /** Closes the sockets that no attempt has taken, which would keep the process from exiting. */
  close(): void {
    for (const socket of this.#opening) socket.destroy();
    this.#opening.clear();
    this.#late?.destroy();
    this.#late = undefined;
  }
}

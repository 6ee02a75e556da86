// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Injects faults into the example's model and bank.

import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { Services } from "../examples/chat/services.js";

/** Services whose responses a test can hold or break. */
export class Faulty extends Services {
  /** The points that responses have reached. */
  readonly points: string[] = [];
  readonly #faults: [string, (response: ServerResponse) => unknown][] = [];

  override pause = (point: string, response: ServerResponse) => {
    this.points.push(point);
    return this.#faults[0]?.[0] === point && this.#faults.shift()?.[1](response);
  };

  /** Applies a fault to the next response that reaches the point, after all earlier faults. */
  at(point: string, fault: (response: ServerResponse) => unknown): void {
    this.#faults.push([point, fault]);
  }

  /** Responds with an error status at the point. */
  fail(point: string, status: number): void {
    this.at(point, (response) => response.writeHead(status).end(JSON.stringify({ error: { message: "injected" } })));
  }

  /** Holds responses at the point until `release`, also those of retries. `reached` returns the first response. */
  hold(point: string) {
    const [reached, released] = [Promise.withResolvers<ServerResponse>(), Promise.withResolvers<void>()];
    const fault = (response: ServerResponse) => {
      this.#faults.unshift([point, fault]);
      reached.resolve(response);
      return released.promise;
    };
    this.at(point, fault);
    const release = () => {
      this.#faults.shift();
      released.resolve();
    };
    return { reached: reached.promise, release };
  }

  /** Forgets all points and payments, and fails if a fault was not applied. */
  reset(): void {
    this.points.length = 0;
    this.payments.clear();
    assert.deepEqual(this.#faults.splice(0), []);
  }

  /** Returns how often responses have reached the point. */
  count(point: string): number {
    return this.points.filter((each) => each === point).length;
  }
}

/** Waits until `read` returns the expected value. */
export async function eventually<T>(read: () => T | Promise<T>, expected: T): Promise<void> {
  for (const end = performance.now() + 60_000; performance.now() < end; await sleep(25)) {
    if (isDeepStrictEqual(await read(), expected)) return;
  }
  assert.deepEqual(await read(), expected);
}

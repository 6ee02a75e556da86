// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Random states and changes, for the tests of caches.

import { Random } from "./random.js";

type Container = Record<string, unknown> | unknown[];

/** A value whose JSON depends on the key under which it is stored, and on a private field. */
class Counter {
  #count = 0;
  increment() {
    this.#count++;
  }
  toJSON(key: string) {
    return `${key}: ${this.#count}`;
  }
}

/** Returns the objects in a value. A shared object is listed once for each place. */
export function objectsOf(value: unknown): object[] {
  return typeof value === "object" && value !== null ? [value, ...Object.values(value).flatMap(objectsOf)] : [];
}

/** Generates states and changes from a seed. */
export class Mutator extends Random {
  key(): string {
    return this.choose([`k${this.below(30)}`, `k${this.below(30)}`, `${this.below(9)}`, "é"]);
  }

  value(depth = 1): unknown {
    const kind = this.below(depth < 3 ? 40 : 25);
    if (kind === 0) return this.choose([new Date(0), new Counter()]);
    if (kind < 18) return this.choose([0, -0, 1, "1", 1n, 2n ** 70n, true, false, null, "", 'é"\n→', "\ufeff😀", 2 ** 60, 1e21]);
    if (kind < 25) return "x".repeat(this.below(120));
    const items = Array.from({ length: this.below(6) }, () => this.value(depth + 1));
    return kind < 32 ? items : Object.fromEntries(items.map((item) => [this.key(), item]));
  }

  state(): unknown {
    const messages = Array.from({ length: 40 }, () => this.value());
    const files = Object.fromEntries(Array.from({ length: 20 }, (_, n) => [n ? `f${n}` : "__proto__", this.value()]));
    return this.below(4) > 0 ? { step: 0, messages, agent: { files, text: "x".repeat(300) } } : messages;
  }

  /** Makes one random change in place. */
  change(state: unknown): void {
    const objects = objectsOf(state);
    const largest = [...objects].sort((a, b) => Object.keys(b).length - Object.keys(a).length).slice(0, 3);
    const target = this.choose(this.below(2) ? objects : largest);
    const shared = objectsOf(this.choose(objects));
    const value = this.below(7) === 0 && shared.length < 10 && !shared.includes(target) ? shared[0] : this.value();
    if (target instanceof Date) target.setTime(target.getTime() + 1);
    else if (target instanceof Counter) target.increment();
    else this.#changeContainer(target as Container, value);
  }

  #changeContainer(target: Container, value: unknown): void {
    const action = this.below(5);
    if (Array.isArray(target)) {
      const index = this.below(target.length);
      if (action < 2) target.push(value);
      else if (action === 2) target[index] = value;
      else if (action === 3) target.splice(index, 1 + this.below(3));
      else target.splice(this.below(target.length), 0, ...target.splice(index, 1));
      return;
    }
    const key = (action >= 2 && this.choose(Object.keys(target).filter((name) => name !== "__proto__"))) || this.key();
    const old = target[key];
    if (action < 3) target[key] = action === 0 && this.below(3) === 0 ? undefined : value;
    else delete target[key];
    if (action === 4) target[key] = old; // re-adding the deleted key changes only the order of the keys
  }
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Finds the fields that both a transaction and a waiting step have changed.

type Field = { path: string[]; value: unknown };

/** Stands for an empty array or object that a transaction has added. The step may fill it. */
const empty = Symbol();

/** The values that transactions have given to the fields of a step's decoded state. */
export class ChangedFields {
  readonly #fields = new Map<string, Field>();

  get isEmpty(): boolean {
    return this.#fields.size === 0;
  }

  /** Records the changes that transactions have made during one wait. */
  add(before: unknown, after: unknown): void {
    for (const [key, field] of this.#fields) {
      field.value = leafOf(valueAt(after, field.path));
      if (hasFields(field.value)) this.#fields.delete(key); // the comparison records its fields
    }
    this.#compare([], before, after);
  }

  #compare(path: string[], before: unknown, after: unknown): void {
    if (hasFields(after)) {
      if (!hasFields(before) && leafOf(after) === empty) this.#fields.set(JSON.stringify(path), { path, value: empty });
      const keys = new Set([...Object.keys(hasFields(before) ? before : {}), ...Object.keys(after)]);
      for (const key of keys) this.#compare([...path, key], valueAt(before, [key]), valueAt(after, [key]));
    } else if (before !== after) {
      this.#fields.set(JSON.stringify(path), { path, value: after });
    }
  }

  /** Returns the path of a recorded field that has another value in `state`, if there is one. */
  changedIn(state: unknown): string | undefined {
    for (const { path, value } of this.#fields.values()) {
      const found = valueAt(state, path);
      if (value === empty ? !hasFields(found) : found !== value) return `/${path.join("/")}`;
    }
    return undefined;
  }

  /** Returns the paths of the recorded fields. */
  paths(): string[] {
    return Array.from(this.#fields.values(), ({ path }) => `/${path.join("/")}`);
  }
}

const hasFields = (value: unknown): value is Record<string, unknown> => typeof value === "object" && value !== null;

const leafOf = (value: unknown) => (hasFields(value) && Object.keys(value).length === 0 ? empty : value);

function valueAt(state: unknown, path: string[]): unknown {
  return path.reduce((value, key) => (hasFields(value) && Object.hasOwn(value, key) ? value[key] : undefined), state);
}

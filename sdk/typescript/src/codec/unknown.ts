// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Keeps the stored fields that the option `parse` drops, because another build of the program may need them.
//
// A field is unknown if decoding and encoding the state drops it. The field belongs to its object, and a save adds it
// to that object's successor: the same object, a spread copy, or an equal copy that cannot be another record.
// docs/reference/run.md has the rules.

import { HawserError } from "../base/errors.js";
import { type Codec, decodeJson, type Encoded, encode, isJson, isSame, plain, stringify } from "./state.js";

type Json = Record<string, unknown>;
type Path = (string | number)[];

/** A JSON object of an encoded state. */
interface Entry {
  path: Path;
  /** The path without list indexes. */
  slot: string;
  value: Json;
  /** The object that was encoded, unless a `toJSON` hides it. */
  instance: Tagged | undefined;
  text: string;
  /** This object and all objects in it, in the order of the JSON. */
  tree: Entry[];
  /** The innermost object around this one. */
  parent?: Entry;
  /** The list that has this object as an item. */
  list: Entry[] | undefined;
  unknown: [string, unknown][];
}

const reasonEqual = "the step moved or removed one of several equal objects";
const reasonReplaced = "the step replaced its object, or removed that object and added a similar one";

/** Marks an object that has unknown fields. A spread copies the mark, and JSON omits it. */
const tag = Symbol("hawserdb.unknownFields");
type Tagged = Json & { [tag]?: symbol };

/** The unknown fields of one decoded state. */
export class UnknownFields {
  readonly #decode: (state: Encoded) => unknown;
  #entries: Entry[] = [];
  /** The entries, by their objects and by their marks. */
  readonly #known = new Map<unknown, Entry | undefined>();

  constructor(decode: (state: Encoded) => unknown) {
    this.#decode = decode;
  }

  /** Whether the state has any unknown field. */
  get exist(): boolean {
    return this.#entries.length > 0;
  }

  /** Records the fields of `stored` that `state` lacks. Call it before the program changes the state. */
  find(stored: Encoded, state: unknown, codec: Codec = plain): void {
    this.#entries = [];
    this.#known.clear();
    const encoded = attempt(() => codec.encode(state)); // the save reports an error, unless the step replaces the value
    if (!encoded || !isJson(encoded.type) || !isJson(stored.type) || isSame(encoded, stored)) return;
    const known = decodeJson(encoded.data);
    const found = new Map<unknown, Entry["unknown"]>();
    compare(decodeJson(stored.data), known, [], found);
    if (found.size === 0) return;
    this.#entries = entriesOf(known, state, []);
    for (const entry of this.#entries) {
      const { instance, value } = entry;
      entry.unknown = found.get(value) ?? [];
      if (!instance) continue;
      const isShared = this.#known.has(instance); // an object that the state has twice identifies neither place
      this.#known.set(instance, isShared ? undefined : entry);
      const mark = Symbol();
      if (found.has(value) && Reflect.set(instance, tag, mark) && !isShared) this.#known.set(mark, entry);
    }
  }

  /** Returns `encoded`, the JSON of `state`, with the unknown fields. It throws if their place is ambiguous. */
  add(encoded: Encoded, state: unknown): Encoded {
    if (!this.exist || !isJson(encoded.type)) return encoded;
    const root = decodeJson(encoded.data);
    const fields = [...match(this.#entries, entriesOf(root, state, []), this.#known)].flatMap(([entry, old]) =>
      old.unknown.filter(([name]) => !Object.hasOwn(entry.value, name)).map(([name, value]) => ({ entry, name, value })),
    );
    const withFields = (added: typeof fields): Encoded => {
      for (const { entry, name, value } of added)
        Object.defineProperty(entry.value, name, { value, enumerable: true, configurable: true }); // also for "__proto__"
      const merged = encode(root);
      for (const { entry, name } of added) delete entry.value[name];
      return merged;
    };
    // `parse` may read a field under a former name. That field is not unknown, and would override the step's value.
    const decoded = (data: Encoded) => attempt(() => stringify(this.#decode(data), "state"));
    const [merged, expected] = [withFields(fields), decoded(encoded)];
    if (expected === undefined || decoded(merged) === expected) return merged;
    const groups = [...groupBy(fields, ({ entry, name }) => entry.slot + name).values()];
    const ignored = groups.filter((group) => [expected, undefined].includes(decoded(withFields(group)))).flat();
    if (decoded(encoded) !== expected) return merged; // `parse` adds a time or a random value, so the comparisons show nothing
    const [first, result] = [ignored[0], withFields(ignored)];
    if (first && decoded(result) !== expected)
      throw ambiguous(first.entry.path, first.name, "the changed state does not decode with it");
    return result;
  }
}

function ambiguous(path: Path, name: string, reason: string): HawserError {
  const field = [...path, name].map((step) => (typeof step === "number" ? `[${step}]` : `.${step}`)).join("");
  const detail = `cannot keep the field state${field}, which this build does not know: ${reason}; nothing was saved; run a build that knows the field, or remove the field with a migration`;
  return new HawserError({ code: "schema", retry: "never", detail });
}

function attempt<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch {
    return undefined;
  }
}

const isContainer = (value: unknown): value is Json => typeof value === "object" && value !== null;
const isObject = (value: unknown): value is Json => isContainer(value) && !Array.isArray(value);

function groupBy<T>(items: T[], key: (item: T) => string): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const item of items) groups.get(key(item))?.push(item) ?? groups.set(key(item), [item]);
  return groups;
}

/** Returns the objects in the JSON value of an instance. Each object precedes the objects in it. */
function entriesOf(value: unknown, encoded: unknown, path: Path, list?: Entry[]): Entry[] {
  if (Array.isArray(value)) {
    const [items, instances] = [[] as Entry[], Array.isArray(encoded) && encoded.length === value.length ? encoded : []];
    return value.flatMap((item, i) => entriesOf(item, instances[i], [...path, i], items));
  }
  if (!isObject(value)) return [];
  const instance = isObject(encoded) ? encoded : undefined;
  const slot = JSON.stringify(path.map((step) => (typeof step === "number" ? 0 : step)));
  const entry: Entry = { path, slot, value, instance, text: stringify(value, "state"), tree: [], list, unknown: [] };
  list?.push(entry);
  entry.tree = [entry, ...Object.entries(value).flatMap(([name, item]) => entriesOf(item, instance?.[name], [...path, name]))];
  for (const inner of entry.tree.slice(1)) inner.parent ??= entry;
  return entry.tree;
}

/** Records the unknown fields of each object in `known` that has any. */
function compare(stored: unknown, known: unknown, path: Path, found: Map<unknown, Entry["unknown"]>): void {
  if (Array.isArray(stored) && Array.isArray(known)) {
    for (const [i, source] of sources(stored, known, path).entries()) compare(source, known[i], [...path, i], found);
  } else if (isObject(stored) && isObject(known)) {
    const unknown = Object.entries(stored).filter(([name]) => !Object.hasOwn(known, name));
    if (unknown.length > 0) found.set(known, unknown);
    for (const [name, value] of Object.entries(known))
      if (Object.hasOwn(stored, name)) compare(stored[name], value, [...path, name], found);
  }
}

/** Returns the stored item for each decoded item, because `parse` may sort or filter a list. */
function sources(stored: unknown[], known: unknown[], path: Path): unknown[] {
  const agree = (before: unknown, after: Json) =>
    isObject(before) && Object.entries(after).every(([k, v]) => isContainer(v) || !Object.hasOwn(before, k) || before[k] === v);
  const [rest, found] = [[...stored], [] as unknown[]];
  for (const item of known) {
    const index = isObject(item) ? rest.findIndex((other) => agree(other, item)) : -1;
    if (index < 0) break;
    found.push(...rest.splice(index, 1));
  }
  if (found.length === known.length) return found;
  if (stored.length === known.length) return stored;
  const names = (items: unknown[]) => new Set(items.filter(isObject).flatMap(Object.keys));
  const after = names(known);
  const lost = [...names(stored)].find((name) => !after.has(name));
  if (after.size > 0 && lost !== undefined)
    throw ambiguous([...path, 0], lost, "decoding changes both the length and the items of its list");
  return [];
}

/** Returns the predecessor of each new object that has one. It throws if an unknown field might be misplaced. */
function match(olds: Entry[], news: Entry[], known: Map<unknown, Entry | undefined>): Map<Entry, Entry> {
  const source = new Map<Entry, Entry>();
  for (const entry of news) {
    const isRoot = entry.path.length === 0 && olds[0]?.path.length === 0; // the state itself may be replaced
    const old = isRoot ? olds[0] : (known.get(entry.instance) ?? known.get(entry.instance?.[tag]));
    if (old) source.set(entry, old);
  }
  const identical = new Map([...source].map(([entry, old]) => [old, entry]));
  const taken = new Set(identical.keys());
  const carriers = (old: Entry) => old.tree.filter((each) => each.unknown.length > 0 && !identical.has(each));
  const check = (old: Entry, reason: string) => {
    const [carrier] = carriers(old);
    if (carrier) throw ambiguous(carrier.path, carrier.unknown[0]?.[0] ?? "", reason);
  };
  const paired: [old: Entry, copy: Entry][] = [];
  // Pair equal copies in the same place or list, and then anywhere. Outer objects come first.
  for (const key of [({ slot, text }: Entry) => slot + text, ({ text }: Entry) => text]) {
    const copies = groupBy(news, key);
    for (const [name, group] of groupBy(
      olds.toSorted((a, b) => b.text.length - a.text.length),
      key,
    )) {
      const before = group.filter((old) => !taken.has(old));
      let after = copies.get(name)?.filter((entry) => !source.has(entry)) ?? [];
      if (after.length === 0) continue;
      const byPath = new Map(after.map((entry) => [JSON.stringify(entry.path), entry]));
      const inPlace = before.flatMap(({ path }) => byPath.get(JSON.stringify(path)) ?? []);
      const fields = ({ tree }: Entry) => stringify([...tree.map(({ unknown }) => unknown)], "state");
      if (inPlace.length === before.length) after = inPlace;
      else if (after.length > before.length || new Set(before.map(fields)).size > 1)
        for (const old of before) check(old, reasonEqual);
      for (const [i, old] of before.slice(0, after.length).entries()) {
        paired.push([old, after[i] as Entry]);
        for (const [k, inner] of old.tree.entries()) {
          const entry = after[i]?.tree[k] as Entry;
          if (!source.has(entry)) source.set(entry, inner);
          taken.add(inner);
        }
      }
    }
  }
  const removed = removedItems(olds, identical, source);
  const added = news.filter((entry) => !source.has(entry));
  for (const old of olds) {
    if (taken.has(old) || removed.has(old) || carriers(old).length === 0) continue;
    const has = (entry: Entry, name: string) => Object.hasOwn(entry.value, name);
    const isSimilar = (entry: Entry) => entry.slot === old.slot || Object.keys(old.value).some((name) => has(entry, name));
    // A step may write fields that its own `parse` drops. An object that has such a field is no copy.
    if (added.some((entry) => isSimilar(entry) && !old.unknown.some(([name]) => has(entry, name)))) check(old, reasonReplaced);
  }
  // An equal object may be another record, and not a copy.
  const oldPaths = new Set(olds.map(({ path }) => JSON.stringify(path)));
  const uncopiedSlots = new Set([...identical.keys()].map(({ slot }) => slot));
  const twins = new Map(added.map(({ text, slot }) => [text, slot]));
  for (const [old, copy] of paired) {
    if ((twins.get(old.text) ?? old.slot) !== old.slot) check(old, reasonEqual);
    const place = formerPath(copy, source);
    if (JSON.stringify(place) === JSON.stringify(old.path)) continue;
    const isOccupied = typeof place?.at(-1) === "string" && oldPaths.has(JSON.stringify(place));
    if (!place || isOccupied || uncopiedSlots.has(old.slot) || uncopiedSlots.has(copy.slot)) check(old, reasonReplaced);
  }
  return source;
}

/** Returns the path that an object's place had before the step, or undefined in a new record. */
function formerPath({ path, parent }: Entry, source: Map<Entry, Entry>): Path | undefined {
  return parent ? source.get(parent)?.path.concat(path.slice(parent.path.length)) : path;
}

/** Returns the objects that a step has cut out of a list: a later item is still there, and no new item precedes it. */
function removedItems(olds: Entry[], identical: Map<Entry, Entry>, source: Map<Entry, Entry>): Set<Entry> {
  const removed = new Set<Entry>();
  for (const list of new Set(olds.flatMap(({ list }) => (list ? [list] : [])))) {
    let gone: Entry[] = [];
    for (const old of list) {
      const entry = identical.get(old);
      if (!entry) {
        gone.push(old);
        continue;
      }
      const previous = gone.length > 0 ? entry.list?.[entry.list.indexOf(entry) - 1] : undefined;
      if (!previous || source.has(previous)) for (const each of gone.flatMap(({ tree }) => tree)) removed.add(each);
      gone = [];
    }
  }
  return removed;
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The types of states and of the results of effects after JSON. This file has no code.

/**
 * The type of a value that a save or an effect has stored. A value with `toJSON`, such as a `Date` or a `URL`, is replaced by
 * the result of that method. An instance loses its methods and getters, and a small `bigint` becomes a number.
 */
export type Recorded<T> = T extends { toJSON(...args: never[]): infer J }
  ? Recorded<J>
  : T extends bigint
    ? bigint | number
    : T extends Uint8Array | string | number | boolean
      ? T
      : T extends ReadonlySet<infer V>
        ? Set<Recorded<V>>
        : T extends ReadonlyMap<infer K, infer V>
          ? Map<Recorded<K>, Recorded<V>>
          : T extends readonly unknown[]
            ? { [I in keyof T]: Recorded<T[I]> }
            : T extends object
              ? {
                  [K in keyof T as T[K] extends (...args: never[]) => unknown ? (0 extends 1 & T[K] ? K : never) : K]: Recorded<
                    T[K]
                  >;
                }
              : T;

/**
 * A type that includes `true` if a round trip through JSON changes any part of T. The search depth
 * is limited, because types can be recursive.
 */
export type Changes<T, Depth extends unknown[] = []> = 0 extends 1 & T
  ? false
  : Depth["length"] extends 5
    ? false
    : T extends { toJSON(...args: never[]): unknown } | ((...args: never[]) => unknown) | bigint
      ? true
      : T extends Uint8Array | string | number | boolean
        ? false
        : T extends Iterable<infer V>
          ? Changes<V, [...Depth, 0]>
          : T extends object
            ? Changes<T[keyof T], [...Depth, 0]>
            : false;

/**
 * A rest parameter type that makes an overload match only if a round trip through JSON changes T.
 */
export type IfChanged<T> = true extends Changes<T> ? [] : [never];

/**
 * Requires the option `parse` if a round trip through JSON changes T. A type parameter needs no `parse`: the compiler takes
 * an unresolved condition for its branch that is not `any`.
 */
// biome-ignore lint/suspicious/noExplicitAny: no other type lets a type parameter pass
export type ParseIfChanged<T> = [true extends Changes<T> ? any : never] extends [never] ? unknown : { parse: unknown };

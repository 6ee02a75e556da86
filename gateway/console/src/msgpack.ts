// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Reads MessagePack as LangGraph writes it: https://github.com/msgpack/msgpack/blob/master/spec.md.

const maxDepth = 100;

/** Decodes a MessagePack value, or throws a RangeError if the bytes are malformed. */
export function unpack(bytes: Uint8Array): unknown {
  return new Reader(bytes).value(0);
}

class Reader {
  #at = 0;
  readonly #view: DataView;

  constructor(readonly bytes: Uint8Array) {
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  value(depth: number): unknown {
    if (depth > maxDepth) throw new RangeError("the value is nested too deeply");
    const kind = this.#number(1);
    if (kind < 0x80) return kind;
    if (kind < 0x90) return this.#map(kind & 0x0f, depth);
    if (kind < 0xa0) return this.#list(kind & 0x0f, depth);
    if (kind < 0xc0) return this.#text(kind & 0x1f);
    if (kind >= 0xe0) return kind - 0x100;
    switch (kind) {
      case 0xc0:
        return null;
      case 0xc2:
        return false;
      case 0xc3:
        return true;
      case 0xc4:
      case 0xc5:
      case 0xc6:
        return `${this.#take(this.#number(2 ** (kind - 0xc4))).length} bytes`;
      case 0xc7:
      case 0xc8:
      case 0xc9:
        return this.#extension(this.#number(2 ** (kind - 0xc7)), depth);
      case 0xca:
        return this.#view.getFloat32(this.#skip(4));
      case 0xcb:
        return this.#view.getFloat64(this.#skip(8));
      case 0xcc:
      case 0xcd:
      case 0xce:
        return this.#number(2 ** (kind - 0xcc));
      case 0xcf:
        return this.#big(this.#view.getBigUint64(this.#skip(8)));
      case 0xd0:
        return this.#view.getInt8(this.#skip(1));
      case 0xd1:
        return this.#view.getInt16(this.#skip(2));
      case 0xd2:
        return this.#view.getInt32(this.#skip(4));
      case 0xd3:
        return this.#big(this.#view.getBigInt64(this.#skip(8)));
      case 0xd4:
      case 0xd5:
      case 0xd6:
      case 0xd7:
      case 0xd8:
        return this.#extension(2 ** (kind - 0xd4), depth);
      case 0xd9:
      case 0xda:
      case 0xdb:
        return this.#text(this.#number(2 ** (kind - 0xd9)));
      case 0xdc:
      case 0xdd:
        return this.#list(this.#number(2 ** (kind - 0xdb)), depth);
      case 0xde:
      case 0xdf:
        return this.#map(this.#number(2 ** (kind - 0xdd)), depth);
    }
    throw new RangeError(`unknown MessagePack type ${kind}`);
  }

  #skip(length: number): number {
    const at = this.#at;
    this.#at += length;
    if (this.#at > this.bytes.length) throw new RangeError("the value is truncated");
    return at;
  }

  #take(length: number): Uint8Array {
    const at = this.#skip(length);
    return this.bytes.subarray(at, at + length);
  }

  #number(length: number): number {
    return this.#take(length).reduce((sum, byte) => 256 * sum + byte, 0);
  }

  #big(n: bigint): number | string {
    return Number.isSafeInteger(Number(n)) ? Number(n) : String(n);
  }

  #text(length: number): string {
    return new TextDecoder().decode(this.#take(length));
  }

  #list(length: number, depth: number): unknown[] {
    const items: unknown[] = [];
    for (let i = 0; i < length; i++) items.push(this.value(depth + 1));
    return items;
  }

  #map(length: number, depth: number): Record<string, unknown> {
    const entries: [string, unknown][] = [];
    for (let i = 0; i < length; i++) {
      const key = this.value(depth + 1);
      entries.push([typeof key === "string" ? key : JSON.stringify(key), this.value(depth + 1)]);
    }
    return Object.fromEntries(entries);
  }

  /**
   * Reads an extension value. A Python object is encoded as its module, its class and its data;
   * only the data is returned.
   */
  #extension(length: number, depth: number): unknown {
    const code = this.#number(1);
    const value = new Reader(this.#take(length)).value(depth + 1);
    return code <= 5 && Array.isArray(value) ? value[2] : value;
  }
}

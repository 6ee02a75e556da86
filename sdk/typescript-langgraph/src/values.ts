// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Serializes and encrypts values so that deltas between versions stay small. Python uses the same
// format.

import { createHash } from "node:crypto";
import { JsonPlusSerializer, type SerializerProtocol } from "@langchain/langgraph-checkpoint";
import type { Cipher } from "./aes.js";
import { reader } from "./json.js";
import type { Value } from "./record.js";

// An encrypted value is split into pieces. `first` is the size in bytes of the first piece, and
// `others` is the size of later pieces. An unchanged piece keeps its ciphertext, and a new piece
// gets a new nonce.
const first = 64;
const others = 1024;
const minSearchSize = 16; // earlier pieces with fewer bytes are not searched for in the new data

type Piece = [data: Uint8Array, ciphertext: Uint8Array];

const hash = (data: Uint8Array): Buffer => createHash("sha256").update(data).digest();

/** Encrypts a value. `before` is its previous version, if known. */
export function seal(cipher: Cipher, { kind, pieces: [data = Buffer.alloc(0)] }: Value, before?: Value): Value {
  const known = before?.kind.endsWith(`+${cipher.name}`) ? decrypted(cipher, before) : [];
  const pieces = cut(Buffer.from(data.buffer, data.byteOffset, data.length), known, cipher);
  const whole = cipher.encrypt(hash(data)); // an encrypted hash of the whole value, which reveals dropped or reordered pieces
  return {
    kind: `${kind}+${cipher.name}`,
    pieces: [whole, ...pieces.map(([, ciphertext]) => ciphertext)],
    plain: pieces.map(([data]) => data),
  };
}

/** Reverses `seal`. */
function open(cipher: Cipher | undefined, value: Value): Value {
  const at = value.kind.lastIndexOf("+");
  if (at < 0) return value;
  const name = value.kind.slice(at + 1);
  if (cipher?.name !== name) {
    throw new Error(`the thread is encrypted with ${name}: pass the cipher to the checkpointer, { cipher: aes(key) }`);
  }
  const data = Buffer.concat(decrypted(cipher, value).map(([data]) => data));
  if (!hash(data).equals(cipher.decrypt(value.pieces[0] as Uint8Array))) {
    throw new Error("the pieces of an encrypted value differ from those that were saved");
  }
  return { kind: value.kind.slice(0, at), pieces: [data] };
}

/** Decrypts and deserializes a value. */
export async function load(serde: SerializerProtocol, cipher: Cipher | undefined, value: Value): Promise<unknown> {
  const read = readerOf(serde, cipher, value);
  return read ? read() : loadTyped(serde, open(cipher, value));
}

/**
 * Returns a function that decodes a value, or `undefined` if LangGraph's own serializer must decode
 * it.
 */
export function readerOf(serde: SerializerProtocol, cipher: Cipher | undefined, value: Value): (() => unknown) | undefined {
  if (!/^json\b/.test(value.kind) || Object.getPrototypeOf(serde) !== JsonPlusSerializer.prototype) return undefined;
  return reader(dataOf(open(cipher, value)));
}

async function loadTyped(serde: SerializerProtocol, value: Value): Promise<unknown> {
  try {
    return await serde.loadsTyped(value.kind, dataOf(value));
  } catch (cause) {
    if (value.kind !== "msgpack") throw cause;
    throw new Error("this thread was written by Python in msgpack, which LangGraph.js cannot read", { cause });
  }
}

function dataOf({ pieces }: Value): Uint8Array {
  return pieces.length === 1 ? (pieces[0] as Uint8Array) : Buffer.concat(pieces);
}

/**
 * Returns the plaintext and the ciphertext of each piece of an encrypted value. The plaintext is
 * cached in the value, so each piece is decrypted only once.
 */
function decrypted(cipher: Cipher, value: Value): Piece[] {
  const ciphertexts = value.pieces.slice(1);
  value.plain ??= ciphertexts.map((ciphertext) => cipher.decrypt(ciphertext));
  return value.plain.map((data, i) => [data, ciphertexts[i] as Uint8Array]);
}

/**
 * Splits data into pieces and encrypts each piece. `known` holds the pieces of the previous value,
 * and a piece that is unchanged keeps its ciphertext.
 */
function cut(data: Buffer, known: Piece[], cipher: Cipher): Piece[] {
  const pieces: Piece[] = [];
  for (let at = 0, next = 0; at < data.length;) {
    const found = find(data, at, known, next);
    for (let end: number; at < found.begin; at = end) {
      end = Math.min(at + (at > 0 ? others : first), found.begin);
      const piece = data.subarray(at, end);
      pieces.push([piece, cipher.encrypt(piece)]);
    }
    for (next = found.next; next < known.length; next++) {
      const piece = known[next] as Piece;
      if (!isAt(data, at, piece[0])) break;
      pieces.push(piece);
      at += piece[0].length;
    }
  }
  return pieces;
}

/**
 * Searches `data` for the next piece of the previous value that can be reused. Returns the piece's
 * offset in `data` and its index in `known`. The search starts at `known[from]`, and doubles its
 * distance from there after each miss.
 */
function find(data: Buffer, at: number, known: Piece[], from: number): { begin: number; next: number } {
  for (let step = 0; from + step < known.length; step = 2 * step || 1) {
    let next = from + step;
    const [piece] = known[next] as Piece;
    let begin = piece.length >= minSearchSize ? data.indexOf(piece, at) : -1;
    if (begin < 0) continue;
    for (; next > from; next--) {
      const [before] = known[next - 1] as Piece;
      if (begin - before.length < at || !isAt(data, begin - before.length, before)) break;
      begin -= before.length;
    }
    return { begin, next };
  }
  return { begin: data.length, next: known.length };
}

function isAt(data: Buffer, at: number, piece: Uint8Array): boolean {
  return at + piece.length <= data.length && data.compare(piece, 0, piece.length, at, at + piece.length) === 0;
}

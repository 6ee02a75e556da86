// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { builtin } from "./runtime.js";

export type Bytes = Uint8Array<ArrayBuffer>;

const nodeBuffer = builtin?.("node:buffer");

/** Returns `bytes` random bytes, hex-encoded. */
export function random(bytes: number): string {
  return crypto.getRandomValues(new Uint8Array(bytes)).toHex();
}

/** Returns a string with one character for each byte. */
export function latin1(bytes: Uint8Array): string {
  let text = "";
  for (let i = 0; i < bytes.length; i += 8192) text += String.fromCharCode(...bytes.subarray(i, i + 8192));
  return text;
}

/** Returns the length of the whole chunks with which both arrays begin, or 0 if the runtime cannot compare them quickly. */
export function commonChunks(a: Uint8Array, b: Uint8Array, chunk: number): number {
  let same = 0;
  for (let end = chunk; end <= Math.min(a.length, b.length); end += chunk) {
    if (nodeBuffer?.Buffer.compare(a.subarray(same, end), b.subarray(same, end)) !== 0) break;
    same = end;
  }
  return same;
}

/** Reports whether two arrays have the same bytes. */
export function equal(a: Uint8Array, b: Uint8Array): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  return nodeBuffer ? nodeBuffer.Buffer.compare(a, b) === 0 : a.every((byte, i) => byte === b[i]);
}

/** Concatenates byte arrays. */
export function join(parts: Uint8Array[]): Bytes {
  const all = new Uint8Array(parts.reduce((size, part) => size + part.length, 0));
  let end = 0;
  for (const part of parts) {
    all.set(part, end);
    end += part.length;
  }
  return all;
}

/** Reports whether the concatenation of `parts` equals `whole`. It compares no part that is a view of its place in `whole`. */
export function isJoined(parts: Uint8Array[], whole: Uint8Array): boolean {
  let at = 0;
  for (const part of parts) {
    const isView = part.buffer === whole.buffer && part.byteOffset === whole.byteOffset + at;
    if (!isView && !equal(part, whole.subarray(at, at + part.length))) return false;
    at += part.length;
  }
  return at === whole.length;
}

const sync = builtin?.("node:crypto");
const long = 4 << 20; // larger inputs are hashed on another thread, which costs a copy

/** Returns the SHA-256. */
export async function sha256(data: Bytes): Promise<Uint8Array> {
  if (sync && data.length < long) return sync.createHash("sha256").update(data).digest();
  return new Uint8Array(await crypto.subtle.digest("SHA-256", data));
}

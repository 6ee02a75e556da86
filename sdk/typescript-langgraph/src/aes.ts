// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// AES in EAX mode, which LangGraph uses in Python. It is built from Node.js's CTR mode, and from
// CBC for the MAC (CMAC, RFC 4493).

import { createCipheriv, randomBytes, timingSafeEqual } from "node:crypto";

const block = 16; // bytes; also the size of a nonce and of a tag

/** Encrypts values. Implement it to use a cipher other than `aes`. */
export interface Cipher {
  /**
   * The cipher's name, which is stored with each value so that readers know how it was encrypted.
   */
  readonly name: string;
  /** Encrypts data. The result need not be deterministic. */
  encrypt(data: Uint8Array): Uint8Array;
  /** Decrypts data, and throws if it was tampered with. */
  decrypt(bytes: Uint8Array): Uint8Array;
}

/**
 * Returns the cipher of LangGraph's `EncryptedSerializer.from_pycryptodome_aes()`. The key has 16,
 * 24 or 32 bytes, and defaults to `$LANGGRAPH_AES_KEY`.
 */
export function aes(key: Uint8Array | string = process.env.LANGGRAPH_AES_KEY ?? ""): Cipher {
  const secret = Buffer.from(key as string);
  if (![16, 24, 32].includes(secret.length)) {
    throw new TypeError(
      `an AES key must be 16, 24 or 32 bytes, not ${secret.length}; pass it as an argument or in $LANGGRAPH_AES_KEY`,
    );
  }
  const run = (mode: string, start: Uint8Array, data: Uint8Array) =>
    createCipheriv(`aes-${8 * secret.length}-${mode}`, secret, start)
      .setAutoPadding(false)
      .update(data);

  const zeros = Buffer.alloc(block);
  const whole = double(run("cbc", zeros, zeros));
  const padded = double(whole);

  /**
   * Returns the MAC of one input of EAX mode. `part` is 0 for the nonce, 1 for the header, and 2
   * for the ciphertext.
   */
  const sum = (part: number, data: Uint8Array): Buffer => {
    const size = block + data.length;
    const all = Buffer.alloc(Math.ceil(size / block) * block);
    all[block - 1] = part;
    all.set(data, block);
    if (size < all.length) all[size] = 0x80;
    const last = all.subarray(-block);
    last.set(xor(last, size < all.length ? padded : whole));
    return run("cbc", zeros, all).subarray(-block);
  };
  const header = sum(1, zeros.subarray(0, 0));

  return {
    name: "aes",
    encrypt: (data) => {
      const nonce = randomBytes(block);
      const start = sum(0, nonce);
      const bytes = run("ctr", start, data);
      return Buffer.concat([nonce, xor(xor(start, header), sum(2, bytes)), bytes]);
    },
    decrypt: (all) => {
      const bytes = all.subarray(2 * block);
      const start = sum(0, all.subarray(0, block));
      const tag = xor(xor(start, header), sum(2, bytes));
      const found = all.subarray(block, 2 * block);
      if (found.length < block || !timingSafeEqual(tag, found)) {
        throw new Error("cannot decrypt a value: the key is wrong, or the value was modified");
      }
      return run("ctr", start, bytes);
    },
  };
}

function xor(a: Uint8Array, b: Uint8Array): Buffer {
  return Buffer.from(a.map((byte, i) => byte ^ (b[i] as number)));
}

/** Doubles a 128-bit value in CMAC's finite field. */
function double(bytes: Uint8Array): Buffer {
  const carry = (bytes[0] as number) >> 7;
  const twice = Buffer.from(bytes.map((byte, i) => (byte << 1) | ((bytes[i + 1] ?? 0) >> 7)));
  twice[block - 1] = (twice[block - 1] as number) ^ (carry * 0x87);
  return twice;
}

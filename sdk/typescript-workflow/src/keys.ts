// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The secrets from which the encryption key of each run is derived.

import { createCipheriv, createDecipheriv, createHash, hkdfSync, randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { WorkflowWorldError } from "@workflow/errors";

const keyIdField = "hawserKeyId";
const cipher = "aes-256-gcm";
const nonceSize = 12;
const tagSize = 16;

/** An encrypted chunk of a stream. */
export interface Sealed {
  keyId: string;
  /** The nonce, the ciphertext and the authentication tag. */
  data: Uint8Array;
}

/** The field `executionContext` of a run. */
export type ExecutionContext = Record<string, unknown> | undefined;

/** Returns the id of the secret with which a run is encrypted, or `undefined` if it is not encrypted. */
export const keyIdOf = (context: ExecutionContext) => context?.[keyIdField] as string | undefined;

/** The secrets in a key file, which has one secret per line. */
export class Keys {
  readonly #file: string | undefined;
  readonly #secrets = new Map<string, string>();
  /** The id of the secret for new runs, which was the first line when this object was created. */
  readonly currentId: string | undefined;

  /** Reads the file, and throws if it is invalid. Without a file there are no secrets. */
  constructor(file: string | undefined) {
    this.#file = file;
    this.#read();
    [this.currentId] = this.#secrets.keys();
  }

  /** Returns the context of a new run, with the id of its secret if the runtime has encrypted the run's input. */
  stamp(context: ExecutionContext): ExecutionContext {
    const isPlain = (context?.features as { encryption?: boolean } | undefined)?.encryption === false;
    return isPlain || !this.currentId ? context : { [keyIdField]: this.currentId, ...context };
  }

  /** Returns a run's key. If the secret is unknown, it reads the file again, and then throws a retryable error. */
  keyOf(runId: string, keyId: string): Uint8Array {
    return this.#derive(keyId, `run ${runId}`);
  }

  /** Encrypts a chunk of a stream. It throws as `keyOf` does. */
  seal(stream: string, keyId: string, chunk: Uint8Array): Sealed {
    const nonce = randomBytes(nonceSize);
    const encryption = createCipheriv(cipher, this.#streamKey(stream, keyId), nonce);
    return { keyId, data: Buffer.concat([nonce, encryption.update(chunk), encryption.final(), encryption.getAuthTag()]) };
  }

  /** Reverses `seal`. It also throws if the chunk was changed, or belongs to another stream. */
  open(stream: string, { keyId, data }: Sealed): Uint8Array {
    const key = this.#streamKey(stream, keyId);
    try {
      const decryption = createDecipheriv(cipher, key, data.subarray(0, nonceSize)).setAuthTag(data.subarray(-tagSize));
      return new Uint8Array(Buffer.concat([decryption.update(data.subarray(nonceSize, -tagSize)), decryption.final()]));
    } catch (cause) {
      throw new WorkflowWorldError(`a chunk of the stream ${stream} is damaged, or was copied from another stream`, { cause });
    }
  }

  #streamKey(stream: string, keyId: string): Uint8Array {
    return this.#derive(keyId, `stream ${createHash("sha256").update(stream).digest("hex")}`); // HKDF limits the purpose's size
  }

  #derive(keyId: string, purpose: string): Uint8Array {
    if (!this.#secrets.has(keyId)) this.#read();
    const secret = this.#secrets.get(keyId);
    if (secret) return derive(secret, purpose, 32);
    const file = this.#file ?? "the file that $HAWSER_WORKFLOW_KEY_FILE names";
    throw new WorkflowWorldError(`this process lacks the secret with the id ${keyId}; add that secret to ${file}`, {
      status: 503,
    });
  }

  #read(): void {
    if (!this.#file) return;
    const advice = "create a secret with `openssl rand -base64 32`";
    let text: string;
    try {
      text = readFileSync(this.#file, "utf8");
    } catch (cause) {
      throw new Error(`cannot read the key file that $HAWSER_WORKFLOW_KEY_FILE names (${(cause as { code?: string }).code})`);
    }
    for (const [i, line] of text.split("\n").entries()) {
      const secret = line.trim();
      if (!secret || secret.startsWith("#")) continue;
      if (!/^[!-~]{32,}$/.test(secret)) {
        throw new Error(
          `line ${i + 1} of ${this.#file} is not a secret of at least 32 ASCII characters without spaces; ${advice}`,
        );
      }
      this.#secrets.set(Buffer.from(derive(secret, "id", 8)).toString("hex"), secret);
    }
    if (this.#secrets.size === 0) throw new Error(`${this.#file} contains no secret; ${advice}`);
  }
}

/** Stored runs depend on this derivation, so it must not change. */
function derive(secret: string, purpose: string, size: number): Uint8Array {
  return new Uint8Array(hkdfSync("sha256", secret, "@hawserdb/workflow", purpose, size));
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Parses tokens, addresses and paths as shells, editors and secret stores write them.
// The Go client and the Python package implement the same rules. No error quotes a secret.

import { invalid } from "./errors.js";
import { builtin, variable } from "./runtime.js";

const secretForm = /hwt_\w{16}|hawser-secret-1:|PRIVATE KEY-----/;
const addressForm = /^(https?:\/\/)?([\w.-]+|\[[\da-f:.]+\])(:\d{1,5})?\/?$/i;

/** Decodes UTF-8, or UTF-16 with a byte order mark. With `fatal`, it throws for invalid data. */
export function decode(data: Uint8Array, fatal = false): string {
  const mark = data.subarray(0, 2).join();
  const encoding = mark === "255,254" ? "utf-16le" : mark === "254,255" ? "utf-16be" : "utf-8";
  return new TextDecoder(encoding, { fatal }).decode(data);
}

const unquote = (text: string) => text.replace(/^(["'])(.*)\1$/s, "$2");

/** Removes a byte order mark, comments, blank lines, and surrounding quotes and white space. */
function clean(text: string, source: string): string {
  const lines = text // trim also removes a byte order mark
    .split(/[\r\n]/)
    .map((line) => /^("[^"]*"|'[^']*')\s*([#;].*)?$/s.exec(line.trim())?.[1] ?? line.replace(/(^|\s)[#;].*/s, "").trim());
  if (lines.some((line) => line.includes("\0") || line.includes("\uFFFD"))) {
    throw invalid(
      `${source} is not UTF-8; it may be UTF-16 that lacks a byte order mark, or that a shell has read; save it as UTF-8`,
    );
  }
  return unquote(lines.filter(Boolean).join("\n")).trim();
}

/** Returns the token in a text, or "" if the text has none. `source` names the text in the error. */
export function parseToken(text: string | Uint8Array, source: string): string {
  const token = clean(text instanceof Uint8Array ? decode(text) : text, source);
  if (/^[!#-&(-~]*$/.test(token)) return token; // visible ASCII except quotes
  if (/^(authorization:\s*)?bearer\s/i.test(token)) {
    throw invalid(`${source} must contain exactly one token: remove "Bearer" and everything before it`);
  }
  throw invalid(`${source} must contain exactly one token: found spaces, several lines, a stray quote or non-ASCII characters`);
}

/** Returns a list of addresses separated by commas, without users and passwords, which nodes do not use. */
export function parseAddresses(given: string): string {
  const text = clean(given, "the address");
  const addresses = text
    .split(/[\s,]+/)
    .map((item) => item.replace(/^["']+|["']+$/g, ""))
    .filter(Boolean)
    .map((item) => item.replace(/^(\w+:\/\/)?.*@/, "$1"));
  const mayHoldSecret = /[@?]/.test(text) || secretForm.test(text);
  if (mayHoldSecret && addresses.some((address) => !addressForm.test(address) || secretForm.test(address))) {
    throw invalid("invalid address (not shown, because it may contain a secret): expected http://HOST:PORT");
  }
  return addresses.join(",");
}

function exists(path: string): boolean {
  try {
    return Boolean(builtin?.("node:fs").existsSync(path));
  } catch {
    return false; // Deno throws if it runs without --allow-read
  }
}

/** Returns an environment variable without surrounding quotes and white space, unless a file has that exact name. */
export function setting(name: string): string | undefined {
  const value = variable(name) ?? "";
  let trimmed = value.trim(); // trim also removes a byte order mark
  if (!/["']\s+[#;]/.test(trimmed)) trimmed = unquote(trimmed); // do not strip quotes if a comment follows, because the last quote may belong to the comment
  return (trimmed !== value && !secretForm.test(value) && exists(value) ? value : trimmed) || undefined;
}

/** Throws if a path is a secret instead of a file name, because an error of the file system would quote it. */
export function checkPath(path: string): void {
  if (secretForm.test(path) && !exists(path)) {
    throw invalid(
      "file not found, and the file name looks like a secret; write the secret to a file, and pass the path of that file",
    );
  }
}

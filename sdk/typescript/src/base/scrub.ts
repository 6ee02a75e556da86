// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Hides secrets in error messages. The Python package implements the same rules.

import { variables } from "./runtime.js";

const maxText = 16_000; // max characters of an error message that are processed
const hidden = "[hidden]";
const name =
  "(?:password|passwd|passphrase|pwd|secret|token|credentials?|authorization|cookie|signature" +
  "|(?:api|access|secret|private|account|subscription)[ _-]?key)";
const secretName = new RegExp(`(?:${name}|_key)$`, "i");

/** Patterns that match secrets. The text of each pattern's first group is not hidden. */
const secrets = [
  /()-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*-----|$)/gs,
  /(:\/\/[^\s/:@]*:)[^\s/]+(?=@)/g,
  /(:\/\/)[^\s/:@]{16,}(?=@)/g,
  /([?&](?:key|sig|code|auth)=)[^\s&'"]+/gi,
  /(\b(?:bearer|basic) )(?=[a-z]*[^a-z\s]|[a-z]{16})[\w.~+/=-]{6,}/gi,
  new RegExp(String.raw`(${name}\\?['"]?\s*[=:]\s*b?\\?(['"]))(?:(?!\2).)+`, "gi"),
  /((?:authorization|cookie)\s*[=:]\s*)[^\s'"][^\n'"]*/gi,
  new RegExp(String.raw`((?:${name}|api key provided)['"]?\s*[=:]\s*)(?!b?\\?['"])[^\s&,;'")}]+`, "gi"),
  new RegExp(String.raw`(--[\w-]{0,30}${name}(?:['"], ['"]| +))[^\s'"]+`, "gi"),
  new RegExp(String.raw`(\b${name} (?:is )?['"]?)(?=[^\s'"]*\d)[^\s'"]{8,}`, "gi"),
  /()\b(?:hwt_|[sr]k[-_]|gh[pousr]_|github_pat_|glpat-|xox[a-z]-|hf_|whsec_|AKIA|ASIA|AIza)[\w-]{12,}/g,
  /()\beyJ[\w-]{8,}\.[\w-]+\.[\w-]*/g,
];

/** Returns a text without recognizable secrets, and without the secrets in the environment. */
export function scrub(given: string): string {
  let text = given;
  for (const [key, value] of variables()) {
    if (value && value.length >= 8 && secretName.test(key) && !key.endsWith("PWD")) text = text.replaceAll(value, hidden);
  }
  text = text.slice(0, 2 * maxText);
  for (const pattern of secrets) text = text.replace(pattern, `$1${hidden}`);
  return text.slice(0, maxText).toWellFormed(); // a node rejects a whole renewal for one lone surrogate
}

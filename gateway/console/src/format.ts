// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Formats numbers, times and commands for display.

const small = ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten", "eleven", "twelve"];

/** Returns a number in words up to twelve, else in digits: "three", "1,204". */
export function inWords(n: number): string {
  return small[n] ?? digits(n);
}

/** Returns a number in digits with separators: "1,204". */
export function digits(n: number): string {
  return n.toLocaleString("en");
}

/** Capitalizes the first letter of a text. */
export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Returns at most `limit` characters of a text, followed by "…" if it has more. */
export function shorten(text: string, limit: number): string {
  return text.length > limit ? `${text.slice(0, limit).replace(/[\ud800-\udbff]$/, "")}…` : text;
}

/** Returns "one agent" or "412 agents". */
export function count(n: number, one: string, many = `${one}s`): string {
  return `${inWords(n)} ${n === 1 ? one : many}`;
}

/** Returns a count such as "Two things", or "At least two things" if the count is incomplete. */
export function countItems(n: number, isComplete: boolean): string {
  return capitalize(`${isComplete ? "" : "at least "}${count(n, "thing")}`);
}

/** Returns a size: "532 B", "1.2 MB". */
export function bytes(n: number): string {
  const units = ["B", "kB", "MB", "GB", "TB"];
  let unit = 0;
  let value = n;
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1000;
    unit++;
  }
  return `${unit > 0 && value < 9.95 ? value.toFixed(1) : Math.round(value)} ${units[unit]}`;
}

/** Returns a duration in its largest unit: "41 s", "3 min", "2 days". */
export function duration(ms: number): string {
  const s = Math.max(0, Math.round(ms / 1000));
  if (s < 100) return `${s} s`;
  if (s < 100 * 60) return `${Math.round(s / 60)} min`;
  if (s < 48 * 3600) return `${Math.round(s / 3600)} h`;
  return `${Math.round(s / 86_400)} days`;
}

/**
 * Returns a display name for an instance. Anonymous calls are recorded with the name of their
 * protocol.
 */
export function displayName(instance: string): string {
  if (instance === "console") return "A console user";
  if (instance.endsWith("@console")) return `${instance.slice(0, -"@console".length)}, from the console,`;
  return instance === "" || instance === "http" ? "An anonymous caller" : instance;
}

/** Returns the user's time zone at the given time, such as "UTC+2". */
export function zone(at: number): string {
  const parts = new Intl.DateTimeFormat("en", { timeZoneName: "shortOffset" }).formatToParts(at);
  return (parts.find(({ type }) => type === "timeZoneName")?.value ?? "").replace(/GMT(\+0)?/, "UTC");
}

/** Returns the time of day of a moment, with the date unless it is today. */
export function formatTime(at: string | number, now = Date.now()): string {
  const date = new Date(at);
  const time = date.toLocaleTimeString("en-GB");
  if (date.toDateString() === new Date(now).toDateString()) return time;
  return `${date.toLocaleDateString("en-GB", { day: "numeric", month: "short", year: "numeric" })}, ${time}`;
}

/** Formats a time for a datetime-local input, in the user's time zone. */
export function localTime(at: number): string {
  return new Date(at - new Date(at).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

/**
 * Escapes bidirectional control characters. An unterminated control character would reverse the
 * text that follows, even in other elements.
 */
export function escapeBidi(text: string): string {
  return text.replace(/[\u202a-\u202e\u2066-\u2069]/g, (sign) => `\\u${sign.charCodeAt(0).toString(16)}`);
}

/**
 * Returns a shell command. Names are untrusted, and users paste commands into a terminal, so every
 * word that is not plain is quoted.
 */
export function command(...words: string[]): string {
  return words.map(quote).join(" ");
}

/**
 * Matches a run of characters that a terminal may interpret instead of displaying. Joiners are
 * excluded, because ordinary words contain them. Command substitution removes trailing newlines, so
 * the match includes the character after a newline.
 */
const unprintable = /((?:\n+[^\n]|(?![\u200c\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])+)/u;

/** Returns printable text that a POSIX shell expands to the word. The rules are those of Go's `hawser.Suggest`. */
function quote(word: string): string {
  if (word === "") return "''";
  if (/^(?!=)[A-Za-z0-9_./:,=@+-]+$/.test(word)) return word; // zsh expands =NAME
  let end = word.length;
  while (word[end - 1] === "\n") end--;
  const parts = word.slice(0, end).split(unprintable);
  const quoted = parts.map((part, i) => (i % 2 === 1 ? printf(part) : part && `'${part.replaceAll("'", "'\\''")}'`));
  // Trailing newlines are taken from IFS, which a shell initializes to space, tab and newline. dash
  // does not support $'\n'.
  return quoted.join("") + `"\${IFS#??}"`.repeat(word.length - end);
}

/** Returns a command substitution that expands to the text. */
function printf(text: string): string {
  const octal = Array.from(new TextEncoder().encode(text), (byte) => `\\${byte.toString(8).padStart(3, "0")}`);
  return `"$(printf '${octal.join("")}')"`;
}

/** Returns a command's namespace flag and positional arguments. */
export function targetArgs(namespace: string | undefined, ...names: string[]): string[] {
  const flag = namespace && namespace !== "default" ? ["--namespace", namespace] : [];
  return names.some((name) => name.startsWith("-")) ? [...flag, "--", ...names] : [...flag, ...names];
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The credentials and the context that a user has entered. They stay in the tab's session storage.

import { isObject, parse } from "./json";

/** The texts of the form. */
export interface Settings {
  token: string;
  headers: string;
  context: string;
}

const key = `hawser ${location.pathname}`;

/** Returns the saved settings. */
export function loadSettings(): Settings {
  return { token: "", headers: "", context: "", ...JSON.parse(sessionStorage.getItem(key) ?? "{}") };
}

/** Saves settings, or throws an error if they are malformed. */
export function saveSettings(settings: Settings): void {
  headersOf(settings);
  contextOf(settings);
  sessionStorage.setItem(key, JSON.stringify(settings));
}

/** Returns the headers of all requests. Its errors do not quote the user's text, which is secret. */
export function headersOf(settings: Settings): Record<string, string> {
  const token = settings.token.trim().replace(/^bearer\s+/i, "");
  if (/[^ -~]/.test(token)) throw new Error("The token may contain only ASCII characters.");
  const headers = new Headers(token ? { Authorization: `Bearer ${token}` } : {});
  for (const line of settings.headers.split("\n").filter((each) => each.trim())) {
    const [, name, value] = /^([\w.-]+):([\t -~]*)$/.exec(line.trim()) ?? [];
    if (name === undefined || value === undefined) throw new Error("Write each header as Name: value, in ASCII characters.");
    headers.set(name, value);
  }
  return Object.fromEntries(headers);
}

/** Returns the context of runs, or undefined if the user has entered none. */
export function contextOf(settings: Settings): Record<string, unknown> | undefined {
  if (!settings.context.trim()) return undefined;
  const context = parse(settings.context);
  if (!isObject(context)) throw new Error("The context must be a JSON object.");
  return context;
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Client credentials, and the contexts that store how to reach a cluster.

import { invalid } from "../base/errors.js";
import { builtin, variable } from "../base/runtime.js";
import { checkPath, decode, parseToken, setting } from "../base/setting.js";
import type { Tls } from "./send.js";

const reloadInterval = 1000; // ms after which a file is read again
const maxTokenFile = 16 << 10; // max characters in a token file

type Lookup = (name: string) => string | undefined;

/** The contents of a file, reloaded periodically. */
class ReloadingFile {
  readonly #file: string;
  readonly #parse: (text: string) => string;
  #text: string;
  #lastRead = performance.now();

  /**
   * If `text` is given, it is used as the file's initial contents. Another thread passes the
   * contents that it has read, because the file may no longer exist.
   */
  constructor(file: string, parse: (text: string) => string, text?: string) {
    const home = variable("HOME");
    this.#file = home && file.startsWith("~/") ? home + file.slice(1) : file;
    this.#parse = parse;
    this.#text = text ?? parse(read(this.#file));
  }

  /**
   * Returns the contents as of at most `maxAge` ms ago, or the last valid contents while the file is
   * being replaced.
   */
  now(maxAge = reloadInterval): string {
    if (performance.now() - this.#lastRead >= maxAge) {
      this.#lastRead = performance.now();
      try {
        this.#text = this.#parse(read(this.#file)) || this.#text;
      } catch {}
    }
    return this.#text;
  }
}

function read(file: string): string {
  const fs = builtin?.("node:fs");
  checkPath(file);
  if (!fs) throw invalid(`cannot read ${file}, because this runtime has no file system; pass the token directly`);
  try {
    return decode(fs.readFileSync(file));
  } catch (cause) {
    throw invalid((cause as Error).message);
  }
}

function tokenIn(text: string, file: string): string {
  const token = text.length <= maxTokenFile && parseToken(text, file);
  if (!token) throw invalid(`${file} must contain exactly one token, but it is empty or larger than 16 KiB`);
  return token;
}

type Sources = Partial<Record<"token" | "tokenFile" | "tlsCa" | "tlsClientCert" | "tlsClientKey", string | undefined>>;

/**
 * The sources of the credentials and the last contents of their files, for use in another thread.
 */
export interface CredentialSettings {
  sources: Sources;
  texts: Record<string, string>;
}

/** A token or a client certificate, and the CA certificates to trust. */
export class Credentials {
  readonly #token: (maxAge?: number) => string | undefined;
  readonly #files: Partial<Record<keyof Tls, ReloadingFile>> = {};
  /** The contents of the TLS files when they last changed, and the last contents that were usable. */
  #lastRead: Tls = {};
  #usable: Tls | undefined;
  readonly #sources: Sources;
  readonly #watched = new Map<string, ReloadingFile>();

  constructor(options: Sources, lookup: Lookup, texts: CredentialSettings["texts"] = {}) {
    const watch = (file: string, parse = (text: string) => text) => {
      const watched = new ReloadingFile(file, parse, Object.hasOwn(texts, file) ? texts[file] : undefined);
      this.#watched.set(file, watched);
      return watched;
    };
    const given = options.token || options.tokenFile;
    const token = parseToken((given ? options.token : lookup("HAWSER_TOKEN")) || "", "the token option or $HAWSER_TOKEN");
    const tokenFile = options.tokenFile || (given ? undefined : lookup("HAWSER_TOKEN_FILE"));
    const file = !token && tokenFile ? watch(tokenFile, (text) => tokenIn(text, tokenFile)) : undefined;
    this.#token = (maxAge) => file?.now(maxAge) ?? token;
    const names = {
      ca: options.tlsCa || lookup("HAWSER_TLS_CA"),
      cert: options.tlsClientCert || lookup("HAWSER_TLS_CLIENT_CERT"),
      key: options.tlsClientKey || lookup("HAWSER_TLS_CLIENT_KEY"),
    };
    if (!names.cert !== !names.key) throw invalid("a client certificate and its key must be set together");
    for (const [kind, name] of Object.entries(names)) {
      if (name && name !== "system") this.#files[kind as keyof Tls] = watch(name);
    }
    this.#sources = { token, tokenFile, tlsCa: names.ca, tlsClientCert: names.cert, tlsClientKey: names.key };
    if (names.cert) this.tls("https:"); // the renewer thread may make its first call while the files are being replaced
  }

  settings(): CredentialSettings {
    const texts = Object.fromEntries(Array.from(this.#watched, ([file, found]) => [file, found.now()]));
    const { tlsClientCert, tlsClientKey } = this.#sources;
    const { cert, key } = this.#usable ?? {};
    if (tlsClientCert && cert) texts[tlsClientCert] = cert;
    if (tlsClientKey && key) texts[tlsClientKey] = key;
    return { sources: this.#sources, texts };
  }

  /** Returns the authorization headers. With a `maxAge` of 0, it reads the token file first. */
  headers(maxAge?: number): Record<string, string> {
    const token = this.#token(maxAge);
    return token ? { Authorization: `Bearer ${token}` } : {};
  }

  /**
   * Returns the TLS options for a URL, if any. It returns the same object until a file changes, and also while the
   * files do not fit together, as when only one of a certificate and its key has been replaced.
   */
  tls(url: string): Tls | undefined {
    const files = Object.entries(this.#files);
    if (files.length === 0 || !url.startsWith("https:")) return undefined;
    const now: Tls = Object.fromEntries(files.map(([kind, file]) => [kind, file.now()]));
    const last = this.#lastRead;
    if (now.ca === last.ca && now.cert === last.cert && now.key === last.key) return this.#usable ?? last;
    this.#lastRead = now;
    if (isUsable(now)) this.#usable = now;
    return this.#usable ?? now;
  }
}

/** Reports whether the runtime accepts the contents of TLS files. */
function isUsable(tls: Tls): boolean {
  try {
    builtin?.("node:tls")?.createSecureContext(tls);
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns a function that looks up a setting in the environment and in a context. A context
 * selected by name overrides the environment. The current context is only a fallback, and applies
 * only if nothing else specifies the cluster, so that a token is never sent to the wrong cluster.
 */
export function environment(given: string | undefined, hasUrl: boolean): Lookup {
  const named = given || setting("HAWSER_CONTEXT");
  if (!named && (hasUrl || setting("HAWSER_URL") || setting("HAWSER_ENDPOINTS"))) return setting;
  const [path, file] = contexts();
  const name = named || file.use;
  if (!name) return setting;
  const context = file.contexts?.[name];
  if (!context)
    throw invalid(`context ${JSON.stringify(name)} does not exist in ${path}; "hawser context list" shows the contexts`);
  if (!context.url) throw invalid(`context ${JSON.stringify(name)} has no HTTP addresses; add it again with --url`);
  return (variableName) => {
    if (named && variableName === "HAWSER_TOKEN" && context.token_file) return undefined; // ignore $HAWSER_TOKEN, which would override the selected context's token file
    const own = setting(variableName);
    const other = context[variableName.replace("HAWSER_", "").toLowerCase()];
    return named ? other || own : own || other;
  };
}

function contexts(): [path: string, file: { use?: string; contexts?: Record<string, Record<string, string>> }] {
  const fs = builtin?.("node:fs");
  const home = variable("HOME");
  const folder = variable("XDG_CONFIG_HOME") || variable("APPDATA") || (home && `${home}/.config`);
  const path = `${folder}/hawser/contexts.json`;
  if (!fs || !folder) return [path, {}];
  try {
    const mode = fs.statSync(path, { throwIfNoEntry: false })?.mode;
    if (mode === undefined) return [path, {}];
    if (variable("APPDATA") === undefined && mode & 0o022) {
      throw new Error("the file is writable by other users, who could redirect you to another cluster; chmod 0600 it");
    }
    return [path, parse(fs.readFileSync(path))];
  } catch (cause) {
    throw invalid(`${path}: ${(cause as Error).message}`);
  }
}

/**
 * Parses JSON as editors save it. It accepts a byte order mark, and rejects other encodings and
 * duplicate keys.
 */
function parse(data: Uint8Array): object {
  let text: string;
  try {
    text = decode(data, true);
  } catch {
    throw new Error("the file is not UTF-8; save it as UTF-8");
  }
  let value: object;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    // Omit the parser's message, because it may quote secrets from the text.
    throw new Error(`the file is not valid JSON${/ at position \d+/.exec(String(cause))?.[0] ?? ""}`);
  }
  const open: Set<string>[] = []; // the keys seen in each enclosing object
  for (const [token, key, colon] of text.matchAll(/("(?:[^"\\]|\\.)*")(\s*:)?|[{}]/g)) {
    if (token === "{") open.push(new Set());
    if (token === "}") open.pop();
    if (!key || !colon) continue;
    if (open.at(-1)?.has(JSON.parse(key))) throw new Error(`duplicate key ${key}`);
    open.at(-1)?.add(JSON.parse(key));
  }
  return value;
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// One request over HTTP, by what the runtime has for it.

import { type Bytes, join } from "./bytes.js";
import { builtin, isNode } from "./runtime.js";

export interface Request {
  method: string;
  url: string;
  headers: Record<string, string>;
  body: Bytes | string | undefined;
  /** For https, whom to trust and what proves who calls. */
  tls?: Tls | undefined;
  /** Ends the request, and the reply. */
  signal: AbortSignal;
  /** Is called when a piece of a long body has left, where the runtime tells that. */
  moved?: () => void;
}

/** Bytes that are sent at a time; a longer body is a long one. */
export const piece = 64 * 1024;

/** What the files for https have. Each object has connections of its own. */
export interface Tls {
  ca?: string;
  cert?: string;
  key?: string;
}

export interface Reply {
  status: number;
  headers: Pick<Headers, "get">;
  /** Returns the whole body, and tells `came` the size of each part. */
  bytes(came?: (size: number) => void): Promise<Bytes>;
  /** Yields the body as it comes. */
  chunks(): AsyncIterable<Uint8Array>;
}

/** Sends a request, and returns the reply when its headers are there. */
export function send(request: Request): Promise<Reply> {
  if (isNode || request.tls) byHttp ??= overHttp();
  return (byHttp ?? byFetch)(request);
}

let byHttp: ((request: Request) => Promise<Reply>) | undefined;

async function byFetch({ method, url, headers, body, signal }: Request): Promise<Reply> {
  const response = await fetch(url, { method, headers, body: body ?? null, signal, redirect: "manual" });
  async function* chunks() {
    const reader = response.body?.getReader();
    for (let part = await reader?.read(); part?.value; part = await reader?.read()) yield part.value;
  }
  async function bytes(came?: (size: number) => void) {
    const parts: Uint8Array[] = [];
    for await (const part of chunks()) {
      parts.push(part);
      came?.(part.length);
    }
    return join(parts);
  }
  return { status: response.status, headers: response.headers, bytes, chunks };
}

/** Returns how to use Node's http module, which takes half the CPU time of its fetch, and certificates. */
function overHttp(): typeof byHttp {
  const http = builtin?.("node:http");
  const https = builtin?.("node:https");
  if (!http || !https) return undefined;
  const kept = { keepAlive: true, timeout: 30_000 }; // for idle connections; nodes close them after 60 s
  const schemes = {
    "http:": { client: http, agent: new http.Agent(kept) },
    "https:": { client: https, agent: new https.Agent(kept) },
  };
  const secured = new WeakMap<Tls, InstanceType<typeof https.Agent>>();
  return ({ method, url, headers, body, signal, tls, moved }) =>
    new Promise((resolve, reject) => {
      const { client, agent: common } = schemes[url.startsWith("https:") ? "https:" : "http:"];
      const own = tls && (secured.get(tls) ?? new https.Agent({ ...kept, ...tls }));
      if (tls && own) secured.set(tls, own);
      const agent = own ?? common;
      const request = client.request(url, { method, headers, agent, signal }, (response) => {
        resolve({
          status: response.statusCode ?? 0,
          headers: { get: (name) => response.headers[name.toLowerCase()]?.toString() ?? null },
          bytes: (came) =>
            new Promise((resolve, reject) => {
              const parts: Uint8Array[] = [];
              response.on("data", (part: Uint8Array) => {
                parts.push(part);
                came?.(part.length);
              });
              response.once("end", () => resolve(join(parts)));
              response.once("error", reject);
            }),
          chunks: () => response,
        });
      });
      request.on("error", reject);
      if (!body || body.length <= piece) return void request.end(body);
      const all = typeof body === "string" ? new TextEncoder().encode(body) : body;
      const write = (from: number): void => {
        const next = all.subarray(from, from + piece);
        if (from + piece >= all.length) return void request.end(next);
        request.write(next, (error) => {
          if (error) return; // the request tells of it
          moved?.();
          write(from + piece);
        });
      };
      request.setHeader("Content-Length", all.length);
      write(0);
    });
}

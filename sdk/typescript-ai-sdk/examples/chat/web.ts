// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Serves the page and its four routes. A real application first checks that the user may access the chat.

import { once } from "node:events";
import { createServer, type IncomingMessage, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { Readable } from "node:stream";
import { json } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import type { ReadableStream } from "node:stream/web";
import { fileURLToPath } from "node:url";
import type { HawserChats } from "@hawserdb/ai-sdk";
import { build } from "esbuild";

const html = `<!doctype html><html lang="en"><meta charset="utf-8"><title>Chat</title>
<meta name="viewport" content="width=device-width, initial-scale=1">
<style>
  :root { color-scheme: light dark; font: 1rem/1.5 system-ui, sans-serif; }
  body { max-width: 42rem; margin: 0 auto; padding: 0 1rem; overflow-wrap: anywhere; }
  h1 { margin: 0; padding: 1rem 0; border-bottom: 1px solid #8884; font-size: 1.1rem; }
  p { margin: 0.75rem 0; white-space: pre-wrap; }
  .user p { width: fit-content; max-width: 85%; margin: 1.25rem 0 0.75rem auto; padding: 0.5rem 0.9rem; border-radius: 10px; background: #8882; }
  p:has(button), [role="alert"] { padding-left: 0.9rem; border-left: 3px solid #8886; }
  form { position: sticky; bottom: 0; display: flex; gap: 0.5rem; padding: 1rem 0; background: Canvas; }
  input, button { padding: 0.4rem 0.8rem; border: 1px solid #888; border-radius: 6px; background: Canvas; color: inherit; font: inherit; }
  input { flex: 1; min-width: 0; }
  button { flex: none; cursor: pointer; }
  input + button { border-color: transparent; background: CanvasText; color: Canvas; }
</style>
<h1>Chat</h1><main></main><script type="module" src="/page.js"></script>`;

/** Returns the web server. */
export async function web(chats: HawserChats): Promise<Server> {
  const entryPoints = [fileURLToPath(new URL("page.js", import.meta.url))];
  const script = (await build({ entryPoints, bundle: true, minify: true, format: "esm", write: false })).outputFiles[0]?.text;

  async function route(request: IncomingMessage): Promise<Response> {
    const path = request.url?.split("?")[0] ?? "";
    const id = decodeURIComponent(path.split("/")[3] ?? "");
    switch (`${request.method} ${path.replace(/^\/api\/chat\/[^/]+/, "/api/chat/ID")}`) {
      case "POST /api/chat": {
        const body = Object(await json(request).catch(() => undefined)); // `send` refuses an invalid body
        return chats.send(body.id, body);
      }
      case "GET /api/chat/ID":
        return Response.json(await chats.messages(id));
      case "GET /api/chat/ID/stream":
        return chats.resume(id);
      case "POST /api/chat/ID/stop":
        return chats.stop(id);
      case "GET /":
        return new Response(html, { headers: { "Content-Type": "text/html" } });
      case "GET /page.js":
        return new Response(script, { headers: { "Content-Type": "text/javascript" } });
      default:
        return new Response("not found", { status: 404 });
    }
  }

  return createServer(async (request, response) => {
    const { status, headers, body } = await route(request).catch((error) => {
      console.error(error);
      return new Response("the request failed; the server's log has the cause", { status: 500 });
    });
    response.writeHead(status, Object.fromEntries(headers));
    if (!body) return response.end();
    return pipeline(Readable.fromWeb(body as ReadableStream), response).catch((error) => {
      if (error.code !== "ERR_STREAM_PREMATURE_CLOSE") console.error(error); // a reload closes the response
    });
  });
}

/** Starts a server on the loopback interface, and returns its URL. */
export async function listen(server: Server, port = 0): Promise<string> {
  await once(server.listen(port, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

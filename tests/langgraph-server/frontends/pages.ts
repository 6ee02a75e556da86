// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Bundles and serves page.tsx and agent-chat-ui.

import assert from "node:assert/strict";
import { createServer } from "node:http";
import { type BuildOptions, build } from "esbuild";

const checkout = process.env.CHAT_UI;
assert.ok(checkout, "$CHAT_UI must name an installed checkout of agent-chat-ui; `make suite NAME=frontends` sets it");

// This replaces the layout, which needs Next.js. The page and its components are unchanged, and have no styles.
const layout = `
  import { NuqsAdapter } from "nuqs/adapters/react";
  import { createRoot } from "react-dom/client";
  import Page from "./src/app/page";
  createRoot(document.body).render(<NuqsAdapter><Page /></NuqsAdapter>);`;

async function bundle(options: BuildOptions): Promise<string | undefined> {
  const { outputFiles } = await build({
    ...options,
    bundle: true,
    write: false,
    format: "esm",
    jsx: "automatic",
    loader: { ".css": "empty" },
    define: { "process.env.NODE_ENV": '"production"', "process.env": "{}" },
  });
  return outputFiles[0]?.text;
}

const hooks = await bundle({ entryPoints: ["page.tsx"] });
const ui = await bundle({ stdin: { contents: layout, loader: "tsx", resolveDir: checkout } });

export const pages = createServer(({ url = "" }, response) => {
  const isUI = url.startsWith("/ui");
  if (url.endsWith(".js")) response.setHeader("Content-Type", "text/javascript").end(isUI ? ui : hooks);
  else response.end(`<!doctype html><script type="module" src="/${isUI ? "ui" : "hooks"}.js"></script>`);
});

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Runs a node, the LangGraph server for test/project, and Chromium.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { promisify } from "node:util";
import { eventually, python, type Server, serve } from "@hawserdb/test-starter";
import type { Browser, BrowserContextOptions, Locator, Page } from "playwright-core";
import { openBrowser, openConsole, type Watched } from "../../../../gateway/console/test/browser";
import { startServer } from "../../../typescript/src/testing";

const timeout = 180_000;

/** The processes that the tests of one file share. */
export class Stage {
  /** The link that the server has printed. */
  link = "";
  #gates = mkdtempSync(`${tmpdir()}/trypage-`);
  #browser?: Browser;
  #node?: Awaited<ReturnType<typeof startServer>>;
  #server?: Server;
  #pages: Watched[] = [];

  /** Starts the server with flags. A later start uses the same port. */
  async serve(...flags: string[]): Promise<void> {
    this.#browser ??= await openBrowser();
    this.#node ??= await startServer();
    const port = this.link ? new URL(this.link).port : "0";
    const env = { HAWSER_URL: this.#node.url, GATES: this.#gates };
    this.#server = await serve({ project: new URL("../test/project", import.meta.url), env, port, flags, isQuiet: true });
    this.link = this.#server.page;
  }

  /** Opens the node's console at the thread that a page shows. */
  openInConsole(page: Page): Promise<Page> {
    const thread = new URLSearchParams(new URL(page.url()).hash).get("thread");
    return this.open(`${this.#node?.url}/#/item/langgraph/${thread}`);
  }

  /** Runs a call of LangGraph's Python client, as the console prints it. */
  async call(code: string, headers: Record<string, string> = {}): Promise<void> {
    const options = `url="${new URL(".", this.link)}", headers=${JSON.stringify(headers)}`;
    const program = `import langgraph_sdk\nclient = langgraph_sdk.get_sync_client(${options})\n${code}`;
    await promisify(execFile)(python, ["-c", program]);
  }

  /** Ends the server as `kill -9` does. */
  async kill(): Promise<void> {
    await this.#server?.kill();
  }

  openGate(name: string): void {
    writeFileSync(`${this.#gates}/${name}`, "");
  }

  /** Opens a link in a browser context of its own. */
  async open(link: string, options: BrowserContextOptions = {}): Promise<Page> {
    const { origin } = new URL(link);
    const watched = await openConsole(this.#browser as Browser, origin, link.slice(origin.length + 1), options);
    watched.page.setDefaultTimeout(timeout);
    this.#pages.push(watched);
    return watched.page;
  }

  /** Closes the pages. It fails if one has had an error, a dialog, a violation of its policy, or a request to another origin. */
  async closePages(): Promise<void> {
    const pages = this.#pages.splice(0);
    for (const { page } of pages) await page.context().close();
    assert.deepEqual(
      pages.flatMap(({ faults }) => faults),
      [],
    );
  }

  async stop(): Promise<void> {
    await this.#browser?.close();
    await this.kill();
    await this.#node?.stop();
    rmSync(this.#gates, { recursive: true });
  }
}

/** The visible parts of the page. `current` lists the marked nodes of the drawing. */
interface Shown {
  status: string;
  problem: string;
  messages: string[];
  current: string[];
  state: unknown;
}

function readPage(): Shown {
  const texts = (selector: string) => [...document.querySelectorAll(selector)].map((each) => each.textContent.trim());
  return {
    status: texts("#status").join(),
    problem: texts("#problem").join(),
    messages: texts("article > :not(h2, button)"),
    current: texts("#drawing [aria-current]"),
    state: JSON.parse(texts("#values").join() || "{}"),
  };
}

/** Waits until the page shows the expected parts at the same time. */
export async function shows(page: Page, expected: Partial<Shown>): Promise<void> {
  const readParts = async () => {
    const parts = Object.entries(await page.evaluate(readPage));
    return Object.fromEntries(parts.filter(([name]) => name in expected));
  };
  await eventually(readParts, expected);
}

/** Sends a message. */
export async function say(page: Page, text: string): Promise<void> {
  await page.getByLabel("Message").fill(text);
  await press(page, "Send");
}

/** Types an answer, and sends it. */
export async function answer(page: Page, question: string, text: string): Promise<void> {
  await page.locator(".question", { hasText: question }).getByRole("textbox").fill(text);
  await press(page, "Answer");
}

export async function press(page: Page | Locator, name: string): Promise<void> {
  await page.getByRole("button", { name, exact: true }).click();
}

/** Returns a message and the model's answer up to its gate. */
export const partial = (text: string) => [text, `You said ${text}.`];

/** Returns a message and the model's whole answer. */
export const whole = (text: string) => [text, `You said ${text}. That is all.`];

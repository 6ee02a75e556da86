// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A real browser for tests, which records errors, dialogs and foreign requests.

import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { type Browser, type BrowserContext, type BrowserContextOptions, chromium, type Page } from "playwright-core";

const programs = [process.env.CHROMIUM, "/usr/bin/chromium", "/usr/bin/chromium-browser", "/usr/bin/google-chrome"];

/**
 * Returns the launch options for Chromium. The sandbox is disabled only for root, for which it does
 * not work.
 */
function launching() {
  const executablePath = programs.find((program) => program && existsSync(program));
  if (!executablePath)
    throw new Error("there is no Chromium: install Debian's package chromium, or name the program in $CHROMIUM");
  return { executablePath, chromiumSandbox: process.getuid?.() !== 0 };
}

/** Starts Chromium. */
export async function openBrowser(): Promise<Browser> {
  return chromium.launch(launching());
}

/**
 * Opens a node's console in a Chromium with its own home directory, which presents any client
 * certificate found there.
 */
export async function openOwn(home: string, url: string): Promise<Watched & { close: () => Promise<void> }> {
  const profile = join(home, "profile");
  mkdirSync(join(profile, "Default"), { recursive: true });
  const exceptions = { auto_select_certificate: { [`${url},*`]: { setting: { filters: [{}] } } } };
  writeFileSync(join(profile, "Default/Preferences"), JSON.stringify({ profile: { content_settings: { exceptions } } }));
  const context = await chromium.launchPersistentContext(profile, {
    ...launching(),
    args: ["--headless=new"],
    env: { ...process.env, HOME: home },
    ignoreHTTPSErrors: true,
  });
  return { ...(await watch(context, url, "")), close: () => context.close() };
}

/** A browser page, with the errors, dialogs and foreign requests that were recorded on it. */
export interface Watched {
  page: Page;
  /** Errors, dialogs, and requests to any host except the node. A test expects none. */
  faults: string[];
}

/**
 * Opens a node's console. With $CONSOLE_FILES it serves that directory's files, so that a change
 * needs no new binary.
 */
export async function openConsole(
  browser: Browser,
  url: string,
  address = "",
  options: BrowserContextOptions = {},
): Promise<Watched> {
  return watch(await browser.newContext({ viewport: { width: 1280, height: 800 }, ...options }), url, address);
}

async function watch(context: BrowserContext, url: string, address: string): Promise<Watched> {
  const page = await context.newPage();
  page.setDefaultTimeout(180_000); // on a busy machine, the layout of a long state alone can take a minute
  const faults: string[] = [];
  page.on("pageerror", (error) => faults.push(`error: ${error.message}`));
  page.on("console", (message) => {
    // Chromium logs every error response. The console displays those responses, so they are not
    // faults.
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource"))
      faults.push(`console: ${message.text()}`);
  });
  page.on("dialog", (dialog) => {
    faults.push(`dialog: ${dialog.message()}`);
    void dialog.dismiss();
  });
  page.on("request", (request) => {
    if (!request.url().startsWith(`${url}/`)) faults.push(`request: ${request.url()}`);
  });
  const fresh = process.env.CONSOLE_FILES;
  if (fresh) {
    await page.route(/\/console\.(js|css)$/, async (route) => {
      const response = await route.fetch();
      await route.fulfill({ response, path: join(fresh, basename(route.request().url())) });
    });
  }
  await page.goto(`${url}/${address}`);
  return { page, faults };
}

/** Waits until the transaction log on the page has exactly these ids. */
export async function showsLog(page: Page, ids: string[]): Promise<void> {
  await page.waitForFunction((wanted) => {
    const cells = document.querySelectorAll("[aria-labelledby=log] tbody th");
    return Array.from(cells, (cell) => cell.textContent).join() === wanted;
  }, ids.join());
}

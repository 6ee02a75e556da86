// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Untrusted text in every field that accepts text, on every screen.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, before, test } from "node:test";
import type { Browser, Page } from "playwright-core";
import { type Server, startServer } from "../../../sdk/typescript/src/testing";
import { begin, claim as claimAgent, voteNo, voteYes } from "./bank";
import { openBrowser, openConsole } from "./browser";
import { saveThread } from "./crew";

const zalgo = `Z${"\u0335\u0322\u0327\u0353\u0360".repeat(12)}algo`;
const texts = {
  markup: `"'><img src=x onerror=alert(1)><script>alert(2)</script><a href=//evil.example>x</a><style>*{display:none}</style>`,
  reversed: "\u202egnp.exe \u2067 \u200f)moc.live(",
  control: "a\u0007\u001b[31m\u0000b\u0085c\u2028d\n\te",
  long: "W".repeat(900),
  emoji: `👩🏽‍🚀🇩🇪${"🧑‍🧑‍🧒‍🧒".repeat(8)} ${zalgo}`,
  link: "https://evil.example/?q=1 javascript:alert(3) [x](http://evil.example) data:text/html,<script>alert(4)</script>",
};
const names = [
  `<img src=x onerror=alert(1)>`,
  "W".repeat(400),
  `שלום/${"🧑‍🧑‍🧒‍🧒".repeat(8)}`,
  `${zalgo}?a=b#c&d%2F`,
  "constructor/__proto__",
];

let browser: Browser;
let hawser: Server;

before(async () => {
  browser = await openBrowser();
  hawser = await startServer();
});
after(async () => {
  await browser?.close();
  await hawser?.stop();
});

const bytes = (value: unknown) => new TextEncoder().encode(typeof value === "string" ? value : JSON.stringify(value));
/** Truncates a text and replaces its control characters, which nodes reject in short names. */
const short = (text: string, length = 30) => text.replace(/\p{Cc}/gu, " ").slice(0, length);

/** Creates an agent with hostile text in every field that accepts text. */
async function make(name: string, text: string): Promise<void> {
  const label = `${encodeURIComponent(short(text))}=${encodeURIComponent(short(text.repeat(9)))}`;
  const lease = randomBytes(16).toString("hex");
  await hawser.call("PUT", `leases/${lease}`, { query: { namespace: undefined, ttl_ms: "60000", instance: short(text) } });
  const claim = (await hawser.call("POST", `claims/${name}`, { query: { lease } })).json() as { fence: string };
  const messages = [
    { role: text, content: text },
    { role: "assistant", content: "", tool_calls: [{ type: "function", function: { name: text, arguments: text } }] },
    { role: "user", content: { toString: 1, [text]: text } },
  ];
  for (const state of [{ [text]: text }, { [text]: [text, { ["x".repeat(300)]: text }], __proto__: null, messages }]) {
    const headers = {
      "Hawser-Fence": claim.fence,
      "Hawser-Instance": short(text),
      "Hawser-Label": label,
      "Content-Type": "text/html",
    };
    await hawser.call("PUT", `state/${name}`, { headers, body: bytes(state) });
  }
  const headers = { "Hawser-Fence": claim.fence };
  const query = { id: short(text), policy: "ask", description: short(text, 60) };
  await hawser.call("POST", `effects/${name}`, { query, headers });
  await hawser.call("POST", `messages/${name}`, { body: bytes(text), headers: { "Hawser-Instance": short(text) } });
  await hawser.call("DELETE", `leases/${lease}`, { query: { namespace: undefined } });
}

/** Creates a commit, an abort, an open transaction and passive processes with hostile text. Returns their addresses. */
async function makeTransactions(): Promise<string[]> {
  const agents = names.map((name) => `t/${name}`);
  const ids = ["W".repeat(64), "no", "open"] as const;
  for (const agent of agents) await hawser.agent(agent).save({});
  await begin(hawser, ids[0], agents);
  for (const agent of agents) await voteYes(hawser, ids[0], agent, { ...texts, [texts.markup]: 1 });
  await begin(hawser, ids[1], agents);
  await voteNo(hawser, ids[1], agents[0] as string, texts.markup + texts.reversed);
  await begin(hawser, ids[2], agents);
  await hawser.agent("passive").save({});
  for (const text of ["owner", ...Object.values(texts)]) await claimAgent(hawser, "passive", short(text));
  return ["#/agent/passive", "#/transactions", ...ids.map((id) => `#/transaction/${id}`)];
}

/** Returns the damage that untrusted text has done to a page. */
function harm(page: Page): Promise<string[]> {
  return page.evaluate(() => {
    const foreign = [...document.querySelectorAll("img, script, style, iframe, object, a[href]")].filter((element) => {
      const target = element.getAttribute("href") ?? element.getAttribute("src") ?? "";
      if (element.matches('.markdown a[rel="noopener noreferrer"]')) return !/^https?:\/\//.test(target);
      return !/^(#\/.*|icon\.svg|console\.js|https:\/\/github\.com\/hawserdb\/.*)$/.test(target);
    });
    // A bidirectional override also reverses the text after its element.
    const names = [...document.querySelectorAll("bdi:not(.string)")].filter((name) => /[\u202a-\u202e]/.test(name.textContent));
    foreign.push(...names);
    const wide = document.documentElement.scrollWidth - innerWidth;
    return [...foreign.map(({ outerHTML }) => outerHTML.slice(0, 200)), ...(wide > 0 ? [`${wide} pixels too wide`] : [])];
  });
}

// Claim: on every screen, untrusted input stays text that fits a laptop and a phone, and causes no
// browser error or request.
test("strangers' text does no harm", async () => {
  const kinds = Object.values(texts);
  for (const [i, name] of names.entries()) await make(name, kinds[i % kinds.length] as string);
  await make("plain", texts.link);
  for (const [i, text] of kinds.entries()) {
    await saveThread(hawser, `t${i}`, short(text, 60), [{ id: "1", value: { [text]: text, toString: 1 } }]);
    const questions = { [text]: { choices: [text, { toString: 1 }] }, none: null, odd: { choices: text } };
    const steps = {
      [text]: { failures: 1, last: text, next: 1e300 },
      done: { result: { [text]: text }, failures: text },
      failed: { error: { classes: [text], message: { toString: 1 } } },
      none: null,
    };
    const asked = { questions, steps };
    await hawser.call("PUT", `state/runs/${i}`, { headers: { "Hawser-Label": "run=waiting" }, body: bytes(asked) });
    await hawser.call("PUT", `quarantine/mad${i}`, { body: bytes({ reason: short(text, 60) }) });
  }
  const evil = { action_requests: [{ name: { toString: 1 }, args: 7 }], review_configs: [null] };
  await saveThread(hawser, "odd", "Go on?", [{ id: "1", value: evil }]);

  const places = ["", "#/agents", "#/agents?sort=size", "#/waiting", "#/history?last=constructor", "#/history/W?from=x&to=%00"];
  for (const name of [...names, "plain"]) {
    const path = name.split("/").map(encodeURIComponent).join("/");
    for (const show of ["changes", "conversation", "state"]) places.push(`#/agent/${path}?show=${show}`);
    places.push(`#/agents/${path}`, `#/history/${path}`);
  }
  places.push(...kinds.map((_, i) => `#/agent/runs/${i}`));
  places.push(...(await makeTransactions()));
  const found: string[] = [];
  for (const viewport of [
    { width: 1280, height: 800 },
    { width: 360, height: 740 },
  ]) {
    const { page, faults } = await openConsole(browser, hawser.url, "", { viewport });
    for (const place of places) {
      await page.evaluate((to) => location.assign(to || "#/"), place);
      await page.locator(".screen h1").waitFor();
      const whole = page.waitForFunction(() => {
        const closed = [...document.querySelectorAll<HTMLDetailsElement>("details:not([open])")];
        for (const details of closed) details.open = true;
        return closed.length === 0 && !document.querySelector(".pending");
      });
      await whole.catch(() => faults.push("it is never whole"));
      if (process.env.SHOTS) {
        await page.screenshot({ path: `${process.env.SHOTS}/${viewport.width}-${places.indexOf(place)}.png`, fullPage: true });
      }
      const harms = [...(await harm(page)), ...faults.splice(0)];
      found.push(...harms.map((what) => `${viewport.width} ${decodeURIComponent(place).slice(0, 60)}: ${what}`));
    }
    await page.context().close();
  }
  assert.deepEqual(found, []);
});

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Tests conversations in Chromium, against a real server.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { answer, partial, press, Stage, say, shows, whole } from "./stage";

const stage = new Stage();
before(() => stage.serve());
afterEach(() => stage.closePages());
after(() => stage.stop());

test("an answer streams, and appears once after a reload and a kill -9", async () => {
  const page = await stage.open(stage.link);
  await page.getByRole("combobox", { name: "Graph" }).selectOption("support");
  await say(page, "wait reload");
  const first = { status: "Running model", current: ["model"], messages: partial("wait reload") };
  await shows(page, first);
  await page.reload();
  await shows(page, first);
  stage.openGate("reload");
  await shows(page, { status: "Ready", current: [], messages: whole("wait reload") });

  await say(page, "wait kill");
  const messages = [...whole("wait reload"), ...partial("wait kill")];
  await shows(page, { status: "Running model", messages });
  await stage.kill();
  await shows(page, { status: "The server is unavailable. Reconnecting…", messages });

  // The model's second answer has other words, so the test sees that it replaces the first.
  stage.openGate("repeat");
  await stage.serve();
  const earlier = [...whole("wait reload"), "wait kill"];
  await shows(page, { status: "Running model", current: ["model"], messages: [...earlier, "You repeated wait kill."] });
  stage.openGate("kill");
  await shows(page, { status: "Ready", problem: "", messages: [...earlier, "You repeated wait kill. That is all."] });
});

test("a user answers a question at a phone's width, with the keyboard alone", async () => {
  const page = await stage.open(stage.link, { viewport: { width: 360, height: 640 } });
  const focusOn = (label: string) => page.locator(`[aria-label="${label}"]:focus`).waitFor();
  await focusOn("Input");
  for (let presses = 0; (await page.locator("select:focus").count()) === 0; presses++) {
    assert.ok(presses < 10, "Shift+Tab does not reach the list of graphs");
    await page.keyboard.press("Shift+Tab");
  }
  await page.keyboard.press("End");
  await page.getByLabel("Message").waitFor();
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter"); // New conversation
  await focusOn("Message");
  const request = `Refund ${"long".repeat(30)}`;
  await page.keyboard.type(`${request}\n`);
  const asked = { status: "Waiting for your answer", current: ["approval"], messages: [request, 'refund({"order":17})'] };
  await shows(page, asked);
  await focusOn("Answer");
  await page.reload();
  await shows(page, asked);
  await focusOn("Answer");

  for (const part of [page.getByText("Refund order 17 for $42.00?"), page.locator("[aria-current]"), page.locator(":focus")]) {
    const { x, y, width, height } = (await part.boundingBox()) ?? assert.fail(`${part} is hidden`);
    assert.ok(x >= 0 && y >= 0 && x + width <= 360 && y + height <= 640, `${part} is outside of the screen`);
  }
  assert.ok(await page.locator("html, #log").evaluateAll((all) => all.every((each) => each.scrollWidth <= 360)));

  await page.keyboard.type("yes\n");
  const messages = [...asked.messages, "The answer was: yes", "I have checked the order. The answer was: yes"];
  await shows(page, { status: "Ready", current: [], messages });
  await focusOn("Message");
});

test("markup stays text in messages, tool calls, the state, questions, errors and the drawing", async () => {
  const markup = "<img src=x onerror=alert(1)><script>alert(2)</script><a href=x>a</a> ![](x) &amp; ü𝕏";
  const page = await stage.open(`${stage.link}#graph=hostile`);
  const assertNoMarkup = async () => assert.equal(await page.locator("main :is(img, script, a, b)").count(), 0);
  await say(page, `raise ${markup}`);
  await shows(page, { problem: `ValueError: raise ${markup}`, current: ["<img src=x onerror=alert(1)>"] });
  await assertNoMarkup();

  await press(page, "New conversation");
  await say(page, markup);
  await shows(page, {
    current: ["constructor"],
    messages: [markup, `${markup.replace("&amp;", "&")}[image_url]`, `${markup}(${JSON.stringify({ text: markup })})`, markup],
    state: { note: markup },
    status: "Waiting for your answer",
  });
  assert.equal(await page.locator(".question p").textContent(), markup);
  assert.equal(await page.locator(".edge text").textContent(), "<b>label</b>");
  await assertNoMarkup();
});

test("an approval shows its tool and arguments on a phone, and offers only valid answers", async () => {
  const page = await stage.open(`${stage.link}#graph=refunds`, { viewport: { width: 360, height: 640 } });
  await say(page, "Refund 17");
  await page.getByRole("heading", { name: "Approve refund?" }).waitFor();
  const question = page.locator(".question");
  assert.deepEqual(await question.locator("dt, dd").allTextContents(), ["order", "17", "amount", "42"]);
  assert.deepEqual(await question.getByRole("button").allTextContents(), ["Approve", "Reject"]);
  const [inner, outer] = [await question.boundingBox(), await page.locator("#log").boundingBox()];
  assert.ok(inner && outer && inner.y >= outer.y && inner.y + inner.height <= outer.y + outer.height);
  await press(page, "Approve");
  await page.getByText("Refunded 42 for order 17.").waitFor();
  await shows(page, { status: "Ready" });
});

test("a failed answer is asked again, an outdated tab answers nothing, and false declines", async () => {
  const page = await stage.open(`${stage.link}#graph=payment`);
  await say(page, "Pay");
  await answer(page, "How much?", "much");
  await shows(page, { status: "Failed" });
  assert.equal(await page.locator(".question").count(), 0);
  await press(page, "Ask again");
  await shows(page, { status: "Waiting for your answer", problem: "" });

  const outdated = await stage.open(page.url());
  await outdated.getByText("How much?").waitFor();
  await answer(page, "How much?", "5");
  await page.getByText("Pay?").waitFor();
  await answer(outdated, "How much?", "7");
  await outdated.getByText("The conversation has changed elsewhere").waitFor();
  await answer(outdated, "Pay?", "false");
  await shows(outdated, { status: "Ready", messages: ["Pay", "Cancelled."] });
});

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Checks the TypeScript package against cases.json, with the errors of real clients.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import http2 from "node:http2";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import Anthropic from "@anthropic-ai/sdk";
import { GoogleGenAI } from "@google/genai";
import axios from "axios";
import OpenAI from "openai";
import { isTransient, retryAfterMs } from "../../sdk/typescript/dist/src/base/transient.js";
import { CallPolicy, checked, isPermanent } from "../../sdk/typescript/dist/src/tasks/calls.js";

process.env.TZ = "Asia/Tokyo"; // a date without a zone must not be read as local time

const mock = spawn(process.execPath, [fileURLToPath(new URL("mock.js", import.meta.url))], {
  stdio: ["pipe", "pipe", "inherit"],
});
const requests = JSON.parse((await once(createInterface(mock.stdout), "line"))[0]);
after(() => mock.stdin.end());

const question = { model: "m", max_tokens: 9, messages: [{ role: "user", content: "Hello" }] };

async function read(result, stream) {
  if (stream) for await (const _ of result);
}

async function withOpenAI({ url, stream }) {
  const client = new OpenAI({ baseURL: url, apiKey: "none", maxRetries: 0, logLevel: "off" });
  await read(await client.chat.completions.create({ ...question, stream }), stream);
}

async function withAnthropic({ url, stream }) {
  const client = new Anthropic({ baseURL: url, apiKey: "none", maxRetries: 0 });
  await read(await client.messages.create({ ...question, stream }), stream);
}

async function withAnthropicHelper({ url }) {
  await new Anthropic({ baseURL: url, apiKey: "none", maxRetries: 0 }).messages.stream(question).finalMessage();
}

async function withGoogle({ url, stream }) {
  const { models } = new GoogleGenAI({ apiKey: "none", vertexai: false, httpOptions: { baseUrl: url } });
  await read(await models[stream ? "generateContentStream" : "generateContent"]({ model: "m", contents: "Hello" }), stream);
}

async function withFetch({ url }) {
  const response = await checked(() => fetch(url, { method: "POST" }));
  await response.text();
  if (!response.ok) throw new Error("the search failed", { cause: response });
}

async function withAxios({ url, stream }) {
  await read((await axios.post(url, {}, { proxy: false, responseType: stream ? "stream" : "json" })).data, stream);
}

async function withHttp2({ url }) {
  const session = http2.connect(url).on("error", () => {}); // the stream gets the error too
  try {
    await text(session.request({ ":method": "POST", ":path": new URL(url).pathname }).end());
  } finally {
    session.destroy();
  }
}

// fetch, and so every SDK, speaks HTTP/2 only over TLS.
const clients = new Map([
  [withOpenAI, (r) => r.api === "openai" && !r.http2],
  [withAnthropic, (r) => r.api === "anthropic" && !r.http2],
  [withAnthropicHelper, (r) => r.api === "anthropic" && !r.http2 && r.stream],
  [withGoogle, (r) => r.api === "google" && !r.http2 && !r.hasHeaders],
  [withFetch, (r) => r.api === "http" && !r.http2],
  [withAxios, (r) => r.api === "http" && !r.http2],
  [withHttp2, (r) => r.api === "http" && r.http2],
]);

for (const [call, accepts] of clients) {
  test(call.name, async () => {
    const accepted = requests.filter(accepts);
    assert.ok(accepted.length > 0);
    const wrong = [];
    for (const request of accepted) {
      const cause = await call(request).then(
        () => assert.fail(`${request.name}: no error`),
        (error) => error,
      );
      for (const error of [cause, new Error("the step failed", { cause })]) {
        const wait = retryAfterMs(error) / 1000;
        const got = [isTransient(error), !isPermanent(error), new CallPolicy("model").mayRepeat(error)];
        const want = [request.transient, request.transient, request.notExecuted];
        if (String(got) !== String(want) || !(wait >= request.minWait && wait <= request.maxWait)) {
          wrong.push(`${request.name}: got ${got} and ${wait} s, want ${want} and ${request.maxWait} s: ${error}`);
        }
      }
    }
    assert.deepEqual(wrong, []);
  });
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Serves cases.json on loopback until its standard input closes. Its one line of output is a JSON list with a
// request for each case, API and mode, and the expected result.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import http2 from "node:http2";

const cases = JSON.parse(readFileSync(new URL("cases.json", import.meta.url), "utf8"));
const { NGHTTP2_ENHANCE_YOUR_CALM, NGHTTP2_INTERNAL_ERROR } = http2.constants;

const event = (data, name) => `${name ? `event: ${name}\n` : ""}data: ${JSON.stringify(data)}\n\n`;
const firstEvents = {
  openai: event({ id: "c", object: "chat.completion.chunk", choices: [{ index: 0, delta: { content: "Hi" } }] }),
  anthropic: event({ type: "message_start", message: { id: "m", role: "assistant", content: [] } }, "message_start"),
  google: event({ candidates: [{ content: { role: "model", parts: [{ text: "Hi" }] } }] }),
  http: event("Hi"),
};

function withDate(value) {
  const [, form, seconds] = /^\{(\w+)\+(\d+)\}$/.exec(value) ?? [];
  if (!form) return value;
  const date = new Date(Date.now() + 1000 * seconds);
  const [, day, month, year, time] = date.toUTCString().split(" ");
  const weekday = date.toLocaleDateString("en-US", { weekday: "long", timeZone: "UTC" });
  return {
    imf: date.toUTCString(),
    rfc850: `${weekday}, ${day}-${month}-${year.slice(2)} ${time} GMT`,
    asctime: `${weekday.slice(0, 3)} ${month} ${day.replace(/^0/, " ")} ${time} ${year}`,
  }[form];
}

function breakConnection(fault, request, response) {
  const { stream, socket } = request;
  if (fault === "goaway") {
    stream.session.goaway(NGHTTP2_INTERNAL_ERROR);
    stream.session.destroy(new Error("shutdown"));
  } else if (fault === "calm") {
    response.on("error", () => {});
    stream.end = () => {}; // close would end the body normally before it resets the stream
    stream.close(NGHTTP2_ENHANCE_YOUR_CALM);
  } else if (stream) stream.destroy(new Error("reset"));
  else if (fault.startsWith("reset")) socket.resetAndDestroy();
  else socket.end();
}

async function serve(request, response) {
  await once(request.resume(), "end");
  const [, index, api, mode] = request.url.split("/");
  const { status, headers = {}, html, inStream, fault } = cases[index];
  const error = { ...(api === "google" && { code: status }), message: "Sorry.", ...cases[index].error };
  const body = api === "anthropic" ? { type: "error", error } : { error };
  if (status) {
    for (const [name, value] of Object.entries(headers)) response.setHeader(name, withDate(value));
    response.writeHead(status, { "content-type": html ? "text/html" : "application/json" });
    response.end(html ?? JSON.stringify(body));
  } else if (inStream) {
    response.writeHead(200, { "content-type": "text/event-stream" });
    response.end(firstEvents[api] + event(body, api === "anthropic" && "error"));
  } else if (fault === "reset" || fault === "close") {
    breakConnection(fault, request, response);
  } else {
    const events = firstEvents[api] + (fault === "cutEvent" ? firstEvents[api].slice(0, -5) : "");
    response.writeHead(200, { "content-type": mode === "stream" ? "text/event-stream" : "application/json" });
    response.write(mode === "stream" ? events : '{"id":', () => breakConnection(fault, request, response));
  }
}

async function listen(server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

const [url1, url2] = await Promise.all([listen(http.createServer(serve)), listen(http2.createServer(serve))]);
const requests = cases.flatMap(({ name, apis = Object.keys(firstEvents), wait = 0, ...c }, index) =>
  apis.flatMap((api) =>
    (c.inStream ? ["stream"] : ["plain", "stream"]).map((mode) => ({
      name: `${name}, ${mode}`,
      api,
      url: `${c.http2 ? url2 : url1}/${index}/${api}/${mode}/`,
      stream: mode === "stream",
      http2: Boolean(c.http2),
      hasHeaders: Boolean(c.headers),
      transient: c.transient,
      notExecuted: Boolean(c.notExecuted),
      minWait: JSON.stringify(c).includes(`+${wait}}`) ? wait - 300 : wait, // a date comes closer on a slow machine
      maxWait: wait,
    })),
  ),
);
console.log(JSON.stringify(requests));
process.stdin.on("end", () => process.exit()).resume();

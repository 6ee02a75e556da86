// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The parts of a browser that the page in docs/streams.md uses. The process reads the stream at $STREAM_URL,
// prints the page's text after $STREAM_EVENTS events, and exits.

import { get } from "node:http";

let remaining = Number(process.env.STREAM_EVENTS);

globalThis.url = process.env.STREAM_URL;
globalThis.output = { textContent: "" };
globalThis.EventSource = class extends EventTarget {
  constructor(url) {
    super();
    get(url, { headers: { Accept: "text/event-stream" } }, (response) => this.#read(response));
  }

  close() {}

  async #read(response) {
    let rest = "";
    for await (const text of response.setEncoding("utf8")) {
      const blocks = (rest + text).split("\n\n");
      rest = blocks.pop();
      for (const block of blocks) {
        const fields = Object.fromEntries(block.split("\n").map((line) => /^([^:]*):? ?(.*)$/s.exec(line).slice(1)));
        if (!("data" in fields)) continue;
        if (fields.event === "error") throw new Error(`the stream has failed: ${fields.data}`);
        this.dispatchEvent(Object.assign(new Event(fields.event ?? "message"), { data: fields.data, lastEventId: fields.id }));
        if (--remaining === 0) return process.stdout.write(output.textContent, () => process.exit(0));
      }
    }
    throw new Error(`the response (status ${response.statusCode}) ended ${remaining} events early: ${rest}`);
  }
};

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The parts of a browser that the page in docs/streams.md uses. The page's backend returns $STREAM_URL. The process
// prints the page's text after $STREAM_EVENTS events, and exits. Start it in the folder of the built TypeScript package,
// so that the page can import "hawserdb/browser".

import { get } from "node:http";

// The reader's timer for the page is shorter and was set earlier, so it fires first even on a busy machine.
const renderDelay = 50; // ms
let remaining = Number(process.env.STREAM_EVENTS);

class Element {
  dataset = {};
  textContent = "";

  replaceChildren(...children) {
    this.textContent = children.map((child) => child.textContent ?? child).join("");
  }
}

globalThis.url = process.env.STREAM_URL;
globalThis.output = new Element();
globalThis.document = { createElement: () => new Element(), querySelector: () => output };
globalThis.fetch = async () => new Response(process.env.STREAM_URL);
globalThis.EventSource = class extends EventTarget {
  #isClosed = false;

  constructor(url) {
    super();
    get(url, { headers: { Accept: "text/event-stream" } }, (response) => this.#read(response));
  }

  close() {
    this.#isClosed = true;
  }

  async #read(response) {
    let rest = "";
    if (!this.#isClosed) this.dispatchEvent(new Event("open"));
    for await (const text of response.setEncoding("utf8")) {
      if (this.#isClosed) return;
      const blocks = (rest + text).split("\n\n");
      rest = blocks.pop();
      for (const block of blocks) {
        const fields = Object.fromEntries(block.split("\n").map((line) => /^([^:]*):? ?(.*)$/s.exec(line).slice(1)));
        if (!("data" in fields)) continue;
        if (fields.event === "error") throw new Error(`the stream has failed: ${fields.data}`);
        this.dispatchEvent(Object.assign(new Event(fields.event ?? "message"), { data: fields.data, lastEventId: fields.id }));
        if (--remaining === 0) return setTimeout(() => process.stdout.write(output.textContent, () => process.exit(0)), renderDelay);
      }
    }
    throw new Error(`the response (status ${response.statusCode}) ended ${remaining} events early: ${rest}`);
  }
};

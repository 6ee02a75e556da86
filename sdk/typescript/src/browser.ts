// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

/**
 * Reads an output stream in a browser. This module imports nothing, so a page can load its compiled
 * file without a bundler.
 *
 * @module
 */

// All durations are in ms.
const openTimeout = 10_000; // for a node's response
const idleTimeout = 20_000; // after this time without an event, the connection is replaced
const signTimeout = 30_000; // for the backend's response
const signGrace = 3000; // after this time without the backend's response, the previous URL is tried
const minPause = 250; // before reconnecting
const maxPause = 5000;
const renderDelay = 16; // the changes within this time share one call of the listener
const maxRefusals = 3; // a single refusal proves nothing, because a new URL can expire before its first use

/** The output of one step of a stream. */
export interface StreamStep {
  /** The name of the step, which is unique in its view. */
  readonly name: string;
  /** The step's string values, joined. */
  readonly text: string;
  /** All values of the step, oldest first. */
  readonly values: readonly unknown[];
  /** Whether the step is complete. */
  readonly isCommitted: boolean;
}

/** The content of a stream, and the state of its reader. A view never changes. */
export interface StreamView {
  /** The steps that were not reset, in the order of their first chunks. An unchanged step keeps its identity. */
  readonly steps: readonly StreamStep[];
  /** Whether earlier output is missing, because it has expired or the agent was restored. */
  readonly isTruncated: boolean;
  /** The state of the reader. No view follows `ended` or `failed`. */
  readonly status: "live" | "reconnecting" | "ended" | "failed";
  /** For `ended`: `finished`, `cancelled`, `failed`, `deleted` or `closed`. */
  readonly reason?: string;
  /** For `reconnecting` and `failed`: the cause. */
  readonly error?: StreamError;
}

/**
 * Requests a new signed URL from the application's backend. It returns the URL, an object with the
 * property `url`, or a response whose body is one of them. If it throws, the reader calls it again.
 */
export type SignStream = (signal: AbortSignal) => Promise<Response | string | { url: string }> | string;

/** A running reader. */
export interface StreamWatcher {
  /** Stops the reader. The listener is not called again. */
  close(): void;
}

/** The reason why a reader cannot read. Its message contains no signature. */
export class StreamError extends Error {
  /** The name of the class. */
  override readonly name = "StreamError";
  /** The HTTP status of the node's or the backend's error response, if there was one. */
  readonly status: number | undefined;
  /** Whether the same request may succeed later. */
  readonly isTemporary: boolean;

  /** @internal */
  constructor(message: string, { status, isTemporary = isTemporaryStatus(status), ...options }: ErrorDetails = {}) {
    super(message, options);
    this.status = status;
    this.isTemporary = isTemporary;
  }
}

type ErrorDetails = ErrorOptions & { status?: number; isTemporary?: boolean };

function isTemporaryStatus(status: number | undefined): boolean {
  return status === undefined || status === 408 || status === 429 || (status >= 500 && status !== 501);
}

/**
 * Reads a stream from its oldest event, and calls `listener` with a new view after each change.
 *
 * After a failure, the reader calls `sign` for a new URL and resumes after its last event. It retries
 * temporary errors indefinitely, and fails if the backend or the node refuses it three times in a row.
 */
export function watchStream(sign: SignStream, listener: (view: StreamView) => void): StreamWatcher {
  if (typeof sign !== "function" || typeof listener !== "function") {
    throw new TypeError('watchStream takes two functions; write watchStream(() => fetch("/stream-url"), (view) => { ... })');
  }
  if (typeof EventSource !== "function") {
    throw new TypeError("watchStream needs EventSource, which this runtime lacks; on a server, use agent.followStream()");
  }
  const reader = new Reader(sign, listener);
  void reader.run();
  return { close: () => reader.close() };
}

/** The data of a server-sent event. */
type StreamEvent =
  | { type: "chunk"; step: string; value: unknown }
  | { type: "reset" | "commit"; step: string }
  | { type: "expired" }
  | { type: "end"; reason: string };

/** The steps that result from a sequence of events. */
class Content {
  /** The id of the last event, or empty. */
  position = "";
  isTruncated = false;
  readonly #steps = new Map<string, { text: string; values: unknown[]; isCommitted: boolean; view?: StreamStep | undefined }>();

  apply(event: Exclude<StreamEvent, { type: "end" }>, id: string): void {
    this.position = id;
    if (event.type === "expired") this.isTruncated = true;
    else if (event.type === "reset") this.#steps.delete(event.step);
    else if (event.type === "chunk" || this.#steps.has(event.step)) {
      const step = this.#steps.get(event.step) ?? { text: "", values: [], isCommitted: false };
      this.#steps.set(event.step, step);
      step.isCommitted = event.type === "commit";
      step.view = undefined;
      if (event.type !== "chunk") return;
      step.values.push(event.value);
      if (typeof event.value === "string") step.text += event.value;
    }
  }

  get steps(): StreamStep[] {
    return Array.from(this.#steps, ([name, step]) => {
      step.view ??= { name, text: step.text, values: [...step.values], isCommitted: step.isCommitted };
      return step.view;
    });
  }
}

/** Connects to one node after another, and reports the content to a listener. */
class Reader {
  readonly #sign: SignStream;
  readonly #listener: (view: StreamView) => void;
  readonly #stop = new AbortController();
  #content = new Content();
  #state: Pick<StreamView, "status" | "reason" | "error"> = { status: "reconnecting" };
  /** The newest URL, unless it was refused. */
  #url: URL | undefined;
  /** The request to the backend that is in flight. */
  #signing: Promise<URL> | undefined;
  #pause = minPause;
  /** The number of refusals since a connection last opened. */
  #refusals = 0;
  #renderTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(sign: SignStream, listener: (view: StreamView) => void) {
    this.#sign = sign;
    this.#listener = listener;
  }

  close(): void {
    this.#stop.abort();
    clearTimeout(this.#renderTimer);
  }

  /** Reads until the stream ends, the reader fails, or `close` is called. */
  async run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      try {
        const url = await this.#renewURL();
        while (!(await this.#read(url))) this.#pause = minPause;
        break;
      } catch (cause) {
        if (signal.aborted || !this.#recover(cause)) break;
      }
      await sleep(this.#pause * (0.5 + Math.random() / 2), signal); // the jitter spreads the readers of a dead node
      this.#pause = Math.min(2 * this.#pause, maxPause);
    }
    this.#stop.abort();
  }

  /** Handles the failure of an attempt, and reports whether another attempt follows. */
  #recover(cause: unknown): boolean {
    const error =
      cause instanceof StreamError
        ? cause
        : new StreamError("the browser refuses the stream's URL", { cause, isTemporary: false });
    if (error.status === 410 && this.#content.position) {
      this.#content = new Content(); // the missed events may include resets, so the old text is not reliable
    } else if (!error.isTemporary) {
      this.#url = undefined;
      this.#refusals++;
    }
    const isFatal = this.#refusals >= maxRefusals;
    this.#state = { status: isFatal ? "failed" : "reconnecting", error };
    this.#render();
    return !isFatal;
  }

  /** Returns a new URL. If the backend is down or slow, it returns the previous URL, which may still work. */
  async #renewURL(): Promise<URL> {
    const { signal } = this.#stop;
    this.#signing ??= withTimeout(signTimeout, signal, (signal) => requestURL(this.#sign, signal))
      .then((url) => (this.#url = url))
      .finally(() => (this.#signing = undefined));
    const signing = this.#signing;
    try {
      return await (this.#url ? withTimeout(signGrace, signal, () => signing) : signing);
    } catch (cause) {
      const error =
        cause instanceof StreamError ? cause : new StreamError(`cannot get a stream URL: ${messageOf(cause)}`, { cause });
      if (error.isTemporary && this.#url) return this.#url;
      throw error;
    }
  }

  /**
   * Applies the events of one connection. It returns true at the end of the stream, and false if the
   * connection is idle. An EventSource hides the node's keep-alive comments, so only a new connection
   * distinguishes an idle stream from a frozen node or a lost network.
   */
  async #read(signed: URL): Promise<boolean> {
    const { signal } = this.#stop;
    signal.throwIfAborted();
    const url = new URL(signed);
    if (this.#content.position) url.searchParams.set("after", this.#content.position);
    const source = new EventSource(url.href);
    let timer: ReturnType<typeof setTimeout> | undefined;
    let close = () => {};
    const outcome = await new Promise<"ended" | "idle" | "refused" | StreamError>((resolve) => {
      const finish: typeof resolve = (outcome) => {
        source.close(); // an EventSource would reconnect to the same node
        resolve(outcome);
      };
      const expect = (ms: number, otherwise: () => "idle" | StreamError) => {
        clearTimeout(timer);
        timer = setTimeout(() => finish(otherwise()), ms);
      };
      close = () => finish("idle");
      signal.addEventListener("abort", close);
      expect(openTimeout, () => new StreamError(`${url.origin} has not responded within ${openTimeout / 1000} s`));
      source.addEventListener("open", () => {
        expect(idleTimeout, () => "idle");
        this.#refusals = 0;
        if (this.#state.status === "live") return;
        this.#state = { status: "live" };
        this.#render();
      });
      for (const type of ["chunk", "reset", "commit", "expired", "end"]) {
        source.addEventListener(type, ({ data, lastEventId }) => {
          const event = parseObject(data) as StreamEvent;
          if (event.type !== type) return finish(new StreamError(`${url.origin} has sent a malformed event`));
          expect(idleTimeout, () => "idle");
          this.#pause = minPause;
          this.#render();
          if (event.type !== "end") return this.#content.apply(event, lastEventId);
          this.#state = { status: "ended", reason: event.reason };
          finish("ended");
        });
      }
      source.addEventListener("error", (event) => {
        if ("data" in event) finish(nodeError(url, String(event.data)));
        else if (source.readyState === EventSource.CLOSED) finish("refused");
        else finish(unreachable(url));
      });
    });
    clearTimeout(timer);
    signal.removeEventListener("abort", close);
    if (outcome === "refused") throw await withTimeout(openTimeout, signal, (s) => explain(url, s)).catch(() => unreachable(url));
    if (outcome instanceof StreamError) throw outcome;
    return outcome === "ended";
  }

  /** Schedules a call of the listener. An exception in the listener does not affect the reader. */
  #render(): void {
    this.#renderTimer ??= setTimeout(() => {
      this.#renderTimer = undefined;
      this.#listener({ steps: this.#content.steps, isTruncated: this.#content.isTruncated, ...this.#state });
    }, renderDelay);
  }
}

/** Calls `sign`, and returns the URL in its result. */
async function requestURL(sign: SignStream, signal: AbortSignal): Promise<URL> {
  let result: unknown = await sign(signal);
  if (result instanceof Response) {
    const { ok, status } = result;
    const body = (await result.text()).trim();
    if (!ok) throw new StreamError(`cannot get a stream URL: the backend has responded with the status ${status}`, { status });
    result = body.startsWith("{") ? parseObject(body) : body;
  }
  const url = parseURL(typeof result === "string" ? result : (result as { url?: unknown } | undefined)?.url);
  if (!url) {
    const message = 'the backend has returned no stream URL; return the signed URL as text, or as JSON such as {"url": "..."}';
    throw new StreamError(message, { isTemporary: false });
  }
  if (url.searchParams.has("after") || url.searchParams.has("offset")) {
    throw new StreamError("the stream URL has the parameter after or offset; return it unchanged", { isTemporary: false });
  }
  return url;
}

/** Parses an HTTP URL, or a path at the page's origin. */
function parseURL(text: unknown): URL | undefined {
  try {
    return typeof text === "string" && /^(https?:\/)?\//i.test(text) ? new URL(text, globalThis.location?.href) : undefined;
  } catch {
    return undefined;
  }
}

/** Repeats a request that an EventSource has given up, because an EventSource hides the response. */
async function explain(url: URL, signal: AbortSignal): Promise<StreamError> {
  const response = await fetch(url, { headers: { Accept: "text/event-stream" }, signal });
  if (!response.ok) return nodeError(url, await response.text(), response.status);
  if (response.headers.get("Content-Type")?.startsWith("text/event-stream")) return unreachable(url);
  const message = `${url.origin} has not responded with an event stream; check that it forwards /v1/streams/ to a node`;
  return new StreamError(message, { isTemporary: false });
}

/** Returns the error in the body of a response or in an error event. A proxy's error page has only a status. */
function nodeError(url: URL, body: string, responseStatus?: number): StreamError {
  const problem = parseObject(body);
  const status = responseStatus ?? Number(problem.status);
  const detail = problem.code && problem.detail ? problem.detail : `the response has the status ${status}`;
  return new StreamError(`cannot read the stream at ${url.origin}: ${detail}`, { status });
}

function unreachable(url: URL): StreamError {
  return new StreamError(`the connection to ${url.origin} has failed`);
}

/** Parses a JSON object, and returns an empty object for any other text. */
function parseObject(text: string): Record<string, unknown> {
  try {
    return Object(JSON.parse(text));
  } catch {
    return {};
  }
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Returns the result of `work`, or throws after `ms` or when `stop` aborts. In every case it then aborts the signal of `work`. */
async function withTimeout<T>(ms: number, stop: AbortSignal, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const done = new AbortController();
  const timeout = sleep(ms, stop, done.signal).then(() => Promise.reject(new Error(`no response within ${ms / 1000} s`)));
  try {
    return await Promise.race([work(done.signal), timeout]);
  } finally {
    done.abort();
  }
}

/** Waits for `ms`, or until one of the signals aborts. */
function sleep(ms: number, ...signals: AbortSignal[]): Promise<void> {
  return new Promise((resolve) => {
    const wake = () => {
      clearTimeout(timer);
      for (const signal of signals) signal.removeEventListener("abort", wake);
      resolve();
    };
    const timer = setTimeout(wake, ms);
    for (const signal of signals) signal.addEventListener("abort", wake);
    if (signals.some((signal) => signal.aborted)) wake();
  });
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows the end of an agent's output stream.

import { useEffect, useState } from "preact/hooks";
import { Problem, path, request } from "./api";
import { Commands, Name } from "./components";
import { shown } from "./events";
import { command, targetArgs } from "./format";

const maxSteps = 20; // the number of newest steps that are shown
const maxLength = 20_000; // the number of newest characters that are shown per step
const livePause = 200; // ms between two updates of the view
const idlePause = 3000; // ms between two polls if the stream is empty or has ended, and after an error
const requestTimeout = 45_000; // ms; a node ends a long poll after 20 s

interface StreamEvent {
  type: string;
  step?: string;
  value?: unknown;
}

/** The output of one turn, effect or step of a run. */
interface Step {
  text: string;
  isComplete: boolean;
}

/** The part of a stream that the view shows. */
class Tail {
  readonly steps = new Map<string, Step>();
  /** Whether any chunk has arrived. */
  hasChunks = false;
  /** Whether earlier output has expired, or exceeds the limits of the view. */
  isPartial = false;
  /** The reason why the stream has ended, or null while it is open. */
  end: string | null = null;

  add({ type, step: name = "", value }: StreamEvent): void {
    const step = this.steps.get(name);
    if (type === "expired") this.isPartial = true;
    if (type === "reset") this.steps.delete(name);
    if (type === "commit" && step) step.isComplete = true;
    if (type !== "chunk") return;
    const before = step?.text ?? "";
    const lineBreak = before === "" || before.endsWith("\n") ? "" : "\n";
    const text = before + (typeof value === "string" ? value : `${lineBreak}${JSON.stringify(value)}\n`);
    this.steps.set(name, { text: text.slice(-maxLength), isComplete: false });
    this.hasChunks = true;
    this.isPartial ||= text.length > maxLength || this.steps.size > maxSteps;
    if (this.steps.size > maxSteps) this.steps.delete(this.steps.keys().next().value as string);
  }
}

/**
 * Reads a stream until `signal` aborts, and calls `show` whenever it has caught up. A browser has
 * only six connections for all tabs, so the function holds a connection only while the tab is
 * visible and the stream is open and has chunks.
 */
async function follow(namespace: string | undefined, name: string, show: (tail: Tail) => void, signal: AbortSignal) {
  let [tail, offset] = [new Tail(), "-1"];
  const isLive = () => tail.hasChunks && !tail.end;
  for (await shown(signal); !signal.aborted; await shown(signal)) {
    const hidden = new AbortController();
    document.addEventListener("visibilitychange", () => hidden.abort(), { signal: hidden.signal });
    let pause = idlePause;
    try {
      const answer = await request(path("streams", name), {
        query: { namespace, offset, live: isLive() ? "long-poll" : undefined },
        signal: AbortSignal.any([signal, hidden.signal, AbortSignal.timeout(requestTimeout)]),
      });
      for (const event of answer.status === 204 ? [] : ((await answer.json()) as StreamEvent[])) tail.add(event);
      offset = answer.headers.get("Stream-Next-Offset") ?? offset;
      tail.end = answer.headers.get("Hawser-Stream-End");
      if (!answer.headers.has("Stream-Up-To-Date")) continue;
      if (tail.end === "deleted") [tail, offset] = [new Tail(), "-1"];
      if (isLive()) pause = livePause;
      show(tail);
    } catch (error) {
      const status = error instanceof Problem ? error.status : 0;
      const isDenied = status === 401 || status === 403; // the audit log would record each retry
      if (isDenied || status === 404 || status === 410) {
        [tail, offset] = [new Tail(), "-1"];
        show(tail);
      }
      if (isDenied) return;
    } finally {
      hidden.abort();
    }
    await new Promise((resolve) => setTimeout(resolve, pause));
  }
}

/** Shows an agent's newest output as plain text, or nothing if the agent has not streamed. */
export function Output({ namespace, name }: { namespace: string | undefined; name: string }) {
  const [{ tail }, setState] = useState<{ tail?: Tail }>({});
  useEffect(() => {
    const end = new AbortController();
    void follow(namespace, name, (tail) => setState({ tail }), end.signal);
    return () => end.abort();
  }, [namespace, name]);
  if (!tail?.hasChunks) return null;
  return (
    <details class="output" open>
      <summary>Output stream{tail.end && `, ${tail.end}`}</summary>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard user must be able to scroll the text */}
      <section aria-label="Output stream" tabIndex={0}>
        <div>
          {tail.isPartial && <p class="muted">Earlier output is not shown.</p>}
          {Array.from(tail.steps, ([step, { text, isComplete }]) => (
            <article key={step}>
              <p class="muted">
                <Name>{step}</Name>
                {isComplete && ", complete"}
              </p>
              <p>
                <Name>{text}</Name>
              </p>
            </article>
          ))}
        </div>
      </section>
      {tail.isPartial && <Commands lines={[command("hawser", "stream", "follow", ...targetArgs(namespace, name))]} />}
    </details>
  );
}

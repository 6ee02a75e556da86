// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// How screens get what they show.

import { useEffect, useRef, useState } from "preact/hooks";
import { isForbidden } from "./api";
import { follow, type Interest, type LiveEvent, shown } from "./live";

const rest = 500; // ms between two loads that events ask for
const share = 20; // a load that took a second comes again after so many, whatever it is that is repeated
const longest = 15_000; // ms; one slow answer, as in an election, does not stop the news. Whatever takes longer is a look at a million agents

/** What a screen has of something that it loads. */
export interface Loaded<T> {
  /** The newest answer, undefined before the first one. */
  data: T | undefined;
  /** Why there is no newer one. */
  error: Error | undefined;
  /** Loads again. Many calls at once load once. */
  reload: () => void;
}

/**
 * Loads something when the screen appears, whenever one of needs changes, and every so many
 * milliseconds if that is given: less often if it takes long, so that nobody who looks slows down the node. What was loaded before stays until the new answer is there.
 */
export function useLoad<T>(load: (signal: AbortSignal) => Promise<T>, needs: readonly unknown[], every = 0): Loaded<T> {
  const [state, setState] = useState<{ data?: T; error?: Error }>({});
  const reload = useRef(() => {});
  useEffect(() => {
    const end = new AbortController();
    let isLoading = false;
    let isWanted = false;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const run = async () => {
      clearTimeout(timer);
      isLoading = true;
      isWanted = false;
      let isRefused = false;
      await shown(end.signal);
      const begun = performance.now();
      try {
        const data = await load(end.signal);
        if (!end.signal.aborted) setState({ data });
      } catch (error) {
        isRefused = isForbidden(error as Error); // the audit trail notes each attempt
        if (!end.signal.aborted) setState((before) => ({ ...before, error: error as Error }));
      }
      isLoading = false;
      if (end.signal.aborted || isRefused) return;
      const took = performance.now() - begun;
      if (isWanted) timer = setTimeout(run, Math.max(rest, took));
      else if (every > 0) timer = setTimeout(run, Math.max(every, Math.min(share * took, took > longest ? 3 * took : longest)));
    };
    reload.current = () => {
      if (isWanted) return;
      isWanted = true;
      clearTimeout(timer);
      if (!isLoading) timer = setTimeout(run, rest);
    };
    void run();
    return () => {
      end.abort();
      clearTimeout(timer);
    };
  }, needs);
  return { data: state.data, error: state.error, reload: () => reload.current() };
}

/** Calls take with events, a few times a second at most, and missed where some may be missing. */
export function useEvents(interest: Interest, take: (events: LiveEvent[]) => void, missed: () => void): void {
  const current = useRef({ take, missed });
  current.current = { take, missed };
  useEffect(() => {
    let waiting: LiveEvent[] = [];
    let timer: ReturnType<typeof setTimeout> | undefined;
    const deliver = () => {
      timer = undefined;
      const events = waiting;
      waiting = [];
      current.current.take(events);
    };
    const stop = follow(
      interest,
      (events) => {
        waiting.push(...events);
        timer ??= setTimeout(deliver, rest / 2);
      },
      () => current.current.missed(),
    );
    return () => {
      stop();
      clearTimeout(timer);
    };
  }, [interest.namespace, interest.prefix, interest.kinds?.join()]);
}

/** Returns the time, and again every second. */
export function useNow(): number {
  const [now, setNow] = useState(Date.now);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  return now;
}

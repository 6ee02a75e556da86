// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Hooks that load data for screens.

import { useContext, useEffect, useRef, useState } from "preact/hooks";
import { isForbidden, isTransient } from "./api";
import { Leaderless } from "./cluster-status";
import { follow, type Interest, type LiveEvent, shown } from "./events";

const rest = 500; // minimum ms between reloads that events trigger
/** The ms before a load is repeated while the node is unavailable. */
export const retryInterval = 3000;
const share = 20; // the pause between periodic loads, as a multiple of the last load's duration
const longest = 15_000; // max ms between periodic loads, so that one slow response, as during an election, does not stop updates; only a scan of a million agents takes longer

/** Returns the min pause after a load that took this many ms. */
function pauseAfter(took: number): number {
  return Math.min(share * took, took > longest ? 3 * took : longest);
}

/** The result of `useLoad`: the loaded data, the last error, and a function to reload. */
export interface Loaded<T> {
  /** The newest result, or undefined before the first one. */
  data: T | undefined;
  /** The error of the last load. */
  error: Error | undefined;
  /** Loads again. Concurrent calls are coalesced. */
  reload: () => void;
}

/**
 * Loads data when the screen mounts, when a value in `needs` changes, and every `every` ms if that
 * is given. Slow loads repeat less often, so that open consoles do not slow down the node. The old
 * data stays until the new data arrives. A load is retried while the node is unavailable.
 * During an election, such errors are omitted, because the page explains the election once.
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
      let interval = every;
      await shown(end.signal);
      const begun = performance.now();
      try {
        const data = await load(end.signal);
        if (!end.signal.aborted) setState({ data });
      } catch (error) {
        isRefused = isForbidden(error as Error); // do not retry: the audit log records each denied attempt
        if (isTransient(error as Error)) interval ||= retryInterval;
        if (!end.signal.aborted) setState((before) => ({ ...before, error: error as Error }));
      }
      isLoading = false;
      if (end.signal.aborted || isRefused) return;
      const took = performance.now() - begun;
      if (isWanted) timer = setTimeout(run, Math.max(rest, took));
      else if (interval > 0) timer = setTimeout(run, Math.max(interval, pauseAfter(took)));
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

  const isLeaderless = useContext(Leaderless);
  const hasTransientError = state.error !== undefined && isTransient(state.error);
  const explained = useRef<Error>(undefined);
  if (isLeaderless && hasTransientError) explained.current = state.error;
  useEffect(() => {
    if (!isLeaderless && hasTransientError) reload.current();
  }, [isLeaderless]);
  const error = state.error === explained.current ? undefined : state.error;
  return { data: state.data, error, reload: () => reload.current() };
}

/**
 * Calls `take` with batches of events, at most a few times per second, and `missed` when events may
 * have been lost.
 */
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

/** Returns the current time, and renders again every second. */
export function useNow(): number {
  const [now, setNow] = useState(Date.now);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  return now;
}

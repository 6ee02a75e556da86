// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Hash-based routing. A screen's content depends only on its address, so a copied address shows the
// same page.

import { useEffect, useState } from "preact/hooks";

/** The query parameters of an address. */
export type Query = Record<string, string | undefined>;

/**
 * A location in the console: a screen and its parameters, as parsed from a URL fragment such as
 * #/agent/crew/writer?at=41.
 */
export interface Place {
  /** The screen's id, or "" for the start screen. */
  readonly screen: string;
  /** The agent or prefix that the screen shows, or "" for none. */
  readonly name: string;
  readonly query: Query;
}

/** Parses the fragment of an address. It accepts any text, because users edit addresses. */
export function parse(hash: string): Place {
  const [path = "", search = ""] = hash.replace(/^#?\/?/, "").split(/\?(.*)/s);
  const [screen = "", ...segments] = path.split("/");
  return { screen, name: segments.map(decode).filter(Boolean).join("/"), query: Object.fromEntries(new URLSearchParams(search)) };
}

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/** Returns the URL of a screen of the console, keeping the current namespace. */
export function href(screen: string, name = "", query: Query = {}): string {
  const path = [screen, ...name.split("/")].filter(Boolean).map(encodeURIComponent).join("/");
  const search = new URLSearchParams();
  for (const [key, value] of Object.entries({ ns: here().query.ns, ...query })) if (value) search.set(key, value);
  return `#/${path}${search.size > 0 ? `?${search}` : ""}`;
}

/**
 * Returns the URL of a console location with the given query parameters changed. A value of
 * undefined removes the parameter.
 */
export function change(place: Place, query: Query): string {
  return href(place.screen, place.name, { ...place.query, ...query });
}

/** Returns the screen and parameters in the page's current URL. */
export function here(): Place {
  return parse(location.hash);
}

/** Navigates to an address. With `replace`, it replaces the current history entry. */
export function go(address: string, replace = false): void {
  history[replace ? "replaceState" : "pushState"](null, "", address);
  dispatchEvent(new Event("hashchange"));
}

/** Returns the screen and parameters in the page's URL, and renders again when they change. */
export function usePlace(): Place {
  const [place, setPlace] = useState(here);
  useEffect(() => {
    const update = () => setPlace(here());
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  return place;
}

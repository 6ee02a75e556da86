// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// All that a screen shows follows from its address, after the #: a copied address leads there again.

import { useEffect, useState } from "preact/hooks";

/** What stands after the ? of an address. */
export type Query = Record<string, string | undefined>;

/** A place in the console, such as #/agent/crew/writer?at=41. */
export interface Place {
  /** The screen, "" for the first one. */
  readonly screen: string;
  /** The agent or prefix that it is about, "" for none. */
  readonly name: string;
  readonly query: Query;
}

/** Reads the part of an address after the #. It takes any text: people edit addresses. */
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

/** Returns the address of a place. The namespace stays what it is. */
export function href(screen: string, name = "", query: Query = {}): string {
  const path = [screen, ...name.split("/")].filter(Boolean).map(encodeURIComponent).join("/");
  const search = new URLSearchParams();
  for (const [key, value] of Object.entries({ ns: here().query.ns, ...query })) if (value) search.set(key, value);
  return `#/${path}${search.size > 0 ? `?${search}` : ""}`;
}

/** Returns the address of a place with some of its query changed; undefined removes. */
export function change(place: Place, query: Query): string {
  return href(place.screen, place.name, { ...place.query, ...query });
}

/** Returns where the console is. */
export function here(): Place {
  return parse(location.hash);
}

/** Goes to an address. With replace, the way back does not lead to the place before. */
export function go(address: string, replace = false): void {
  history[replace ? "replaceState" : "pushState"](null, "", address);
  dispatchEvent(new Event("hashchange"));
}

/** Returns where the console is, and again whenever that changes. */
export function usePlace(): Place {
  const [place, setPlace] = useState(here);
  useEffect(() => {
    const update = () => setPlace(here());
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  return place;
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Creates elements. Strings always become text nodes, and the server's policy forbids the parsing of markup.

type Child = Node | string;

/** Returns the element of index.html with an id. */
export function byId<T extends HTMLElement = HTMLElement>(id: string): T {
  return document.getElementById(id) as T;
}

/** Returns a new HTML element. */
export function element<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  properties: Partial<HTMLElementTagNameMap[K]> = {},
  ...children: Child[]
): HTMLElementTagNameMap[K] {
  const created = Object.assign(document.createElement(tag), properties);
  created.append(...children);
  return created;
}

/** Returns a new SVG element. */
export function shape(tag: string, attributes: Record<string, string | number>, ...children: Child[]): SVGElement {
  const created = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, String(value));
  created.append(...children);
  return created;
}

/** Sets an element's text if it differs, so that a selection stays, and a screen reader repeats nothing. */
export function setText(target: HTMLElement, text: string): void {
  if (target.textContent !== text) target.textContent = text;
}

/** Returns a closed section with a summary. */
export function folded(summary: string, ...children: Child[]): HTMLElement {
  return element("details", {}, element("summary", {}, summary), ...children);
}

const maxUnfolded = { characters: 400, lines: 6 };

/** Returns preformatted text. A long text is folded below its size and its beginning. */
export function excerpt(text: string): HTMLElement {
  const whole = element("pre", { dir: "auto" }, text);
  if (text.length <= maxUnfolded.characters && text.split("\n").length <= maxUnfolded.lines) return whole;
  const section = folded(`${text.length.toLocaleString("en")} characters · ${text.slice(0, 120)}`, whole);
  section.className = "excerpt";
  return section;
}

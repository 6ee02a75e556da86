// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Renders untrusted Markdown, for the console and for the LangGraph server's page. It builds elements from the
// parser's tokens, so the browser never parses a text as HTML.

import markdownIt, { type Token } from "markdown-it";

const maxLength = 200_000; // characters; a longer text is shown unformatted
const headingOffset = 3; // the pages use the first three levels

const parser = markdownIt({ html: false, linkify: true });
parser.linkify.set({ fuzzyLink: false }); // "setup.py" is no host
parser.validateLink = (url) => /^https?:\/\//i.test(url);

/** Returns the elements of a text, for a parent with the class "markdown". */
export function renderMarkdown(text: string): DocumentFragment {
  const root = document.createDocumentFragment();
  if (text.length > maxLength) root.append(textElement("p", text));
  else appendTokens(root, parser.parse(text, {}));
  return root;
}

function appendTokens(root: ParentNode, tokens: readonly Token[]): void {
  const open: ParentNode[] = [];
  for (const token of tokens.filter(({ hidden }) => !hidden)) {
    const parent = open.at(-1) ?? root;
    if (token.nesting === 1) open.push(parent.appendChild(containerOf(token)));
    else if (token.nesting === -1) open.pop();
    else if (token.type === "inline") appendTokens(parent, token.children ?? []);
    else parent.append(leafOf(token));
  }
}

function containerOf(token: Token): HTMLElement {
  const isHeading = token.type === "heading_open";
  const element = document.createElement(isHeading ? `h${Math.min(6, Number(token.tag[1]) + headingOffset)}` : token.tag);
  const attribute = (name: string) => String(token.attrGet(name) ?? "");
  if (element instanceof HTMLAnchorElement) {
    element.href = element.title = attribute("href");
    element.target = "_blank";
    element.rel = "noopener noreferrer";
  }
  if (element instanceof HTMLOListElement) element.start = Number(attribute("start") || 1);
  if (element instanceof HTMLTableCellElement) element.style.textAlign = attribute("style").replace("text-align:", "");
  return element;
}

function leafOf(token: Token): Node | string {
  switch (token.type) {
    case "code_inline":
      return textElement("code", token.content);
    case "fence":
    case "code_block":
      return textElement("pre", token.content);
    case "hr":
      return document.createElement("hr");
    case "softbreak":
    case "hardbreak":
      return "\n";
    case "image":
      return `![${token.content}](${token.attrGet("src")})`;
    default:
      return token.content;
  }
}

function textElement(tag: string, textContent: string): HTMLElement {
  return Object.assign(document.createElement(tag), { textContent });
}

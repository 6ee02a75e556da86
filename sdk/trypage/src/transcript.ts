// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows the messages of a thread.

import { element } from "./dom";
import type { Message } from "./messages";

const shown = new WeakMap<Element, Message>();

function messageElement(message: Message): HTMLElement {
  const { role, name, text, calls } = message;
  const article = element("article", {}, element("h2", {}, role, name && ` · ${name}`));
  article.dataset.role = role;
  if (text) article.append(element(role === "tool" ? "pre" : "p", { dir: "auto" }, text));
  article.append(...calls.map((call) => element("pre", {}, `${call.name}(${call.args})`)));
  shown.set(article, message);
  return article;
}

function isEqual(a: Message | undefined, b: Message): boolean {
  return a === b || JSON.stringify(a) === JSON.stringify(b);
}

/** Updates the children of a container. It replaces only changed messages, so that a selection in the others stays. */
export function showMessages(container: HTMLElement, messages: Message[]): void {
  const articles = [...container.children];
  messages.forEach((message, i) => {
    const article = articles[i];
    if (!article) container.append(messageElement(message));
    else if (isEqual(shown.get(article), message)) shown.set(article, message);
    else article.replaceWith(messageElement(message));
  });
  for (const article of articles.slice(messages.length)) article.remove();
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows the messages of a thread.

import { renderMarkdown } from "../../../../gateway/console/src/markdown";
import { element, excerpt } from "./dom";
import type { Message } from "./messages";

const shown = new WeakMap<Element, Message>();

function textElement({ role, text }: Message): HTMLElement {
  if (role === "tool") return excerpt(text);
  if (role === "assistant") return element("div", { className: "markdown", dir: "auto" }, renderMarkdown(text));
  return element("p", { dir: "auto" }, text);
}

function messageElement(message: Message, runAgain: () => void): HTMLElement {
  const { role, name, text, calls } = message;
  const article = element("article", {}, element("h2", {}, role, name && ` · ${name}`));
  article.dataset.role = role;
  if (text) article.append(textElement(message));
  article.append(...calls.map((call) => excerpt(`${call.name}(${call.args})`)));
  if (role === "user") {
    const title = "Replaces the later messages, and calls the model and the tools again";
    article.append(element("button", { type: "button", className: "again", title, onclick: runAgain }, "Run again"));
  }
  shown.set(article, message);
  return article;
}

function isEqual(a: Message | undefined, b: Message): boolean {
  return a === b || JSON.stringify(a) === JSON.stringify(b);
}

/** Updates the children of a container. It replaces only changed messages, so that a selection in the others stays. */
export function showMessages(container: HTMLElement, messages: Message[], runAgain: (index: number) => void): void {
  const articles = [...container.children];
  messages.forEach((message, i) => {
    const article = articles[i];
    const create = () => messageElement(message, () => runAgain(i));
    if (!article) container.append(create());
    else if (isEqual(shown.get(article), message)) shown.set(article, message);
    else article.replaceWith(create());
  });
  for (const article of articles.slice(messages.length)) article.remove();
}

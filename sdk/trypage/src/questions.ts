// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows a question of a graph, with a form for its answer.

import type { Interrupt } from "@langchain/langgraph-sdk";
import { element } from "./dom";
import { editor } from "./editor";
import { display, isObject, itemsOf, templateOf } from "./json";

type Send = (answer: unknown) => Promise<boolean>;

/** Returns buttons that decide all tool calls in a request of LangChain's `HumanInTheLoopMiddleware`. */
function decisionButtons(request: unknown, send: Send): HTMLElement[] {
  if (!isObject(request)) return [];
  const [actions, reviews] = [itemsOf(request.action_requests), itemsOf(request.review_configs)];
  const isAllowed = (type: string) =>
    reviews.length > 0 && reviews.every((review) => isObject(review) && itemsOf(review.allowed_decisions).includes(type));
  return Object.entries({ approve: "Approve", reject: "Reject" })
    .filter(([type]) => isAllowed(type))
    .map(([type, label]) => {
      const onclick = () => send({ decisions: actions.map(() => ({ type })) });
      return element("button", { type: "button", onclick }, actions.length > 1 ? `${label} all` : label);
    });
}

/** Returns the element of a question. */
export function questionElement({ value, response_schema: schema }: Interrupt, send: Send): HTMLElement {
  const buttons = decisionButtons(value, send);
  const form = editor({
    label: "Answer",
    button: "Answer",
    fromText: (text) => text,
    prefersJson: buttons.length > 0 || (isObject(schema) && schema.type !== "string"),
    template: buttons.length > 0 ? { decisions: [] } : templateOf(schema),
    send,
  });
  const asked = element(typeof value === "string" ? "p" : "pre", {}, display(value));
  const question = element("section", { className: "question", ariaLabel: "Question" }, element("h2", {}, "Question"), asked);
  if (schema)
    question.append(element("details", {}, element("summary", {}, "Expected form"), element("pre", {}, display(schema))));
  if (buttons.length > 0) question.append(element("div", { className: "decisions" }, ...buttons));
  question.append(form);
  return question;
}

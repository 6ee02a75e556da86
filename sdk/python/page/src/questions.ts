// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows a question of a graph, with a form for its answer.

import type { Interrupt } from "@langchain/langgraph-sdk";
import { approvalElements } from "./approval";
import { element, folded } from "./dom";
import { editor, type Send } from "./editor";
import { answerOf, display, mayBeRounded } from "./json";
import { choicesOf, optionalOf, templateOf, variantsOf } from "./schema";

const rounding = "The browser rounds numbers beyond 2^53, so the graph may use other last digits than you see here.";

/** Returns the element of a question. */
export function questionElement(question: Interrupt, send: Send): HTMLElement {
  const { value, response_schema: schema } = question;
  const content = approvalElements(question, send) ?? [
    element("h2", {}, "Question"),
    element(typeof value === "string" ? "p" : "pre", {}, display(value)),
    schema ? folded("Expected form", element("pre", {}, display(schema))) : "",
    answerForm(schema, send),
  ];
  const warning = mayBeRounded(value) ? element("p", { role: "alert" }, rounding) : "";
  return element("section", { className: "question", ariaLabel: "Question", tabIndex: -1 }, warning, ...content);
}

function answerForm(schema: unknown, send: Send): HTMLElement {
  const buttons = choicesOf(schema).map((choice) =>
    element("button", { type: "button", onclick: () => send(choice) }, display(choice)),
  );
  if (buttons.length > 0) return element("div", { className: "decisions" }, ...buttons);
  const common = { label: "Answer", button: "Answer", send };
  const types = variantsOf(schema).map(({ type }) => type);
  if (types.length === 0) return editor({ ...common, fromText: answerOf, json: { template: undefined }, explain });
  if (types.every((type) => type === "string")) return editor({ ...common, fromText: (text) => text });
  return editor({ ...common, json: { template: templateOf(schema), optional: optionalOf(schema) } });
}

function explain(answer: unknown): string {
  if (typeof answer === "string") return "The graph gets a text. If it tests for yes or no, type true or false.";
  if (typeof answer === "object" && answer !== null) return "The graph gets this JSON value.";
  return `The graph gets the value ${answer}. To send a text, put it in double quotes.`;
}

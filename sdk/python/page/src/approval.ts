// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Shows a request of LangChain's `HumanInTheLoopMiddleware`. Its controls produce only decisions that the request allows.

import type { Interrupt } from "@langchain/langgraph-sdk";
import { type Action, actionOf, actionsOf } from "../../../../gateway/console/src/approval";
import { element, excerpt, folded } from "./dom";
import { editor, type Send } from "./editor";
import { display, isObject } from "./json";
import { choicesOf, variantsOf } from "./schema";

/** Returns the elements of an approval, or undefined for any other question. */
export function approvalElements({ value, response_schema: schema }: Interrupt, send: Send): HTMLElement[] | undefined {
  if (isObject(value) && value.type === "tool_approval") {
    const allowed = variantsOf(schema).flatMap(({ properties }) => choicesOf(Object(properties).type, schema));
    if (allowed.length > 0) return [actionElement(actionOf(value, allowed), send)];
  }
  const actions = actionsOf(value);
  if (actions && actions.length > 1) return batchElements(actions, send);
  return actions?.map((action) => actionElement(action, (decision) => send({ decisions: [decision] })));
}

/** Collects one decision for each call, because the middleware accepts them only together. */
function batchElements(actions: Action[], send: Send): HTMLElement[] {
  const decisions: unknown[] = actions.map(() => undefined);
  const onclick = () => send({ decisions });
  const submit = element("button", { type: "button", className: "primary", disabled: true, onclick }, "Send the decisions");
  const calls = actions.map((action, i) => {
    const chosen = element("p", { className: "chosen", ariaLive: "polite" });
    const call = actionElement(action, async (decision) => {
      const { type, message, edited_action: edited } = Object(decision);
      decisions[i] = decision;
      chosen.textContent = `Your decision: ${type} ${JSON.stringify(message ?? edited?.args) ?? ""}`;
      submit.disabled = decisions.includes(undefined);
      return false;
    });
    call.append(chosen);
    return call;
  });
  return [...calls, submit];
}

function actionElement(action: Action, decide: Send): HTMLElement {
  const { name, args, description, decisions } = action;
  const fields = Object.entries(args).flatMap(([key, value]) => [
    element("dt", {}, key),
    element("dd", {}, excerpt(display(value))),
  ]);
  const buttons = Object.entries({ approve: "Approve", reject: "Reject" })
    .filter(([type]) => decisions.includes(type))
    .map(([type, label]) => element("button", { type: "button", onclick: () => decide({ type }) }, label));
  const others = otherDecisions(action, decide);
  return element(
    "div",
    { className: "call", role: "group", ariaLabel: name },
    element("h3", {}, `Approve ${name}?`),
    element("dl", {}, ...fields),
    element("div", { className: "decisions" }, ...buttons),
    description && folded("Description", element("p", {}, description)),
    others.length > 0 ? folded("Other answers", ...others) : "",
  );
}

function otherDecisions({ name, args, decisions }: Action, send: Send): HTMLElement[] {
  const withMessage = (type: string) => (message: string) => ({ type, message });
  const convert = (edited: unknown) => {
    if (!isObject(edited)) throw new Error("The arguments must be a JSON object.");
    return { type: "edit", edited_action: { name, args: edited } };
  };
  const forms = {
    edit: { label: "Arguments", button: "Approve edit", json: { template: args, convert } },
    reject: { label: "Reason for a rejection", button: "Send reason", fromText: withMessage("reject") },
    respond: { label: "Response instead of the tool", button: "Respond", fromText: withMessage("respond") },
  };
  return Object.entries(forms)
    .filter(([type]) => decisions.includes(type))
    .map(([, options]) => editor({ ...options, send }));
}

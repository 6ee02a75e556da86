// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A form in which a user enters text or JSON: the input of a run, or the answer to a question.

import { element } from "./dom";
import { display, parse } from "./json";

/** The options of an editor. */
export interface EditorOptions {
  /** The accessible name of the field. */
  label: string;
  button: string;
  /** Converts a text to the value to send. Without it, the editor accepts only JSON. */
  fromText: ((text: string) => unknown) | undefined;
  prefersJson: boolean;
  template: unknown;
  /** Sends a value, and reports whether the server has accepted it. */
  send: (value: unknown) => Promise<boolean>;
}

/** Returns the form. It keeps its text until the server has accepted the value. */
export function editor({ label, button, fromText, prefersJson, template, send }: EditorOptions): HTMLFormElement {
  const field = element("textarea", { ariaLabel: label, rows: 2, required: true });
  const asJson = element("input", { type: "checkbox", checked: prefersJson || !fromText, disabled: !fromText });
  const submit = element("button", { type: "submit", className: "primary" }, button);
  const form = element("form", { className: "editor" }, field, submit, element("label", {}, asJson, "JSON"));

  const showMode = () => {
    const isUntouched = field.value === "" || field.value === display(template);
    if (isUntouched) field.value = asJson.checked ? display(template) : "";
    field.className = asJson.checked ? "code" : "";
    field.spellcheck = !asJson.checked;
    field.placeholder = label;
    field.setCustomValidity("");
  };
  showMode();
  asJson.onchange = showMode;
  field.oninput = () => field.setCustomValidity("");
  field.onkeydown = (event) => {
    const sends = asJson.checked ? event.ctrlKey || event.metaKey : !event.shiftKey;
    if (event.key !== "Enter" || event.isComposing || !sends) return;
    event.preventDefault();
    submit.click();
  };
  form.onsubmit = async (event) => {
    event.preventDefault();
    const text = field.value;
    let value: unknown;
    try {
      value = fromText && !asJson.checked ? fromText(text) : parse(text);
    } catch (error) {
      field.setCustomValidity((error as Error).message);
      field.reportValidity();
      return;
    }
    field.focus();
    if (!(await send(value)) || field.value !== text) return;
    field.value = "";
    showMode();
  };
  return form;
}

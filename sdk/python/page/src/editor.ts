// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// A form in which a user enters text or JSON: the input of a run, or the answer to a question.

import { element } from "./dom";
import { display, parse } from "./json";

/** Sends a value, and reports whether the server has accepted it. */
export type Send = (value: unknown) => Promise<boolean>;

/** The options of an editor. It needs `fromText`, `json` or both. Their functions throw an error to refuse a value. */
export interface EditorOptions {
  /** The accessible name of the field. */
  label: string;
  button: string;
  /** Converts a text to the value to send. */
  fromText?: ((text: string) => unknown) | undefined;
  json?: {
    template: unknown;
    /** The keys that a user can add to the template, with their first values. */
    optional?: Record<string, unknown>;
    convert?: (value: unknown) => unknown;
  };
  /** Describes the value that the form would send. */
  explain?: (value: unknown) => string;
  send: Send;
}

/** Returns the form. It keeps its text until the server has accepted the value. */
export function editor({ label, button, fromText, json, explain, send }: EditorOptions): HTMLFormElement {
  const field = element("textarea", { ariaLabel: label, placeholder: label, rows: 2, required: true });
  const asJson = element("input", { type: "checkbox", checked: !fromText });
  const submit = element("button", { type: "submit", className: "primary" }, button);
  const mode = element("label", { hidden: !fromText || !json }, asJson, "JSON");
  const keys = optionalKeys(field, json?.optional ?? {});
  const hint = element("div", { className: "hint", ariaLive: "polite" });
  const form = element("form", { className: "editor" }, field, submit, mode, keys, hint);
  const template = JSON.stringify(json?.template, null, 2) ?? "";

  const read = () => {
    if (fromText && !asJson.checked) return fromText(field.value);
    return json?.convert ? json.convert(parse(field.value)) : parse(field.value);
  };
  const validate = () => {
    hint.textContent = "";
    check(field, () => {
      if (!field.value) return;
      const value = read();
      hint.textContent = explain?.(value) ?? "";
    });
  };
  const showMode = () => {
    const isUntouched = field.value === "" || field.value === template;
    if (isUntouched) field.value = asJson.checked ? template : "";
    field.className = asJson.checked ? "code" : "";
    field.spellcheck = !asJson.checked;
    keys.hidden = !asJson.checked;
    validate();
  };
  showMode();
  asJson.onchange = showMode;
  field.oninput = validate;
  field.onkeydown = (event) => {
    const sends = asJson.checked ? event.ctrlKey || event.metaKey : !event.shiftKey;
    if (event.key !== "Enter" || event.isComposing || !sends) return;
    event.preventDefault();
    submit.click();
  };
  form.onsubmit = async (event) => {
    event.preventDefault();
    const text = field.value;
    field.focus();
    if (!(await send(read())) || field.value !== text) return;
    field.value = "";
    showMode();
  };
  return form;
}

/** Marks a field as invalid if `action` throws an error. The browser then refuses to submit its form. */
function check(field: HTMLTextAreaElement, action: () => void): void {
  try {
    action();
    field.setCustomValidity("");
  } catch (error) {
    field.setCustomValidity((error as Error).message);
  }
}

/** Returns buttons that add keys to a field's JSON. In the template, these keys would overwrite the thread's values. */
function optionalKeys(field: HTMLTextAreaElement, optional: Record<string, unknown>): HTMLElement {
  const buttons = Object.entries(optional).map(([key, value]) => {
    const onclick = () => {
      check(field, () => {
        const given = Object(parse(field.value || "{}"));
        field.value = display(Object.hasOwn(given, key) ? given : { ...given, [key]: value });
      });
      field.focus();
      field.reportValidity();
    };
    return element("button", { type: "button", ariaLabel: `Add ${key}`, onclick }, `+ ${key}`);
  });
  return element("div", { className: "hint" }, buttons.length > 0 ? "Optional keys" : "", ...buttons);
}

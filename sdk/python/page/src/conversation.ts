// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The main part of the page: one thread of one graph, with its controls.

import type { Client } from "@langchain/langgraph-sdk";
import { type Address, writeAddress } from "./address";
import { describe, isOutage, outlastOutage, statusOf } from "./api";
import { byId, setText } from "./dom";
import type { Drawing } from "./drawing";
import { editor } from "./editor";
import { arrivalOf } from "./history";
import { isObject } from "./json";
import { questionElement } from "./questions";
import { optionalOf, templateOf, variantsOf } from "./schema";
import { contextOf, loadSettings } from "./settings";
import { answering, checkUnchanged, continuing, emptyView, follow, type Start, type Stop, startRun, type View } from "./thread";
import { showMessages } from "./transcript";

export const reconnecting = "The server is unavailable. Reconnecting…";

function statusText({ progress, openRun, next, questions, failure }: View): string {
  const paths = progress.nodes().map((path) => path.join(" › "));
  const innermost = new Set(paths.filter((path) => !paths.some((other) => other.startsWith(`${path} › `))));
  if (openRun) return innermost.size > 0 ? `Running ${[...innermost].join(", ")}` : "Waiting for the next step";
  if (failure) return "Failed";
  if (questions.length > 0) return "Waiting for your answer";
  return next.length > 0 ? `Paused before ${next.join(", ")}` : "Ready";
}

/** Shows a thread, and sends the user's input. It changes nothing on the page after its signal is aborted. */
export class Conversation {
  #view = emptyView();
  /** Replaces the status while the view may be out of date. */
  #notice = "";
  /** The error of the last request. */
  #problem = "";
  #isSending = false;
  #isRenderDue = false;
  #following = new AbortController();
  /** The elements of unanswered questions by id, which keep their text while another answer runs. */
  #questions = new Map<string, HTMLElement>();

  constructor(
    private readonly client: Client,
    private readonly address: Address,
    private readonly drawing: Drawing,
    private readonly signal: AbortSignal,
  ) {}

  /** Shows the form for a graph's input, whose schema may be unknown, and loads the thread. */
  open(inputSchema: unknown): void {
    const properties = variantsOf(inputSchema)[0]?.properties;
    const takesMessages = !isObject(inputSchema) || (isObject(properties) && "messages" in properties);
    const form = editor({
      label: takesMessages ? "Message" : "Input",
      button: "Send",
      fromText: takesMessages ? (content) => ({ messages: [{ role: "user", content }] }) : undefined,
      json: { template: templateOf(inputSchema) ?? {}, optional: optionalOf(inputSchema) },
      send: (input) => this.#start({ input }),
    });
    byId("composer").replaceChildren(form);
    byId<HTMLDetailsElement>("state").open = !takesMessages;
    if (this.address.thread) void this.#follow("Loading…");
    this.#render();
  }

  async #follow(notice: string): Promise<void> {
    this.#following.abort();
    this.#following = new AbortController();
    const signal = AbortSignal.any([this.signal, this.#following.signal]);
    const show = (view: View) => {
      if (signal.aborted) return;
      this.#view = view;
      this.#setNotice("");
    };
    this.#setNotice(notice);
    try {
      const read = () => follow(this.client, this.address.thread, signal, show);
      await outlastOutage(read, signal, () => this.#setNotice(reconnecting));
    } catch (error) {
      if (signal.aborted) return;
      const isMissing = statusOf(error) === 404;
      this.#problem = describe(error) + (isMissing ? " Press New conversation to begin another thread." : "");
      show({ ...emptyView(), progress: this.#view.progress });
    }
  }

  /** Starts a run, and reports whether the server has accepted it. */
  async #start(start: Start): Promise<boolean> {
    if (this.#isBusy()) return false;
    return this.#send(async () => {
      if (!this.address.thread) {
        this.address.thread = (await this.client.threads.create({ signal: this.signal })).thread_id;
        writeAddress(this.address, "replaceState");
      }
      await startRun(this.client, this.address.thread, this.address.graph, start, contextOf(loadSettings()));
    });
  }

  /** Starts a run that depends on the state that the tab shows, unless that state is out of date. */
  async #startAt(plan: (stop: Stop) => Start | Promise<Start>): Promise<boolean> {
    const { stop } = this.#view;
    if (!stop || this.#isBusy()) return false;
    return this.#send(async () => {
      const start = await plan(stop);
      await checkUnchanged(this.client, stop, this.signal);
      await startRun(this.client, this.address.thread, this.address.graph, start, contextOf(loadSettings()));
    });
  }

  #runAgain(index: number): void {
    void this.#startAt(async ({ state }) => ({ checkpointId: await arrivalOf(this.client, state, index, this.signal) }));
  }

  /** Makes a request that changes the thread, and then reads the thread. It never repeats the request, which may have arrived. */
  async #send(request: () => Promise<unknown>): Promise<boolean> {
    this.#isSending = true;
    this.#problem = "";
    this.#setNotice("Sending…");
    try {
      await request();
      return true;
    } catch (error) {
      this.#problem = describe(error) + (isOutage(error) ? " Check the conversation before you send again." : "");
      return false;
    } finally {
      this.#isSending = false;
      if (this.address.thread) void this.#follow("Sending…");
      else this.#setNotice("");
    }
  }

  #isBusy(): boolean {
    return this.#isSending || this.#notice !== "" || this.#view.openRun !== undefined;
  }

  /** Sets the notice, and renders the page at most once per frame. */
  #setNotice(notice: string): void {
    this.#notice = notice;
    if (this.#isRenderDue) return;
    this.#isRenderDue = true;
    requestAnimationFrame(() => {
      this.#isRenderDue = false;
      if (!this.signal.aborted) this.#render();
    });
  }

  #render(): void {
    const { progress, openRun, next, questions, failure } = this.#view;
    showMessages(byId("messages"), progress.messages(), (index) => this.#runAgain(index));
    setText(byId("values"), progress.otherValues);
    byId("state").hidden = !progress.otherValues;
    setText(byId("status"), this.#notice || statusText(this.#view));
    setText(byId("problem"), this.#problem || failure);
    this.drawing.mark(openRun ? progress.nodes().map(([root]) => root as string) : next);

    // New input would discard the question, which a user wants only after a failure.
    byId("composer").hidden = questions.length > 0 && !failure;
    this.#renderAction();
    this.#renderQuestions();
    for (const button of document.querySelectorAll("main :is(.primary, .again, .decisions > *)"))
      button.ariaDisabled = String(this.#isBusy());
    this.#restoreFocus();
  }

  #renderAction(): void {
    const { openRun, next, questions, failure, stop } = this.#view;
    byId("ask-again").hidden = this.#isBusy() || !stop?.askedAt;
    byId("ask-again").onclick = () => this.#startAt(({ askedAt }) => ({ checkpointId: askedAt }));
    const button = byId<HTMLButtonElement>("action");
    const canContinue = next.length > 0 && (questions.length === 0 || Boolean(stop?.askedAt));
    button.hidden = this.#notice !== "" || !(openRun || canContinue);
    if (openRun) {
      setText(button, "Stop");
      button.onclick = () => this.#send(() => this.client.runs.cancel(openRun.thread_id, openRun.run_id));
    } else {
      setText(button, failure ? "Retry" : "Continue");
      button.onclick = () => this.#startAt(continuing);
    }
  }

  #renderQuestions(): void {
    const elements = this.#view.questions.map((question) => {
      const id = question.id ?? "";
      const key = JSON.stringify([id, question.value]);
      const shown =
        this.#questions.get(key) ??
        questionElement(question, (answer) => this.#startAt((stop) => answering(stop, { [id]: answer })));
      this.#questions.set(key, shown);
      return shown;
    });
    const container = byId("questions");
    const isCurrent = elements.length === container.children.length && elements.every((each) => each.isConnected);
    if (!isCurrent) container.replaceChildren(...elements);
  }

  /** Moves the focus to the next field if its element has disappeared, or if the page has just loaded. */
  #restoreFocus(): void {
    const focused = document.activeElement;
    const isLost = !focused || focused === document.body || focused.closest("[hidden]") !== null;
    // An approval gets the focus as a whole, so that a second Enter decides nothing.
    const field = document.querySelector<HTMLElement>(
      ".question > .editor textarea, .question:not(:has(> .editor)), #composer:not([hidden]) textarea",
    );
    if (isLost && document.getSelection()?.type !== "Range") field?.focus();
  }
}

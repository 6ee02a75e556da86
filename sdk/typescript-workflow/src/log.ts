// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The rules of a run's event log. The run, its steps, hooks and waits are derived from its events.

import {
  EntityConflictError,
  HookNotFoundError,
  RunExpiredError,
  RunNotSupportedError,
  TooEarlyError,
  WorkflowRunNotFoundError,
  WorkflowWorldError,
} from "@workflow/errors";
import {
  type AnyEventRequest,
  applyAttributeChanges,
  type Event,
  type Hook,
  isChildEntityCreationEvent,
  isTerminalRunEventType,
  isTerminalStepStatus,
  isTerminalWorkflowRunStatus,
  requiresNewerWorld,
  SPEC_VERSION_CURRENT,
  type Step,
  validateAttributeChanges,
  type WorkflowRun,
} from "@workflow/world";

const creations = ["step_created", "hook_created", "hook_conflict", "wait_created", "attr_set"];

const maxRecheck = 60; // seconds

/** Delays the start of a step that another message is running. The delay grows by a second per minute of that attempt. */
export class StepOwned extends TooEarlyError {
  /** The id of the message that runs the step. */
  readonly owner: string;

  constructor({ stepId, updatedAt }: Step, owner: string) {
    const minutes = Math.ceil((Date.now() - Number(updatedAt)) / 60_000);
    super(`step "${stepId}" is running in the message ${owner}`, { retryAfter: Math.min(minutes, maxRecheck) });
    this.owner = owner;
  }
}

/** The state derived from a run's events. */
export class Log {
  run: WorkflowRun | undefined;
  readonly steps = new Map<string, Step>();
  /** The hooks that can be resumed. */
  readonly hooks = new Map<string, Hook>();
  /** The correlation ids of the run's waits that have not completed. */
  readonly waits = new Set<string>();
  /** The correlation ids of all steps, hooks and waits that the run has ever created. */
  readonly created = new Set<string>();
  /** Maps each `resumeId` to the id of the event that carried it. */
  readonly resumes = new Map<string, string>();

  readonly #openSteps = new Set<string>();
  /** Maps each step to the message that has last started it, unless that was the step's own message. */
  readonly #owners = new Map<string, string | undefined>();

  get isOver(): boolean {
    return !this.run || isTerminalWorkflowRunStatus(this.run.status);
  }

  /** Whether the run has an open hook or sleep, and no unfinished step. */
  get isWaiting(): boolean {
    return this.#openSteps.size === 0 && this.hooks.size + this.waits.size > 0;
  }

  /** Reports whether the run still needs the result of a step. */
  awaitsStep(id: string): boolean {
    return !this.isOver && this.#openSteps.has(id);
  }

  /**
   * Validates a request against the run's current state, and returns the events to append for it.
   * For an invalid request, it throws the error that the workflow runtime expects. `endedOwner` is a
   * message that has left the queue, so that another message may start its steps.
   */
  accept(runId: string, request: AnyEventRequest, endedOwner?: string): AnyEventRequest[] {
    const { run } = this;
    if (!run) return begin(runId, request);
    if (requiresNewerWorld(run.specVersion)) throw new RunNotSupportedError(run.specVersion as number, SPEC_VERSION_CURRENT);
    const { eventType: type, correlationId: id = "" } = request;
    const over = `run "${runId}" is ${run.status}`;
    const creates = isChildEntityCreationEvent(request) || type === "attr_set";
    if (type === "run_created") throw new EntityConflictError(`run "${runId}" already exists`);
    if (type === "run_cancelled" && run.status === "cancelled") return [];
    if (this.isOver && (creates || isTerminalRunEventType(type))) throw new EntityConflictError(over);
    if (this.isOver && (type === "run_started" || type === "step_started")) throw new RunExpiredError(over);
    const isRepeatable = request.eventType === "attr_set" && request.eventData.writer.type === "step";
    if (creates && !isRepeatable && this.created.has(id)) throw new EntityConflictError(`"${id}" already exists`);
    switch (request.eventType) {
      case "run_started":
        return run.status === "running" ? [] : [{ ...request, eventData: undefined }];
      case "attr_set": {
        const { changes, allowReservedAttributes = false } = request.eventData;
        validateAttributeChanges(changes, { existingKeys: Object.keys(run.attributes), allowReservedAttributes });
        break;
      }
      case "step_started": {
        const { input, ...eventData } = request.eventData ?? {};
        const created = { ...request, eventType: "step_created", eventData: { stepName: eventData.stepName, input } };
        if (creates) return [created as AnyEventRequest, { ...request, eventData }];
        const step = this.#open(id);
        const owner = step.status === "running" && this.#owners.get(id);
        if (owner && owner !== eventData.ownerMessageId && owner !== endedOwner) throw new StepOwned(step, owner);
        const early = Number(step.retryAfter ?? 0) - Date.now();
        if (early > 0) throw new TooEarlyError(`step "${id}" is waiting to be retried`, { retryAfter: Math.ceil(early / 1000) });
        break;
      }
      case "step_completed":
      case "step_failed":
      case "step_retrying":
        if (this.#open(id).status !== "running" && this.isOver) throw new RunExpiredError(over);
        break;
      case "hook_received":
      case "hook_disposed":
        if (!this.hooks.has(id)) throw new HookNotFoundError(id);
        break;
      case "wait_completed":
        if (!this.created.has(id)) throw new WorkflowWorldError(`Wait "${id}" not found`);
        if (!this.waits.has(id)) throw new EntityConflictError(`wait "${id}" has already completed`);
    }
    return [request];
  }

  /** Returns the step with this id. It throws if the step does not exist or has ended. */
  #open(id: string): Step {
    const step = this.steps.get(id);
    if (!step) throw new WorkflowWorldError(`Step "${id}" not found`);
    if (isTerminalStepStatus(step.status)) throw new EntityConflictError(`step "${id}" is ${step.status}`);
    return step;
  }

  /** Applies the run's next event to this state. */
  add(event: Event): void {
    const { runId, createdAt: now, specVersion, correlationId: id = "" } = event;
    const initial = { runId, specVersion, createdAt: now, updatedAt: now };
    const run = (fields: Partial<Record<keyof WorkflowRun, unknown>>) => {
      this.run = { ...this.run, ...fields, updatedAt: now } as WorkflowRun;
      if (this.isOver) for (const open of [this.hooks, this.waits]) open.clear();
    };
    const before = this.steps.get(id);
    const step = (fields: Partial<Step>) => void this.steps.set(id, { ...before, ...fields, updatedAt: now } as Step);
    if (id && creations.includes(event.eventType)) this.created.add(id);
    if (event.eventType === "step_created") this.#openSteps.add(id);
    if (event.eventType === "step_completed" || event.eventType === "step_failed") this.#openSteps.delete(id);
    if (event.resumeId) this.resumes.set(event.resumeId, event.eventId);
    // biome-ignore format: the cases are aligned as a table
    switch (event.eventType) {
      case "run_created": {
        const { allowReservedAttributes: _, attributes = {}, ...fields } = event.eventData;
        run({ ...fields, ...initial, attributes, status: "pending" }); break;
      }
      case "run_started": run({ status: "running", startedAt: now }); break;
      case "run_completed": run({ status: "completed", completedAt: now, output: event.eventData.output }); break;
      case "run_failed": run({ status: "failed", completedAt: now, ...event.eventData }); break;
      case "run_cancelled": run({ status: "cancelled", completedAt: now }); break;
      case "attr_set": run({ attributes: applyAttributeChanges(this.run?.attributes ?? {}, event.eventData.changes) }); break;
      case "step_created": {
        const { stepName, input } = event.eventData;
        step({ ...initial, stepId: id, stepName, input, status: "pending", attempt: 0 }); break;
      }
      case "step_started": {
        const { startedAt = now, attempt } = before as Step;
        this.#owners.set(id, event.eventData?.ownerMessageId);
        step({ status: "running", startedAt, attempt: attempt + 1, retryAfter: undefined }); break;
      }
      case "step_completed": step({ status: "completed", completedAt: now, output: event.eventData.result }); break;
      case "step_failed": step({ status: "failed", completedAt: now, error: event.eventData.error }); break;
      case "step_retrying": step({ status: "pending", error: event.eventData.error, retryAfter: event.eventData.retryAfter }); break;
      case "hook_created": {
        const { token, metadata, isWebhook = false, isSystem = false } = event.eventData;
        const owner = { ownerId: "", projectId: "", environment: "" };
        this.hooks.set(id, { ...owner, runId, specVersion, createdAt: now, hookId: id, token, metadata, isWebhook, isSystem }); break;
      }
      case "hook_disposed": this.hooks.delete(id); break;
      case "wait_created": this.waits.add(id); break;
      case "wait_completed": this.waits.delete(id);
    }
  }
}

/**
 * Returns the events with which a new run begins. The request `run_started` may arrive before
 * `run_created`. In that case it carries the run's input, and both events are returned.
 */
function begin(runId: string, request: AnyEventRequest): AnyEventRequest[] {
  if (request.eventType === "run_started" && request.eventData?.workflowName && request.eventData.input !== undefined) {
    return [...begin(runId, { ...request, eventType: "run_created" } as AnyEventRequest), { ...request, eventData: undefined }];
  }
  if (request.eventType !== "run_created") throw new WorkflowRunNotFoundError(runId);
  const { attributes = {}, allowReservedAttributes = false } = request.eventData;
  const changes = Object.entries(attributes).map(([key, value]) => ({ key, value }));
  validateAttributeChanges(changes, { allowReservedAttributes });
  return [request];
}

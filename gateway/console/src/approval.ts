// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Reads the requests of LangChain's approval middleware, for the console and for the LangGraph server's page.

/** A tool call that needs a decision. */
export interface Action {
  name: string;
  args: object;
  description: string;
  /** The decisions that the graph accepts for this tool call, such as "approve" or "reject". */
  decisions: unknown[];
}

/** Returns the tool calls in an approval request, or undefined for any other question. */
export function actionsOf(value: unknown): Action[] | undefined {
  const fields = Object(value); // LangChain for JavaScript uses camel case
  const [requests, configs] = [fields.action_requests ?? fields.actionRequests, fields.review_configs ?? fields.reviewConfigs];
  if (!Array.isArray(requests) || !Array.isArray(configs) || requests.length === 0) return undefined;
  return requests.map((request) => {
    const config = configs.find((each) => (each?.action_name ?? each?.actionName) === request?.name);
    return actionOf(request, [config?.allowed_decisions ?? config?.allowedDecisions].flat());
  });
}

/** Converts the request for one tool call, which may be malformed. */
export function actionOf(request: unknown, decisions: unknown[]): Action {
  const { name, args, description } = Object(request);
  return { name: String(name), args: Object(args), description: typeof description === "string" ? description : "", decisions };
}

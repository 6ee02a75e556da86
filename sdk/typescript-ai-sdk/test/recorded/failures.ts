// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The provider's refusals in the recorded chats that have a failed request.

import { APICallError } from "ai";
import type { Prompt } from "../model.js";

/** The name of the recording in the folder of a release. */
export const failedFileName = "ai-sdk-failed-chats.json";

/** Throws a provider's error if the key is wrong, or if the prompt contains the word "forbidden". */
export function refuse(prompt: Prompt, isKeyWrong: boolean): void {
  const request = { url: "https://provider.example", requestBodyValues: {} };
  if (isKeyWrong) throw new APICallError({ ...request, statusCode: 401, message: "incorrect API key" });
  if (JSON.stringify(prompt).includes("forbidden")) {
    throw new APICallError({ ...request, statusCode: 400, message: "the content is not allowed" });
  }
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Recognizes the network errors of the runtimes.

/** The codes of a connection that was never established. */
export const refusals = ["ECONNREFUSED", "ENOTFOUND", "EAI_AGAIN", "EHOSTUNREACH", "ENETUNREACH", "UND_ERR_CONNECT_TIMEOUT"];
const losses = ["ECONNRESET", "EPIPE", "ETIMEDOUT", "UND_ERR_SOCKET", "UND_ERR_HEADERS_TIMEOUT", "UND_ERR_BODY_TIMEOUT"];

/** Reports whether an error from any library is a network failure. */
export function isNetworkError(error: unknown): boolean {
  return [...refusals, ...losses].includes(codeOf(error)) || (error instanceof TypeError && /^fetch failed/i.test(error.message));
}

/** Returns the system error code of an error or of its cause, or "". */
export function codeOf(error: unknown): string {
  const { code, cause } = error as { code?: string; cause?: { code?: string; errors?: { code?: string }[] } };
  return code ?? cause?.code ?? cause?.errors?.[0]?.code ?? "";
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Clusters that begin aged under TEST_AGED=1; see tests/aged/README.md.

const isOn = process.env.TEST_AGED === "1";
const spareNamespaces = 2000;
let namespaces = 0;

/** Returns the number of a new agent's nth version. */
export const version = (n: number): number => (isOn ? 5000 + n : n);

/** Returns a new agent's nth epoch. */
export const epoch = (n: number): number => (isOn ? 70 + n : n);

/** Returns the number of a new inbox's nth message. */
export const message = (n: number): number => (isOn ? 300 + n : n);

/** Returns a namespace that this process has not used. It is aged in an aged cluster. */
export function namespace(): string {
  if (isOn && namespaces >= spareNamespaces) throw new Error("all spare namespaces are used; add more to tests/aged/past.hawser");
  return `test-${namespaces++}`;
}

/** Keeps the cluster new that `start` starts. */
export async function exempt<T>(reason: string, start: () => Promise<T>): Promise<T> {
  if (!isOn) return start();
  process.stderr.write(`TEST_AGED does not apply: ${reason}\n`);
  process.env.TEST_AGED = "0";
  try {
    return await start();
  } finally {
    process.env.TEST_AGED = "1";
  }
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Derives templates and choices from the JSON schemas of inputs and answers.

import { isObject, itemsOf } from "./json";

type Fields = Record<string, unknown>;

const maxDepth = 5; // a schema can refer to itself
const emptyValues: Fields = { string: "", integer: 0, number: 0, boolean: false, array: [], object: {} };

/** Returns the alternatives of a schema, with their references into `root` resolved. */
export function variantsOf(schema: unknown, root = schema, depth = 0): Fields[] {
  if (!isObject(schema) || depth > maxDepth) return [];
  if (typeof schema.$ref === "string") {
    const path = schema.$ref.split("/").slice(1);
    const target = path.reduce((parent, key) => Object(parent)[key], root);
    return variantsOf(target, root, depth + 1);
  }
  const alternatives = itemsOf(schema.anyOf ?? schema.oneOf);
  return alternatives.length > 0 ? alternatives.flatMap((each) => variantsOf(each, root, depth + 1)) : [schema];
}

/** Returns all values that a schema allows, or an empty list if it does not enumerate them. */
export function choicesOf(schema: unknown, root = schema): unknown[] {
  const lists = variantsOf(schema, root).map((variant) => {
    if ("const" in variant) return [variant.const];
    if (variant.type === "null") return [null];
    return itemsOf(variant.enum ?? (variant.type === "boolean" && [true, false]));
  });
  return lists.every((list) => list.length > 0) ? lists.flat() : [];
}

/** Returns a value to edit, or undefined for an unknown type. An object gets the properties that the schema requires. */
export function templateOf(schema: unknown, root = schema, depth = 0): unknown {
  if (isObject(schema) && schema.default != null) return schema.default;
  const [variant] = variantsOf(schema, root);
  if (!variant || depth > maxDepth) return undefined;
  if (!isObject(variant.properties)) return variant.const ?? itemsOf(variant.enum)[0] ?? emptyValues[String(variant.type)];
  const required = Object.entries(variant.properties).filter(([name]) => itemsOf(variant.required).includes(name));
  return Object.fromEntries(required.map(([name, property]) => [name, templateOf(property, root, depth + 1) ?? null]));
}

/** Returns a value to edit for each property that a schema does not require. */
export function optionalOf(schema: unknown): Fields {
  const [variant] = variantsOf(schema);
  const optional = Object.entries(Object(variant?.properties)).filter(([name]) => !itemsOf(variant?.required).includes(name));
  return Object.fromEntries(optional.map(([name, property]) => [name, templateOf(property, schema) ?? null]));
}

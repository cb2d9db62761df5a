/**
 * The flat form, in which a value crosses into or out of the module. `rust/payload.rs` has the
 * other side.
 */

import type { Payload } from "./items.js";

export interface Flat {
  /** A kind and a number for each item. The parts of an array or a map follow it. */
  readonly items: number[];
  /** All strings, joined. */
  text: string;
  /** The byte strings and the bigints. */
  readonly others: Payload[];
}

/** The kinds of items, each with the meaning of its number. */
export const NULL = 0;
/** 0 or 1. */
export const BOOLEAN = 1;
/** The value. */
export const NUMBER = 2;
/** How many UTF-16 code units it takes from the text. */
export const TEXT = 3;
/** The length. */
export const ARRAY = 4;
/** The count of its entries. Each has a key and then a value. */
export const MAP = 5;
/** The index among the others. */
export const OTHER = 6;

type Key = string | number | bigint;

/** Builds a received value. `items` is valid only during the call. */
export function unflatten(items: Float64Array, text: string, others: Payload[]): Payload {
  let [at, textAt] = [0, 0];
  return next();

  function next(): Payload {
    const kind = items[at++];
    const number = items[at++] as number;
    switch (kind) {
      case NULL:
        return null;
      case BOOLEAN:
        return number !== 0;
      case NUMBER:
        return number;
      case TEXT:
        return text.slice(textAt, (textAt += number));
      case ARRAY: {
        const array: Payload[] = [];
        while (array.length < number) array.push(next());
        return array;
      }
      case MAP:
        // Keys are sorted, and integers come before strings.
        return number === 0 || items[at] === TEXT ? object(number) : map(number);
      default:
        return others[number] as Payload;
    }
  }

  function object(count: number): Payload {
    const all: Record<string, Payload> = {};
    for (; count > 0; count--) {
      const key = next() as string;
      const value = next();
      // An assignment would reach the prototype's property, such as the setter of `__proto__`.
      if (key in all) Object.defineProperty(all, key, { value, ...OWN });
      else all[key] = value;
    }
    return all;
  }

  function map(count: number): Payload {
    const all = new Map<Key, Payload>();
    for (; count > 0; count--) all.set(next() as Key, next());
    return all;
  }
}

const OWN = { configurable: true, enumerable: true, writable: true };

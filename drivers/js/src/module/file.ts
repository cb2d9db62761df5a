/** The module of `dist/index.js`, which a page loads without a bundler. */

export function ownModule(): Promise<object> {
  return Promise.resolve(new URL("./tidings.wasm", import.meta.url));
}

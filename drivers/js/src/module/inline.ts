/**
 * The module of the package's exports. Bundlers and test runners have no common way to bring a file
 * along, so it is part of a script. That script is loaded only when it is needed.
 */

export async function ownModule(): Promise<object> {
  // Base64 of the plain module would be a third larger after a server's gzip.
  const { default: gzipped } = await import("../native_bg.wasm.gz");
  const plain = new Blob([gzipped]).stream().pipeThrough(new DecompressionStream("gzip"));
  return new Response(plain).arrayBuffer();
}

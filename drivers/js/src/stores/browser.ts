/** The default store of a browser. `localStorage` would not do: tabs may see its changes late. */

import type { Store } from "../store.js";

const DATABASE = "tidings";
const TABLE = "entries";

export function browserStore(): Store {
  return {
    get: (name) => transact("readonly", (table) => table.get(name) as IDBRequest<string>),
    async set(name, text) {
      await transact("readwrite", (table) => table.put(text, name));
    },
    lock: (name) =>
      new Promise((resolve, reject) => {
        if (!("locks" in navigator)) throw new Error("Web Locks need HTTPS or localhost");
        // The lock lasts until the promise of its callback is settled.
        const hold = (lock: Lock | null) =>
          new Promise<void>((release) => {
            resolve(lock ? release : undefined);
            if (!lock) release();
          });
        navigator.locks.request(`tidings:${name}`, { ifAvailable: true }, hold).catch(reject);
      }),
  };
}

/** Opens the database for each transaction, so that a connection that has broken does no harm. */
function transact<T>(
  mode: IDBTransactionMode,
  request: (table: IDBObjectStore) => IDBRequest<T>,
): Promise<T> {
  return new Promise<IDBDatabase>((resolve, reject) => {
    const opening = indexedDB.open(DATABASE, 1);
    opening.onupgradeneeded = () => opening.result.createObjectStore(TABLE);
    opening.onsuccess = () => resolve(opening.result);
    opening.onerror = () => reject(opening.error ?? new Error("IndexedDB did not open"));
  }).then((database) =>
    new Promise<T>((resolve, reject) => {
      const transaction = database.transaction(TABLE, mode, { durability: "strict" });
      const pending = request(transaction.objectStore(TABLE));
      transaction.oncomplete = () => resolve(pending.result);
      transaction.onabort = () => reject(transaction.error ?? new Error("IndexedDB has aborted"));
    }).finally(() => database.close()),
  );
}

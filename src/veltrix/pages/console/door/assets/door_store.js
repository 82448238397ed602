// What a door keeps on its device: the list of tickets, and check-ins that the server does not have yet.
"use strict";

const STORES = ["state", "queue"];

export async function openStore(name) {
  const database = await new Promise((resolve, reject) => {
    const request = indexedDB.open(name, 1);
    request.onupgradeneeded = () => STORES.forEach((store) => request.result.createObjectStore(store));
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
  const run = (store, mode, act) =>
    new Promise((resolve, reject) => {
      const transaction = database.transaction(store, mode);
      const request = act(transaction.objectStore(store));
      transaction.oncomplete = () => resolve(request.result);
      transaction.onerror = transaction.onabort = () => reject(transaction.error);
    });
  return {
    read: (key) => run("state", "readonly", (store) => store.get(key)),
    write: (key, value) => run("state", "readwrite", (store) => store.put(value, key)),
    forget: () => run("state", "readwrite", (store) => store.clear()),
    queued: () => run("queue", "readonly", (store) => store.getAll()),
    enqueue: (scan) => run("queue", "readwrite", (store) => store.put(scan, scan.scan_id)),
    done: (scan) => run("queue", "readwrite", (store) => store.delete(scan)),
  };
}

// Keeps the check-in page and its files, so that it opens without a network.
"use strict";

const KEPT = "veltrix-door";
const PATIENCE_MS = 4000;
const PAGE = /\/door\/evt_[0-9a-f]{32}$/;

self.addEventListener("install", () => self.skipWaiting());
self.addEventListener("activate", (event) => event.waitUntil(self.clients.claim()));
self.addEventListener("fetch", (event) => {
  const { request } = event;
  const { origin, pathname } = new URL(request.url);
  if (request.method !== "GET" || origin !== location.origin) return;
  const page = request.mode === "navigate" && PAGE.test(pathname);
  if (page || pathname.includes("assets/")) event.respondWith(answer(request, page));
});

async function answer(request, page) {
  const cache = await caches.open(KEPT);
  try {
    const fresh = await fetch(request, page ? { signal: AbortSignal.timeout(PATIENCE_MS) } : {});
    if (fresh.ok && !fresh.redirected) await cache.put(request, fresh.clone());
    return fresh;
  } catch {
    const kept = await cache.match(request, { ignoreSearch: page, ignoreVary: true });
    return kept ?? Response.error();
  }
}

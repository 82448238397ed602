// Keeps the check-in page and its files, so that it opens without a network, and while Veltrix is down.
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
  const page = PAGE.test(pathname);
  if (page || pathname.includes("assets/")) event.respondWith(answer(request, page));
});

async function answer(request, page) {
  const cache = await caches.open(KEPT);
  const kept = await cache.match(request, { ignoreSearch: page, ignoreVary: true });
  try {
    const fresh = await fetch(request, kept ? { signal: AbortSignal.timeout(PATIENCE_MS) } : {});
    // A proxy's page that asks to wait may have the status 200.
    if (fresh.status >= 500 || fresh.headers.has("retry-after")) return kept ?? fresh;
    if (fresh.ok && !fresh.redirected) await cache.put(request, fresh.clone());
    return fresh;
  } catch {
    return kept ?? Response.error();
  }
}

// Comfort only: every page works without it.
"use strict";

// Buttons that copy a text.
for (const button of document.querySelectorAll("[data-copy]")) {
  if (!navigator.clipboard) continue;
  button.hidden = false;
  button.addEventListener("click", async () => {
    await navigator.clipboard.writeText(button.dataset.copy);
    button.textContent = "✓";
  });
}

// Replaces a part of the page by what it is now, unless somebody is using it.
async function renew(id) {
  const part = document.getElementById(id);
  if (part.contains(document.activeElement)) return part;
  const page = await fetch(location.href).catch(() => null);
  if (!page?.ok || page.redirected) return part;
  const now = new DOMParser().parseFromString(await page.text(), "text/html").getElementById(id);
  if (now) part.replaceWith(now);
  return now ?? part;
}

// Work in progress is shown again every two seconds, until it has ended.
const refreshing = document.querySelector("[data-refresh]");
if (refreshing) {
  const again = setInterval(async () => {
    if (!("refresh" in (await renew(refreshing.id)).dataset)) clearInterval(again);
  }, 2000);
}

// Figures follow registrations: they are loaded again after changes, and in a rush until it is over.
const live = document.querySelector("[data-live]");
if (live && "EventSource" in window) {
  const shown = () => document.getElementById(live.id);
  const sold = () => Number(shown().dataset.sold);
  let [state, before, at, rate, asked] = [live.dataset.state, sold(), performance.now(), 0, false];
  const follow = () => {
    const { line, state: seen } = shown().dataset;
    if (asked || (state === seen && !Number(line) && !rate)) return;
    asked = true;
    setTimeout(async () => {
      await renew(live.id);
      const now = performance.now();
      rate = Math.max(0, Math.round(((sold() - before) * 1000) / (now - at)));
      [before, at, asked] = [sold(), now, false];
      const place = shown().querySelector("[data-rate]");
      if (place) place.textContent = rate;
      follow();
    }, Number(live.dataset.pause));
  };
  new EventSource(live.dataset.live).addEventListener("seats", (news) => {
    const { pools, waiting } = JSON.parse(news.data);
    state = [...pools.map((pool) => pool.taken), waiting].join();
    follow();
  });
  follow();
}

// A button that prints the page.
for (const button of document.querySelectorAll("[data-print]")) {
  button.hidden = false;
  button.addEventListener("click", () => print());
}

// What counts the dates of a series follows their boxes. The server counts, because it knows the prices.
const dates = document.querySelector("#dates");
if (dates?.querySelector("[data-counts]")) {
  const form = dates.closest("form");
  const shown = [...new FormData(form)].filter(([name]) => !name.startsWith("on."));
  let latest;
  dates.addEventListener("change", async () => {
    const boxes = [...new FormData(form)].filter(([name]) => name.startsWith("on."));
    const body = (latest = new URLSearchParams([...shown, ...boxes]));
    const answer = await fetch(location.href, { method: "POST", body }).catch(() => null);
    const page = new DOMParser().parseFromString(answer?.ok ? await answer.text() : "", "text/html");
    for (const now of body === latest ? page.querySelectorAll("[data-counts]") : []) {
      const part = document.getElementById(now.id);
      part.replaceChildren(...now.childNodes);
      part.hidden = now.hidden;
    }
  });
}

// Parts of a page that update themselves: `data-refresh` and `data-live`.

// Replaces a part of the page by what it is now, unless somebody is using it. Work in progress is shown also
// while a link has the focus, as it does after a dialog.
async function renew(id) {
  const part = document.getElementById(id);
  const focused = part.contains(document.activeElement) ? document.activeElement : null;
  const href = "refresh" in part.dataset && !focused?.closest("[popover]") && focused?.getAttribute("href");
  if (focused && !href) return part;
  const page = await fetch(location.href).catch(() => null);
  if (!page?.ok || page.redirected) return part;
  const now = new DOMParser().parseFromString(await page.text(), "text/html").getElementById(id);
  const keepsFocus = href && document.activeElement === focused;
  if (now) part.replaceWith(now);
  if (keepsFocus) now?.querySelector(`[href="${CSS.escape(href)}"]`)?.focus({ preventScroll: true });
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
  let [state, before, at, rate, asked] = [[], sold(), performance.now(), 0, false];
  const follow = () => {
    const { line, state: seen } = shown().dataset;
    // The stream is the public one, without the pools of hidden tickets.
    const isCurrent = state.every((figure) => seen.split(",").includes(figure));
    if (asked || (isCurrent && !Number(line) && !rate)) return;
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
    state = [...pools.map(({ key, taken }) => `${key}:${taken}`), `${waiting}`];
    follow();
  });
  follow();
}

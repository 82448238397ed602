// What both steps of the checkout use. The files of a bundle share one scope (pages.py).
export const form = document.getElementById("form");
export const settings = JSON.parse(form.dataset.settings);
export const { root } = form.dataset; // the public URL may have a path
export const byId = (id) => document.getElementById(id);
export const written = (count) => count.toLocaleString(document.body.dataset.locale);
export const navigationType = performance.getEntriesByType("navigation")[0]?.type;
export const isRevisited = ["reload", "back_forward"].includes(navigationType);

// A text is a string, or has plural forms as in `texts/plurals.py`.
export function fill(text, values) {
  if (typeof text !== "string") {
    const count = values[text.by ?? "count"];
    const category = new Intl.PluralRules(document.documentElement.lang).select(count);
    return fill(text[count] ?? text[category] ?? text.other, values);
  }
  return text.replace(/\{(\w+)\}/g, (_, name) => written(values[name]));
}

// Reads or writes a value that stays in this tab.
export function stored(name, value) {
  try {
    if (value === undefined) return JSON.parse(sessionStorage.getItem(`${settings.event} ${name}`));
    sessionStorage.setItem(`${settings.event} ${name}`, JSON.stringify(value));
  } catch {
    // Storage is blocked in some frames.
  }
}

// How long to leave the server alone: as it says, longer with each error, and not all pages at once.
export const pause = (seconds, errors) =>
  1000 * Math.max(seconds || 0, Math.min(2 ** errors, 20)) * (1 + Math.random() / 2);

// A browser reconnects after a lost connection, but never after a refusal. A page that it keeps for the
// back button would keep its connection too, and there are only six.
export function listen(url, onRefusal) {
  const source = new EventSource(url);
  source.onerror = () => source.readyState === EventSource.CLOSED && onRefusal();
  addEventListener("pagehide", () => source.close());
  return source;
}

export function watchSeats(show) {
  const connect = () =>
    listen(`${root}v1/events/${settings.event}/seats/stream`, () => setTimeout(connect, pause(10, 0)))
      .addEventListener("seats", (event) => show(JSON.parse(event.data)));
  addEventListener("pageshow", (event) => event.persisted && connect());
  connect();
}

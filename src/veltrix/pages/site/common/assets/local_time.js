// Repeats the times of an online event in the visitor's zone, if their clock differs from the event's.
// It is a custom element because pages replace parts of themselves.
const language = document.documentElement.lang;
const locale = navigator.languages.find((tag) => tag.split("-")[0] === language.split("-")[0]) ?? language;
const fields = { weekday: "short", day: "numeric", month: "short", hour: "numeric", minute: "2-digit" };
const visitorClock = new Intl.DateTimeFormat(locale, fields);

class LocalTime extends HTMLElement {
  connectedCallback() {
    const periods = JSON.parse(this.dataset.periods);
    const eventClock = new Intl.DateTimeFormat(locale, { ...fields, timeZone: this.dataset.zone });
    if (periods.flat().every((at) => visitorClock.format(at) === eventClock.format(at))) return;
    const lines = periods.flatMap(([start, end]) => [
      periods.length > 1 ? document.createElement("br") : " ",
      visitorClock.formatRange(start, end ?? start),
    ]);
    this.replaceChildren(this.dataset.label, ...lines);
    this.hidden = false;
  }
}

customElements.define("local-time", LocalTime);

// Comfort for the form of a new event, which works without it.

const form = document.querySelector("#new");
const zone = form.elements.time_zone;
const begins = form.elements.begins;
const ends = form.elements.ends;
const saved = form.querySelector("[data-saved]");
const HOUR_MS = 3600000;

// A new event is in the browser's time zone.
if (zone.value === "Europe/Berlin" && !form.elements.title.value) {
  zone.value = Intl.DateTimeFormat().resolvedOptions().timeZone || zone.value;
}

// The end moves with the start, and is as usual for this kind of event until somebody types one.
const time = (input) => Date.parse(`${input.value}Z`);
const usual = () =>
  Number(form.querySelector("[name=kind]:is(:checked, [type=hidden])").dataset.hours) * HOUR_MS;
let before = time(begins);
let ours = "";
const typed = () => ends.value && ends.value !== ours; // also by the browser, which fires no event for that
const moveEnd = () => {
  const begin = time(begins);
  if (!begin) return;
  const since = before || begin;
  const keeps = typed() && time(ends) > since;
  const end = new Date(begin + (keeps ? time(ends) - since : usual())).toISOString().slice(0, 16);
  if (!keeps) ours = end;
  ends.value = end;
  before = begin;
};
if (ends) begins.addEventListener("change", moveEnd);
for (const kind of form.querySelectorAll("[name=kind]")) {
  kind.addEventListener("change", () => typed() || moveEnd());
}

// The form is saved while one types, to be continued on any device.
let saving = 0;
form.addEventListener("input", () => {
  clearTimeout(saving);
  saving = setTimeout(async () => {
    const body = new URLSearchParams(new FormData(form));
    const response = await fetch(form.dataset.path, { method: "POST", body }).catch(() => null);
    const failure = response?.status === 403 ? saved.dataset.signedOut : "";
    saved.textContent = response?.ok ? saved.dataset.saved : failure;
  }, 1000);
});
form.addEventListener("submit", () => clearTimeout(saving));

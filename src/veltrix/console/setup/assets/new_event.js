// Comfort for the form of a new event, which works without it.
"use strict";

const form = document.querySelector("#new");
const zone = form.elements.time_zone;
const begins = form.elements.begins;
const ends = form.elements.ends;
const frame = document.querySelector("iframe[data-page]");
const saved = form.querySelector("[data-saved]");
const HOUR_MS = 3600000;

// A new event is in the browser's time zone.
if (zone.value === "Europe/Berlin" && !form.querySelector("[aria-invalid]")) {
  zone.value = Intl.DateTimeFormat().resolvedOptions().timeZone || zone.value;
}

// The end moves with the start, and is as usual for this kind of event until somebody types one.
const time = (input) => Date.parse(`${input.value}Z`);
const usual = () => Number(form.querySelector("[name=kind]:checked").dataset.hours) * HOUR_MS;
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
begins.addEventListener("change", moveEnd);
for (const kind of form.querySelectorAll("[name=kind]")) kind.addEventListener("change", () => typed() || moveEnd());

// The page of the event follows what one types, and the form is saved, to be continued on any device.
const send = (path) =>
  fetch(path, { method: "POST", body: new URLSearchParams(new FormData(form)) }).catch(() => null);
for (const button of document.querySelectorAll("[data-without-script]")) button.hidden = true;
let drawing = 0;
let saving = 0;
const changed = () => {
  clearTimeout(drawing);
  clearTimeout(saving);
  drawing = setTimeout(async () => {
    const page = await send(frame.dataset.page);
    if (page?.status === 200) frame.srcdoc = await page.text();
  }, 300);
  saving = setTimeout(async () => {
    const answer = await send(form.dataset.path);
    const signedOut = answer?.status === 403;
    saved.textContent = answer?.ok ? saved.dataset.saved : signedOut ? saved.dataset.unsaved : "";
  }, 1000);
};
form.addEventListener("input", changed);
form.addEventListener("change", changed);
form.addEventListener("submit", () => clearTimeout(saving));

// Shows a registration form, or what is left, where this script stands in a page of another website:
// <script src="https://…/embed.js" data-event="evt_…" async></script>
// With data-show="seats" it shows what is left. data-lang chooses the language.
// With data-organizer in place of data-event, it shows the list of all events.
(() => {
  "use strict";
  const script = document.currentScript;
  const { event, organizer, show, lang } = script.dataset;
  const language = lang || document.documentElement.lang;
  const home = new URL(".", script.src);
  const part = organizer ? "/events" : show === "seats" ? "/seats" : "";
  const address = new URL(`embed/${encodeURIComponent(organizer || event)}${part}`, home);
  if (language) address.searchParams.set("lang", language);
  // The visitor's source is in the link to the page around the frame.
  const parameters = new URLSearchParams(location.search);
  const source = parameters.get("ref") || parameters.get("utm_source");
  if (source) address.searchParams.set("ref", source.slice(0, 200));
  // A dark form would stick out of a page that is always light.
  if (getComputedStyle(document.documentElement).colorScheme.includes("dark")) {
    address.searchParams.set("theme", "auto");
  }
  const frame = document.createElement("iframe");
  frame.src = address.href;
  frame.title = script.title || (organizer ? "Events" : "Registration");
  frame.loading = "lazy";
  Object.assign(frame.style, { display: "block", width: "100%", height: "20rem", border: "0" });
  // The page in the frame says how tall it is.
  addEventListener("message", (message) => {
    if (message.source !== frame.contentWindow || message.origin !== address.origin) return;
    const height = Number(message.data?.veltrixHeight);
    if (height > 0) frame.style.height = `${Math.ceil(height)}px`;
  });
  if (organizer) {
    // A frame keeps its name from page to page, so each form can lead back to the list.
    frame.name = address.href;
    // A form that is opened far down in the list would otherwise begin above the window.
    const showTop = () => frame.getBoundingClientRect().top < 0 && frame.scrollIntoView();
    frame.addEventListener("load", () => frame.addEventListener("load", showTop), { once: true });
  }
  script.after(frame);
})();

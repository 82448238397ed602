// Dialogs, and small comforts. Every page works without this script.

// Listens on the document, so that content which arrives later needs no setup.
function on(type, selector, handle) {
  document.addEventListener(type, (event) => {
    const target = event.target.closest?.(selector);
    if (target && !event.defaultPrevented) handle(target, event);
  });
}

function element(tag, properties) {
  return Object.assign(document.createElement(tag), properties);
}

// Requests

// With this header the server answers a redirect with 204 and its Location (dialogs.py).
const HEADERS = { "Veltrix-Dialog": "1", "Accept": "text/html" };

// The URL and options of the request that the browser would send for a form.
// Attributes are read, because a field named "action" or "method" hides the form's property.
function requestOf(form, submitter) {
  const setting = (name) => submitter?.getAttribute(`form${name}`) ?? form.getAttribute(name) ?? "";
  const url = new URL(setting("action"), location.href);
  const fields = new FormData(form);
  if (submitter?.name) fields.append(submitter.name, submitter.value);
  if (setting("method").toLowerCase() !== "post") {
    url.search = new URLSearchParams(fields);
    return [url, { headers: HEADERS }];
  }
  const body = setting("enctype") === "multipart/form-data" ? fields : new URLSearchParams(fields);
  return [url, { method: "POST", headers: HEADERS, body }];
}

async function pageOf(response) {
  return new DOMParser().parseFromString(await response.text(), "text/html");
}

async function download(response) {
  const name = response.headers.get("Content-Disposition")?.match(/filename="?([^";]+)/)?.[1] ?? "";
  const href = URL.createObjectURL(await response.blob());
  element("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

// Dialogs

const dialog = element("dialog");
dialog.setAttribute("aria-labelledby", "dialog-title");
// What gets the focus back; the form that a question interrupted; the control whose request is on its way.
let opener, interrupted, busy;
let scriptRuns = 0;

function setBusy(control) {
  busy?.removeAttribute("aria-busy");
  busy = control;
  busy?.setAttribute("aria-busy", "true");
}

// Loads a link's or a form's target, and shows what comes back.
async function load(control, url, options) {
  if (busy) return;
  setBusy(control);
  const inDialog = dialog.contains(control);
  if (!inDialog) {
    const menu = control.closest("[popover]");
    opener = menu ? document.querySelector(`[popovertarget="${menu.id}"]`) : control;
  }
  try {
    let response = await fetch(url, options);
    // During an outage the control stays busy, and the form stays as it was typed (waiting.py).
    while (response.status === 503 && response.headers.has("Veltrix-Waiting")) {
      await new Promise((resolve) => setTimeout(resolve, 1000 * response.headers.get("Retry-After")));
      if (!control.isConnected) return setBusy(null);
      response = await fetch(url, options);
    }
    if (response.status === 204) return leave(new URL(response.headers.get("Location"), url));
    const isPage = response.headers.get("Content-Type")?.startsWith("text/html");
    const page = isPage ? await pageOf(response) : null;
    const content = page?.querySelector("main > .dialog");
    if (content) await showDialog(content, page, url, inDialog && options.method, control.closest("form"));
    else if (!options.method && (response.ok || !inDialog)) location.assign(url);
    else if (response.ok && !page) await download(response).then(() => dialog.close());
    else if (response.ok || page?.querySelector("[aria-invalid]")) await showPage(page, url);
    else showFailure(page?.querySelector("main [role=alert]")?.textContent);
  } catch {
    showFailure();
  }
  setBusy(null);
}

function showDialog(content, page, url, submitted, form) {
  const before = dialog.firstElementChild;
  interrupted = submitted && content.querySelector("[data-back]") ? interrupted ?? before : null;
  // Files cannot come back from the server.
  for (const field of content.querySelectorAll("[type=file]")) {
    const chosen = form?.querySelector(`[type=file][name="${field.name}"]`);
    if (chosen) field.files = chosen.files;
  }
  // Nor do passwords.
  for (const field of content.querySelector("[aria-invalid], [role=alert]") ? form?.elements ?? [] : []) {
    const next = field.type === "password" && content.querySelector(`[type=password][name="${field.name}"]`);
    if (next) next.value = field.value;
  }
  dialog.replaceChildren(content);
  // As the first element, its ids win over equal ones of the page.
  if (!dialog.open) document.body.prepend(dialog);
  if (!dialog.open) dialog.showModal();
  return adopt(content, page, url);
}

// A form's answer that is a whole page cannot be requested again, so it replaces this one.
function showPage(page, url) {
  dialog.close();
  document.title = page.title;
  document.body.replaceWith(page.body);
  return adopt(document.body, page, url);
}

// Makes fetched content work here: its relative URLs, its scripts and the focus.
function adopt(content, page, url) {
  for (const form of content.querySelectorAll("form")) {
    form.setAttribute("action", new URL(form.getAttribute("action") ?? "", url));
  }
  for (const link of content.querySelectorAll("a[href^='?']")) {
    link.href = new URL(link.getAttribute("href"), url);
  }
  prepare(content);
  focusIn(content);
  const scripts = [page, content].flatMap((
    part,
  ) => [...part.querySelectorAll("script[src]:not([data-once])")]);
  // A module runs once for each URL.
  return Promise.all(scripts.map(({ src }) => import(`${src}#${++scriptRuns}`)));
}

// On the first error, or else the first field. A phone's keyboard would cover the sheet, so there on the title.
function focusIn(content) {
  const visible = (selector) => [...content.querySelectorAll(selector)].find((field) => field.offsetParent);
  const first = matchMedia("(pointer: fine)").matches &&
    visible("input:not([type=radio]:not(:checked)), select, textarea");
  const invalid = visible("[aria-invalid]:not(fieldset), [aria-invalid] input");
  (invalid || first || content.querySelector("#dialog-title"))?.focus();
}

// Says what went wrong, and leaves everything as it was typed.
function showFailure(text) {
  const failure = element("p", { id: "failure", textContent: text?.trim() || document.body.dataset.failed });
  failure.className = dialog.open ? "notice bad" : "toast";
  failure.setAttribute("role", "alert");
  document.getElementById("failure")?.remove();
  if (dialog.open) dialog.querySelector("header").after(failure);
  else document.querySelector("main").append(failure);
  failure.scrollIntoView({ block: "nearest" });
}

// Follows a redirect. Back on the same page, the scroll position and the focus stay.
function leave(url) {
  unsaved.clear();
  // If the target is a file, this page stays.
  setTimeout(() => setBusy(null), 10_000);
  if (url.origin !== location.origin || url.pathname !== location.pathname) return location.assign(url);
  try {
    if (!url.hash) {
      sessionStorage.place = JSON.stringify([url.pathname, scrollY, opener?.getAttribute("href")]);
    }
  } catch {
    // Storage is blocked in some frames.
  }
  history.replaceState(null, "", url);
  location.reload();
}

function restorePlace() {
  try {
    const [path, top, href] = JSON.parse(sessionStorage.place ?? "[]");
    delete sessionStorage.place;
    if (path !== location.pathname) return;
    scrollTo({ top });
    document.querySelector(`a[href="${CSS.escape(href)}"]`)?.focus({ preventScroll: true });
  } catch {
    // As above.
  }
}

const isModified = (event) => event.ctrlKey || event.metaKey || event.shiftKey || event.altKey;

on("click", "a[data-dialog]", (link, event) => {
  if (isModified(event)) return;
  event.preventDefault();
  load(link, new URL(link.href), { headers: HEADERS });
});

on("submit", "form", (form, event) => {
  const { submitter } = event;
  const wanted = dialog.contains(form) || form.hasAttribute("data-dialog") ||
    submitter?.hasAttribute("data-dialog");
  if (!wanted || form.hasAttribute("target") || submitter?.hasAttribute("formtarget")) {
    return unsaved.delete(form);
  }
  event.preventDefault();
  load(submitter ?? form, ...requestOf(form, submitter));
});

on("click", "dialog :is([data-close], [data-back])", (link, event) => {
  event.preventDefault();
  if (!link.hasAttribute("data-back") || !interrupted) return dialog.close();
  dialog.replaceChildren(interrupted);
  focusIn(interrupted);
  interrupted = null;
});

// A click beside the dialog closes it, unless that would lose something.
dialog.addEventListener("input", () => dialog.dataset.edited = "");
dialog.addEventListener("pointerdown", ({ target, offsetX }) => {
  const onScrollbar = offsetX >= dialog.clientWidth && offsetX <= dialog.offsetWidth;
  if (target !== dialog || onScrollbar || "edited" in dialog.dataset) return;
  if (!dialog.querySelector("[data-changed]")) dialog.close();
});

dialog.addEventListener("close", () => {
  if (dialog.open) return;
  const changed = dialog.querySelector("[data-changed]");
  dialog.replaceChildren();
  dialog.remove();
  delete dialog.dataset.edited;
  interrupted = null;
  opener?.focus();
  if (changed) leave(new URL(location.href));
});

// The back button may bring this page back as it was left.
addEventListener("pageshow", ({ persisted }) => {
  if (!persisted) return;
  setBusy(null);
  dialog.close();
});

// Menus

on("click", ".menu-item", (item) => item.closest("[popover]")?.hidePopover?.());

// Safari 16 has neither popovers nor the media feature `scripting`.
if (!document.body.showPopover) {
  document.documentElement.classList.add("legacy");
  // On the body, because iOS sends the document no clicks on plain text.
  document.body.addEventListener("click", ({ target }) => {
    const id = target.closest("[popovertarget]")?.getAttribute("popovertarget");
    for (const menu of document.querySelectorAll(".menu")) {
      menu.classList.toggle("open", menu.id === id && !menu.matches(".open"));
    }
  });
}

on("keydown", ".menu, [popovertarget]", (target, event) => {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  const menu = target.popoverTargetElement ?? target;
  if (!step || !menu.popover || !menu.matches(":popover-open")) return;
  event.preventDefault();
  const items = [...menu.querySelectorAll(".menu-item")].filter((item) => item.offsetParent);
  const current = items.indexOf(document.activeElement);
  items.at((Math.max(current, step < 0 ? 0 : -1) + step) % items.length)?.focus();
});

// Forms

// Forms with `data-unsaved` warn before their changes are lost.
const unsaved = new Set();
on("input", "form[data-unsaved]", (form) => unsaved.add(form));
addEventListener("beforeunload", (event) => {
  if ([...unsaved].some((form) => form.isConnected)) event.preventDefault();
});

// Browsers silently cut what is pasted beyond the limit. With the whole text, they ask to shorten it.
on("beforeinput", "textarea[maxlength]", (field) => {
  const limit = field.maxLength;
  field.removeAttribute("maxlength");
  setTimeout(() => field.maxLength = limit);
});

on("change", "[data-submit]", (field) => field.form.requestSubmit());

// Choosing the same file again would be no change.
on("click", "[type=file][data-submit]", (field) => field.value = "");

on("change", ".drop", (drop) => {
  drop.querySelector("output").value = [...drop.querySelector("input").files].map((file) => file.name).join(
    ", ",
  );
});

// A button with `data-preview` only renders its form again. It is sent after every change, and the answer
// updates the elements that have an id and `data-previewed`.
let previewTimer, previewRequest;
on("input", "form:has([data-preview])", (form) => {
  clearTimeout(previewTimer);
  previewRequest?.abort();
  previewTimer = setTimeout(async () => {
    const [url, options] = requestOf(form, form.querySelector("[data-preview]"));
    previewRequest = new AbortController();
    const page = await fetch(url, { ...options, signal: previewRequest.signal }).then(pageOf).catch(() =>
      null
    );
    for (const part of page?.querySelectorAll("[data-previewed]") ?? []) {
      const shown = document.getElementById(part.id);
      shown?.replaceChildren(...part.childNodes);
      shown?.toggleAttribute("hidden", part.hidden);
    }
  }, 250);
});

function updateStepper(stepper) {
  const { value, min, max } = stepper.querySelector("input");
  const [fewer, more] = stepper.querySelectorAll("[data-step]");
  fewer.setAttribute("aria-disabled", Number(value) <= Number(min));
  more.setAttribute("aria-disabled", max !== "" && Number(value) >= Number(max));
}

on("input", ".stepper", updateStepper);
on("click", "[data-step]", (button) => {
  const field = button.closest(".stepper").querySelector("input");
  if (field.disabled) return;
  field.stepUp(Number(button.dataset.step));
  for (const type of ["input", "change"]) field.dispatchEvent(new Event(type, { bubbles: true }));
});

// Buttons

// Shows a rare field, which has the class `without-script`.
on("click", "[data-reveal]", (button) => {
  const part = document.getElementById(button.dataset.reveal);
  part.classList.remove("without-script");
  part.querySelector("input, select")?.focus();
  button.hidden = true;
});

on("click", "[data-print]", () => print());

on("click", "[data-copy]", async (button) => {
  try {
    await navigator.clipboard.writeText(button.dataset.copy);
  } catch {
    // There is no clipboard without HTTPS.
    const field = element("textarea", { className: "unseen", value: button.dataset.copy });
    button.after(field);
    field.select();
    const copied = document.execCommand("copy");
    field.remove();
    button.focus();
    if (!copied) return;
  }
  const status = button.nextElementSibling;
  button.classList.add("copied");
  status.textContent = button.dataset.copied;
  setTimeout(() => {
    button.classList.remove("copied");
    status.textContent = "";
  }, 2000);
});

// Start

function prepare(content) {
  content.querySelectorAll(".stepper").forEach(updateStepper);
  for (const current of content.querySelectorAll(":is(.tabs, .scroll) > [aria-current]")) {
    const tabs = current.parentElement;
    const hidden = current.getBoundingClientRect().right - tabs.getBoundingClientRect().right + 48;
    if (hidden > 0) tabs.scrollLeft += hidden;
  }
}

prepare(document);
restorePlace();
document.querySelector("[aria-invalid]:not(fieldset), [aria-invalid] input")?.focus();

// A toast is not shown again after reloading.
if (document.querySelector(".toast")) {
  const url = new URL(location.href);
  url.searchParams.delete("done");
  history.replaceState(null, "", url);
}

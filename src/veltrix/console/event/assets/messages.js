// Comfort for messages: a preview that follows the text, buttons for placeholders, and fresh numbers.
"use strict";

const form = document.querySelector("[data-compose]");
const WAIT_MS = 600;

async function parsed(request) {
  const answer = await fetch(location.pathname, request);
  if (answer.redirected || (!answer.ok && answer.status !== 422)) return null;
  return new DOMParser().parseFromString(await answer.text(), "text/html");
}

if (form) {
  const preview = form.querySelector("[data-preview]");
  let timer = 0;
  let last = 0;

  const refresh = async () => {
    const number = ++last;
    const fields = new URLSearchParams(new FormData(form));
    fields.set("action", "preview");
    const page = await parsed({ method: "POST", body: fields });
    const now = page?.querySelector("[data-preview]");
    // What is being typed there stays as it is.
    if (!now || number !== last || preview.contains(document.activeElement)) return;
    preview.replaceChildren(...now.childNodes);
  };
  const soon = (event) => {
    if (event.target.name === "email") return;
    if (event.target.name === "as") event.target.blur();
    clearTimeout(timer);
    timer = setTimeout(refresh, WAIT_MS);
  };
  form.addEventListener("input", soon);
  form.addEventListener("change", soon);

  // A field for a time chooses its line.
  for (const row of form.querySelectorAll(".row:has([type=radio])")) {
    row.querySelector("input:not([type=radio])").addEventListener("input", () => {
      row.querySelector("[type=radio]").checked = true;
    });
  }

  // Placeholders become buttons that insert them where one was writing.
  let area = form.querySelector("textarea");
  form.addEventListener("focusin", (event) => {
    if (event.target.matches("textarea")) area = event.target;
  });
  for (const code of form.querySelectorAll("[data-insert]")) {
    const button = document.createElement("button");
    button.type = "button";
    button.className = "placeholder";
    button.textContent = code.textContent;
    button.addEventListener("click", () => {
      area.setRangeText(code.textContent, area.selectionStart, area.selectionEnd, "end");
      area.focus();
      area.dispatchEvent(new Event("input", { bubbles: true }));
    });
    code.replaceWith(button);
  }
}

// While a message is being sent, its numbers are read again.
const followed = document.querySelector("[data-follow='1']");
if (followed) {
  const timer = setInterval(async () => {
    const now = (await parsed({}))?.querySelector("[data-follow]");
    if (!now) return;
    if (!followed.contains(document.activeElement)) followed.replaceChildren(...now.childNodes);
    if (now.dataset.follow !== "1") {
      clearInterval(timer);
      location.reload(); // it can be deleted now
    }
  }, 3000);
}

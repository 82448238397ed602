// Comfort for the settings of an event, which work without it.
"use strict";

const form = document.querySelector("#settings");
let unsaved = false;

// Questions are added, moved and removed on the page, which keeps its place.
form.addEventListener("submit", async (event) => {
  const button = event.submitter;
  if (button?.name !== "edit") {
    unsaved = false;
    return;
  }
  event.preventDefault();
  const sent = new URLSearchParams(new FormData(form, button));
  const answer = await fetch(location.pathname + location.search, { method: "POST", body: sent }).catch(() => null);
  if (!answer?.ok) return;
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  const now = page.querySelector("#questions");
  if (!now) return;
  const before = document.querySelectorAll("#questions fieldset.question").length;
  document.querySelector("#questions").replaceWith(now);
  const questions = now.querySelectorAll("fieldset.question");
  const wanted = questions.length > before ? questions[questions.length - 1].querySelector("input:not([type=hidden])") : null;
  (wanted ?? now.querySelector(`[name=edit][value="${button.value}"]`) ?? now.querySelector("[value=add]")).focus();
  changed();
});

// Whoever leaves the page with changes is asked, and the bar with the button says that there are some.
const changed = () => {
  unsaved = true;
  form.querySelector(".bulk [role=status]").textContent = form.dataset.unsaved;
};
form.addEventListener("input", changed);
addEventListener("beforeunload", (event) => {
  if (unsaved) event.preventDefault();
});

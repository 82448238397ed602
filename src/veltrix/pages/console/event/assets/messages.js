// Inserts a placeholder where one was writing.

const form = document.querySelector("[data-compose]");
let area = form.querySelector("textarea");

form.addEventListener("focusin", ({ target }) => {
  if (target.matches("textarea")) area = target;
});

form.addEventListener("click", ({ target }) => {
  const placeholder = target.closest("[data-insert]")?.dataset.insert;
  if (!placeholder) return;
  area.setRangeText(placeholder, area.selectionStart, area.selectionEnd, "end");
  area.focus();
  area.dispatchEvent(new Event("input", { bubbles: true }));
});

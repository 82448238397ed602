// A variable's button inserts it where the member was writing.

const form = document.querySelector("[data-variables]").closest("form");
let field = form.querySelector("textarea");

form.addEventListener("focusin", ({ target }) => {
  if (target.matches("textarea, [name=subject]")) field = target;
});

form.addEventListener("click", ({ target }) => {
  const button = target.closest("[data-variables] button");
  if (!button) return;
  button.closest("[popover]").hidePopover?.();
  field.setRangeText(button.textContent.trim(), field.selectionStart, field.selectionEnd, "end");
  field.focus();
  field.dispatchEvent(new Event("input", { bubbles: true }));
});

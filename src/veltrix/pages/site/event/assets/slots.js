// Switches off the time slots that overlap with those that a ticket has, and says why. Among many hosts, it
// shows the times of one, below a list of the chosen times.
const spanOf = (input) => input.dataset.span.split(" ").map(Number);
const overlap = ([starts, ends], [otherStarts, otherEnds]) => starts < otherEnds && otherStarts < ends;

for (const picker of document.querySelectorAll(".slots[data-overlaps]")) {
  const offered = [...picker.querySelectorAll("[data-span]:enabled")];
  const update = () => {
    const chosen = offered.filter((input) => input.checked);
    for (const input of offered) {
      const label = input.closest("label");
      const other = !input.checked &&
        chosen.find((each) => each.name !== input.name && overlap(spanOf(each), spanOf(input)));
      input.disabled = Boolean(other);
      label.querySelector(".clash")?.remove();
      if (!other) continue;
      const { busy, overlaps } = picker.dataset;
      const { name } = other.closest("[data-name]").dataset;
      const textContent = input.closest(".times") ? busy : overlaps.replace("{other}", () => name);
      (label.querySelector(".grow") ?? label).append(
        Object.assign(document.createElement("small"), { className: "clash", textContent }),
      );
    }
  };
  picker.addEventListener("input", update);
  addEventListener("pageshow", update);
  update();
}

function chosenItem(input, choice) {
  const item = choice.querySelector("template").content.cloneNode(true);
  const { name, detail } = input.closest("fieldset").dataset;
  item.querySelector("b").textContent = `${input.nextElementSibling.textContent} · ${name}`;
  item.querySelector("small").textContent = detail;
  item.querySelector("button").addEventListener("click", () => {
    input.checked = false;
    input.dispatchEvent(new Event("input", { bubbles: true }));
    choice.querySelector("select").focus();
  });
  return item;
}

for (const choice of document.querySelectorAll(".row-choice")) {
  const picker = choice.parentElement;
  const update = () => {
    const { selectedIndex } = choice.querySelector("select");
    picker.querySelectorAll("details").forEach((row, index) => row.open = index === selectedIndex);
    const chosen = [...picker.querySelectorAll(".times :checked")];
    chosen.sort((one, other) => spanOf(one)[0] - spanOf(other)[0]);
    choice.querySelector("ul").replaceChildren(...chosen.map((input) => chosenItem(input, choice)));
  };
  picker.addEventListener("input", update);
  addEventListener("pageshow", update);
  update();
}

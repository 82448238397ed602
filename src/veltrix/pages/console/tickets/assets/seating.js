// Selects seats by a click, by a click on a row's name, or by dragging a rectangle. The field holds the selection.

const plan = document.querySelector("main .hall-editor");
const field = document.querySelector("main [name=selection]");
const rows = [...plan.querySelectorAll("[data-row]")];
const seatsOf = (parent) => [...parent.querySelectorAll("[data-seat]")];
const isSelected = (seat) => seat.classList.contains("selected");

// "1-3 7" for the seats 3, 2, 1 and 7.
function ranges(seats) {
  const runs = [];
  for (const number of seats.map((seat) => seat.dataset.seat).sort((a, b) => parseInt(a) - parseInt(b))) {
    const run = runs.at(-1);
    if (run && String(Number(run.at(-1)) + 1) === number && !run[0].startsWith("0")) run.push(number);
    else runs.push([number]);
  }
  return runs.map((run) => run.length > 1 ? `${run[0]}-${run.at(-1)}` : run[0]).join(" ");
}

function writeSelection() {
  field.value = rows.flatMap((row) => {
    const seats = seatsOf(row), selected = seats.filter(isSelected);
    if (!selected.length) return [];
    return selected.length === seats.length ? row.dataset.row : `${row.dataset.row}: ${ranges(selected)}`;
  }).join("; ");
}

let drag = null;

// Fingers scroll the page, and select by tapping.
plan.addEventListener("pointerdown", (event) => {
  if (event.pointerType !== "mouse") return drag = null;
  const unselected = seatsOf(plan).filter((seat) => !isSelected(seat));
  drag = { start: event, boxes: unselected.map((seat) => [seat, seat.getBoundingClientRect()]) };
});

plan.addEventListener("pointermove", (event) => {
  if (!event.buttons) drag = null;
  if (!drag) return;
  const [[left, right], [top, bottom]] = ["x", "y"].map((axis) =>
    [drag.start[axis], event[axis]].sort((a, b) => a - b)
  );
  drag.hasMoved ||= right - left + bottom - top > 8;
  if (!drag.hasMoved) return;
  for (const [seat, box] of drag.boxes) {
    seat.classList.toggle(
      "selected",
      box.right > left && box.left < right && box.bottom > top && box.top < bottom,
    );
  }
  writeSelection();
});

plan.addEventListener("click", (event) => {
  const target = event.target.closest("[data-seat], [data-row]");
  if (!target || drag?.hasMoved) return;
  const seats = target.dataset.seat ? [target] : seatsOf(target);
  const selects = !seats.every(isSelected);
  for (const seat of seats) seat.classList.toggle("selected", selects);
  writeSelection();
});

field.addEventListener("input", () => {
  for (const seat of seatsOf(plan)) seat.classList.remove("selected");
});

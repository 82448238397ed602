// A tap on the map moves the party. The lists of seats hold the choice, and work without this script.
const map = document.querySelector(".seat-map");
const drawing = map.querySelector("svg");
const lists = [...map.querySelectorAll("[data-spot]")];
const rows = map.querySelector("[data-row]");
const pitch = Number(map.dataset.pitch);
const isWheelchair = (list) => "wheelchair" in list.options[0].dataset;

// `position` rises by one from a seat to its neighbour. A seat outside the drawing has no `row`.
function seatOf({ value, dataset }) {
  const [x, y] = dataset.point?.match(/\d+/g).map(Number) ?? [];
  const isAtTable = "chair" in dataset;
  const position = isAtTable ? Number(dataset.chair) : Math.floor(x / pitch);
  return { value, x, y, row: y && value.split("/").at(-2), position, isAtTable };
}

const seatsOf = (list) => [...list.options].map(seatOf).filter(({ row }) => row);
const rowsOf = (seats) => [...new Set(seats.map(({ row }) => row))];

// "Row E, seats 9, 10" for each row in which several of the party sit. Other seats are named singly.
function label(chosen) {
  return rowsOf(chosen.map(seatOf)).map((row) => {
    const options = chosen.filter((option) => seatOf(option).row === row);
    if (!row || options.length === 1 || lists.some(isWheelchair)) {
      return options.map(({ text }) => text).join("; ");
    }
    const numbers = options.map(({ value }) => value.split("/").at(-1)).sort((one, other) => one - other);
    const isRange = numbers.length > 2 && numbers.at(-1) - numbers[0] === numbers.length - 1;
    const seats = isRange ? `${numbers[0]}–${numbers.at(-1)}` : numbers.join(map.dataset.comma);
    return [...rows.options].find(({ value }) => value === row).dataset.party.replace("{seats}", seats);
  }).join("; ");
}

function draw() {
  // No two tickets can have the same seat.
  const values = lists.map(({ value }) => value);
  for (const option of lists.flatMap((list) => [...list.options])) {
    option.disabled = !option.selected && values.includes(option.value);
  }
  const chosen = lists.map((list) => list.selectedOptions[0]);
  const points = chosen.map(({ dataset }) => dataset.point ?? "");
  map.querySelector(".spots-mine").setAttribute("d", points.join(""));
  rows.value = seatOf(chosen[0]).row;
  map.querySelector("[aria-live]").textContent = label(chosen);
}

function move(party, seats) {
  party.forEach((list, index) => list.value = seats[index].value);
  party[0].dispatchEvent(new Event("input", { bubbles: true }));
}

// The nearest groups first. A seat in another row counts as much further away.
function byDistance(groups, target) {
  const distance = (seats) =>
    seats.reduce(
      (sum, { x, y, isAtTable }) => sum + Math.hypot(x - target.x, (isAtTable ? 1 : 5) * (y - target.y)),
      0,
    );
  return groups.sort((one, other) => distance(one) - distance(other));
}

// The nearest seats first. A party fills one table before the next.
function nearestSeats(seats, target) {
  const nearest = byDistance(seats.map((seat) => [seat]), target).flat();
  if (!nearest[0].isAtTable) return nearest;
  return rowsOf(nearest).flatMap((table) => seats.filter(({ row }) => row === table));
}

// The tickets of the seat's price area get the neighbours nearest to the target, or else single seats.
function gather(seat, target) {
  const party = lists.filter((list) => seatsOf(list).some(({ value }) => value === seat.value));
  const [seats, size] = [seatsOf(party[0]), party.length];
  if (seats.length < size) return;
  const groups = seats.map((_, start) => seats.slice(start, start + size)).filter((group) =>
    group[size - 1]?.row === group[0].row && group[size - 1].position - group[0].position === size - 1
  );
  move(party, byDistance(groups, target)[0] ?? nearestSeats(seats, target));
}

// A tap moves the tickets of its price area. Everybody follows a wheelchair.
function moveTo(tap) {
  const [tapped] = byDistance(lists.flatMap(seatsOf).map((seat) => [seat]), tap).flat();
  if (!tapped) return;
  gather(tapped, tap);
  if (!lists.some((list) => isWheelchair(list) && list.value === tapped.value)) return;
  for (const [seat] of lists.filter((list) => !isWheelchair(list)).map(seatsOf)) {
    if (seat) gather(seat, tapped);
  }
}

drawing.addEventListener("click", ({ clientX, clientY }) => {
  moveTo(new DOMPoint(clientX, clientY).matrixTransform(drawing.getScreenCTM().inverse()));
});

// In another row, the party begins in the middle of the free seats.
const freeSeats = lists.flatMap(seatsOf);
const seatsIn = (row) =>
  freeSeats.filter((seat) => seat.row === row.value).sort((one, other) => one.position - other.position);
for (const row of rows.options) row.disabled = !seatsIn(row).length;
const moveToRow = (row) => moveTo(seatsIn(row).at(seatsIn(row).length / 2));
rows.addEventListener("input", () => moveToRow(rows));

// The party moves to the next table that has room for everybody who shares the current one.
function changeTable(direction) {
  const size = lists.filter((list) => seatOf(list.selectedOptions[0]).row === rows.value).length;
  const tables = [...rows.options].filter((row) =>
    new Set(seatsIn(row).map(({ value }) => value)).size >= size
  );
  const next = tables[tables.findIndex(({ selected }) => selected) + direction];
  if (next) moveToRow(next);
}

// The party moves along its rows, to the next position at which all of its seats are free.
// Wheelchair spaces are too few to move in step with other seats.
function shift(direction) {
  const party = lists.every(isWheelchair) ? lists : lists.filter((list) => !isWheelchair(list));
  const offered = party.map(seatsOf);
  const own = party.map((list, index) => offered[index].find(({ value }) => value === list.value));
  if (!own.every(Boolean)) return;
  if (own[0].isAtTable) return changeTable(direction);
  const lastPosition = freeSeats.reduce((last, { position }) => Math.max(last, position), 0);
  for (let way = 1; way < lastPosition; way++) {
    const next = own.map(({ row, position }, index) =>
      offered[index].find((seat) => seat.row === row && seat.position === position + direction * way)
    );
    if (next.every(Boolean)) return move(party, next);
  }
}

for (const button of map.querySelectorAll("[data-shift]")) {
  button.addEventListener("click", () => shift(Number(button.dataset.shift)));
}
map.addEventListener("input", draw);
draw();

// A tap on the map moves the party. The lists of seats hold the choice, and work without this script.
const map = document.querySelector(".seat-map");
const drawing = map.querySelector("svg");
const lists = [...map.querySelectorAll("[data-spot]")];
const rows = map.querySelector("[data-row]");
const pitch = Number(map.dataset.pitch);
const isWheelchair = (list) => "wheelchair" in list.options[0].dataset;

function seatOf({ value, dataset }) {
  const [x, y] = dataset.point?.match(/\d+/g).map(Number) ?? [];
  return { value, x, y };
}

const seatsOf = (list) => [...list.options].map(seatOf).filter(({ y }) => y);

// "Row E, seats 9, 10" for a party in one row. Otherwise each seat is named.
function label(chosen) {
  const isTogether = chosen.length > 1 && chosen.every((option) => seatOf(option).y === Number(rows.value));
  if (!isTogether || lists.some(isWheelchair)) return chosen.map(({ text }) => text).join("; ");
  const numbers = chosen.map(({ value }) => value.split("/").at(-1)).sort((one, other) => one - other);
  const isRange = numbers.length > 2 && numbers.at(-1) - numbers[0] === numbers.length - 1;
  const seats = isRange ? `${numbers[0]}–${numbers.at(-1)}` : numbers.join(map.dataset.comma);
  return rows.selectedOptions[0].dataset.party.replace("{seats}", seats);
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
  rows.value = seatOf(chosen[0]).y;
  map.querySelector("[aria-live]").textContent = label(chosen);
}

function move(party, seats) {
  party.forEach((list, index) => list.value = seats[index].value);
  party[0].dispatchEvent(new Event("input", { bubbles: true }));
}

// The nearest groups first. A seat in another row counts as much further away.
function byDistance(groups, target) {
  const distance = (seats) =>
    seats.reduce((sum, { x, y }) => sum + Math.hypot(x - target.x, 5 * (y - target.y)), 0);
  return groups.sort((one, other) => distance(one) - distance(other));
}

// The tickets of the seat's price area get the neighbours nearest to the target, or else single seats.
function gather(seat, target) {
  const party = lists.filter((list) => seatsOf(list).some(({ value }) => value === seat.value));
  const [seats, size] = [seatsOf(party[0]), party.length];
  if (seats.length < size) return;
  const groups = seats.map((_, start) => seats.slice(start, start + size)).filter((group) =>
    group[size - 1]?.y === group[0].y && group[size - 1].x - group[0].x === (size - 1) * pitch
  );
  move(party, byDistance(groups, target)[0] ?? byDistance(seats.map((seat) => [seat]), target).flat());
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
  freeSeats.filter(({ y }) => y === Number(row.value)).sort((one, other) => one.x - other.x);
for (const row of rows.options) row.disabled = !seatsIn(row).length;
rows.addEventListener("input", () => moveTo(seatsIn(rows).at(seatsIn(rows).length / 2)));

// The party moves along its rows, to the next position at which all of its seats are free.
// Wheelchair spaces are too few to move in step with other seats.
function shift(direction) {
  const party = lists.every(isWheelchair) ? lists : lists.filter((list) => !isWheelchair(list));
  const offered = party.map(seatsOf);
  const own = party.map((list, index) => offered[index].find(({ value }) => value === list.value));
  if (!own.every(Boolean)) return;
  for (let way = pitch; way < drawing.viewBox.baseVal.width; way += pitch) {
    const next = own.map(({ x, y }, index) =>
      offered[index].find((seat) => seat.y === y && seat.x === x + direction * way)
    );
    if (next.every(Boolean)) return move(party, next);
  }
}

for (const button of map.querySelectorAll("[data-shift]")) {
  button.addEventListener("click", () => shift(Number(button.dataset.shift)));
}
map.addEventListener("input", draw);
draw();

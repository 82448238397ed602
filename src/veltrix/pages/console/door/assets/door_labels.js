// Labels for several tickets on the check-in page, which works without the server.
"use strict";

import { fill } from "./door_elements.js";

function groupedBy(items, keyOf) {
  const keys = [...new Set(items.map(keyOf))];
  return keys.map((key) => [key, items.filter((item) => keyOf(item) === key)]);
}

// ["2 × Regular", "Table for 8"]. `sizeOf` says how many equal items count as one.
export function countedTitles(items, titleOf = String, sizeOf = () => 1) {
  return groupedBy(items, titleOf).map(([title, equal]) => {
    const count = Math.ceil(equal.length / sizeOf(equal[0]));
    return count > 1 ? `${count} × ${title}` : title;
  });
}

// "Stalls · Row E, seats 9, 10", as in `formats/formatting/seat_labels.py`.
export function seatsLabel(tickets, texts) {
  const seats = tickets.filter(({ spot }) => spot).map(({ spot }) => spot.split("/"));
  return groupedBy(seats, ([section, row]) => `${section}/${row}`).map(([, neighbours]) => {
    const [section, row] = neighbours[0];
    const numbers = neighbours.map((seat) => seat[2]).sort((one, other) => parseInt(one) - parseInt(other));
    const isRange = numbers.length > 2 && numbers.every((number, index) => number - numbers[0] === index);
    const label = fill(row.startsWith("#") ? texts.table_seats : texts.row_seats, {
      row: row.replace(/^#/, ""),
      count: numbers.length,
      seats: isRange ? `${numbers[0]}–${numbers.at(-1)}` : numbers.join(", "),
    });
    return section ? `${section} · ${label}` : label;
  }).join("; ");
}

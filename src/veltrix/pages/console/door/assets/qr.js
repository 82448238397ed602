// Reads QR codes (ISO/IEC 18004) in pictures, without a network. `decode` goes from the picture to the text:
// which pixels are dark, where the three finder patterns are, how the code lies in the picture, its modules,
// its corrected bytes.

// Larger pictures are read at this size first: it is fast, and noise averages out.
const SIDE_MAX = 640;
const LARGEST = 1600;
// What differs less from its surroundings is noise on an even surface.
const BIAS = 3;
const AWAY = 0.25;
const FINDERS_MAX = 18;
const TRIES = 4;
// The format and the version of a code are protected by these polynomials.
const FORMAT = 0b10100110111;
const FORMAT_MASK = 0b101010000010010;
const VERSION = 0b1111100100101;
// Error correction by version: codewords in each block, and the number of blocks.
const LEVELS = [
  [
    "10 16 26 18 24 16 18 22 22 26 30 22 22 24 24 28 28 26 26 26 26 28 28 28 28 28 28 28 28 28 28 28 28 28 28 28 28 28 28 28",
    "1 1 1 2 2 4 4 4 5 5 5 8 9 9 10 10 11 13 14 16 17 17 18 20 21 23 25 26 28 29 31 33 35 37 38 40 43 45 47 49",
  ],
  [
    "7 10 15 20 26 18 20 24 30 18 20 24 26 30 22 24 28 30 28 28 28 28 30 30 26 28 30 30 30 30 30 30 30 30 30 30 30 30 30 30",
    "1 1 1 1 1 2 2 2 2 4 4 4 4 4 6 6 6 6 7 8 8 9 9 10 12 12 12 13 14 15 16 17 18 19 19 20 21 22 24 25",
  ],
  [
    "17 28 22 16 22 28 26 26 24 28 24 28 22 24 24 30 28 28 26 28 30 24 30 30 30 30 30 30 30 30 30 30 30 30 30 30 30 30 30 30",
    "1 1 2 4 4 4 5 6 8 8 11 11 16 16 18 16 19 21 25 25 25 34 30 32 35 37 40 42 45 48 51 54 57 60 63 66 70 74 77 81",
  ],
  [
    "13 22 18 26 18 24 18 22 20 24 28 26 24 20 30 24 28 28 26 30 28 30 30 30 30 28 30 30 30 30 30 30 30 30 30 30 30 30 30 30",
    "1 1 2 2 4 4 6 6 8 8 8 10 12 16 12 17 16 18 21 20 23 23 25 27 29 34 34 35 38 40 43 45 48 51 53 56 59 62 65 68",
  ],
].map((rows) => rows.map((row) => row.split(" ").map(Number)));
const MASKS = [
  (x, y) => (x + y) % 2,
  (_, y) => y % 2,
  (x) => x % 3,
  (x, y) => (x + y) % 3,
  (x, y) => (Math.floor(x / 3) + Math.floor(y / 2)) % 2,
  (x, y) => ((x * y) % 2) + ((x * y) % 3),
  (x, y) => (((x * y) % 2) + ((x * y) % 3)) % 2,
  (x, y) => (((x + y) % 2) + ((x * y) % 3)) % 2,
];
const LETTERS = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ $%*+-./:";
// The character sets of ECI numbers, as the Encoding Standard names them.
const CHARSETS = {
  1: "iso-8859-1",
  3: "iso-8859-1",
  4: "iso-8859-2",
  5: "iso-8859-3",
  6: "iso-8859-4",
  7: "iso-8859-5",
  8: "iso-8859-6",
  9: "iso-8859-7",
  10: "iso-8859-8",
  11: "iso-8859-9",
  12: "iso-8859-10",
  13: "windows-874",
  15: "iso-8859-13",
  16: "iso-8859-14",
  17: "iso-8859-15",
  18: "iso-8859-16",
  20: "shift_jis",
  21: "windows-1250",
  22: "windows-1251",
  23: "windows-1252",
  24: "windows-1256",
  25: "utf-16be",
  26: "utf-8",
  27: "iso-8859-1",
  28: "big5",
  29: "gb18030",
  30: "euc-kr",
  32: "gb18030",
}; // prettier-ignore

/** The text of a QR code in a picture (`ImageData`), or null if none can be read. */
export function decode(image) {
  const longest = Math.max(image.width, image.height);
  const smallest = Math.max(1, Math.ceil(longest / SIDE_MAX));
  const largest = Math.max(1, Math.ceil(longest / LARGEST));
  for (const factor of new Set([smallest, largest, 2 * smallest])) {
    const found = read(contrast(image, factor));
    if (found !== null) return found;
  }
  return null;
}

function read(picture) {
  const finders = findersIn(picture);
  const corners = cornersOf(finders);
  for (const corner of corners) {
    const grid = fit(picture, corner);
    if (!grid) continue;
    const modules = sample(picture, grid);
    // Blur mixes a module with its neighbours; the second try takes their part out again.
    const found = textOf(modules, grid.size) ?? textOf(sharpened(modules, grid.size), grid.size);
    if (found !== null) return found;
  }
  return null;
}

// --- The picture ---

// Memory for a picture's arrays, used again for the next one.
const MEMORY = new Map();
function memory(name, Kind, length) {
  const kept = MEMORY.get(name);
  if (kept && kept.length >= length) return kept;
  const made = new Kind(length);
  MEMORY.set(name, made);
  return made;
}

// The picture in grey, smaller by `factor`.
function greyOf({ data, width, height }, factor) {
  const w = Math.floor(width / factor);
  const h = Math.floor(height / factor);
  const grey = memory("grey", Uint8Array, w * h);
  const part = 1 / (factor * factor * 8);
  for (let y = 0, at = 0; y < h; y++) {
    for (let x = 0; x < w; x++, at++) {
      let sum = 0;
      for (let dy = 0; dy < factor; dy++) {
        const from = ((y * factor + dy) * width + x * factor) * 4;
        const end = from + 4 * factor;
        for (let one = from; one < end; one += 4) sum += 2 * data[one] + 5 * data[one + 1] + data[one + 2];
      }
      grey[at] = sum * part;
    }
  }
  return { grey, width: w, height: h };
}

// How much darker each pixel is than its surroundings, so that shadows do not matter.
function contrast(image, factor) {
  const { grey, width, height } = greyOf(image, factor);
  // Sums of all pixels above and left of each, so that the mean of any rectangle takes four look-ups.
  const wide = width + 1;
  const sums = memory("sums", Uint32Array, wide * (height + 1)).fill(0, 0, wide);
  for (let y = 0, at = 0, to = wide; y < height; y++) {
    sums[to++] = 0;
    for (let x = 0, row = 0; x < width; x++, at++, to++) {
      row += grey[at];
      sums[to] = sums[to - wide] + row;
    }
  }
  const reach = Math.max(8, Math.round(Math.max(width, height) / 8));
  const level = memory("level", Int16Array, width * height);
  for (let y = 0, at = 0; y < height; y++) {
    const top = Math.max(0, y - reach) * wide;
    const bottom = Math.min(height, y + reach + 1) * wide;
    const rows = (bottom - top) / wide;
    for (let x = 0; x < width; x++, at++) {
      const left = x > reach ? x - reach : 0;
      const right = x + reach < width ? x + reach + 1 : width;
      const sum = sums[bottom + right] - sums[bottom + left] - sums[top + right] + sums[top + left];
      level[at] = sum / (rows * (right - left)) - grey[at] - BIAS;
    }
  }
  return { level, width, height };
}

// --- Finder patterns: dark and light in the proportion 1:1:3:1:1 along every line through their centre ---

function findersIn(picture) {
  const { level, width, height } = picture;
  const seen = memory("seen", Uint8Array, width * height).fill(0);
  const found = [];
  const step = height > 300 ? 2 : 1;
  for (let y = 1; y < height; y += step) {
    const row = y * width;
    let a = 0;
    let b = 0;
    let c = 0;
    let d = 0;
    let start = 0;
    let dark = level[row] > 0;
    for (let x = 1; x <= width; x++) {
      if (x < width && level[row + x] > 0 === dark) continue;
      const e = x - start;
      if (a && c > b && c > d && proportions(a, b, c, d, e)) {
        const middle = x - e - d - (c >> 1) - 1;
        const finder = seen[row + middle] ? null : finderAt(picture, seen, middle, y, dark);
        if (finder) found.push(finder);
      }
      a = b;
      b = c;
      c = d;
      d = e;
      start = x;
      dark = !dark;
    }
  }
  return found;
}

// Distances between edges of the same kind do not change when dark parts grow or shrink, so these are compared.
function proportions(a, b, c, d, e) {
  const module = (a + 2 * b + 2 * c + 2 * d + e) / 12;
  const near = module * 0.75;
  return (
    c > a && c > b && c > d && c > e && module >= 1.2 &&
    Math.abs(a + b - 2 * module) < near && Math.abs(d + e - 2 * module) < near &&
    Math.abs(b + c - 4 * module) < near * 1.5 && Math.abs(c + d - 4 * module) < near * 1.5
  ); // prettier-ignore
}

// The finder pattern whose core has this pixel: its centre and the area of a module there.
function finderAt(picture, seen, x, y, dark) {
  const { level, width, height } = picture;
  const first = across(picture, x, y, dark, width);
  if (!first) return null;
  const most = Math.min((width * height) / 16, 40 * first.module ** 2 + 40);
  const waiting = memory("waiting", Int32Array, width * height);
  let [count, area, sumX, sumY] = [1, 0, 0, 0];
  waiting[0] = y * width + x;
  seen[waiting[0]] = 1;
  while (count) {
    const at = waiting[--count];
    const atX = at % width;
    const atY = (at - atX) / width;
    if (atX === 0 || atY === 0 || atX === width - 1 || atY === height - 1 || area > most) return null;
    area++;
    sumX += atX;
    sumY += atY;
    for (let side = 0; side < 4; side++) {
      const next = at + (side < 2 ? 2 * side - 1 : (2 * side - 5) * width);
      if (!seen[next] && level[next] > 0 === dark) {
        seen[next] = 1;
        waiting[count++] = next;
      }
    }
  }
  const [atX, atY] = [sumX / area, sumY / area];
  const lines = [1, width].map((step) => across(picture, Math.round(atX), Math.round(atY), dark, step));
  if (!lines[0] || !lines[1]) return null;
  const growth = (lines[0].growth + lines[1].growth) / 2;
  return { x: atX, y: atY, dark, module: (area / 9) * growth ** 2 };
}

// The proportions on the line through a pixel of the core, with `step` from pixel to pixel: the length of a
// module, and how much larger that is than a third of the core. Null if they are wrong.
function across({ level, width, height }, x, y, dark, step) {
  const start = y * width + x;
  const runs = [0, 0, 1, 0, 0];
  for (const side of [-1, 1]) {
    const room = step === 1 ? (side < 0 ? x : width - 1 - x) : side < 0 ? y : height - 1 - y;
    let kind = 0;
    for (let away = 1, at = start + side * step; away <= room; away++, at += side * step) {
      if (level[at] > 0 === (kind === 1 ? dark : !dark) && ++kind === 3) break;
      runs[2 + side * kind]++;
    }
  }
  const [a, b, c, d, e] = runs;
  if (!a || !e || !proportions(a, b, c, d, e)) return null;
  const module = (a + 2 * b + 2 * c + 2 * d + e) / 12;
  return { module, growth: (3 * module) / c };
}

// --- How the code lies in the picture ---

// The most likely triples of finder patterns, each with the one at the code's corner first.
function cornersOf(finders) {
  const found = [];
  const likely = finders.sort((one, other) => other.module - one.module).slice(0, FINDERS_MAX);
  for (const top of likely) {
    for (const right of likely) {
      for (const left of likely) {
        if (top === right || top === left || right === left) continue;
        if (top.dark !== right.dark || top.dark !== left.dark) continue;
        const [ax, ay, bx, by] = [right.x - top.x, right.y - top.y, left.x - top.x, left.y - top.y];
        const cross = ax * by - ay * bx;
        if (cross <= 0) continue; // the other way round, the code would be a mirror image
        const [a, b] = [Math.hypot(ax, ay), Math.hypot(bx, by)];
        const module = Math.cbrt(top.module * right.module * left.module);
        const size = Math.sqrt(cross / module) + 7;
        const uneven = Math.max(
          ...[top, right, left].map((each) => Math.abs(Math.log(each.module / module))),
        );
        const odd = Math.abs(Math.log(a / b)) + Math.abs(ax * bx + ay * by) / (a * b) + uneven;
        if (size > 17 && size < 200 && odd < 2) found.push({ top, right, left, size, odd });
      }
    }
  }
  return found.sort((one, other) => one.odd - other.odd).slice(0, TRIES);
}

// The grid of the code with these finder patterns: the places of the centres of its finder patterns and of the
// point that makes them a square. The patterns that every code of its size has must be where they belong.
function fit(picture, { top, right, left, size }) {
  // Modules are smaller where the code is farther away, which tells how it is tilted.
  const [p, q, r] = [top, right, left].map((each) => 1 / Math.cbrt(each.module));
  const far = Math.max(q + r - p, p / 4);
  const last = {
    x: (q * right.x + r * left.x - p * top.x) / far,
    y: (q * right.y + r * left.y - p * top.y) / far,
  };
  const corners = [top.x, top.y, right.x, right.y, last.x, last.y, left.x, left.y];
  const levels = [top, right, left].map((each) => Math.abs(darkness(picture, each.x, each.y)));
  const seen = { picture, sign: top.dark ? 1 : -1, clear: Math.max(2, 0.6 * Math.min(...levels)) };
  const near = (size - 17) / 4;
  const spread = 1 + size / 80;
  let best = null;
  for (
    let version = Math.max(1, Math.ceil(near - spread));
    version <= Math.min(40, near + spread);
    version++
  ) {
    const grid = placed(seen, corners, 17 + 4 * version);
    if (!best || grid.score > best.score) best = grid;
  }
  if (!best || best.score < 0.2) return null;
  best = adjusted(seen, best);
  const version = best.size < 45 ? null : versionOf(sample(picture, best), best.size);
  if (version && 17 + 4 * version !== best.size) {
    best = adjusted(seen, placed(seen, corners, 17 + 4 * version));
  }
  return best.score > 0.4 ? best : null;
}

// Find the fourth corner of a code of this size.
function placed(seen, start, size) {
  const { few, last } = patterns(size);
  const corners = [...start];
  const module = Math.sqrt(
    Math.hypot(start[2] - start[0], start[3] - start[1]) *
      Math.hypot(start[6] - start[0], start[7] - start[1]),
  ) / (size - 7);
  const reach = Math.ceil(size / 12);
  let best = { score: -Infinity };
  for (let dy = -reach; dy <= reach; dy++) {
    for (let dx = -reach; dx <= reach; dx++) {
      corners[4] = start[4] + dx * module;
      corners[5] = start[5] + dy * module;
      const score = match(seen, project(corners, size), last) - Math.hypot(dx, dy) / 100;
      if (score > best.score) best = { score, size, module, corners: [...corners] };
    }
  }
  best.score = match(seen, project(best.corners, size), few);
  return best;
}

// Move the corners until the known patterns match best, and all other modules are clearly dark or light.
function adjusted(seen, { size, module, corners }) {
  const { all } = patterns(size);
  let best = match(seen, project(corners, size), all);
  for (let step = module / 2; step > module / 12; step /= 2) {
    for (const at of [4, 5, 0, 1, 2, 3, 6, 7, 4, 5]) {
      for (const move of [step, -step]) {
        corners[at] += move;
        const score = match(seen, project(corners, size), all);
        if (score > best + 0.001) {
          best = score;
          break;
        }
        corners[at] -= move;
      }
    }
  }
  return { size, sign: seen.sign, score: best, map: project(corners, size) };
}

// The projection that maps modules to pixels.
function project([x0, y0, x1, y1, x2, y2, x3, y3], size) {
  const [ax, ay, bx, by] = [x1 - x2, y1 - y2, x3 - x2, y3 - y2];
  const [sx, sy] = [x0 - x1 + x2 - x3, y0 - y1 + y2 - y3];
  const whole = ax * by - bx * ay;
  const side = size - 7;
  const g = (sx * by - bx * sy) / whole / side;
  const h = (ax * sy - sx * ay) / whole / side;
  return [
    (x1 - x0) / side + g * x1,
    (x3 - x0) / side + h * x3,
    x0,
    (y1 - y0) / side + g * y1,
    (y3 - y0) / side + h * y3,
    y0,
    g,
    h,
  ];
}

// How dark the picture is at a point between pixels.
function darkness({ level, width, height }, x, y) {
  if (!(x >= 0 && y >= 0 && x < width - 1 && y < height - 1)) return 0;
  const [left, top] = [x | 0, y | 0];
  const [right, bottom] = [x - left, y - top];
  const at = top * width + left;
  const above = level[at] + (level[at + 1] - level[at]) * right;
  const below = level[at + width] + (level[at + width + 1] - level[at + width]) * right;
  return above + (below - above) * bottom;
}

// How well modules match, from -1 to 1.
function match({ picture: { level, width, height }, sign, clear }, [a, b, c, d, e, f, g, h], known) {
  let sum = 0;
  for (let at = 0; at < known.length; at += 3) {
    const x = known[at] - 3;
    const y = known[at + 1] - 3;
    const depth = 1 / (g * x + h * y + 1);
    const column = ((a * x + b * y + c) * depth + 0.5) | 0;
    const row = ((d * x + e * y + f) * depth + 0.5) | 0;
    if (column < 0 || row < 0 || column >= width || row >= height) continue;
    const found = level[row * width + column] * sign;
    const clipped = found > clear ? clear : found < -clear ? -clear : found;
    const wanted = known[at + 2];
    sum += wanted === 0 ? Math.abs(clipped) : wanted * clipped;
  }
  return (3 * sum) / known.length / clear;
}

const PATTERNS = new Map();

// Modules of every code of a size, as x, y, and 1 for dark, -1 for light or 0 for either. `few` are those of
// the timing and alignment patterns, `last` those opposite the first finder pattern; `all` has also finder
// patterns and some data.
function patterns(size) {
  const kept = PATTERNS.get(size);
  if (kept) return kept;
  const few = [];
  const more = [];
  for (let at = 8; at < size - 8; at++) few.push(at, 6, at % 2 ? -1 : 1, 6, at, at % 2 ? -1 : 1);
  for (const [x, y] of alignments(size)) {
    for (let dy = -2; dy <= 2; dy++) {
      for (let dx = -2; dx <= 2; dx++) {
        few.push(x + dx, y + dy, Math.max(Math.abs(dx), Math.abs(dy)) === 1 ? -1 : 1);
      }
    }
  }
  for (const [x, y] of [[3, 3], [size - 4, 3], [3, size - 4]]) {
    for (let dy = -4; dy <= 4; dy++) {
      for (let dx = -4; dx <= 4; dx++) {
        const ring = Math.max(Math.abs(dx), Math.abs(dy));
        more.push(x + dx, y + dy, ring === 2 || ring === 4 ? -1 : 1);
      }
    }
  } // prettier-ignore
  const sparse = Math.ceil(size / 25);
  for (let y = size - 1; y > 8; y -= sparse) {
    for (let x = size - 1; x > 8; x -= sparse) if (x + y > size) more.push(x, y, 0);
  }
  for (let at = 8; at < size; at += sparse) more.push(size, at, -1, at, size, -1); // the white border
  // Points beside the centres show a shift that the centres alone would not.
  const all = [...few, ...more].map((value, at) =>
    value + [AWAY, AWAY, 0, -AWAY, AWAY, 0, -AWAY, -AWAY, 0, AWAY, -AWAY, 0][at % 12]
  );
  const found = { few, all, last: size === 21 ? all : few.slice(-75) };
  for (const name in found) found[name] = Float32Array.from(found[name]);
  PATTERNS.set(size, found);
  return found;
}

// The centres of the alignment patterns.
function alignments(size) {
  const version = (size - 17) / 4;
  if (version === 1) return [];
  const count = Math.floor(version / 7) + 2;
  const step = version === 32 ? 26 : 2 * Math.ceil((size - 13) / (2 * count - 2));
  const places = [6];
  for (let at = size - 7; places.length < count; at -= step) places.splice(1, 0, at);
  const last = size - 7;
  return places
    .flatMap((y) => places.map((x) => [x, y]))
    .filter(([x, y]) => !((x === 6 && (y === 6 || y === last)) || (x === last && y === 6)));
}

// The darkness of every module.
function sample(picture, { size, sign, map: [a, b, c, d, e, f, g, h] }) {
  const modules = new Float32Array(size * size);
  for (let row = 0, at = 0; row < size; row++) {
    for (let column = 0; column < size; column++, at++) {
      for (const [dx, dy] of [[0, 0], [0.2, 0.2], [-0.2, 0.2], [0.2, -0.2], [-0.2, -0.2]]) {
        const x = column + dx - 3;
        const y = row + dy - 3;
        const depth = g * x + h * y + 1;
        modules[at] += sign * darkness(picture, (a * x + b * y + c) / depth, (d * x + e * y + f) / depth);
      } // prettier-ignore
    }
  }
  return modules;
}

function sharpened(modules, size) {
  return modules.map((level, at) => {
    const [x, y] = [at % size, Math.floor(at / size)];
    const beside = (x ? modules[at - 1] : level) + (x < size - 1 ? modules[at + 1] : level);
    const above = (y ? modules[at - size] : level) + (y < size - 1 ? modules[at + size] : level);
    return level - 0.17 * (beside + above);
  });
}

// --- From modules to text ---

function textOf(modules, size) {
  const format = formatOf(modules, size);
  if (format === null) return null;
  const bytes = corrected(codewords(modules, size, MASKS[format & 7]), (size - 17) / 4, LEVELS[format >> 3]);
  return bytes && written(bytes, (size - 17) / 4);
}

// The value whose protected form differs from what was read in the fewest bits, if that is sure.
function nearest(read, values, bits, polynomial, mask) {
  let [best, least] = [null, 4];
  for (const value of values) {
    let rest = value << bits;
    for (let at = 31 - Math.clz32(rest); at >= bits; at = 31 - Math.clz32(rest)) {
      rest ^= polynomial << (at - bits);
    }
    for (const one of read) {
      let wrong = 0;
      for (let left = one ^ ((value << bits) | rest) ^ mask; left; left &= left - 1) wrong++;
      if (wrong < least) [best, least] = [value, wrong];
    }
  }
  return best;
}

function bitsAt(modules, size, places) {
  return places.reduce((bits, [x, y]) => (bits << 1) | (modules[y * size + x] > 0 ? 1 : 0), 0);
}

// Level of error correction and mask. They are in the code twice.
function formatOf(modules, size) {
  const first = [0, 1, 2, 3, 4, 5, 7, 8].map((x) => [x, 8]).concat([7, 5, 4, 3, 2, 1, 0].map((y) => [8, y]));
  const second = [1, 2, 3, 4, 5, 6, 7].map((away) => [8, size - away]);
  for (let away = 8; away > 0; away--) second.push([size - away, 8]);
  const read = [first, second].map((places) => bitsAt(modules, size, places));
  return nearest(read, Array(32).keys(), 10, FORMAT, FORMAT_MASK);
}

// The version as larger codes say it, twice; null if it cannot be read.
function versionOf(modules, size) {
  const places = [];
  for (let at = 17; at >= 0; at--) places.push([Math.floor(at / 3), size - 11 + (at % 3)]);
  const read = [places, places.map(([x, y]) => [y, x])].map((each) => bitsAt(modules, size, each));
  return nearest(read, [...Array(41).keys()].slice(7), 12, VERSION, 0);
}

// The bytes in the order in which they were written: up and down in columns of two modules, from the right.
function codewords(modules, size, mask) {
  const taken = new Uint8Array(size * size);
  const take = (x, y, width, height) => {
    for (let row = y; row < y + height; row++) taken.fill(1, row * size + x, row * size + x + width);
  };
  take(0, 0, 9, 9);
  take(size - 8, 0, 8, 9);
  take(0, size - 8, 9, 8);
  take(0, 6, size, 1);
  take(6, 0, 1, size);
  for (const [x, y] of alignments(size)) take(x - 2, y - 2, 5, 5);
  if (size >= 45) {
    take(size - 11, 0, 3, 6);
    take(0, size - 11, 6, 3);
  }
  const bytes = [];
  let [byte, bits] = [0, 0];
  let up = true;
  for (let right = size - 1; right > 0; right -= 2, up = !up) {
    if (right === 6) right--;
    for (let away = 0; away < size; away++) {
      const y = up ? size - 1 - away : away;
      for (const x of [right, right - 1]) {
        if (taken[y * size + x]) continue;
        byte = (byte << 1) | (modules[y * size + x] > 0 !== (mask(x, y) === 0) ? 1 : 0);
        if (++bits % 8 === 0) {
          bytes.push(byte);
          byte = 0;
        }
      }
    }
  }
  return bytes;
}

// The data of all blocks, with errors corrected; null if there are too many.
function corrected(bytes, version, [checks, counts]) {
  const [check, count] = [checks[version - 1], counts[version - 1]];
  const short = Math.floor(bytes.length / count) - check;
  const longer = bytes.length % count; // so many blocks, the last ones, have one more byte of data
  const data = [];
  for (let block = 0; block < count; block++) {
    const own = [];
    for (let at = 0; at < short; at++) own.push(bytes[at * count + block]);
    if (block >= count - longer) own.push(bytes[short * count + block - (count - longer)]);
    for (let at = 0; at < check; at++) own.push(bytes[short * count + longer + at * count + block]);
    if (!repair(own, check)) return null;
    data.push(...own.slice(0, -check));
  }
  return data;
}

// Arithmetic with bytes as polynomials over GF(2), modulo x^8 + x^4 + x^3 + x^2 + 1.
const POWER = new Uint8Array(512);
const LOG = new Uint8Array(256);
for (let at = 0, value = 1; at < 255; at++) {
  POWER[at] = POWER[at + 255] = value;
  LOG[value] = at;
  value = value & 128 ? (value << 1) ^ 0x11d : value << 1;
}
const times = (a, b) => (a && b ? POWER[LOG[a] + LOG[b]] : 0);
const over = (a, b) => (a ? POWER[LOG[a] + 255 - LOG[b]] : 0);
// The value of a polynomial, lowest power first.
const valueAt = (polynomial, x) => polynomial.reduceRight((sum, factor) => times(sum, x) ^ factor, 0);

// Correct a Reed-Solomon block in place; false if it has too many errors.
function repair(block, check) {
  const syndromes = [];
  for (let at = 0; at < check; at++) {
    syndromes.push(block.reduce((sum, byte) => times(sum, POWER[at]) ^ byte, 0));
  }
  if (syndromes.every((each) => each === 0)) return true;
  const locator = errorLocator(syndromes);
  const errors = locator.length - 1;
  if (errors > check / 2) return false;
  const evaluator = syndromes.map((_, at) =>
    locator.reduce((sum, each, back) => (back > at ? sum : sum ^ times(each, syndromes[at - back])), 0)
  );
  const slope = locator.slice(1).map((each, at) => (at % 2 ? 0 : each)); // the derivative
  let found = 0;
  for (let at = 0; at < block.length; at++) {
    const place = block.length - 1 - at;
    const inverse = POWER[255 - (place % 255)];
    if (valueAt(locator, inverse)) continue;
    const divisor = valueAt(slope, inverse);
    if (!divisor) return false;
    block[at] ^= times(POWER[place], over(valueAt(evaluator.slice(0, errors), inverse), divisor));
    found++;
  }
  return found === errors;
}

// The polynomial whose roots tell where the errors are (Berlekamp and Massey).
function errorLocator(syndromes) {
  let [locator, before] = [[1], [1]];
  let [errors, since, last] = [0, 1, 1];
  for (let at = 0; at < syndromes.length; at++) {
    let wrong = 0;
    for (let back = 0; back <= errors; back++) wrong ^= times(locator[back] ?? 0, syndromes[at - back]);
    if (!wrong) {
      since++;
      continue;
    }
    const old = locator;
    const factor = over(wrong, last);
    locator = Array.from(
      { length: Math.max(old.length, before.length + since) },
      (_, power) => (old[power] ?? 0) ^ times(factor, before[power - since] ?? 0),
    );
    if (2 * errors <= at) {
      [errors, before, last, since] = [at + 1 - errors, old, wrong, 1];
    } else since++;
  }
  while (locator.at(-1) === 0) locator.pop();
  return locator;
}

// The text in the data: segments, each with its own way of writing. Null if it is not valid.
function written(bytes, version) {
  let place = 0;
  const left = () => bytes.length * 8 - place;
  const take = (bits) => {
    let value = 0;
    for (; bits > 0; bits--, place++) value = value * 2 + ((bytes[place >> 3] >> (7 - (place & 7))) & 1);
    return value;
  };
  const long = version < 10 ? 0 : version < 27 ? 1 : 2;
  let text = "";
  let charset = "";
  while (left() >= 4) {
    const mode = take(4);
    if (mode === 0) break;
    if (mode === 7) {
      const first = take(8);
      charset = CHARSETS[
        first < 128 ? first : first < 192 ? ((first & 63) << 8) | take(8) : ((first & 31) << 16) | take(16)
      ] ?? "";
      continue;
    }
    if (mode === 3) take(16); // one of several codes that belong together
    if (mode === 9) take(8);
    if (mode === 3 || mode === 5 || mode === 9) continue;
    const lengths = { 1: [10, 12, 14], 2: [9, 11, 13], 4: [8, 16, 16], 8: [8, 10, 12] }[mode];
    if (!lengths) return null;
    const part = segment(mode, take(lengths[long]), take, left, charset);
    if (part === null) return null;
    text += part;
  }
  return text;
}

function segment(mode, length, take, left, charset) {
  const bits = { 1: 10 / 3, 2: 5.5, 4: 8, 8: 13 }[mode];
  if (Math.floor(length * bits) > left()) return null;
  let text = "";
  if (mode === 1) {
    for (; length > 0; length -= 3) {
      const digits = Math.min(3, length);
      text += String(take([0, 4, 7, 10][digits])).padStart(digits, "0");
    }
    return text;
  }
  if (mode === 2) {
    for (; length > 1; length -= 2) {
      const pair = take(11);
      text += LETTERS.charAt(pair / 45) + LETTERS.charAt(pair % 45);
    }
    return length ? text + LETTERS.charAt(take(6)) : text;
  }
  if (mode === 4) return decoded(Uint8Array.from({ length }, () => take(8)), charset);
  const bytes = [];
  for (; length > 0; length--) {
    const value = take(13);
    const pair = Math.floor(value / 0xc0) * 256 + (value % 0xc0);
    const code = pair + (pair < 0x1f00 ? 0x8140 : 0xc140);
    bytes.push(code >> 8, code & 255);
  }
  return decoded(Uint8Array.from(bytes), "shift_jis");
}

// Most codes are in UTF-8 and do not say so; the standard's own default is ISO 8859-1.
function decoded(bytes, charset) {
  try {
    return new TextDecoder(charset || "utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return new TextDecoder("iso-8859-1").decode(bytes);
  }
}

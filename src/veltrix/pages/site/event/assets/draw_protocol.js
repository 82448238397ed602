// Repeats a draw as docs/api/draw-protocol.md describes it, with nothing but the browser's SHA-256.
// It cannot verify the beacon's signature: WebCrypto has no BLS.

const VERSION_1 = "veltrix-draw-1";
const VERSION_3 = "veltrix-draw-3";
const QUICKNET_HASH = "52db9ba70e0cc0f6eaf7803dd07447a1f5477735fd3f661792ba94600c84e971";
const QUICKNET_KEY =
  "83cf0f2896adee7eb8b5f01fcad3912212c437e0073e911fb90022d3e760183c8c4b450b6a0a6c3ac6a5776a2d106451" +
  "0d1fec758c921cc22b0e17e63aaf4bcb5ed66304de9cf809bd274ca73bab4af5a6e9c76a4bc09e76eae8991ef5ece45a";
const GENESIS_MS = 1692803367000;
const PERIOD_MS = 3000;
const DELAY_MS = 30000;
const GIVE_UP_DELAY_MS = 300000;
const ZERO = "00".repeat(32);
const ENTRY = /^[0-9a-f]{64}$/;
const SEATS = /^(0|[1-9]\d{0,8})(,(0|[1-9]\d{0,8}))*$/;
const SKIPPED = ["withdrawn_by_entrant", "cancelled_by_organizer", "erased_by_organizer"];
const REMOVALS = [...SKIPPED, "changed_by_organizer"];
// So many hashes are asked for at once: waiting for each is slow, and all at once takes too much memory.
const BATCH = 2000;

const nibble = (code) => (code <= 57 ? code - 48 : code - 87);
const ascii = (text) => new TextEncoder().encode(text);
const fromHex = (hex) => Uint8Array.from(hex.match(/../g), (pair) => parseInt(pair, 16));
const toHex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
const digest = (bytes) => crypto.subtle.digest("SHA-256", bytes);
const sha256 = async (bytes) => toHex(new Uint8Array(await digest(bytes)));
const tagged = (tag, hex) => sha256(fromHex(toHex(ascii(`${VERSION_1}:${tag}:`)) + hex));

export const commitmentOf = (secret, chainHash) => tagged("secret", secret + (chainHash ?? ZERO));
export const entryIdOf = (registration) => tagged("entry", toHex(ascii(registration)));
export const roundAfter = (closedMs) =>
  Math.max(0, Math.ceil((closedMs + DELAY_MS - GENESIS_MS) / PERIOD_MS)) + 1;
const roundTime = (round) => GENESIS_MS + (round - 1) * PERIOD_MS;
export const decidingRound = (fixedMs, latest) => roundAfter(Math.max(fixedMs, roundTime(latest + 1)));

export async function seedOf(secret, listHash, signature) {
  return tagged("seed", secret + listHash + (signature ? await sha256(fromHex(signature)) : ZERO));
}

// The words of each line; null unless every line is complete and has `width` words.
function rowsOf(file, width) {
  const lines = new TextDecoder("ascii").decode(file).split("\n");
  const rest = lines.pop();
  const rows = lines.map((line) => line.split(" "));
  return rest === "" && rows.every((row) => row.length === width) ? rows : null;
}

// Null unless the list is well formed and strictly ascending. In version 1 it has only `ids`.
function parseList(file, { protocol, removals }) {
  const hasSeats = protocol !== VERSION_1;
  const rows = rowsOf(file, hasSeats ? 2 : 1);
  if (!rows) return null;
  const removed = `removed ${REMOVALS.map((way) => removals?.[way])}`;
  if (protocol === VERSION_3 && rows.shift()?.join(" ") !== removed) return null;
  const ids = rows.slice(hasSeats ? 2 : 0).map(([id]) => id);
  if (!ids.every((id, index) => ENTRY.test(id) && (index === 0 || ids[index - 1] < id))) return null;
  if (!hasSeats) return { ids };
  if (rows[0]?.[0] !== "seats" || rows[1]?.[0] !== "outside") return null;
  if (!rows.every(([, counts]) => SEATS.test(counts))) return null;
  const counts = rows.map((row) => row[1].split(",").map(Number));
  const [seats, outside, ...requests] = counts;
  return counts.every(({ length }) => length === seats.length) ? { ids, seats, outside, requests } : null;
}

// The positions in `ids`, place 1 first.
async function drawnOrder(seed, ids, onProgress) {
  const message = fromHex(seed + ZERO);
  const keys = new Uint8Array(ids.length * 32);
  for (let start = 0; start < ids.length; start += BATCH) {
    const batch = ids.slice(start, start + BATCH).map((id) => {
      for (let byte = 0; byte < 32; byte++) {
        message[32 + byte] = nibble(id.charCodeAt(2 * byte)) * 16 + nibble(id.charCodeAt(2 * byte + 1));
      }
      return digest(message); // WebCrypto copies the message before it returns
    });
    (await Promise.all(batch)).forEach((key, index) => keys.set(new Uint8Array(key), (start + index) * 32));
    onProgress((start + batch.length) / ids.length);
  }
  return [...ids.keys()].sort((left, right) => {
    let byte = 0;
    while (byte < 31 && keys[left * 32 + byte] === keys[right * 32 + byte]) byte++;
    return keys[left * 32 + byte] - keys[right * 32 + byte];
  });
}

// The outcome of each entry of the list; null unless giving out the seats again has the same result.
// A withdrawn entry that would have won is added to `forfeited`.
async function verifiedOutcomes(proof, results, { ids, seats, requests }, order, forfeited) {
  const rows = rowsOf(results, 2);
  if (rows?.length !== ids.length || (await sha256(results)) !== proof.results_hash) return null;
  for (const index of order) {
    const [id, outcome] = rows[index];
    if (id !== ids[index]) return null;
    const isDeferred = proof.protocol === VERSION_3 && outcome === "withdrawn_by_entrant";
    if (SKIPPED.includes(outcome) && !isDeferred) continue;
    const left = seats.map((free, pool) => free - requests[index][pool]);
    const wins = Math.min(...left) >= 0;
    if (!isDeferred && outcome !== (wins ? "won" : "waitlisted")) return null;
    if (wins) seats = left;
    if (wins && isDeferred) forfeited.push(id);
  }
  return rows.map(([, outcome]) => outcome);
}

const timeOf = (time) => (time ? Date.parse(time) : 0);

function hasRightRound(proof) {
  const [closedMs, fixedMs] = [timeOf(proof.closed_at), timeOf(proof.round_fixed_at)];
  if (!(closedMs >= timeOf(proof.closes_at))) return false;
  if (!proof.chain_hash) return proof.round === null && !proof.given_up_at;
  if (proof.chain_hash !== QUICKNET_HASH) return false;
  if (proof.given_up_at && !(timeOf(proof.given_up_at) >= roundTime(proof.round) + GIVE_UP_DELAY_MS)) {
    return false;
  }
  if (proof.protocol === VERSION_1 || (proof.given_up_at && !fixedMs)) {
    return proof.round === roundAfter(closedMs);
  }
  const isInOrder = closedMs <= fixedMs && fixedMs <= timeOf(proof.published_at);
  return isInOrder && proof.latest_round > 0 && proof.round === decidingRound(fixedMs, proof.latest_round);
}

const namesOf = (conditions) => Object.keys(conditions).filter((name) => conditions[name]);

function weaknessesOf(proof, counts, forfeited) {
  const relayMs = proof.latest_round ? roundTime(proof.latest_round) : 0;
  const fixedMs = Math.max(timeOf(proof.closed_at), timeOf(proof.round_fixed_at), relayMs);
  return namesOf({
    no_beacon: !proof.chain_hash,
    given_up: proof.given_up_at,
    test_beacon: proof.chain_hash && proof.signature && proof.public_key !== QUICKNET_KEY,
    late: fixedMs - timeOf(proof.closes_at) >= DELAY_MS,
    published_late: proof.round && !proof.given_up_at && timeOf(proof.published_at) >= roundTime(proof.round),
    intervened_early: REMOVALS.slice(1).some((way) => proof.removals?.[way]),
    intervened: counts.cancelled_by_organizer || counts.erased_by_organizer,
    winner_withdrawn: forfeited.length,
  });
}

// Checks a finished proof against the bytes of its files. Version 1 has no `results`. `entry` may be null.
export async function verifyDraw(proof, file, entry, results, onProgress = () => {}) {
  const list = parseList(file, proof);
  const failures = namesOf({
    commitment: (await commitmentOf(proof.secret, proof.chain_hash)) !== proof.commitment,
    list: list?.ids.length !== proof.entries || (await sha256(file)) !== proof.list_hash,
    round: !hasRightRound(proof),
    signature: Boolean(proof.signature) !== Boolean(proof.chain_hash && !proof.given_up_at),
  });
  const own = list?.ids.indexOf(entry) ?? -1;
  const seed = failures.length ? null : await seedOf(proof.secret, proof.list_hash, proof.signature);
  const order = seed ? await drawnOrder(seed, list.ids, onProgress) : [];
  const forfeited = [];
  const outcomes = seed && list.seats ? await verifiedOutcomes(proof, results, list, order, forfeited) : [];
  if (!outcomes) failures.push("winners");
  const counts = {};
  for (const outcome of outcomes ?? []) counts[outcome] = (counts[outcome] ?? 0) + 1;
  return {
    failures,
    weaknesses: weaknessesOf(proof, counts, outcomes ? forfeited : []),
    listed: own >= 0,
    seed,
    place: order.indexOf(own) + 1 || null,
    outcome: outcomes?.[own],
    counts,
    seats: list?.seats,
    outside: list?.outside,
  };
}

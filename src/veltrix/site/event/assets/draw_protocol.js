// Repeats a draw as docs/api/draw-protocol.md describes it, with nothing but the browser's SHA-256.
// It cannot verify the beacon's signature: WebCrypto has no BLS.

const NAME = "veltrix-draw-1";
const QUICKNET_HASH = "52db9ba70e0cc0f6eaf7803dd07447a1f5477735fd3f661792ba94600c84e971";
const QUICKNET_KEY =
  "83cf0f2896adee7eb8b5f01fcad3912212c437e0073e911fb90022d3e760183c8c4b450b6a0a6c3ac6a5776a2d106451" +
  "0d1fec758c921cc22b0e17e63aaf4bcb5ed66304de9cf809bd274ca73bab4af5a6e9c76a4bc09e76eae8991ef5ece45a";
const GENESIS_MS = 1692803367000;
const PERIOD_MS = 3000;
const DELAY_MS = 30000;
const GIVE_UP_DELAY_MS = 300000;
const ZERO = "00".repeat(32);
const LINE_BYTES = 65;
// So many hashes are asked for at once: waiting for each is slow, and all at once takes too much memory.
const BATCH = 2000;

const nibble = (code) => (code >= 48 && code <= 57 ? code - 48 : code >= 97 && code <= 102 ? code - 87 : -1);
const ascii = (text) => new TextEncoder().encode(text);
const fromHex = (hex) => Uint8Array.from(hex.match(/../g), (pair) => parseInt(pair, 16));
const toHex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
const digest = (bytes) => crypto.subtle.digest("SHA-256", bytes);
const sha256 = async (bytes) => toHex(new Uint8Array(await digest(bytes)));
const tagged = (tag, hex) => sha256(fromHex(toHex(ascii(`${NAME}:${tag}:`)) + hex));

export const commitmentOf = (secret, chainHash) => tagged("secret", secret + (chainHash ?? ZERO));
export const entryIdOf = (registration) => tagged("entry", toHex(ascii(registration)));
export const roundAfter = (closedMs) =>
  Math.max(0, Math.ceil((closedMs + DELAY_MS - GENESIS_MS) / PERIOD_MS)) + 1;

export async function seedOf(secret, listHash, signature) {
  return tagged("seed", secret + listHash + (signature ? await sha256(fromHex(signature)) : ZERO));
}

function compare(left, leftStart, right, rightStart) {
  for (let offset = 0; offset < 32; offset++) {
    const difference = left[leftStart + offset] - right[rightStart + offset];
    if (difference) return difference;
  }
  return 0;
}

// The entry ids of a list file, 32 bytes after 32 bytes; null unless it is well formed and strictly ascending.
function parseList(file) {
  if (file.length % LINE_BYTES) return null;
  const ids = new Uint8Array((file.length / LINE_BYTES) * 32);
  for (let line = 0, start = 0; line < file.length; line += LINE_BYTES, start += 32) {
    for (let offset = 0; offset < 32; offset++) {
      const high = nibble(file[line + 2 * offset]);
      const low = nibble(file[line + 2 * offset + 1]);
      if (high < 0 || low < 0) return null;
      ids[start + offset] = high * 16 + low;
    }
    if (file[line + 64] !== 10 || (start && compare(ids, start - 32, ids, start) >= 0)) return null;
  }
  return ids;
}

function isListed(ids, entry) {
  const id = fromHex(entry);
  for (let start = 0; start < ids.length; start += 32) {
    if (compare(ids, start, id, 0) === 0) return true;
  }
  return false;
}

// One more than the number of smaller keys, so nothing needs sorting.
async function placeOf(seed, ids, entry, onProgress) {
  const message = fromHex(seed + entry);
  const ownKey = new Uint8Array(await digest(message));
  let place = 1;
  for (let start = 0; start < ids.length;) {
    const keys = [];
    for (; start < ids.length && keys.length < BATCH; start += 32) {
      message.set(ids.subarray(start, start + 32), 32);
      keys.push(digest(message)); // WebCrypto copies the message before it returns
    }
    for (const key of await Promise.all(keys)) {
      if (compare(new Uint8Array(key), 0, ownKey, 0) < 0) place++;
    }
    onProgress(start / ids.length);
  }
  return place;
}

function hasRightRound(proof, lateMs) {
  if (!(lateMs >= 0)) return false;
  if (!proof.chain_hash) return proof.round === null && !proof.given_up_at;
  const roundMs = GENESIS_MS + (proof.round - 1) * PERIOD_MS;
  if (proof.given_up_at && !(Date.parse(proof.given_up_at) >= roundMs + GIVE_UP_DELAY_MS)) return false;
  return proof.chain_hash === QUICKNET_HASH && proof.round === roundAfter(Date.parse(proof.closed_at));
}

const namesOf = (conditions) => Object.keys(conditions).filter((name) => conditions[name]);

// Checks a proof that has its secret against the bytes of the list file. `entry` may be null.
export async function verifyDraw(proof, file, entry, onProgress = () => {}) {
  const ids = parseList(file);
  const lateMs = Date.parse(proof.closed_at) - Date.parse(proof.closes_at);
  const failures = namesOf({
    commitment: (await commitmentOf(proof.secret, proof.chain_hash)) !== proof.commitment,
    list: !ids || ids.length !== proof.entries * 32 || (await sha256(file)) !== proof.list_hash,
    round: !hasRightRound(proof, lateMs),
    signature: Boolean(proof.signature) !== Boolean(proof.chain_hash && !proof.given_up_at),
  });
  const weaknesses = namesOf({
    no_beacon: !proof.chain_hash,
    given_up: proof.given_up_at,
    test_beacon: proof.chain_hash && proof.signature && proof.public_key !== QUICKNET_KEY,
    late: lateMs >= DELAY_MS,
  });
  const listed = Boolean(ids && entry) && isListed(ids, entry);
  const seed = failures.length ? null : await seedOf(proof.secret, proof.list_hash, proof.signature);
  const place = seed && listed ? await placeOf(seed, ids, entry, onProgress) : null;
  return { failures, weaknesses, listed, seed, place };
}

// Compares names as people write them. `veltrix/formats/formatting/name_matching.py` does the same, and says why.
"use strict";

const LETTERS = {
  ß: "ss",
  ł: "l",
  ø: "o",
  đ: "d",
  ð: "d",
  þ: "th",
  ı: "i",
  æ: "ae",
  œ: "oe",
  ħ: "h",
  ς: "σ",
};
const REMOVED =
  /['"`\u00b4\u00a8\u2018-\u201f\u2032-\u2036\u02b9-\u02bf\u00ab\u00bb\u2039\u203a\uff07\uff02\u00ad\u200b-\u200f\u2060\ufeff]/g;
const MARKS =
  /[\u0300-\u036f\u0591-\u05c7\u064b-\u065f\u0670\u1ab0-\u1aff\u1dc0-\u1dff\u20d0-\u20ff\u3099\u309a\ufe20-\ufe2f]+/g;
const GAPS = /(?:[-\u2010-\u2015\u2212,;()\s]|\.(?=\s|$))+/g;
const SOUNDS = [
  [/([aou])e/g, "$1"],
  [/[ae][iy]/g, "ai"],
  [/y/g, "i"],
  [/ph/g, "f"],
  [/dt|th|d/g, "t"],
  [/tz/g, "z"],
  [/c/g, "k"],
  [/([a-z])\1+/g, "$1"],
  [/[\u30a1-\u30f6]/g, (katakana) => String.fromCharCode(katakana.charCodeAt(0) - 0x60)],
  [/[\u0660-\u0669\u06f0-\u06f9]/g, (digit) => digit.charCodeAt(0) % 16],
  [/\u0629/g, "\u0647"],
  [/\u0649/g, "\u064a"],
  [/[\u0640\u30fb]|([0-9\u0600-\uffff]) (?=[0-9\u0600-\uffff])/g, "$1"],
];

export function folded(text) {
  const letters = text.replace(REMOVED, "").toLowerCase().replace(
    /[\x80-\uffff]/g,
    (letter) => LETTERS[letter] ?? letter,
  );
  return letters.normalize("NFKD").replace(MARKS, "").replace(REMOVED, "").toLowerCase().replace(GAPS, " ")
    .trim();
}

export function sounding(text) {
  return SOUNDS.reduce((sound, [spelling, letters]) => sound.replace(spelling, letters), folded(text));
}

// The words of a search, each in both forms. A text has a word if it has either.
export function searchWords(text) {
  const words = folded(text).split(" ").filter(Boolean);
  return words.map((word) => [word, sounding(word) || word]);
}

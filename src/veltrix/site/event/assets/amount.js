// Reads a typed amount as `parse_amount` in formatting/number_parsing.py does, with its `amount_rules`.

// The value of the digits with this decimal sign; null if they cannot be read so.
function amountWith(digits, point) {
  const group = `[${point === "." ? "," : "."}' ]`;
  const three = `[1-9]\\d{0,2}(?<three>${group})\\d{3}(?:\\k<three>\\d{3})*`;
  const two = `[1-9]\\d?(?<two>${group})\\d{2}(?:\\k<two>\\d{2})*\\k<two>\\d{3}`;
  const parts = new RegExp(`^(?<whole>\\d+|${three}|${two})?(?:[${point}](?<rest>\\d*))?$`).exec(digits)?.groups;
  if (!parts) return null;
  const [whole, rest] = [(parts.whole ?? "0").replace(/\D/g, ""), (parts.rest ?? "").replace(/0+$/, "")];
  return { point, whole, rest, value: Number(`${whole}.${rest}`) };
}

// The amount in minor units; null for whatever only the server can read or explain.
function readAmount(typed, rules) {
  const plain = typed.replace(/\p{Default_Ignorable_Code_Point}/gu, "")
    .replace(/[\uff01-\uff5e]/g, (wide) => wide.normalize("NFKC")).replace(/[\u2010-\u2015\u2212]/g, "-")
    .replace(/[‘’‚‹›`´ʼ′]/g, "'").replace(/[“”„«»「」]/g, '"').replace(/\s+/g, " ").trim().toLowerCase();
  if (rules.free.includes(plain)) return 0;
  const [, label = "", rest = plain] = /^(\D*):(.*\d.*)$/.exec(plain) ?? [];
  const text = rest.replace(/"|(?<!\d)'|'(?!\d)/g, " ").replace(/^ +|(?<=\S) *[.,;!]? *$/g, "")
    .replace(/^(\d+) ?([€$£]) ?(\d\d)$/, "$1,$3 $2")
    .replace(/(?<=\d)([.,]) (?=\d\d(?!\d))/g, "$1").replace(/(?<=\d)[.,:] ?(?:--?|=)(?=\D*$)/, "");
  const digits = /(?:(?<!\p{L})[.,])?\d[\d.,' ]*/u.exec(text)?.[0];
  if (!digits || typed.length > 60) return null;
  const words = `${label} ${text.replace(digits, " ")}`.split(" ").map((word) => word.replace(/^[.:]+|[.:]+$/g, ""));
  if (words.some((word) => word && !rules.words.includes(word))) return null;
  const readings = [".", ","].map((point) => amountWith(digits.replace(/[ ']+$/, ""), point)).filter(Boolean);
  const [large, small = large] = readings.sort((one, other) => other.value - one.value);
  if (!large) return null;
  const isDecimal = small.value !== large.value && rules.digits > 0 && small.point === rules.point;
  const reading = isDecimal ? small : large;
  if ((isDecimal && rules.digits !== 3) || reading.rest.length > rules.digits) return null;
  const minor = Number(reading.whole + reading.rest.padEnd(rules.digits, "0"));
  return minor <= rules.most ? minor : null;
}

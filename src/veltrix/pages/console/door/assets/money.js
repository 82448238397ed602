// Amounts as text. Browsers know other numbers of decimals than ISO 4217, so the server says them.
"use strict";

export function money(minor, currency, digits, language) {
  const fraction = { minimumFractionDigits: digits, maximumFractionDigits: digits };
  return new Intl.NumberFormat(language, { style: "currency", currency, ...fraction }).format(
    minor / 10 ** digits,
  );
}

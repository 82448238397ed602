// What the check-in page is made of.
"use strict";

// A text is a string, or has plural forms as in `formats/texts/plurals.py`. Numbers may be written for readers, such as "1,200".
function pluralForm(text, values) {
  if (typeof text === "string") return text;
  const count = Number(String(values.count).replace(/\D/g, ""));
  const category = new Intl.PluralRules(document.documentElement.lang).select(count);
  return text[category] ?? text.other;
}

export const fill = (text, values) =>
  pluralForm(text, values).replace(/\{(\w+)\}/g, (_, name) => values[name] ?? "");

export function element(tag, text, classes = "") {
  const made = document.createElement(tag);
  made.textContent = text;
  made.className = classes;
  return made;
}

export function button(text, act, classes = "button") {
  const made = element("button", text, classes);
  made.type = "button";
  made.addEventListener("click", act);
  return made;
}

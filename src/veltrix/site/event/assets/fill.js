// A text is a string, or has plural forms as in `texts/plurals.py`. Numbers may be written for readers, such as "1,200".
function pluralForm(text, values) {
  if (typeof text === "string") return text;
  const count = Number(String(values[text.by ?? "count"]).replace(/\D/g, ""));
  const category = new Intl.PluralRules(document.documentElement.lang).select(count);
  return pluralForm(text[count] ?? text[category] ?? text.other, values);
}

const fill = (text, values) => pluralForm(text, values).replace(/\{(\w+)\}/g, (all, name) => (name in values ? values[name] : all));

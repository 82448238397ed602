// What all templates share: the data, the fonts, and text that fits into a box.
#let data = json(bytes(sys.inputs.data))
#set document(title: data.title, date: none)
// Veltrix ships the first font, and Typst the second. Other scripts use any font of the system that has them.
#set text(
  font: ("Noto Sans", "Libertinus Serif"),
  lang: data.language.split("-").first(), // also sets the direction
)

// Text whose lines keep their own direction, such as a Latin address on an Arabic page (Unicode Annex 9).
#let right-to-left = regex("[\p{Arabic}\p{Hebrew}]")
#let isolated(string) = if data.language.split("-").first() in ("ar", "fa", "he", "ur") or right-to-left in string {
  string.replace(regex(".+"), line => "\u{2068}" + line.text + "\u{2069}")
} else { string }

// Text whose words of this length may be divided anywhere.
#let divided(string, length: 16) = isolated(string.replace(
  regex("[^\s-]{" + str(length) + ",}"), word => word.text.clusters().chunks(4).map(part => part.join()).join("\u{ad}"),
))

// The room of a line, with the accents of capitals: Ấ is higher than the ascender that most fonts name.
#let line-edges = (top-edge: 1.06em, bottom-edge: -0.26em)

// Text in the largest size at which it fits. Long words are divided if they would become too small.
#let fitted(string, width, height, largest, weight: "regular") = context {
  let shown(string, size) = text(
    size: size, weight: weight, hyphenate: false, ..line-edges, isolated(string),
  )
  // Sizes grow with the text, so that one measurement says how large a line may be.
  let unit = 10pt
  let largest-of(size) = calc.min(largest, unit * (width / calc.max(size.width, 0.1pt)), unit * (height / calc.max(size.height, 0.1pt)))
  let one-line = largest-of(measure(shown(string, unit)))
  if one-line == largest { return shown(string, largest) }
  let widest(string) = calc.max(0pt, ..string.replace("-", "- ").split(regex("[\s\u{ad}]+")).map(word => measure(shown(word, unit)).width))
  let chosen = string
  let size = calc.min(largest, unit * (width / calc.max(widest(string), 0.1pt)))
  if size < largest * 0.5 and divided(string) != isolated(string) {
    chosen = divided(string)
    size = calc.min(largest * 0.7, unit * (width / widest(chosen)))
  }
  while size > calc.max(one-line, 4pt) and measure(width: width, shown(chosen, size)).height > height { size *= 0.9 }
  if size <= one-line { shown(string, one-line) } else { shown(chosen, size) }
}

#let qr(code, side) = image(bytes(code), format: "svg", width: side, height: side, alt: "QR")


// Badges on sheets of labels. Every part has a box of its own, so that long texts cannot meet.
#let sheet = data.sheet
#let (width, height) = (sheet.width * 1mm, sheet.height * 1mm)
#let margin = calc.min(width, height) * 0.07
#set page(width: sheet.page_width * 1mm, height: sheet.page_height * 1mm, margin: 0mm)
#set par(leading: 0em)
#let logo = if data.at("logo", default: none) != none { bytes(data.logo) }

// Text in the middle of a box, in the largest size at which it fits.
#let boxed(string, wide, high, largest, ..style) = box(
  width: wide, height: high, align(center + horizon, fitted(string, wide, high, largest, ..style)),
)

#let head(wide, high) = {
  if logo == none { return boxed(data.heading, wide, high, high * 0.62) }
  let picture = box(height: high, image(logo, height: high, width: wide * if data.heading == "" { 1 } else { 0.4 }, fit: "contain"))
  if data.heading == "" { return align(center, picture) }
  grid(columns: (0.4 * wide, 1fr), column-gutter: 2mm, picture, boxed(data.heading, wide * 0.6 - 2mm, high, high * 0.55))
}

// The ticket, on its colour if it has one.
#let ticket(person, wide, high) = {
  let shown = boxed.with(person.ticket, wide - 4mm)
  if "colour" not in person { return align(center, shown(high, high * 0.62)) }
  set text(fill: rgb(person.ink))
  box(width: wide, height: high, fill: rgb(person.colour), radius: high * 0.2, align(center + horizon, shown(high, high * 0.6, weight: "bold")))
}

#let badge(person) = {
  let upright = height > width
  let (shown, extras) = (if data.with_ticket { person.ticket } else { "" }, if data.with_addons { person.more_short } else { "" })
  let (wide, whole) = (width - 2 * margin, height - 2 * margin)
  let gap = whole * 0.03
  let part(share, there) = if there { whole * share } else { 0mm }
  let (top, strip) = (part(0.17, data.heading != "" or logo != none), part(0.16, shown != ""))
  let (line, more) = (part(0.15, person.line != ""), part(0.09, extras != ""))
  let side = if "code" not in person { 0mm } else if upright { calc.min(wide * 0.5, whole * 0.32) } else { whole * 0.46 }
  let parts = (top, line, more, strip, if upright { side } else { 0mm }).filter(each => each > 0mm)
  let name = whole - parts.sum(default: 0mm) - gap * parts.len()
  let room = if upright or side == 0mm { wide } else { wide - side - 2mm }
  let texts = (
    boxed(person.name, room, name, calc.min(name * 0.6, whole * 0.3), weight: "bold"),
    ..if line > 0mm { (boxed(person.line, room, line, line * 0.75),) },
    ..if more > 0mm { (boxed(extras, room, more, more * 0.85),) },
  )
  let middle = stack(spacing: gap, ..texts)
  stack(
    spacing: gap,
    ..if top > 0mm { (head(wide, top),) },
    ..if side == 0mm { (middle,) } else if upright { (middle, align(center, qr(person.code, side))) } else {
      (grid(columns: (room, side), column-gutter: 2mm, align: horizon, middle, qr(person.code, side)),)
    },
    ..if strip > 0mm { (ticket(person, wide, strip),) },
  )
}

#let count = sheet.columns * sheet.rows
#let places = range(data.skip).map(_ => none) + data.people
#for (number, people) in places.chunks(count).enumerate() {
  if number > 0 { pagebreak() }
  for (at, person) in people.enumerate() {
    if person == none { continue }
    place(
      top + left,
      dx: (sheet.left + calc.rem(at, sheet.columns) * sheet.across) * 1mm,
      dy: (sheet.top + calc.quo(at, sheet.columns) * sheet.down) * 1mm,
      box(width: width, height: height, inset: margin, clip: true, stroke: if data.at("outlined", default: false) { 0.3pt + luma(180) }, badge(person)),
    )
  }
}

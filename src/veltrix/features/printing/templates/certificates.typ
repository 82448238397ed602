
// Certificates, a page for each person.
#set page(paper: data.paper, margin: (x: 25mm, y: 28mm))
#let logo = if data.at("logo", default: none) != none { bytes(data.logo) }
#let wide = if data.paper == "a4" { 160mm } else { 165mm }
#let (start, end) = data.text.split("{name}")
#for (number, person) in data.people.enumerate() {
  if number > 0 { pagebreak() }
  set align(center)
  if logo != none { box(height: 25mm, image(logo, height: 25mm, width: wide, fit: "contain")) } else { v(25mm) }
  v(14mm)
  fitted(data.heading, wide, 24mm, 30pt, weight: "bold")
  v(10mm)
  set text(size: 14pt)
  set par(leading: 0.8em)
  if start.trim() != "" { block(width: wide, divided(start.trim())) }
  block(width: wide, height: 32mm, align(horizon, par(leading: 0em, fitted(person.name, wide, 32mm, 34pt, weight: "bold"))))
  if end.trim() != "" { block(width: wide, divided(end.trim().replace("{ticket}", person.ticket))) }
  if person.attendance != "" { block(width: wide, fitted(person.attendance, wide, 40mm, 11pt)) }
  place(bottom + center, dy: -6mm, grid(
    columns: (70mm, 70mm), column-gutter: 15mm, row-gutter: 2mm,
    line(length: 100%, stroke: 0.5pt), line(length: 100%, stroke: 0.5pt),
    text(size: 10pt, isolated(data.place)), text(size: 10pt, fitted(data.signer, 70mm, 10mm, 10pt)),
  ))
}

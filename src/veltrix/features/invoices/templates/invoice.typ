
// An invoice or a receipt. Its text comes ready to read; the template only places it.
#let accent = rgb(data.colour)
#let grey = luma(90)
#set document(title: data.title, date: datetime(year: data.date.at(0), month: data.date.at(1), day: data.date.at(2)))
#if sys.inputs.xml != "" {
  pdf.attach(sys.inputs.xml_name, bytes(sys.inputs.xml), relationship: "alternative", mime-type: "text/xml", description: data.title)
}
// Names and addresses. They are divided by syllables, so that they can be copied, unless a word fills a line.
#let name(string) = text(hyphenate: true, divided(string, length: if string.contains("@") { 60 } else { 30 }))
#set page(
  paper: data.paper, margin: (x: 20mm, top: 16mm, bottom: 24mm),
  footer: context {
    set text(size: 8pt, fill: grey)
    line(length: 100%, stroke: 0.5pt + luma(200))
    grid(
      columns: (1fr, auto), column-gutter: 6mm,
      data.footer.map(name).join(" · "),
      if counter(page).final().first() > 1 { counter(page).display("1 / 1", both: true) },
    )
  },
)
#set text(size: 10pt, number-width: "tabular")
#set par(leading: 0.5em, spacing: 0.9em)
#let lines(texts) = texts.map(name).join(linebreak())
// Numbers may go on in the next line, but without a hyphen that is not theirs.
#let number(string) = text(hyphenate: false, isolated(string).replace(
  regex("[^\s-]{16,}"), word => word.text.clusters().chunks(4).map(part => part.join()).join("\u{200b}"),
))
#let facts(rows) = grid(
  columns: (auto, auto), column-gutter: 6mm, row-gutter: 2mm,
  ..rows.map(row => (text(fill: grey, row.at(0)), number(row.at(1)))).flatten(),
)

#grid(
  columns: (1fr, 75mm), column-gutter: 8mm,
  {
    if data.logo != none {
      // In a box of both sizes it would be centred.
      let logo = image.with(bytes(data.logo), alt: data.organizer)
      context if measure(logo(height: 14mm)).width > 70mm { logo(width: 70mm) } else { logo(height: 14mm) }
    }
    else { fitted(data.organizer, 85mm, 12mm, 15pt, weight: "bold") }
  },
  align(end, text(size: 9pt, fill: grey, lines(data.seller))),
)
#v(3mm)
#line(length: 100%, stroke: 2pt + accent)
#v(7mm)
#grid(columns: (1fr, 80mm), column-gutter: 8mm, lines(data.buyer), align(end, align(start, facts(data.facts))))
#v(10mm)
#text(size: 16pt, weight: "bold", divided(data.kind))
#parbreak()
#if data.glance != "" {
  block(width: 100%, inset: 3.5mm, radius: 2mm, fill: accent.lighten(88%), text(size: 12pt, weight: "bold", divided(data.glance)))
}
#text(size: 12pt, name(data.heading))
#if data.about != "" { parbreak(); text(divided(data.about)) }
#v(4mm)
#let numbers = data.heads.len() - 1
#table(
  columns: (1fr,) + (auto,) * numbers,
  align: (start,) + (end,) * numbers,
  stroke: (x, y) => (bottom: if y == 0 { 1pt + accent } else { 0.5pt + luma(210) }),
  inset: (x: 2mm, y: 2.2mm),
  table.header(..data.heads.map(head => text(size: 9pt, fill: grey, head))),
  ..data.rows.map(row => (
    { name(row.title); if row.names != "" { linebreak(); text(size: 8.5pt, fill: grey, name(row.names)) } },
    ..row.numbers,
  )).flatten(),
)
#v(2mm)
#align(end, block(breakable: false, width: 95mm, {
  set align(start)
  grid(
    columns: (1fr, auto), row-gutter: 2.4mm, column-gutter: 6mm, align: (start, end),
    ..data.sums.flatten(),
  )
  line(length: 100%, stroke: 0.8pt + accent)
  grid(columns: (1fr, auto), align: (start, end), ..data.total.map(each => text(size: 13pt, weight: "bold", each)))
  if data.after.len() > 0 {
    v(1mm)
    grid(columns: (1fr, auto), row-gutter: 2.4mm, column-gutter: 6mm, align: (start, end), ..data.after.flatten())
  }
}))
#v(6mm)
#if data.account.len() > 0 {
  block(breakable: false, width: 100%, inset: 4mm, radius: 2mm, stroke: 0.6pt + luma(200), {
    text(weight: "bold", data.terms)
    v(1mm)
    facts(data.account)
  })
} else if data.terms != "" { text(weight: "bold", data.terms) }
#for note in data.notes { parbreak(); name(note) }

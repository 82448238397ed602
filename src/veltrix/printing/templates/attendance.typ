
// A list of names to tick off, or to sign.
#set page(
  paper: data.paper,
  margin: (x: 15mm, top: 15mm, bottom: 18mm),
  // The first part of a long list does not know how many pages follow.
  footer: context align(right, text(size: 8pt, if "first_page" in data { counter(page).display("1") } else {
    counter(page).display("1 / 1", both: true)
  })),
)
#let first = data.at("first_page", default: 1)
#counter(page).update(first)
#set text(size: 10pt)
#if first == 1 {
  text(size: 16pt, weight: "bold", isolated(data.title))
  parbreak()
  text(size: 9pt, data.when)
}

#let (signs, asks) = (data.signature != none, data.question != none)
#table(
  columns: (5mm, 3fr, 2fr, 2fr, ..if asks { (2fr,) }, ..if signs { (4fr,) }),
  stroke: (x, y) => (bottom: 0.4pt + luma(160)),
  inset: (x: 2pt, y: if signs { 9pt } else { 5pt }),
  table.header([], ..(..data.heads, ..if asks { (data.question,) }, ..if signs { (data.signature,) }).map(
    head => text(size: 8pt, weight: "bold", divided(head)),
  )),
  ..for person in data.people {
    (
      box(width: 3.2mm, height: 3.2mm, stroke: 0.6pt, align(center + horizon, if person.present { "×" })),
      ..(person.name, person.ticket, person.more, ..if asks { (person.line,) }, ..if signs { ("",) }).map(divided),
    )
  },
)

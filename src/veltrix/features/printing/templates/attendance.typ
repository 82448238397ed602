
// A list of names to tick off, or to sign.
#set page(
  paper: data.paper,
  flipped: data.questions.len() > 2,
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

#let signs = data.signature != none
#table(
  columns: (5mm, 3fr, 2fr, 2fr, ..data.questions.map(_ => 2fr), ..if signs { (4fr,) }),
  stroke: (x, y) => (bottom: 0.4pt + luma(160)),
  inset: (x: 2pt, y: if signs { 9pt } else { 5pt }),
  table.header([], ..(..data.heads, ..data.questions, ..if signs { (data.signature,) }).map(
    head => text(size: 8pt, weight: "bold", divided(head)),
  )),
  ..for person in data.people {
    (
      box(width: 3.2mm, height: 3.2mm, stroke: 0.6pt, align(center + horizon, if person.present { "×" })),
      [#divided(person.name)#if person.unpaid [ #box(text(size: 8pt, weight: "bold", data.unpaid))]],
      ..(person.ticket, person.more, ..person.columns, ..if signs { ("",) }).map(divided),
    )
  },
)

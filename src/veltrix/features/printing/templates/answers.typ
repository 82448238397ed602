
// Counted answers, such as for a caterer.
#set page(
  paper: data.paper, margin: (x: 18mm, top: 16mm, bottom: 18mm),
  footer: text(size: 8pt, grid(columns: (1fr, auto), data.as_of, context counter(page).display("1 / 1", both: true))),
)
#set text(size: 11pt)
#text(size: 18pt, weight: "bold", divided(data.title))

#text(size: 10pt, data.when)
#if data.who != "" { parbreak(); text(weight: "bold", divided(data.who)) }

#for question in data.questions {
  // Columns without any number are left out.
  let shown = (1, 2, 3).filter(at => at == 1 or question.rows.any(row => row.at(at) not in (none, 0)))
  let number(value, ..style) = align(right, text(..style, if value == none { "" } else { str(value) }))
  block(above: 8mm, below: 2mm, sticky: true, text(size: 13pt, weight: "bold", divided(question.label)))
  table(
    columns: (1fr, ..shown.map(_ => 24mm)),
    stroke: (x, y) => (bottom: 0.4pt + luma(170)),
    inset: (x: 2pt, y: 5pt),
    table.header(
      [], ..shown.map(at => align(right + bottom, text(size: 8pt, data.heads.at(at)))),
    ),
    ..for row in question.rows {
      (divided(row.first()), ..shown.map(at => number(row.at(at), weight: if at == 1 { "bold" } else { "regular" })))
    },
  )
}

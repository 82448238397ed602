
// Tickets to print, three on a page.
#set page(paper: "a4", margin: 15mm)
#set text(size: 10pt)
#for person in data.people {
  block(
    breakable: false, width: 100%, height: 80mm, inset: 8mm, below: 8mm, radius: 3mm,
    stroke: 0.6pt + luma(140),
    grid(
      columns: (1fr, 46mm), column-gutter: 8mm,
      {
        set par(leading: 0.15em, spacing: 3mm)
        text(size: 8pt, isolated(data.organizer))
        parbreak()
        fitted(data.title, 107mm, 15mm, 17pt, weight: "bold")
        parbreak()
        fitted(person.when, 107mm, 9mm, 10pt)
        parbreak()
        fitted(data.venue, 107mm, 9mm, 10pt)
        parbreak()
        fitted(person.name, 107mm, 10mm, 13pt, weight: "bold")
        parbreak()
        fitted(person.ticket, 107mm, 9mm, 10pt)
        parbreak()
        fitted(person.more, 107mm, 8mm, 9pt)
      },
      align(center, {
        set par(leading: 0.15em, spacing: 2mm)
        qr(person.code, 46mm)
        text(size: 7pt, font: "DejaVu Sans Mono", person.text)
        if person.at("spot", default: "") != "" {
          parbreak()
          fitted(person.spot, 46mm, 10mm, 16pt, weight: "bold")
        }
      }),
    ),
  )
}


// A page to hang up: the event, and its QR code.
#set page(paper: "a4", margin: 0mm)
// A drawn cover fills its area. An uploaded picture is shown whole, because it may have text.
#let style = if type(data.picture) == str { (format: "svg", fit: "cover") } else { (fit: "contain") }
#place(image(bytes(data.picture), width: 100%, height: 100mm, ..style))
#set par(leading: 0.15em)
#let part(string, height, largest, weight: "regular") = block(
  width: 174mm, below: 5mm, fitted(string, 174mm, height, largest, weight: weight),
)
#place(dx: 18mm, dy: 112mm, {
  part(data.organizer, 8mm, 13pt)
  part(data.title, 50mm, 44pt, weight: "bold")
  part(data.when, 10mm, 18pt)
  part(data.venue, 10mm, 18pt)
})
// Polish and other languages repeat a hyphen after a line break, which would change the address.
#let address = text(lang: "en", fitted(data.address, 106mm, 30mm, 20pt, weight: "bold"))
#place(bottom + left, dx: 18mm, dy: -16mm, grid(
  columns: (62mm, 106mm), column-gutter: 6mm, align: horizon,
  qr(data.people.first().code, 62mm), address,
))

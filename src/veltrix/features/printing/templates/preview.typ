
// What messengers show when somebody shares the link: 1200 x 630 points, drawn with one pixel each.
#set page(width: 1200pt, height: 630pt, margin: 0pt)
#set text(fill: white)
#set par(leading: 0.15em)
#place(image(bytes(data.picture), format: "svg", width: 100%, height: 100%, fit: "cover"))
#place(rect(width: 100%, height: 100%, fill: gradient.linear(
  rgb(0, 0, 0, 70), rgb(0, 0, 0, 180), angle: 90deg,
)))
#let part(string, height, largest, weight: "regular") = block(
  width: 1056pt, below: 20pt, fitted(string, 1056pt, height, largest, weight: weight),
)
#place(top + left, dx: 72pt, dy: 60pt, part(data.organizer, 50pt, 34pt, weight: "bold"))
#place(bottom + left, dx: 72pt, dy: -40pt, {
  part(data.title, 300pt, 88pt, weight: "bold")
  part(data.when, 50pt, 34pt)
  if data.venue != "" { part(data.venue, 50pt, 34pt) }
})


// The generated picture at the top of mails, whose programs show no SVG. Each point is one pixel.
#set page(width: 960pt, height: 320pt, margin: 0pt)
#image(bytes(data.picture), format: "svg", width: 100%, height: 100%, fit: "cover")

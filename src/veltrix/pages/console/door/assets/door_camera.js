// The camera on the check-in page, with its buttons: light, another camera, and the end.
"use strict";

const SAME_MS = 5000; // a ticket that is still before the camera is no second scan
const CHOSEN = "door-camera";

/** Let the buttons of the page work. `part` finds its parts, and `onText` gets what the camera reads. */
export function setUpCamera(part, source, onText) {
  let camera = null;
  let lit = false;
  let recent = { text: "", at: 0 };

  const showing = (shown) => {
    part("camera").hidden = shown;
    part("lens").hidden = !shown;
  };
  const read = (text) => {
    const again = text === recent.text && Date.now() - recent.at < SAME_MS;
    recent = { text, at: Date.now() };
    if (!again) onText(text);
  };
  const light = (on) => {
    lit = on;
    part("light").setAttribute("aria-pressed", String(on));
  };
  const fail = (reason) => {
    showing(false);
    part("trouble").textContent = part("video").dataset[reason];
  };
  // Each time that the camera starts: phones end it while another app is in front.
  const opened = ({ cameras, torch, device }) => {
    part("light").hidden = !torch;
    part("turn").hidden = cameras < 2;
    light(false);
    localStorage.setItem(CHOSEN, device);
  };

  part("camera").addEventListener("click", async () => {
    const { startCamera } = await import(source);
    showing(true);
    part("trouble").textContent = "";
    camera = startCamera(part("video"), read, fail, opened, localStorage.getItem(CHOSEN) ?? "");
  });
  part("stop").addEventListener("click", () => {
    camera.stop();
    showing(false);
  });
  part("turn").addEventListener("click", () => camera.turn());
  part("light").addEventListener("click", async () => {
    if (await camera.light(!lit)) light(!lit);
  });
}

// What a helper hears and feels: one tone for yes, two for a look, a low one for no, and three that
// rise for money.
"use strict";

const TONES = { yes: [880], look: [660, 660], no: [180], paid: [440, 554, 659] };
const SHAKES = { yes: 80, look: [80, 60, 80], no: [300, 100, 300], paid: [40, 40, 40, 40, 40] };
let context = null;

// iPhones play only what a tap has allowed, and stop after each call or locked screen.
addEventListener("click", () => {
  if (!window.AudioContext) return;
  if (navigator.audioSession) navigator.audioSession.type = "playback"; // also with the switch on silent
  context ??= new AudioContext();
  context.resume();
});

export function sound(kind) {
  navigator.vibrate?.(SHAKES[kind]);
  if (context?.state !== "running") return; // then the colour says it
  TONES[kind].forEach((tone, index) => {
    const [source, volume] = [context.createOscillator(), context.createGain()];
    const at = context.currentTime + index * 0.16;
    source.frequency.value = tone;
    volume.gain.value = 0.2;
    source.connect(volume).connect(context.destination);
    source.start(at);
    source.stop(at + (kind === "no" ? 0.35 : 0.12));
  });
}

// Begins. Without scripts the form still works.

// Enter in the field of the code applies it, and does not register yet.
function applyCode() {
  const button = document.getElementById("apply");
  document.getElementById("code")?.addEventListener("keydown", (event) => {
    if (event.key !== "Enter") return;
    event.preventDefault();
    button.click();
  });
}

// Who is early fills in the form, and sends it once registration is open.
function waitForOpening(until) {
  const left = until - performance.now();
  busy(left > 0);
  if (left > 0) setTimeout(waitForOpening, Math.min(left, 2 ** 30), until);
  else document.getElementById("opens").remove();
}

watchSeats();
if (form) {
  recall();
  countTickets();
  followChoices();
  applyCode();
  // Back from the registration: the form is as it was sent, and may be sent again.
  window.addEventListener("pageshow", (event) => {
    if (!event.persisted) return;
    busy(false);
    said.className = "notice hidden";
  });
  if (form.dataset.opens !== "0") waitForOpening(performance.now() + Number(form.dataset.opens));
  form.addEventListener("submit", (event) => {
    if (event.submitter?.name === "redraw") return;
    if (hasUnreadPrice()) return; // the server reads it, or says what is wrong with it
    // The server knows whether this address was registered here a moment ago, and asks before it does so again.
    if (document.cookie.includes(`registered_${form.dataset.event}=`) && !form.elements.namedItem("again")) return;
    event.preventDefault();
    clearFaults();
    if (!seatsNow().some(ticketOf)) {
      say("bad", form.dataset.noTicket);
      return;
    }
    // They may have meant the button that was there a moment ago.
    if (performance.now() - waitsSince < 1_500) {
      showWhyWaiting();
      return;
    }
    busy(true);
    turnedAway = 0;
    retries = 0;
    promised = form.elements.namedItem("gets").value;
    say("", form.dataset.sending);
    send();
  });
  const sent = stored(`${STORE} sent`);
  if (sent && performance.getEntriesByType("navigation")[0]?.type === "reload") {
    busy(true);
    standInLine(sent);
  }
}

// Makes the dialog of a job modal, and submits its forms without a full reload. The server keeps all state.
"use strict";
let sending = false;

document.addEventListener("submit", (e) => {
  if (e.target.method !== "post") return;
  e.preventDefault();
  if (sending && e.target.id === "answer") return; // The dialog still shows the dry run of the previous choice.
  sending = true;
  renew(e.target.action, new URLSearchParams(new FormData(e.target, e.submitter)));
});

document.addEventListener("change", (e) => e.target.id === "choice" && e.target.form.requestSubmit());

// Follows the link that closes the dialog. This returns the focus to the button, and does not wait for the server.
function follow(link) {
  byId("job")?.close();
  byId("job")?.remove();
  history.replaceState(null, "", link.href);
  renew();
}

document.addEventListener("click", (e) => {
  const link = e.target.closest("a.dialog");
  if (!link || e.ctrlKey || e.metaKey) return;
  e.preventDefault();
  follow(link);
});
document.addEventListener("cancel", () => follow(byId("close")), true);

// Makes a newly rendered dialog modal, and keeps the focus inside it.
function present() {
  sending = false;
  const dialog = byId("job");
  if (!dialog) return;
  if (!dialog.matches(":modal")) {
    dialog.open = false;
    dialog.showModal();
  }
  if (!dialog.contains(document.activeElement)) byId("close").focus({ preventScroll: true }); // The focused button was removed.
}
document.addEventListener("renewed", present);
present();

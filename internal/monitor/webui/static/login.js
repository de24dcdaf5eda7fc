// Loads a view of ftctl web. The server answers every navigation with a page that contains only this script, because a browser
// cannot add the session header to a navigation. The secret is in localStorage, which other ports of this host cannot read.
"use strict";

function sessionHeaders() {
  return { "Ftagent-Session": localStorage.getItem("session") ?? "none" };
}

// The request is synchronous, so that the view becomes part of the page load. The browser then keeps showing the previous view
// until this one is ready, and handles anchors and restores the scroll position as for any other page.
function requestNow(method, headers) {
  const request = new XMLHttpRequest();
  request.open(method, location.href, false);
  for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value);
  request.send();
  return request;
}

// Exchanges the ticket of the printed link for the secret, and removes the ticket from the address.
function logIn() {
  const address = new URL(location.href);
  if (!address.searchParams.has("ticket")) return;
  const answer = requestNow("POST", {});
  if (answer.status === 200) localStorage.setItem("session", answer.responseText);
  address.searchParams.delete("ticket");
  history.replaceState(null, "", address);
}

try {
  logIn();
  document.write(requestNow("GET", sessionHeaders()).responseText);
} catch {
  document.write("<p>The web UI could not be loaded. Check that ftctl web is running, and that this browser may store data for this site.</p>");
}

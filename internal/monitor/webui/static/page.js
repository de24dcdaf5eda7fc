// Refreshes the view periodically, searches as the user types, and copies commands to the clipboard.
// Everything else in an agent's read-only web UI works without JavaScript.
"use strict";
document.documentElement.classList.add("scripted");
const byId = (id) => document.getElementById(id);

// Shows a status message for four seconds.
let messageTimer;
function say(text) {
  byId("about").textContent = text;
  clearTimeout(messageTimer);
  messageTimer = setTimeout(() => (byId("about").textContent = ""), 4000);
}

document.addEventListener("click", async (e) => {
  const code = e.target.closest(".copy")?.parentNode.querySelector("code");
  if (!code) return;
  try {
    await navigator.clipboard.writeText(code.textContent);
    e.target.textContent = "Copied"; // An open dialog would hide the status message.
    say(`Copied: ${code.textContent}`);
  } catch {
    getSelection().selectAllChildren(code);
    say("The browser does not allow copying. The command is selected.");
  }
});

// The search runs on the server, because the browser has only one page of a long list.
let searchTimer;
function find(e) {
  if (!e.target.closest("#find")) return;
  if (e.type === "submit") e.preventDefault();
  const query = new URLSearchParams([...new FormData(byId("find"))].filter(([, value]) => value));
  history.replaceState(null, "", query.size ? `./?${query}` : "./");
  clearTimeout(searchTimer);
  searchTimer = setTimeout(renew, 150);
}
for (const event of ["input", "submit"]) document.addEventListener(event, find);

// Sorts without loading the page again, which would lose the focus.
document.addEventListener("click", (e) => {
  const link = e.target.closest("a.inplace");
  if (!link || e.ctrlKey || e.metaKey) return;
  e.preventDefault();
  history.replaceState(null, "", link.pathname + link.search);
  byId("rows").scrollTop = 0;
  renew();
});

// update patches the DOM node old to match next. It changes only what differs, which preserves the focus, typed text,
// selections and scroll positions. Children are matched by their key.
const key = (node) => [node.nodeName, node.id, node.dataset?.key].join();
function update(old, next) {
  if (old.isEqualNode(next)) return;
  if (old.nodeType !== Node.ELEMENT_NODE) return void (old.nodeValue = next.nodeValue);
  for (const name of old.getAttributeNames()) if (!next.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  const kept = Map.groupBy([...old.childNodes], key);
  const children = [...next.childNodes].map((child) => {
    const same = kept.get(key(child))?.shift();
    if (same) update(same, child);
    return same ?? child;
  });
  for (const gone of [...kept.values()].flat()) gone.remove();
  children.forEach((child, i) => old.childNodes[i] === child || old.insertBefore(child, old.childNodes[i] ?? null));
}

// renew fetches the current URL again, or posts a form, and shows the result. Then it schedules the next refresh.
// If calls overlap, only the latest one has an effect.
let timer;
let asked = 0; // the number of the latest request; the browser tests also change it and timer, to stop the refresh
let took = [0, 0]; // the durations of the last two successful requests, in milliseconds
async function renew(address = location.href, form) {
  clearTimeout(timer);
  const began = performance.now();
  const request = ++asked;
  const stale = byId("stale");
  try {
    const headers = globalThis.sessionHeaders?.(); // login.js defines it for ftctl web.
    const answer = await fetch(address, { method: form ? "POST" : "GET", body: form, headers, cache: "no-store", signal: AbortSignal.timeout(30000) });
    const next = new DOMParser().parseFromString(await answer.text(), "text/html");
    if (request !== asked) return; // A newer request has started.
    const main = next.getElementById("all");
    const focus = document.activeElement;
    if (!main) throw new Error(`answer ${answer.status}`);
    if (form) history.replaceState(null, "", answer.url);
    update(byId("all"), main);
    if (focus !== document.activeElement && focus.isConnected) focus.focus({ preventScroll: true }); // Its row has moved.
    document.title = next.title;
    stale.hidden = true;
    if (answer.ok) took = [took[1], performance.now() - began];
  } catch {
    if (request !== asked) return;
    if (stale.hidden) stale.textContent = `The server has not answered since ${new Date().toLocaleTimeString([], { timeZoneName: "short" })}. What you see is out of date.`;
    if (form) byId("choice")?.form.reset(); // The dialog still shows the job of the previous choice.
    stale.hidden = false;
    document.title = "ftagent: no answer";
  }
  document.dispatchEvent(new Event("renewed"));
  // Refresh less often if the server is slow. Use the faster of the last two requests, because a large cluster slows every
  // request, while an election slows only one.
  const pause = Math.min(30000, Math.max(2000, 20 * Math.min(...took)));
  timer = setTimeout(renew, document.querySelector("[data-busy]") ? pause / 6 : pause);
}
timer = setTimeout(renew, 2000);

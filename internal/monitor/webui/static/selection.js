// Keeps the selection of guests in ftctl web. The selection is a set of guests, and the boxes in the table only show it. A guest
// therefore stays selected when a search, another page of the list or a change of its state moves or hides its row.
"use strict";

// The overview and each host's view have their own selection, which lasts as long as the browser's tab.
const selectionKey = `selection ${new URLSearchParams(location.search).get("host") ?? ""}`;
const readSelection = () => new Map(JSON.parse(sessionStorage.getItem(selectionKey))); // the names of the guests, by their keys
const guestBoxes = () => [...document.querySelectorAll("#table [name=selected]")];

function showSelection() {
  if (!byId("selection")) return;
  const selection = readSelection();
  const boxes = guestBoxes();
  for (const box of boxes) box.checked = selection.has(box.value);
  const ticked = boxes.filter((box) => box.checked).length;
  const all = byId("select-all");
  if (all) {
    all.checked = ticked === boxes.length;
    all.indeterminate = ticked > 0 && !all.checked;
  }
  const names = [...selection.values()];
  byId("selected").textContent = names.length || "";
  byId("selected-names").textContent = names.slice(0, 8).join(", ") + (names.length > 8 ? ` and ${names.length - 8} more` : "");
}
document.addEventListener("renewed", showSelection);
addEventListener("pageshow", showSelection);
showSelection();

document.addEventListener("click", ({ target }) => {
  if (!target.matches("#table [name=selected], #select-all, #select-none")) return;
  const selection = readSelection();
  if (target.id === "select-none") selection.clear();
  for (const box of guestBoxes().filter((box) => box === target || target.id === "select-all")) {
    if (target.checked) selection.set(box.value, box.dataset.name);
    else selection.delete(box.value);
  }
  sessionStorage.setItem(selectionKey, JSON.stringify([...selection]));
  showSelection();
});

document.addEventListener("formdata", (e) => {
  if (e.target.id !== "act") return;
  for (const key of readSelection().keys()) e.formData.append("selected", key);
});

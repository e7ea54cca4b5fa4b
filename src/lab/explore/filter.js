// Hides the rows that lack one of the typed words, and the groups that have no row left.
const filter = document.getElementById("filter");
const apply = () => {
  const words = filter.value.toLowerCase().split(/\s+/);
  for (const row of document.querySelectorAll("tr")) {
    const text = row.textContent.toLowerCase();
    row.hidden = !words.every((word) => text.includes(word));
  }
  for (const group of document.querySelectorAll("section")) {
    group.hidden = !group.querySelector("tr:not([hidden])");
  }
  document.getElementById("none").hidden = !!document.querySelector("tr:not([hidden])");
};
filter.addEventListener("input", apply);
addEventListener("pageshow", apply);

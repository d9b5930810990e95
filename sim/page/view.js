// The part of the run that the picture shows, and the selected item. Both stand in the address of the page.

const view = { from: 0, to: 1, selected: violation, found: new Set(), showsRoutine: false };
const SHORTEST = 20_000;
const wholeRun = { from: 0, to: data.end * 1.02 };
let redraw = () => {};

function show(from, to) {
  const length = Math.min(Math.max(to - from, SHORTEST), wholeRun.to);
  const begin = Math.min(Math.max((from + to - length) / 2, 0), wholeRun.to - length);
  [view.from, view.to] = [begin, begin + length];
  redraw();
}

// The time to zoom around: that of the selected item or of the violation if in sight, or else the middle.
function zoomCenter() {
  const shown = [view.selected, violation].find(({ at }) => at >= view.from && at <= view.to);
  return shown?.at ?? (view.from + view.to) / 2;
}

// Zooms by a factor. The time `at` keeps its place.
function zoom(factor, at = zoomCenter()) {
  show(at - (at - view.from) * factor, at + (view.to - at) * factor);
}

function move(by) {
  const length = view.to - view.from;
  const begin = Math.min(Math.max(view.from + by, 0), wholeRun.to - length);
  [view.from, view.to] = [begin, begin + length];
  redraw();
}

// Scrolls to the lane of the selected item.
function scrollToLane() {
  const frame = document.getElementById("lanes");
  const y = lineOf.get(view.selected.node);
  if (y === undefined) return;
  const [top, bottom] = [frame.scrollTop + lanes.members + 40, frame.scrollTop + frame.clientHeight - 30];
  if (y < top || y > bottom) frame.scrollTop = y - frame.clientHeight * (y < top ? 0.5 : 0.8);
}

// Selects an item and brings it into the picture.
function select(item) {
  view.selected = item;
  const length = view.to - view.from;
  const margin = length * 0.05;
  if (item.at < view.from + margin || item.at > view.to - margin) {
    show(item.at - length / 2, item.at + length / 2);
  } else {
    redraw();
  }
  scrollToLane();
}

// The violation, with everything since its earliest known cause.
function showViolation() {
  view.selected = violation;
  const length = Math.max(data.end - data.cause, 1e6);
  show(data.end - length * 1.1, data.end + length * 0.1);
  scrollToLane();
}

function writeAddress() {
  const exact = (ns) => (ns / 1e9).toFixed(6);
  const address = `#t=${exact(view.from)}-${exact(view.to)}&e=${view.selected.id}${isPassing ? "&passing" : ""}`;
  if (location.hash !== address) history.replaceState(null, "", address);
}

// Shows the same part of the other run.
function switchRun() {
  const item = isPassing ? "" : "&passing";
  history.replaceState(null, "", location.hash.replace(/&.*/, "") + item);
  location.reload();
}

// Shows what the address says. False if it says nothing.
function readAddress() {
  const parts = new URLSearchParams(location.hash.slice(1));
  const [from, to] = (parts.get("t") ?? "").split("-").map((text) => parseFloat(text) * 1e9);
  view.selected = itemOf.get(parts.get("e")) ?? violation;
  if (!Number.isFinite(from)) return false;
  if (Number.isFinite(to)) show(from, to);
  else show(from - 5e6, from + 5e6);
  scrollToLane();
  return true;
}

// Numbers, times and states in words.

export const byName = (list) => [...list].sort((a, b) => a.Name.localeCompare(b.Name, "en", { numeric: true }));
export const counted = (number, noun) => `${number} ${noun}${number === 1 ? "" : "s"}`;
export const percent = (share) => `${Math.round(share * 100)}\u00a0%`;
export const nodeName = (overview, id) => overview.Nodes.find((node) => node.ID === id)?.Name ?? "";

export function size(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const at = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const value = bytes / 1024 ** at;
  return `${value.toFixed(value < 10 && at > 0 ? 1 : 0)}\u00a0${units[at]}`;
}

export function span(seconds) {
  const units = [[86400, "day"], [3600, "hour"], [60, "minute"]];
  const [length, name] = units.find(([length]) => seconds >= 2 * length) ?? [1, "second"];
  return counted(Math.max(0, Math.floor(seconds / length)), name);
}

/** The state of a task in words, and whether it is good, needs attention (warn), or is bad. */
export function taskState(task) {
  if (["failed", "rejected"].includes(task.State)) return [task.State, "bad"];
  if (task.IsFailing && task.State !== "pending") return ["does not stay up", "bad"];
  if (task.State === "ready") return ["waiting", "warn"];
  return [task.State, task.State === "running" ? "good" : "warn"];
}

/** The same for a machine. */
export function nodeState(node) {
  if (node.Status !== "ready") return [node.Status, node.Status === "down" ? "bad" : "warn"];
  if (node.HasLostEngine) return ["no engine", "bad"];
  return { drain: ["drained", "warn"], pause: ["paused", "warn"] }[node.Availability] ?? ["ready", "good"];
}

export const appTone = (app) => ({ running: "good", incomplete: "bad", frozen: "bad" })[app.State] ?? "warn";
export const appWarnings = (app) => [...app.Warnings, ...(app.GroupedWarnings ?? [])];
export const appLink = (name, part) => `#apps/${encodeURIComponent(name)}${part ? `/${part.toLowerCase()}` : ""}`;

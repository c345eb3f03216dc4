// One app: its state and actions, its logs, a terminal, its files, its earlier versions and snapshots, and its updates.

import { html, useState } from "./vendor/preact.js";
import { Files } from "./files.js";
import { Snapshots, Versions } from "./history.js";
import { Logs } from "./logs.js";
import { Terminal } from "./terminal.js";
import { Updates } from "./updates.js";
import { appLink, appTone, appWarnings, byName, nodeName, percent, size, taskState } from "./words.js";

const VERBS = {
  down: [],
  stopped: [["Start", "Start"], ["Down", "Remove"]],
  other: [["Restart", "Restart"], ["Stop", "Stop"], ["Down", "Remove"]],
};

export function State({ app }) {
  return html`<span class="state ${appTone(app)}">${app.Desired && app.State !== "frozen" ? `${app.Running} of ${app.Desired} running` : app.State}</span>`;
}

export function Addresses({ app }) {
  return app.URLs.map((url) => html`<p>${/^https?:\/\/[^*]/.test(url) ? html`<a href=${url} target="_blank" rel="noreferrer">${url}</a>` : url}</p>`);
}

function Containers({ app, services, tasks, overview, open }) {
  const row = (task) => {
    const [words, tone] = taskState(task);
    return html`<tr key=${task.Name}>
      <th scope="row"><button class="task ${tone}" onClick=${() => open(task)}>${task.Name} <small>${words}</small></button></th>
      <td class="wide-only">${services.find((one) => one.ID === task.ServiceID).Image}</td>
      <td>${nodeName(overview, task.NodeID)}</td>
      <td>${task.Usage && size(task.Usage.MemoryBytes)}</td>
      <td class="wide-only">${task.Usage && percent(task.Usage.Processors)}</td>
      <td class="wide-only">${task.Restarts}</td>
    </tr>`;
  };
  return html`
    <table>
      <thead><tr>${["Task", "Image", "Machine", "Memory", "Processor", "Restarts"].map((name, at) => html`<th scope="col" class=${at === 1 || at > 3 ? "wide-only" : ""}>${name}</th>`)}</tr></thead>
      <tbody>${tasks.map(row)}</tbody>
    </table>
    <dl>
      ${app.Protection && html`<dt>Protection</dt><dd>${app.Protection}</dd>`}
      ${app.Memory > 0 && html`<dt>Needs</dt><dd>${size(app.Memory)} of memory</dd>`}
    </dl>
    ${tasks.length > 0 && html`<div class="wide-only glance"><${ServiceLogs} services=${services} /></div>`}`;
}

/** Lets the user choose among tasks or services, and shows something about that one. */
function OneOf({ label, items, show }) {
  const [name, choose] = useState(null);
  const item = items.find((one) => one.Name === name) ?? items[0];
  if (!item) return html`<p>The app has no task now.</p>`;
  return html`
    ${items.length > 1 && html`<p class="buttons" role="group" aria-label=${label}>
      ${items.map((one) => html`<button aria-pressed=${one === item} onClick=${() => choose(one.Name)}>${one.Name}</button>`)}
    </p>`}
    ${show(item)}`;
}

/** The log of a service also has what its earlier tasks printed before they ended. */
function ServiceLogs({ services }) {
  const together = services.length > 1 ? [{ Name: "All", services }] : [];
  const show = (one) => html`<${Logs} of="services" id=${one.ID} services=${one.services} />`;
  return html`<${OneOf} label="Services" items=${[...together, ...byName(services)]} show=${show} />`;
}

function StoredFiles(shared) {
  if (shared.app.Revision) return html`<${Files} ...${shared} />`;
  if (shared.app.Kind !== "compose") return html`<p>The cluster keeps no files of a ${shared.app.Kind}. Change it under <a href="#services">Services</a>.</p>`;
  return html`<p>To edit it here, type <code>shoal compose up -d</code> once in its folder.</p>`;
}

const PARTS = {
  State: Containers,
  Logs: ServiceLogs,
  Terminal: ({ tasks }) => html`<${OneOf} label="Tasks" items=${tasks} show=${(task) => html`<${Terminal} container=${task.Container} />`} />`,
  Files: StoredFiles,
  Versions,
  Snapshots,
  Updates,
};

export function AppView({ app, part, ...shared }) {
  const { overview, act } = shared;
  const shown = Object.keys(PARTS).find((name) => name.toLowerCase() === part) ?? "State";
  const services = overview.Services.filter((service) => (service.Stack ?? service.Name) === app.Name);
  const tasks = byName(overview.Tasks.filter((task) => services.some((service) => service.ID === task.ServiceID)));
  const hasCopies = overview.Protection.Volumes.some((volume) => volume.CopiesWanted > 0 && services.some((service) => service.Name === volume.Service));
  const button = ([kind, text]) => html`<button aria-label="${text} ${app.Name}" onClick=${() => act({ kind, app })}>${text}</button>`;
  return html`<section class="card app" aria-label="App ${app.Name}">
    <div class="heading wraps">
      <h2>${app.Name} <${State} app=${app} /></h2>
      <p class="buttons">
        ${app.Update.Newer.length > 0 && !app.Update.Activity && button(["UpdateApp", "Update"])}
        ${app.Kind === "compose" && (VERBS[app.State] ?? VERBS.other).map(button)}
      </p>
    </div>
    <${Addresses} app=${app} />
    ${app.State === "down" && html`<p>To start it again, deploy its files.</p>`}
    ${app.Operation && html`<p class="banner">${app.Operation} ${button(["Cancel", "Give up"])}</p>`}
    ${appWarnings(app).map((text) => html`<p class="banner warn">${text}</p>`)}
    <nav aria-label="Parts of the app">
      ${Object.keys(PARTS).map((name) => html`<a href=${appLink(app.Name, name)} aria-current=${name === shown ? "page" : null}>${name}</a>`)}
    </nav>
    <${PARTS[shown]} ...${{ ...shared, app, services, tasks, hasCopies }} />
  </section>`;
}

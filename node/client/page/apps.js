// The front page: all apps, and what the death of each machine would cost. `shoal status` prints the same answer of the agent.

import { html, useEffect, useState } from "./vendor/preact.js";
import { Addresses, AppView, State } from "./app-view.js";
import { Files } from "./files.js";
import { json } from "./server.js";
import { appLink, appTone, byName, size } from "./words.js";

const PLAIN_APPS_EVERY_MS = 15000;

/** `isAlone`: whether the cluster has no other machine that could protect the app. */
function Card({ app, isAlone }) {
  return html`<section class="card ${appTone(app)}" aria-label="App ${app.Name}">
    <div class="heading"><h3><a href=${appLink(app.Name)}>${app.Name}</a></h3><${State} app=${app} /></div>
    <${Addresses} app=${app} />
    <p class="faint">${[app.Machines.join(", "), app.Running > 0 && app.Memory > 0 && size(app.Memory)].filter(Boolean).join(" · ")}</p>
    ${app.Protection && html`<p class=${app.IsProtected || isAlone ? "faint" : "banner warn"}>Protection: ${app.Protection}</p>`}
    ${app.Warnings.map((text) => html`<p class="banner warn">${text}</p>`)}
    ${app.Update.Newer.length > 0 && !app.Update.Activity && html`<p><a href=${appLink(app.Name, "Updates")}>There is a newer image</a></p>`}
  </section>`;
}

function losses(machine) {
  if (machine.State === "down") return "It is down.";
  return machine.IfItDies.length === 0 ? "No app stops." : machine.IfItDies.map((text) => html`<p>${text}</p>`);
}

/** The apps that Docker Compose runs. They get no button, because only their machine has their files. */
function PlainApps() {
  const [apps, setApps] = useState([]);
  useEffect(() => {
    const load = () => json("api/shoal/v1/status/compose").then(setApps, () => setApps([]));
    const timer = setInterval(load, PLAIN_APPS_EVERY_MS);
    load();
    return () => clearInterval(timer);
  }, []);
  return apps.length > 0 && html`<section class="stack" aria-label="Under Docker Compose">
    <div class="heading"><h2>Under Docker Compose</h2></div>
    <dl>${apps.map((app) => html`<dt>${app.Name}</dt><dd>To take it over, type on ${app.Machine} in <code>${app.Folder}</code>: <code>${app.Command}</code></dd>`)}</dl>
  </section>`;
}

function Front({ status }) {
  return html`
    ${status.Round.Progress && !status.Round.Failure && html`<p class="banner">${status.Round.Progress}</p>`}
    ${status.Apps.length === 0 && html`<p>The cluster has no apps yet. Choose <a href="#new">New app</a>, and paste a Compose file.</p>`}
    <div class="cards">${byName(status.Apps).map((app) => html`<${Card} key=${app.Name} app=${app} isAlone=${status.Machines.length === 1} />`)}</div>
    <${PlainApps} />
    <section class="stack" aria-label="If a machine dies">
      <div class="heading"><h2>If a machine dies</h2></div>
      <dl>${status.Machines.map((machine) => html`<dt>${machine.Name}</dt><dd>${losses(machine)}</dd>`)}</dl>
      ${status.Notifies === false && html`<p class="faint">Nobody gets a message about it. Change that under <a href="#settings">Settings</a>.</p>`}
    </section>`;
}

export function NewApp(shared) {
  return html`<section class="card narrow"><h2>New app</h2><${Files} ...${shared} /></section>`;
}

/** `route`: the name of an app, and the part of its view. */
export function Apps({ route: [name, part], ...shared }) {
  const [{ status, error }, setAnswer] = useState({});
  useEffect(() => {
    json("api/shoal/v1/status").then((status) => setAnswer({ status }), (error) => setAnswer((old) => ({ ...old, error })));
  }, [shared.overview.Time]);
  if (!status) return html`<p>${error?.message}</p>`;
  if (!name) return html`<${Front} status=${status} />`;
  const app = status.Apps.find((one) => one.Name === name);
  return html`<div class="sides">
    <nav class="list card" aria-label="All apps">
      ${byName(status.Apps).map((one) => html`<a href=${appLink(one.Name, part)} class=${appTone(one)} aria-current=${one === app ? "page" : null}>${one.Name}</a>`)}
    </nav>
    ${app ? html`<${AppView} key=${name} app=${app} part=${part} ...${shared} />` : html`<p>There is no app ${name}.</p>`}
  </div>`;
}

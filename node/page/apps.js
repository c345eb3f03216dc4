// The apps with their addresses, protection and actions, and what the death of each machine would cost.
// `shoal status` prints the same answer of the agent.

import { html, useEffect, useState } from "./vendor/preact.js";
import { json } from "./server.js";
import { byName } from "./words.js";

const TONES = { running: "good", incomplete: "bad" };
const VERBS = {
  down: [],
  stopped: [["Start", "Start"], ["Down", "Remove"]],
  other: [["Stop", "Stop"], ["Restart", "Restart"], ["Down", "Remove"]],
};

function Address({ url }) {
  return html`<p>${/^https?:/.test(url) ? html`<a href=${url} target="_blank" rel="noreferrer">${url}</a>` : url}</p>`;
}

function App({ app, overview, act }) {
  const tone = TONES[app.State] ?? "warn";
  const button = ([kind, text]) => html`<button aria-label="${text} ${app.Name}" onClick=${() => act({ kind, app })}>${text}</button>`;
  const isOwn = (volume) => overview.Services.some((service) => service.Stack === app.Name && service.Name === volume.Service);
  const hasCopies = overview.Protection.Volumes.some((volume) => volume.CopiesWanted > 0 && isOwn(volume));
  return html`<section class="card ${tone}" aria-label="App ${app.Name}">
    <div class="heading"><h3>${app.Name}</h3><span class="state ${tone}">${app.Desired ? `${app.Running} of ${app.Desired} running` : app.State}</span></div>
    ${app.URLs.map((url) => html`<${Address} url=${url} />`)}
    ${app.Protection && html`<p class=${app.IsProtected ? "faint" : "banner warn"}>Protection: ${app.Protection}</p>`}
    ${app.Operation && html`<p class="buttons">${app.Operation} ${button(["Cancel", "Give up"])}</p>`}
    ${app.Warnings.map((text) => html`<p class="banner warn">${text}</p>`)}
    ${app.Kind === "compose" && !app.Revision && html`<p class="faint">To edit it here, type <code>shoal compose up -d</code> once in its folder.</p>`}
    ${app.Kind === "compose" ? html`<p class="foot buttons">
      ${app.Revision && button(["Edit", app.State === "down" ? "Edit and start" : "Edit"])}
      ${(VERBS[app.State] ?? VERBS.other).map(button)}
      ${parseInt(app.Revision, 10) > 1 && button(["GoBack", "Go back"])} ${hasCopies && button(["Undo", "Undo with data"])}
    </p>` : html`<p class="foot"><a href="#services">Change it under Services</a></p>`}
  </section>`;
}

function losses(machine) {
  if (machine.State === "down") return "It is down.";
  return machine.IfItDies.length === 0 ? "No app stops." : machine.IfItDies.map((text) => html`<p>${text}</p>`);
}

export function Apps({ overview, act }) {
  const [{ status, error }, setAnswer] = useState({});
  useEffect(() => {
    json("api/shoal/v1/status").then((status) => setAnswer({ status }), (error) => setAnswer((old) => ({ ...old, error })));
  }, [overview.Time]);
  if (!status) return html`<p>${error?.message}</p>`;
  return html`
    <p class="buttons"><button onClick=${() => act({ kind: "New" })}>New app</button></p>
    <div class="cards">${byName(status.Apps).map((app) => html`<${App} key=${app.Name} app=${app} overview=${overview} act=${act} />`)}</div>
    <section class="stack" aria-label="If a machine dies">
      <div class="heading"><h2>If a machine dies</h2></div>
      <dl>${status.Machines.map((machine) => html`<dt>${machine.Name}</dt><dd>${losses(machine)}</dd>`)}</dl>
      ${status.Notifies === false && html`<p class="faint">Nobody gets a message about it. To change that: <code>shoal notify add URL</code></p>`}
    </section>`;
}

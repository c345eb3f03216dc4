// The frame of the page: signing in, the connection, what is wrong, and the views.
// Preact writes all values as text, so markup in a name or a log line does nothing.

import { html, render, useEffect, useState } from "./vendor/preact.js";
import { ActionDialog } from "./actions.js";
import { Apps, NewApp } from "./apps.js";
import { Data } from "./data.js";
import { Dialog } from "./dialog.js";
import { Machines } from "./machines.js";
import { Network } from "./network.js";
import { followOverview, isSignedIn, signIn, signOut } from "./server.js";
import { Services } from "./services.js";
import { Settings } from "./settings.js";
import { Sites } from "./sites.js";
import { TaskDialog } from "./task.js";
import { Timeline } from "./timeline.js";
import { useWindow } from "./window.js";
import { counted, nodeName } from "./words.js";

const VIEWS = { Apps, Machines, Services, Sites, Data, Network, Timeline, Settings };
const ALARMS_SHOWN = 2;

/** The overview, and the state of the connection. A hidden page has no connection, so it costs the cluster nothing. */
function useOverview() {
  const [state, setState] = useState({});
  const isHidden = useWindow(["visibilitychange"], () => document.hidden);
  useEffect(() => {
    if (isHidden) return undefined;
    const end = new AbortController();
    const show = (overview) => setState((old) => ({ overview, backAt: old.lostAt ? Date.now() : old.backAt }));
    const lose = (error) => setState((old) => ({ ...old, lostAt: old.lostAt ?? Date.now(), why: error.message }));
    followOverview(end.signal, show, lose);
    return () => end.abort();
  }, [isHidden]);
  return state;
}

function Connection({ overview, lostAt, backAt, why }) {
  if (lostAt) {
    const since = new Date(lostAt).toLocaleTimeString();
    return html`<p class="banner warn" title=${why}>
      No connection to the agent since ${since}. What you see may be outdated. Connecting again…
    </p>`;
  }
  if (!overview) return html`<p class="banner">Connecting…</p>`;
  return Date.now() - backAt < 10000 && html`<p class="banner good">Connected again.</p>`;
}

/** What the cluster would accept now, to end an alarm. */
function Remedies({ overview, act }) {
  const button = (remedy) => {
    const subject = remedy.App ?? remedy.Machine;
    return html`<button onClick=${() => act({ kind: `Remedy${remedy.Kind}`, remedy, subject })}>${remedy.Kind} ${subject}</button>`;
  };
  const known = (overview.Remedies ?? []).filter((remedy) => ["Recover", "Activate", "Drill"].includes(remedy.Kind));
  return known.length > 0 && html`<p class="buttons" role="group" aria-label="Remedies">${known.map(button)}</p>`;
}

function Problems({ overview, act }) {
  const alarms = overview.Alarms.map((text) => html`<p key=${text} class="banner bad">${text}</p>`);
  const conflicts = overview.Services.filter((service) => service.Conflicts.length > 0);
  const warnings = overview.Warnings.filter((text) => !text.includes("shoal conflicts show"));
  const isPhone = useWindow(["resize"], () => matchMedia("(max-width: 46rem)").matches);
  const shown = isPhone ? alarms.length : ALARMS_SHOWN;
  const all = html`
    ${alarms.slice(0, shown)}
    ${alarms.length > shown && html`<details><summary>${alarms.length - shown} more</summary>${alarms.slice(shown)}</details>`}
    ${warnings.map((text) => html`<p key=${text} class="banner warn">${text}</p>`)}
    <${Remedies} overview=${overview} act=${act} />
    ${conflicts.map((service) => html`<p key=${service.ID} class="banner warn">
      ${service.Name} was changed on two sides of a partition.
      <button onClick=${() => act({ kind: "Settle", service })}>Settle the conflict</button>
    </p>`)}`;
  const texts = [...overview.Alarms, ...overview.Warnings];
  if (!isPhone || texts.length === 0) return all;
  return html`<details class="problems">
    <summary class="banner ${alarms.length > 0 ? "bad" : "warn"}">${counted(texts.length, "problem")}: ${texts[0]}</summary>${all}
  </details>`;
}

function SignOut({ close }) {
  const [error, setError] = useState("");
  const end = (everywhere) => signOut(everywhere).catch((error) => setError(error.message));
  return html`<${Dialog} title="Sign out" close=${close}>
    <p>To sign in again, you need a new link from <code>shoal ui</code>.</p>
    <p role="alert">${error}</p>
    <p class="buttons">
      <button class="main" onClick=${() => end(false)}>Sign out this browser</button>
      <button onClick=${() => end(true)}>Sign out all browsers</button>
    </p>
  <//>`;
}

function switchColours() {
  const wanted = document.documentElement.dataset.colours;
  const isDark = wanted ? wanted === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  document.documentElement.dataset.colours = localStorage.colours = isDark ? "light" : "dark";
}

function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function Cluster() {
  const connection = useOverview();
  const { overview } = connection;
  const [first, ...route] = useWindow(["hashchange"], () => location.hash).slice(1).split("/").map(decoded);
  const name = first === "new" ? "New app" : Object.keys(VIEWS).find((name) => name.toLowerCase() === first) ?? "Apps";
  const [dialog, setDialog] = useState(null);
  // Lists that are no part of the overview are fetched again after each dialog.
  const [changes, setChanges] = useState(0);
  const close = () => (setDialog(null), setChanges(changes + 1));
  const shared = { overview, route, changes, act: (action) => setDialog({ action }), open: (task) => setDialog({ task }) };
  const here = overview && nodeName(overview, overview.NodeID);
  document.title = `${overview?.Alarms.length ? `(${overview.Alarms.length}) ` : ""}${name} · Shoal`;
  return html`
    <header>
      <h1><img src="icon.svg" alt="" /> Shoal ${here && html`<small>seen from ${here}</small>`}</h1>
      <nav aria-label="Views">
        ${Object.keys(VIEWS).map((one) => html`<a href="#${one.toLowerCase()}" aria-current=${one === name ? "page" : null}>${one}</a>`)}
      </nav>
      <a class="main" href="#new">New app</a>
    </header>
    <main>
      <div role="status"><${Connection} ...${connection} /></div>
      <div aria-live="polite">${overview && html`<${Problems} ...${shared} />`}</div>
      <h2 class="unseen">${name}</h2>
      ${overview && html`<div class=${connection.lostAt ? "outdated" : ""}><${VIEWS[name] ?? NewApp} ...${shared} /></div>`}
    </main>
    <footer>
      <button onClick=${switchColours}>Light or dark</button>
      <button onClick=${() => setDialog({ isSignOut: true })}>Sign out</button>
    </footer>
    ${dialog?.task && html`<${TaskDialog} overview=${overview} chosen=${dialog.task} close=${close} />`}
    ${dialog?.action && html`<${ActionDialog} action=${dialog.action} close=${close} />`}
    ${dialog?.isSignOut && html`<${SignOut} close=${close} />`}`;
}

function App({ error }) {
  useWindow(["signed-out", "storage"], Date.now);
  if (isSignedIn()) return html`<${Cluster} />`;
  return html`<main class="card sign-in">
    <h1><img src="icon.svg" alt="" /> Sign in to Shoal</h1>
    ${error && html`<p class="banner bad" role="alert">${error}</p>`}
    <p>On the machine that serves this page, type <code>sudo shoal ui</code>, and open the link that it prints.</p>
    <p>If that command runs already, press Enter there for another link.</p>
  </main>`;
}

async function start() {
  const code = location.hash.match(/^#sign-in=(.*)/)?.[1];
  let error;
  if (code !== undefined) {
    history.replaceState(null, "", location.pathname);
    await signIn(code).catch((refusal) => (error = refusal.message));
  }
  render(html`<${App} error=${error} />`, document.getElementById("app"));
}

if (localStorage.colours) document.documentElement.dataset.colours = localStorage.colours;
addEventListener("hashchange", () => location.hash.startsWith("#sign-in=") && start());
start();

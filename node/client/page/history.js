// The states to which an app can go back: its earlier versions, and the snapshots of its data.

import { html, useState } from "./vendor/preact.js";
import { useListing } from "./commands.js";

function Table({ listing, columns, none, buttons }) {
  if (!listing) return html`<p>Asking…</p>`;
  return html`
    ${listing.notes && html`<p class="banner warn">${listing.notes}</p>`}
    ${listing.rows.length === 0 ? html`<p>${none}</p>` : html`<table>
      <thead><tr>${Object.values(columns).map((name, at) => html`<th scope="col" class=${at > 1 ? "wide-only" : ""}>${name}</th>`)}<td /></tr></thead>
      <tbody>${listing.rows.map((row) => html`<tr>
        ${Object.keys(columns).map((key, at) => html`<td class=${at > 1 ? "wide-only" : ""}>${row[key]}</td>`)}<td><p class="buttons">${buttons(row)}</p></td>
      </tr>`)}</tbody>
    </table>`}`;
}

export function Versions({ app, act, changes }) {
  const listing = useListing({ Kind: "ListVersions", App: app.Name }, [changes, app.Operation]);
  const undo = ({ Version }) => app.Kind === "compose" && html`<button aria-label="Go back to version ${Version}" onClick=${() => act({ kind: "Undo", app, version: Version })}>Go back</button>`;
  return html`
    <p class="faint">Each update of an app with copies keeps the version before it, with its data. For earlier files with today's data, choose a revision under Files.</p>
    <${Table} listing=${listing} columns=${{ Version: "Version", Replaced: "Replaced", RanWell: "Ran well", Images: "Images" }} none="The app has no earlier version." buttons=${undo} />`;
}

export function Snapshots({ app, services, act, changes }) {
  const all = useListing({ Kind: "ListSnapshots" }, [changes]);
  const [showsCopies, showCopies] = useState(false);
  if (app.State === "down") return html`<p>The snapshots of a removed app are kept. They are listed here again when you deploy it.</p>`;
  const isShown = (row) => (showsCopies || !["copy", "standby"].includes(row.Kind)) && services.some((service) => row.Slot.startsWith(`${service.Name}.`));
  const kindOf = ({ Kind, Node }) => (Kind === "replaced by a restore" ? `the last data on ${Node} before a restore` : Kind);
  const described = (row) => ({ ...row, Kind: kindOf(row), What: `${row.ID}, of ${row.Slot.replace(/\.1$/, "")}` });
  const listing = all && { ...all, rows: all.rows.filter(isShown).map(described).reverse() };
  const button = (kind, text, { ID, Taken }) => html`<button aria-label="${text} snapshot ${ID}" onClick=${() => act({ kind, subject: `snapshot ${ID}, taken ${Taken.toLowerCase()}`, id: ID })}>${text}</button>`;
  return html`
    <p class="buttons"><button onClick=${() => act({ kind: "CreateSnapshot", app })}>Take a snapshot</button></p>
    <label class="check"><input type="checkbox" checked=${showsCopies} onChange=${({ target }) => showCopies(target.checked)} /> Also list the copies that protect it against the death of a machine</label>
    <${Table} listing=${listing} columns=${{ Taken: "Saved", What: "Snapshot", Kind: "Kind", Node: "Machine" }} none="The app has no snapshots."
      buttons=${(row) => [button("RestoreSnapshot", "Restore", row), button("RemoveSnapshot", "Delete", row)]} />`;
}

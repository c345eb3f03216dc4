// The fields with which people edit the files that the cluster keeps of an app.

import { html, useEffect, useState } from "./vendor/preact.js";
import { json } from "./server.js";

const FILE = "file:";
const NEW_APP = { Revision: "", History: [], Files: { ComposeFiles: ["compose.yaml"], EnvFiles: [], Texts: {}, Variables: {} } };

/** `goesBack`: whether it begins with the revision before the newest. */
export function Editor({ app, goesBack }) {
  const [{ opened, error }, setAnswer] = useState(app ? {} : { opened: NEW_APP });
  const load = (revision) => json(`api/apps/${encodeURIComponent(app.Name)}/files`, { body: revision });
  const show = (loading) => loading.then((opened) => setAnswer({ opened }), (error) => setAnswer({ error }));
  useEffect(() => {
    if (app) show(load(null).then((newest) => (goesBack && newest.History[1] ? load(newest.History[1][0]) : newest)));
  }, []);
  if (!opened) return html`<p role="alert">${error?.message ?? "Opening the files…"}</p>`;
  const { Revision, History, Files } = opened;
  const paths = new Set([...Files.ComposeFiles, ...Object.keys(Files.Texts), ...(Files.EnvFiles.length === 0 ? [".env"] : [])]);
  const field = (path, at) => html`<label key=${Revision + path}>${path}
    <textarea name=${FILE + path} rows=${at === 0 ? 16 : 4} required=${at === 0} spellcheck=${false} autocapitalize="off" defaultValue=${Files.Texts[path] ?? ""} />
  </label>`;
  const ofShell = Object.keys(Files.Variables);
  return html`
    <input type="hidden" name="base" value=${History[0]?.[0] ?? ""} />
    ${app ? html`<label>Revision <select name="revision" value=${Revision} onInput=${(event) => show(load(event.target.value))}>
      ${History.map(([id, time, origin]) => html`<option value=${id}>${id}, ${new Date(time * 1000).toLocaleString()}, from ${origin}</option>`)}
    </select></label>` : html`<label>Name of the app <input name="name" required autofocus autocapitalize="off" /></label>`}
    ${History[0] && Revision !== History[0][0] && html`<p class="banner warn">These are earlier files. The app keeps its present data.</p>`}
    ${[...paths].map(field)}
    ${ofShell.length > 0 && html`<p class="faint">These variables have the values of the shell that deployed the app: ${ofShell.join(", ")}</p>`}
    <label class="check"><input type="checkbox" name="pull" /> Pull the newest images</label>
    <label class="check"><input type="checkbox" name="prune" /> Remove services that the files no longer have</label>`;
}

export function editRequest({ app }, form) {
  const texts = Object.entries(form).filter(([name]) => name.startsWith(FILE)).map(([name, text]) => [name.slice(FILE.length), text]);
  const edit = { Base: form.base, Revision: form.revision, Texts: Object.fromEntries(texts) };
  return { Kind: "Up", App: app?.Name ?? form.name.trim(), Edit: edit, Prune: "prune" in form, Pull: "pull" in form };
}

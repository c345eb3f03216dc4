// Changes of the cluster. Each has a form, then shows its plan or asks, and is made only after that.

import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { run } from "./commands.js";
import { Dialog } from "./dialog.js";
import { appWarnings } from "./words.js";

const ofApp = (verb, Verb = verb) => ({ verb, request: ({ app }) => ({ Kind: "App", App: app.Name, Verb }) });

function DeployFields() {
  const text = useRef();
  const load = async ({ target }) => {
    if (!target.files[0]) return;
    text.current.value = await target.files[0].text();
    text.current.dispatchEvent(new Event("input", { bubbles: true }));
  };
  return html`
    <label>Name of the stack <input name="stack" required autofocus autocapitalize="off" /></label>
    <label>Compose file <textarea name="file" ref=${text} rows="12" required spellcheck=${false} /></label>
    <label>Or open a file <input type="file" accept=".yml,.yaml" onChange=${load} /></label>
    <details>
      <summary>More</summary>
      <label>Variables, as in a .env file <textarea name="variables" rows="3" spellcheck=${false} /></label>
      <label class="check"><input type="checkbox" name="prune" /> Remove services of the stack that the file no longer has</label>
    </details>
    <p class="faint">Only this file is sent. For a file that was written for Docker Compose, choose New app.</p>`;
}

function SettleFields({ service }) {
  const [differences, setDifferences] = useState("");
  useEffect(() => {
    const shown = run({ Kind: "ShowConflict", Service: service.Name, IsPlan: false });
    shown.then(({ Output }) => setDifferences(Output.replace(/\nTo settle the conflict.*/, "")));
  }, []);
  const choice = (number, text) => html`<label class="check"><input type="radio" name="number" value=${number} required /> ${text}</label>`;
  return html`
    <pre class="wrapped">${differences}</pre>
    <fieldset>
      <legend>Keep</legend>
      ${choice(0, "The current version")}
      ${service.Conflicts.map((one, at) => choice(at + 1, `Change ${at + 1}, made on ${one.Author}`))}
    </fieldset>`;
}

function BackupFields() {
  return html`
    <label>Where to <input name="repository" required pattern="\\s*(/|[a-z0-9]+:).*" title="A full path, or the address of a server" autofocus autocapitalize="off" placeholder="/mnt/usb/backups, s3:HOST/BUCKET or b2:BUCKET" /></label>
    <label>Password <input name="password" required autocapitalize="off" autocomplete="off" /></label>
    <p class="banner warn">Keep this password outside of the cluster. Without it, nobody can read the backups.</p>
    <label>Every <input name="every" required pattern="\\s*[0-9].*" title="A time such as 6h or 24h" defaultValue="24h" /></label>
    <details>
      <summary>Keys for cloud storage</summary>
      <label>One NAME=VALUE in each line, such as B2_ACCOUNT_ID <textarea name="keys" rows="3" spellcheck=${false} /></label>
    </details>
    <p class="faint">A folder is one of the machine that serves this page. On the same disk as an app's data, it does not count as a backup. The first backup begins at once.</p>`;
}

const field = (label, about, placeholder, read = () => "") => (action) => html`
  <label>${label} <input name="text" required autofocus autocapitalize="off" autocomplete="off" placeholder=${placeholder} defaultValue=${read(action)} /></label>
  <p class="faint">${about}</p>`;

/** An action without a plan, which the user only has to confirm. */
const asking = (verb, Kind, words, subject) => ({ verb, subject, hasNoPlan: true, Fields: () => html`<p>${words}</p>`, request: ({ id, app }) => ({ Kind, Id: id, App: app?.Name }) });

function MoveFields({ volume, nodes }) {
  const others = nodes.filter((node) => node.Status === "ready" && node.Name !== volume.Node);
  return html`
    <label>To <select name="node" required>${others.map((node) => html`<option value=${node.ID}>${node.Name}</option>`)}</select></label>
    <p class="faint">The app stops only while its last changes are copied.</p>`;
}

function RecoverFields({ remedy }) {
  return html`
    <p>The app goes on with the newest data within reach. If that is a copy, it lacks later writes. Starting the missing machines loses nothing.</p>
    ${remedy.Force && html`<label class="check"><input type="checkbox" required /> The missing machines are off. If they run, the app runs twice.</label>`}`;
}

const remedy = (verb, Fields) => ({ verb, hasNoPlan: true, Fields, request: ({ remedy }) => ({ Kind: "Remedy", Remedy: remedy }) });

// For each action: the words on its button, its fields, and the request for the values of these fields.
const ACTIONS = {
  Up: { verb: "Deploy", request: ({ app, body }) => ({ Kind: "Up", App: app.Name, ...body }) },
  UpdateApp: { verb: "Update", request: ({ app }) => ({ Kind: "UpdateApp", App: app.Name }) },
  ScheduleUpdates: {
    verb: "Schedule",
    hasNoPlan: true,
    Fields: field("Hours", "Such as 03:00-05:00, or Sun 03:00-05:00. To end automatic updates, write off.", "", ({ app }) => app.Update.Window || "03:00-05:00"),
    request: ({ app }, form) => ({ Kind: "ScheduleUpdates", App: app.Name, Hours: form.text.trim() }),
  },
  CreateSnapshot: asking("Snapshot", "CreateSnapshot", "The snapshot stays until you delete it."),
  RestoreSnapshot: asking("Restore", "RestoreSnapshot", "The app stops, and gets the data of this snapshot. Its present data is kept as another snapshot."),
  RemoveSnapshot: asking("Delete", "RemoveSnapshot", "This can't be undone."),
  AddAddress: {
    verb: "Add",
    subject: "a floating address",
    hasNoPlan: true,
    Fields: field("Address", "Choose a free one of your network, outside your router's DHCP range.", "192.168.1.200"),
    request: (_, form) => ({ Kind: "AddAddress", Id: form.text.trim() }),
  },
  RemoveAddress: asking("Remove", "RemoveAddress", "No machine answers at this address any more."),
  ScheduleBackups: {
    verb: "Schedule",
    subject: "backups",
    hasNoPlan: true,
    Fields: BackupFields,
    request: (_, form) => ({ Kind: "ScheduleBackups", Repository: form.repository.trim(), Password: form.password.trim(), Every: form.every.trim(), Keys: form.keys }),
  },
  EndBackups: asking("End", "EndBackups", "The backups that exist stay.", "the schedule"),
  AddRecipient: {
    verb: "Add",
    subject: "a recipient",
    hasNoPlan: true,
    Fields: field("Address", "One of ntfy, Gotify, Telegram, Slack, Discord, a mail server or a webhook. It gets a test message.", "https://ntfy.sh/a-topic-that-nobody-can-guess"),
    request: (_, form) => ({ Kind: "AddRecipient", Url: form.text.trim() }),
  },
  RemoveRecipient: asking("Remove", "RemoveRecipient", "It gets no further messages."),
  TestRecipients: asking("Send", "TestRecipients", "Each recipient gets one.", "a test message"),
  Stop: ofApp("Stop"),
  Start: ofApp("Start"),
  Restart: ofApp("Restart"),
  Undo: { verb: "Undo", request: ({ app, version }) => ({ Kind: "Undo", App: app.Name, Version: Number(version) }) },
  Cancel: { verb: "Give up", request: ({ app }) => ({ Kind: "Cancel", App: app.Name }) },
  Down: ofApp("Remove", "Down"),
  Deploy: {
    verb: "Deploy",
    Fields: DeployFields,
    request: (_, form) => ({ Kind: "Deploy", Stack: form.stack.trim(), File: form.file, Variables: form.variables, Prune: "prune" in form }),
  },
  Remove: { verb: "Remove", request: ({ stack }) => ({ Kind: "RemoveStack", Stack: stack.Name }) },
  Scale: {
    verb: "Scale",
    Fields: ({ service }) => html`<label>Replicas <input name="replicas" type="number" min="0" required autofocus defaultValue=${service.Replicas ?? service.Desired} /></label>`,
    request: ({ service }, form) => ({ Kind: "Scale", Service: service.Name, Replicas: Number(form.replicas) }),
  },
  Update: {
    verb: "Update",
    Fields: ({ service }) => html`
      <label>Image <input name="image" autofocus autocapitalize="off" defaultValue=${service.Image} /></label>
      <label class="check"><input type="checkbox" name="force" /> Restart the tasks even if the image is the same</label>`,
    request: ({ service }, form) => ({ Kind: "Update", Service: service.Name, Image: form.image.trim(), Force: "force" in form }),
  },
  Rollback: { verb: "Roll back", request: ({ service }) => ({ Kind: "Rollback", Service: service.Name }) },
  Drain: { verb: "Drain", request: ({ node }) => ({ Kind: "Availability", Node: node.ID, Availability: "drain" }) },
  Activate: { verb: "Activate", request: ({ node }) => ({ Kind: "Availability", Node: node.ID, Availability: "active" }) },
  Move: {
    verb: "Move",
    Fields: MoveFields,
    request: ({ volume }, form) => ({ Kind: "Move", Service: volume.Service, Slot: Number(volume.Slot), Node: form.node }),
  },
  Rebalance: { verb: "Spread", subject: "the apps", request: () => ({ Kind: "Rebalance" }) },
  RemedyRecover: remedy("Recover", RecoverFields),
  RemedyActivate: remedy("Activate", () => html`<p>The machine starts apps again.</p>`),
  RemedyDrill: remedy("Drill", () => html`<p>The app is started from a throwaway copy. The real app is left alone.</p>`),
  Settle: {
    verb: "Settle",
    Fields: SettleFields,
    request: ({ service }, form) => ({ Kind: "Settle", Service: service.Name, Number: Number(form.number) }),
  },
};

/** What a command has printed. The columns of a plan become a table, which fits a phone. */
function Output({ text }) {
  const [, table, rest] = text.match(/^(SERVICE {3}.*\n(?:.* {3}.*\n)*)?([^]*)$/);
  const [head, ...rows] = (table ?? "").trimEnd().split("\n");
  const starts = [...head.matchAll(/\S+/g)].map((word) => word.index);
  const cells = (line) => starts.map((start, at) => line.slice(start, starts[at + 1]).trim());
  return html`
    ${table && html`<table>
      <thead><tr>${["Task", "What", "From", "To"].map((name) => html`<th scope="col">${name}</th>`)}</tr></thead>
      <tbody>${rows.map(cells).map(([service, slot, ...others]) => html`<tr>
        <th scope="row">${service}.${slot}</th>${others.map((cell) => html`<td>${cell}</td>`)}
      </tr>`)}</tbody>
    </table>`}
    <pre class="wrapped">${rest}</pre>`;
}

export function ActionDialog({ action, close }) {
  const { verb, subject = action.subject ?? "a stack", hasNoPlan, Fields, request } = ACTIONS[action.kind];
  const form = useRef();
  const [hasInput, setHasInput] = useState(false);
  // `planned` is the request whose plan is shown. Only that request can be made.
  const [{ planned, result, live, isBusy, isDone }, setStep] = useState({});
  const submit = async (event) => {
    event?.preventDefault();
    if (isBusy) return;
    const body = planned ?? request(action, Object.fromEntries(new FormData(form.current)));
    setStep({ isBusy: true });
    const IsPlan = !planned && !hasNoPlan;
    const result = await run({ ...body, IsPlan }, (live) => IsPlan || setStep({ isBusy: true, live }));
    setStep({ result, planned: result.IsOk && IsPlan ? body : undefined, isDone: result.IsOk && !IsPlan });
    if (!IsPlan) (result.IsOk ? action.done : action.failed)?.();
  };
  useEffect(() => void (Fields || submit()), []);
  useEffect(() => {
    const shown = form.current.querySelector(".result");
    shown?.focus({ preventScroll: true });
    shown?.scrollIntoView();
  }, [result, Boolean(live)]);
  const heading = isDone ? "Done" : planned ? "Plan" : "That did not work";
  return html`<${Dialog} title="${verb} ${(action.service ?? action.node ?? action.stack ?? action.app)?.Name ?? subject}" close=${close} hasInput=${hasInput && !isDone}>
    <form ref=${form} onSubmit=${submit} onInput=${() => (setStep({}), setHasInput(true))}>
      ${action.kind === "Down" && appWarnings(action.app).map((text) => html`<p class="banner warn">${text}</p>`)}
      <fieldset class="plain" disabled=${isBusy} hidden=${isDone}>${Fields && html`<${Fields} ...${action} />`}</fieldset>
      ${live && html`<section class="result" tabindex="-1" role="log" aria-label="Output"><pre class="wrapped">${live}</pre></section>`}
      ${result && html`<section class="result ${result.IsOk ? "" : "bad"}" tabindex="-1" aria-label=${heading}>
        <h3>${heading}</h3>
        <${Output} text=${action.node ? result.Output.replace(action.node.ID, action.node.Name) : result.Output} />
      </section>`}
      ${!isDone && html`<p class="buttons"><button class="main" aria-disabled=${isBusy}>${isBusy ? "Working…" : planned || hasNoPlan ? `${verb} now` : result ? "Try again" : "Show the plan"}</button></p>`}
    </form>
  <//>`;
}

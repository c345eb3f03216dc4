// Changes of the cluster. Each has a form, then shows its plan, and is made only after that.

import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { Dialog } from "./dialog.js";
import { Editor, editRequest } from "./editor.js";
import { lines, request as send } from "./server.js";

const LIVE_LINES = 15;

/** Runs an action, and returns its result. Meanwhile, `show` gets the last lines of its output. */
async function run(body, show = () => {}) {
  let printed = [];
  try {
    for await (const arrived of lines(await send("api/actions/live", { body }))) {
      const parts = arrived.map((line) => JSON.parse(line));
      if (typeof parts.at(-1) === "object") return parts.at(-1);
      printed = [...printed, ...parts].slice(-LIVE_LINES);
      show(printed.join(""));
    }
    throw new Error("The connection has ended. The action may still go on.");
  } catch (error) {
    return { IsOk: false, Output: printed.join("") + error.message };
  }
}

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
    <p class="faint">Only this file is sent. For a file that was written for Docker Compose, choose New app under Apps.</p>`;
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

// For each action: the words on its button, its fields, and the request for the values of these fields.
const ACTIONS = {
  New: { verb: "Deploy", subject: "a new app", Fields: Editor, request: editRequest },
  Edit: { verb: "Deploy", Fields: Editor, request: editRequest },
  GoBack: { verb: "Deploy", Fields: ({ app }) => html`<${Editor} app=${app} goesBack />`, request: editRequest },
  Stop: ofApp("Stop"),
  Start: ofApp("Start"),
  Restart: ofApp("Restart"),
  Undo: ofApp("Undo"),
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
  const { verb, subject = "a stack", Fields, request } = ACTIONS[action.kind];
  const form = useRef();
  // `planned` is the request whose plan is shown. Only that request can be made.
  const [{ planned, result, live, isBusy, isDone }, setStep] = useState({});
  const submit = async (event) => {
    event?.preventDefault();
    if (isBusy) return;
    const body = planned ?? request(action, Object.fromEntries(new FormData(form.current)));
    setStep({ isBusy: true });
    const result = await run({ ...body, IsPlan: !planned }, (live) => planned && setStep({ isBusy: true, live }));
    setStep({ result, planned: result.IsOk && !planned ? body : undefined, isDone: result.IsOk && Boolean(planned) });
  };
  useEffect(() => void (Fields || submit()), []);
  useEffect(() => {
    const shown = form.current.querySelector(".result");
    shown?.focus({ preventScroll: true });
    shown?.scrollIntoView();
  }, [result, Boolean(live)]);
  const heading = isDone ? "Done" : planned ? "Plan" : "That did not work";
  return html`<${Dialog} title="${verb} ${(action.service ?? action.node ?? action.stack ?? action.app)?.Name ?? subject}" close=${close}>
    <form ref=${form} onSubmit=${submit} onInput=${() => setStep({})}>
      <fieldset class="plain" disabled=${isBusy} hidden=${isDone}>${Fields && html`<${Fields} ...${action} />`}</fieldset>
      ${live && html`<section class="result" tabindex="-1" role="log" aria-label="Output"><pre class="wrapped">${live}</pre></section>`}
      ${result && html`<section class="result ${result.IsOk ? "" : "bad"}" tabindex="-1" aria-label=${heading}>
        <h3>${heading}</h3>
        <${Output} text=${action.node ? result.Output.replace(action.node.ID, action.node.Name) : result.Output} />
      </section>`}
      ${!isDone && html`<p class="buttons"><button class="main" aria-disabled=${isBusy}>${isBusy ? "Working…" : planned ? `${verb} now` : "Show the plan"}</button></p>`}
    </form>
  <//>`;
}

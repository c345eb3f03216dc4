// Where each volume is, which copies and backups it has, and what they leave out.

import { html } from "./vendor/preact.js";
import { byName, span } from "./words.js";

function state(volume) {
  const good = volume.Copies.filter((copy) => !copy.IsDamaged && !copy.IsDown).length;
  const isFine = good >= volume.CopiesWanted && !volume.Trouble && !volume.IsBackupDamaged;
  if (volume.CopiesWanted > 0) return [`${good} of ${volume.CopiesWanted} copies`, isFine ? "good" : "bad"];
  return volume.BackedUpAt && isFine ? ["backed up", "good"] : ["not protected", "warn"];
}

function Volume({ volume, mirror, now, nodes, act }) {
  const [words, tone] = state(volume);
  const ago = (time) => (time ? `${span(now - time)} ago` : "never");
  const copy = (one) => {
    const age = one.IsDamaged ? "damaged" : one.IsDown ? "its machine is down" : ago(one.TakenAt);
    return html`<dt>Copy on ${one.Node}</dt><dd>${age}${volume.IsUnchanged && !one.IsDown && ", no changes since"}</dd>`;
  };
  return html`<section class="card ${tone}" aria-label="${volume.Name} of ${volume.Service}.${volume.Slot}">
    <div class="heading"><h3>${volume.Folder ?? volume.Name}</h3><span class="state ${tone}">${words}</span></div>
    <p class="faint">${volume.Service}.${volume.Slot} on ${volume.Node}</p>
    ${volume.Trouble && html`<p class="banner bad">${volume.Trouble}</p>`}
    <dl>
      ${mirror && html`<dt>Mirror</dt><dd>${mirror.Replicas.join(", ") || "writes are on one disk only"}</dd>`}
      ${volume.Copies.map(copy)}
      <dt>Backup</dt><dd>${volume.IsBackupDamaged ? "damaged" : ago(volume.BackedUpAt)}</dd>
      <dt>Verified</dt><dd>${ago(volume.VerifiedAt)}</dd>
    </dl>
    ${nodes.length > 1 && html`<p class="foot buttons">
      <button aria-label="Move ${volume.Name}" onClick=${() => act({ kind: "Move", volume, nodes, subject: `the data of ${volume.Service}` })}>Move</button>
    </p>`}
  </section>`;
}

export function Data({ overview, act }) {
  const { Volumes = [], LeftOut = [], Mirrors = {}, Schedule } = overview.Protection ?? {};
  return html`
    ${!Schedule && html`<p>No backups are scheduled. Change that under <a href="#settings">Settings</a>.</p>`}
    ${LeftOut.map((one) => html`<p class="banner warn">Copies and backups leave out ${one.Name} of ${one.Service}: ${one.Reason}</p>`)}
    ${Volumes.length === 0 && html`<p>No service has a volume.</p>`}
    <div class="cards">${byName(Volumes).map((volume) => html`<${Volume} volume=${volume} mirror=${Mirrors[volume.Name]} now=${overview.Time} nodes=${overview.Nodes} act=${act} />`)}</div>`;
}

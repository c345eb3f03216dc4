// The machines, each with what it uses and the tasks that it runs.

import { html } from "./vendor/preact.js";
import { byName, counted, nodeState, percent, size, span, taskState } from "./words.js";

/** Buttons for tasks. Only a state other than running is written on them. */
export function Tasks({ tasks, open, label }) {
  const button = (task) => {
    const [words, tone] = taskState(task);
    return html`<li key=${`${task.Name} ${task.State === "running" || task.IsFailing} ${task.NodeID}`}>
      <button class="task ${tone}" onClick=${() => open(task)}>
        ${task.Name} <small class=${tone === "good" ? "unseen" : ""}>${words}</small>
      </button>
    </li>`;
  };
  return html`<ul class="tasks" aria-label=${label}>${byName(tasks).map(button)}</ul>`;
}

function Meter({ name, share, text }) {
  return html`<div class="meter">
    <span>${name}</span>
    <span class="bar" aria-hidden="true"><span class=${share > 0.9 ? "bad" : ""} style=${{ width: `${Math.min(1, share) * 100}%` }} /></span>
    <span>${text}</span>
  </div>`;
}

function Usage({ usage }) {
  const memory = `${size(usage.MemoryUsedBytes)} of ${size(usage.MemoryBytes)}`;
  return html`
    <${Meter} name="Processor" share=${usage.Processor} text="${percent(usage.Processor)}, load ${usage.Load.toFixed(1)}" />
    <${Meter} name="Memory" share=${usage.MemoryUsedBytes / usage.MemoryBytes} text=${memory} />
    ${usage.Disks.map((disk, at) => html`
      <${Meter} name=${at === 0 ? "Disk" : "Engine's disk"} share=${1 - disk.FreeBytes / disk.Bytes} text="${size(disk.FreeBytes)} free" />`)}`;
}

function Machine({ node, overview, act, open }) {
  const [words, tone] = nodeState(node);
  const tasks = overview.Tasks.filter((task) => task.NodeID === node.ID);
  const isActive = node.Availability === "active";
  const since = node.Status === "down" ? node.StatusSince && `down for ${span(overview.Time - node.StatusSince)}`
    : node.Usage && `up for ${span(node.Usage.UptimeSeconds)}`;
  return html`<section class="card machine ${tone}" aria-label=${node.Name}>
    <div class="heading"><h3>${node.Name}</h3><span class="state ${tone}">${words}</span></div>
    <p class="faint">${[node.Address, since, node.Role === "worker" && "worker"].filter(Boolean).join(" · ")}</p>
    ${node.Usage && html`<${Usage} usage=${node.Usage} />`}
    ${node.UsageTrouble && html`<p class="faint">Its load is not known: ${node.UsageTrouble}</p>`}
    ${node.Troubles.map((text) => html`<p class="banner warn">${text}</p>`)}
    <${Tasks} tasks=${tasks} open=${open} label="Tasks on ${node.Name}" />
    ${tasks.length === 0 && html`<p class="faint">No tasks</p>`}
    <div class="foot">
      <details>
        <summary>Details</summary>
        <dl>
          <dt>Shoal</dt><dd>${node.Version}</dd>
          <dt>Engine</dt><dd>${node.EngineVersion || "none"}</dd>
          <dt>Hardware</dt><dd>${node.Architecture}, ${counted(node.Processors, "processor")}</dd>
          <dt>Addresses</dt><dd>${node.Addresses.join(", ")}</dd>
          <dt>Joined</dt><dd>${new Date(node.JoinedAt * 1000).toLocaleString()}</dd>
          <dt>ID</dt><dd>${node.ID}</dd>
        </dl>
      </details>
      <button aria-label="${isActive ? "Drain" : "Activate"} ${node.Name}" onClick=${() => act({ kind: isActive ? "Drain" : "Activate", node })}>
        ${isActive ? "Drain" : "Activate"}
      </button>
    </div>
  </section>`;
}

export function Machines(shared) {
  const { Nodes, Services, Tasks: all, TasksLeftOut } = shared.overview;
  const homeless = all.filter((task) => !task.NodeID);
  const ready = Nodes.filter((node) => node.Status === "ready" && !node.HasLostEngine).length;
  const running = Services.reduce((sum, service) => sum + service.Running, 0);
  return html`
    <p class="faint">
      ${ready} of ${counted(Nodes.length, "machine")} ready · ${counted(Services.length, "service")} · ${counted(running, "task")} running
      ${TasksLeftOut > 0 && ` · ${TasksLeftOut} tasks are not shown`}
    </p>
    <div class="cards">
      ${byName(Nodes).map((node) => html`<${Machine} key=${node.ID} node=${node} ...${shared} />`)}
      ${homeless.length > 0 && html`<section key="none" class="card warn" aria-label="Without a machine">
        <h3>Without a machine</h3>
        <${Tasks} tasks=${homeless} open=${shared.open} label="Tasks without a machine" />
      </section>`}
    </div>
    ${ready > 1 && html`<p class="buttons stack"><button onClick=${() => shared.act({ kind: "Rebalance" })}>Spread the apps evenly</button></p>`}`;
}

// The log of a task, or of the services of an app, which goes on while they print more.

import { html, useEffect, useLayoutEffect, useRef, useState } from "./vendor/preact.js";
import { pause, pieces, request } from "./server.js";
import { useWindow } from "./window.js";

// Only this many characters are kept, so that the page can stay open for weeks.
const LENGTH_MAX = 200000;
const DRAW_EVERY_MS = 200;
const MERGED_LINES_MAX = 1000;
const MERGE_EVERY_MS = 2000;
const HEADER_BYTES = 8;
const COLOURS_AND_MOVES = /\x1b\[[0-9;?]*[A-Za-z]|\r/g;

/** The bytes of a log, without the headers of Docker's frames. The log of a task with a terminal has none. */
async function* withoutFrames(answer) {
  const isRaw = answer.headers.get("Content-Type")?.includes("raw-stream");
  let [header, left] = [[], 0];
  for await (let bytes of pieces(answer)) {
    while (bytes.length > 0) {
      if (isRaw || left > 0) {
        const length = isRaw ? bytes.length : Math.min(left, bytes.length);
        yield bytes.subarray(0, length);
        [bytes, left] = [bytes.subarray(length), left - length];
      } else {
        header.push(bytes[0]);
        bytes = bytes.subarray(1);
        if (header.length === HEADER_BYTES) [left, header] = [header.slice(4).reduce((sum, byte) => sum * 256 + byte), []];
      }
    }
  }
}

/** Reads the log. When it ends or breaks, reads it again after a pause, because the agent may have restarted. */
async function follow(path, signal, setText, setNote) {
  while (!signal.aborted) {
    let [text, timer] = ["", null];
    const draw = () => {
      timer = null;
      if (!signal.aborted) setText(text.slice(-LENGTH_MAX).replace(COLOURS_AND_MOVES, ""));
    };
    try {
      const answer = await request(`api/${path}/logs?stdout=1&stderr=1&follow=1&tail=500`, { signal });
      const decoder = new TextDecoder();
      setNote("");
      for await (const bytes of withoutFrames(answer)) {
        text += decoder.decode(bytes, { stream: true });
        if (text.length > 2 * LENGTH_MAX) text = text.slice(-LENGTH_MAX);
        timer ??= setTimeout(draw, DRAW_EVERY_MS);
      }
      setNote("The log has ended.");
    } catch (error) {
      if (!signal.aborted) setNote(`The log can't be read now: ${error.message}`);
    }
    await pause(5000);
  }
}

/** The lines that a service has printed after a time, each with its time. */
async function linesAfter(service, last, signal) {
  const since = last ? `&since=${Math.floor(Date.parse(last) / 1000)}` : "";
  const answer = await request(`api/services/${service.ID}/logs?stdout=1&stderr=1&timestamps=1&tail=500${since}`, { signal });
  let [text, decoder] = ["", new TextDecoder()];
  for await (const bytes of withoutFrames(answer)) text = (text + decoder.decode(bytes, { stream: true })).slice(-LENGTH_MAX);
  const all = [...text.matchAll(/^(\d{4}-\S+Z) (.*)$/gm)].map(([, time, line]) => ({ time, line: `${service.Name} | ${line}\n` }));
  return all.filter(({ time }) => time > last);
}

/** Asks the services in turn, because a browser has only six connections for all of its tabs. */
async function merge(services, signal, setText, setNote) {
  let [all, last] = [[], new Map()];
  while (!signal.aborted) {
    const notes = [];
    for (const service of services) {
      try {
        const lines = await linesAfter(service, last.get(service) ?? "", signal);
        last.set(service, lines.reduce((newest, { time }) => (time > newest ? time : newest), last.get(service) ?? ""));
        all.push(...lines);
      } catch (error) {
        notes.push(`The log of ${service.Name} can't be read now: ${error.message}`);
      }
    }
    if (signal.aborted) return;
    all = all.toSorted((one, other) => one.time.localeCompare(other.time)).slice(-MERGED_LINES_MAX);
    setText(all.map(({ line }) => line).join("").slice(-LENGTH_MAX).replace(COLOURS_AND_MOVES, ""));
    setNote(notes.join(" "));
    await pause(MERGE_EVERY_MS);
  }
}

/** `of` is "tasks" or "services". With `services`, their logs are shown together. */
export function Logs({ services, id = services?.map((one) => one.ID).join(), of = "tasks" }) {
  const [[text, setText], [note, setNote]] = [useState(""), useState("")];
  const [box, isAtEnd] = [useRef(), useRef(true)];
  // A browser has only six connections for all of its tabs.
  const isHidden = useWindow(["visibilitychange"], () => document.hidden);
  useEffect(() => {
    const end = new AbortController();
    setText("");
    if (id && !isHidden && services) merge(services, end.signal, setText, setNote);
    else if (id && !isHidden) follow(`${of}/${id}`, end.signal, setText, setNote);
    return () => end.abort();
  }, [id, isHidden]);
  useLayoutEffect(() => {
    if (isAtEnd.current) box.current.scrollTop = box.current.scrollHeight;
  }, [text]);
  const scrolled = ({ target }) => (isAtEnd.current = target.scrollHeight - target.scrollTop - target.clientHeight < 20);
  return html`
    <pre class="log wrapped" ref=${box} onScroll=${scrolled} tabindex="0" role="region" aria-label="Log">${text || (id ? "Nothing was printed yet." : "The task waits for a machine, so it has no log now.")}</pre>
    <p class="faint" role="status">${note}</p>`;
}

// The log of a service or a task: its last lines, and new ones as they come.

import { find, make, setText } from './dom.js';
import { clock, count } from './format.js';
import { readLines } from './stream.js';

const MOST_LINES = 2000;
/** Colours repeat after so many tasks. */
const COLOURS = 8;

const box = find('#log');
const pause = find('#pause');
const colours = new Map();
let source = null;
let reading = new AbortController();
let isPaused = false;
/** Lines that are not in the document yet. */
let waiting = [];
/** The time of the newest line of each task, now and when the present connection began. */
let newest = new Map();
let shownBefore = newest;

pause.addEventListener('click', () => {
  isPaused = !isPaused;
  showWaiting();
});

/** Follows the log at a path of the server, or none. Nothing happens if it is followed already. */
export function followLog(path) {
  if (path === source) return;
  source = path;
  reading.abort();
  reading = new AbortController();
  box.replaceChildren();
  [waiting, newest, shownBefore, isPaused] = [[], new Map(), new Map(), false];
  colours.clear();
  showWaiting();
  setText(find('#log-trouble'), '');
  if (!path) return;
  const { signal } = reading;
  const onTrouble = reason => {
    if (signal.aborted) return;
    setText(find('#log-trouble'), reason && `Log stream interrupted: ${reason}.`);
    shownBefore = new Map(newest);
  };
  readLines(`${path}/logs?tail=100&follow=1`, { signal, onLines: receive, onTrouble });
}

function receive(lines) {
  for (const text of lines.filter(Boolean)) {
    const line = JSON.parse(text);
    // After a lost connection, the server begins with lines that were shown before.
    if (line.time <= shownBefore.get(line.task)) continue;
    newest.set(line.task, line.time);
    waiting.push(line);
  }
  waiting = waiting.slice(-MOST_LINES);
  // A busy log sends many pieces between two frames; they are drawn at once.
  requestAnimationFrame(showWaiting);
}

function showWaiting() {
  const more = waiting.length ? ` (${count(waiting.length)} new)` : '';
  setText(pause, isPaused ? `Resume${more}` : 'Pause');
  if (isPaused || !waiting.length) return;
  const isAtEnd = box.scrollHeight - box.scrollTop - box.clientHeight < 30;
  box.append(...waiting.map(lineElement));
  waiting = [];
  while (box.childElementCount > MOST_LINES) box.firstElementChild.remove();
  if (isAtEnd) box.scrollTop = box.scrollHeight;
}

function lineElement({ task, time, stream, line }) {
  if (!colours.has(task)) colours.set(task, colours.size % COLOURS);
  const node = make('div', stream === 'stderr' ? 'stderr' : '');
  const name = make('b', `colour-${colours.get(task)}`, task);
  node.append(name, ` ${clock(new Date(time))} `, make('span', '', line));
  return node;
}

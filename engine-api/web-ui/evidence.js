// What the nodes observe about the tasks of the open service, as `swarmnet status SERVICE` shows it.

import { find, keyedList, make, setText } from './dom.js';
import { readJson } from './stream.js';

/** @typedef {{count: number, text: string}} Counted */
/** @typedef {{sum_us: number, buckets: number[]}} ResponseTimes */
/**
 * @typedef {object} PortFigures
 * @property {number} port
 * @property {number} connections
 * @property {number} refused
 * @property {number} reset
 * @property {number | null} failed_seconds_ago
 * @property {ResponseTimes} response_times
 * @property {ResponseTimes} recent_response_times
 */
/**
 * @typedef {object} TaskEvidence
 * @property {string | null} node
 * @property {string | null} error
 * @property {string | null} unknown
 * @property {{address: string, protocol: string}[] | null} listeners
 * @property {PortFigures[]} ports
 * @property {Counted[]} refused_connections
 * @property {Counted[]} failed_lookups
 * @property {Counted[] | null} log
 */

const REFRESH_MILLISECONDS = 5000;

const box = find('#evidence');
const showTasks = keyedList(find('#evidence-tasks'), task => task.id, taskItem);
/** Id of the open service, or null. */
let serviceId = null;
let isLoading = false;

box.addEventListener('toggle', load);
setInterval(load, REFRESH_MILLISECONDS);

/**
 * Selects the service whose evidence is shown.
 * @param {string | null} id
 */
export function followEvidence(id) {
  if (id === serviceId) return;
  serviceId = id;
  showTasks([]);
  load();
}

/** The nodes read the logs for each request, so only an open box is refreshed. */
async function load() {
  if (!serviceId || !box.open || document.hidden || isLoading) return;
  const askedId = serviceId;
  isLoading = true;
  const tasks = await readJson(`services/${askedId}/evidence`);
  isLoading = false;
  if (askedId === serviceId) showTasks(tasks ?? []);
}

function taskItem() {
  const node = make('li');
  const title = make('b');
  const lines = make('samp');
  node.append(title, lines);
  return {
    node,
    show(task) {
      const place = task.node ? ` on ${task.node}` : '';
      setText(title, `${task.name}${place}: ${task.state}`);
      setText(lines, linesOf(task).join('\n'));
    },
  };
}

/**
 * @param {TaskEvidence} task
 * @returns {string[]}
 */
function linesOf(task) {
  const lines = task.error ? [task.error] : [];
  if (task.unknown) return [...lines, `Details are unknown: ${task.unknown}`];
  if (task.listeners) {
    const sockets = task.listeners.map(listener => `${listener.address}/${listener.protocol}`);
    lines.push(`Listens on ${sockets.join(', ') || 'no port'}`);
  }
  lines.push(...task.ports.map(portLine));
  lines.push(...task.refused_connections.map(entry => `Refused connections: ${counted(entry)}`));
  lines.push(...task.failed_lookups.map(entry => `Failed lookups: ${counted(entry)}`));
  if (task.log) lines.push(...task.log.map(counted));
  else if (task.node) lines.push('The log is not available');
  return lines;
}

/** @param {PortFigures} figures */
function portLine(figures) {
  let line = `Port ${figures.port}: ${figures.connections} connections`;
  if (figures.failed_seconds_ago !== null) {
    line += `, ${figures.refused} refused, ${figures.reset} reset`;
    line += ` (the last ${figures.failed_seconds_ago} s ago)`;
  }
  const recent = meanTime(figures.recent_response_times);
  if (recent) return `${line}; response time ${recent}`;
  const earlier = meanTime(figures.response_times);
  return earlier ? `${line}; earlier response time ${earlier}` : line;
}

/**
 * @param {ResponseTimes} times
 * @returns {string | null} null without samples
 */
function meanTime(times) {
  const samples = times.buckets.reduce((sum, count) => sum + count, 0);
  if (samples === 0) return null;
  const milliseconds = times.sum_us / samples / 1000;
  if (milliseconds >= 1000) return `${(milliseconds / 1000).toFixed(1)} s`;
  return `${milliseconds >= 10 ? milliseconds.toFixed(0) : milliseconds.toPrecision(2)} ms`;
}

/** @param {Counted} entry */
function counted(entry) {
  return `${entry.count}× ${entry.text}`;
}

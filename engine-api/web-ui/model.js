// What the server's state means: which task belongs where, how it is, and what to call it.

import { byName, moment, plural } from './format.js';

const UPDATES = {
  updating: 'updating', paused: 'update paused',
  rollback_started: 'rolling back', rollback_paused: 'rollback paused',
};
/** States of tasks that the page words differently from Docker. */
const STATE_WORDS = { new: 'pending', complete: 'completed', shutdown: 'stopped', remove: 'being removed' };
/** A service needs attention for so many milliseconds after the rollback of a failed update. */
const ROLLBACK_IS_RECENT = 3_600_000;

/** How a service looks: its colour, its mark, and how far up it is listed. */
export const CONDITIONS = {
  fault: { kind: 'bad', mark: '✗', urgency: 3 },
  /** No task is running, but `swarmnet status` reports no fault: the service is starting, or waits for a volume. */
  stopped: { kind: 'wait', mark: '!', urgency: 2 },
  warning: { kind: 'wait', mark: '!', urgency: 1 },
  changing: { kind: 'new', mark: '', urgency: 0 },
  healthy: { kind: 'good', mark: '', urgency: 0 },
  completed: { kind: 'idle', mark: '✓', urgency: 0 },
  idle: { kind: 'idle', mark: '', urgency: 0 },
};

export const needsAttention = service => service.condition.urgency > CONDITIONS.healthy.urgency;

/** Adds to the server's state how its services, tasks and nodes belong together. */
export function understand(state) {
  const services = new Map(state.services.map(service => [service.id, { ...service, tasks: [] }]));
  const nodes = new Map(state.nodes.map(node => [node.id, { ...node, tasks: [] }]));
  nameServices([...services.values()]);
  const tasks = state.tasks.map(task => describeTask(task, services.get(task.service), nodes.get(task.node)));
  tasks.sort((a, b) => byName(a.label, b.label));
  for (const task of tasks) task.owner?.tasks.push(task);
  for (const service of services.values()) describeService(service, state.time);
  const homeless = { id: '', name: 'Unassigned', tasks: [] };
  for (const task of tasks.filter(({ isPast }) => !isPast)) {
    if (task.host) task.host.tasks.push(task);
    else if (task.kind === 'wait') homeless.tasks.push(task);
  }
  return { ...state, services, nodes, homeless };
}

/** A service goes by its name without the stack, unless another stack has the same one. */
function nameServices(services) {
  const uses = new Map();
  for (const service of services) {
    const prefix = `${service.stack}_`;
    service.short = service.stack && service.name.startsWith(prefix) ? service.name.slice(prefix.length) : service.name;
    uses.set(service.short, (uses.get(service.short) ?? 0) + 1);
  }
  for (const service of services) service.label = uses.get(service.short) > 1 ? service.name : service.short;
}

function describeTask(task, owner, host) {
  const slot = owner && task.name.startsWith(owner.name) ? task.name.slice(owner.name.length) : '';
  const leaves = task.state === 'running' && ['shutdown', 'remove'].includes(task.desired);
  const isUpdated = owner && isUpdating(owner) && task.current;
  const label = !owner ? task.name : owner.mode !== 'replicated' ? owner.label : owner.label + slot;
  const title = owner?.mode.startsWith('global') && host ? `${owner.name}.${host.name}` : task.name;
  const kind = leaves ? 'leaving' : kindOf(task.state, isUpdated);
  const word = leaves ? 'stopping' : STATE_WORDS[task.state] ?? task.state;
  const described = { ...task, owner, host, label, title, leaves, kind, word };
  // Only its node reports the state of a task.
  const isUnknown = task.node && host?.state !== 'ready' && !isOver(described);
  return isUnknown ? { ...described, kind: 'unknown', word: 'unknown', lastWord: word } : described;
}

function kindOf(state, isUpdated) {
  if (state === 'running') return isUpdated ? 'new' : 'good';
  if (['failed', 'rejected', 'orphaned'].includes(state)) return 'bad';
  if (['complete', 'shutdown', 'remove'].includes(state)) return 'idle';
  return 'wait';
}

const isOver = task => task.kind === 'bad' || task.kind === 'idle';

export const isUpdating = service => Boolean(service.update && UPDATES[service.update.state]);

export const isJob = service => service.mode.endsWith('job');

function describeService(service, time) {
  const { update } = service;
  service.isRolledBack = update?.state === 'rollback_completed';
  service.hasJustFailed = service.isRolledBack && update.failed
    && new Date(time) - new Date(update.completed) < ROLLBACK_IS_RECENT;
  // After a change of leader, the tasks of a node count again when it has connected.
  service.isUncounted = service.tasks.some(task => task.state === 'running' && task.host?.connecting);
  service.slots = [];
  service.reason = '';
  const isPerNode = service.mode.startsWith('global');
  for (const tasks of Map.groupBy(service.tasks, task => (isPerNode ? task.node : task.name)).values()) {
    const isReplaced = tasks.some(task => !isOver(task) && !task.leaves);
    for (const task of tasks) task.isPast = isReplaced && isOver(task);
    const kind = slotKind(tasks);
    if (kind) service.slots.push(kind);
    if (kind === 'wait' || kind === 'bad') service.reason ||= tasks.find(task => task.error)?.error ?? '';
  }
}

/** How far the update of one place of a service is, or nothing if the place is given up. */
function slotKind(tasks) {
  const kinds = tasks.filter(task => !task.isPast && !task.leaves).map(task => task.kind);
  return ['new', 'wait', 'bad', 'good', 'unknown'].find(kind => kinds.includes(kind));
}

/** True for a job or a one-shot service whose tasks have all exited with 0. */
function hasCompleted(service) {
  if (isJob(service)) return service.completed > 0 && !service.slots.length;
  return service.tasks.length > 0 && service.tasks.every(task => task.state === 'complete');
}

/** True for a service that has no failed task, and only waits for its restart delay to pass. */
function isBetweenRuns(service) {
  const isDelayed = task => task.desired === 'ready' && !task.error;
  return !isUpdating(service) && service.tasks.length > 0 && service.tasks.every(isDelayed);
}

/** One line on what a service does besides running, or an empty text. */
export function noteOn(service) {
  if (isBetweenRuns(service)) return 'waiting for its next run';
  if (hasCompleted(service)) return isJob(service) ? '' : 'exited with code 0';
  const inState = kind => service.slots.filter(slot => slot === kind).length;
  const words = Object.entries({ wait: 'pending', bad: 'failed', unknown: 'unknown' });
  const counts = words.filter(([kind]) => inState(kind)).map(([kind, word]) => `${plural(inState(kind), 'task')} ${word}`);
  const trouble = counts.join(', ') + (service.reason && `: ${service.reason}`);
  if (service.isRolledBack) return [`update ${outcomeOf(service)}`, trouble].filter(Boolean).join(', ');
  if (!isUpdating(service)) return trouble;
  const total = plural(service.slots.length, 'task');
  const progress = `${UPDATES[service.update.state]}: ${inState('new')} of ${total} done`;
  return trouble ? `${progress}, ${trouble}` : progress;
}

/** How and when the last update has ended, or an empty text. */
export function outcomeOf(service) {
  if (!service.update || isUpdating(service)) return '';
  const { completed } = service.update;
  return (service.isRolledBack ? 'rolled back' : 'completed') + (completed ? ` (${moment(completed)})` : '');
}

export const runningOf = service => (service.isUncounted ? '?' : service.running);

/** "2/3", or how far a job is. A server that has exited with 0 is a fault, and does not count as completed. */
export function taskCountOf(service, condition) {
  if (hasCompleted(service) && condition !== CONDITIONS.fault) return 'completed';
  return isJob(service) ? `${service.completed} completed` : `${runningOf(service)}/${service.desired}`;
}

/** Returns one of the `CONDITIONS`. Only a fault among the findings about the service makes it red. */
export function conditionOf(service, findings) {
  if (findings.some(finding => finding.severity === 'broken')) return CONDITIONS.fault;
  const isAtRest = hasCompleted(service) || isBetweenRuns(service);
  const lacksTasks = !isJob(service) && !isAtRest && service.running < service.desired;
  if (lacksTasks && service.running === 0 && !service.isUncounted) return CONDITIONS.stopped;
  const hasLostTask = service.slots.includes('unknown') && lacksTasks && !service.isUncounted;
  if (findings.length || service.slots.includes('bad') || hasLostTask || service.hasJustFailed) return CONDITIONS.warning;
  if (hasCompleted(service)) return CONDITIONS.completed;
  if (lacksTasks || isUpdating(service)) return CONDITIONS.changing;
  return service.running ? CONDITIONS.healthy : CONDITIONS.idle;
}

/** The first items of a long list. If it is too long, those that need attention come first. */
export function first(items, limit, needsAttention) {
  if (items.length <= limit) return items;
  const [urgent, others] = [items.filter(needsAttention), items.filter(item => !needsAttention(item))];
  return [...urgent, ...others].slice(0, limit);
}

export const taskNeedsAttention = ({ kind }) => ['wait', 'bad', 'unknown'].includes(kind);

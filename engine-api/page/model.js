// What the server's state means: which task belongs where, how it is, and what to call it.

import { byName } from './format.js';

const WORDS = {
  new: 'waits', pending: 'waits', assigned: 'starts', preparing: 'starts', ready: 'starts', starting: 'starts',
  running: 'runs', complete: 'done', shutdown: 'stopped', remove: 'leaves',
  failed: 'failed', rejected: 'rejected', orphaned: 'lost',
};
const UPDATES = {
  updating: 'update', paused: 'update stalled',
  rollback_started: 'rollback', rollback_paused: 'rollback stalled',
};

/** Adds to the server's state how its services, tasks and nodes belong together. */
export function understand(state) {
  const services = new Map(state.services.map(service => [service.id, { ...service, tasks: [] }]));
  const nodes = new Map(state.nodes.map(node => [node.id, { ...node, tasks: [] }]));
  nameServices([...services.values()]);
  const tasks = state.tasks.map(task => describeTask(task, services.get(task.service), nodes.get(task.node)));
  tasks.sort((a, b) => byName(a.label, b.label));
  for (const task of tasks) task.owner?.tasks.push(task);
  for (const service of services.values()) describeService(service);
  const homeless = { id: '', name: 'no node yet', tasks: [] };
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
  return {
    ...task, owner, host, label, leaves,
    kind: leaves ? 'leaving' : kindOf(task.state, isUpdated),
    word: leaves ? 'leaves' : WORDS[task.state] ?? task.state,
  };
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

function describeService(service) {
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
  return ['new', 'wait', 'bad', 'good'].find(kind => kinds.includes(kind));
}

/** One line on what a service does besides running, or an empty text. */
export function noteOn(service) {
  const inState = kind => service.slots.filter(slot => slot === kind).length;
  const waiting = inState('wait') ? `${inState('wait')} wait` : '';
  const failed = inState('bad') ? `${inState('bad')} failed` : '';
  const trouble = [waiting, failed].filter(Boolean).join(', ') + (service.reason && `: ${service.reason}`);
  if (!isUpdating(service)) return trouble;
  const { state } = service.update;
  const changed = `${inState('new')} of ${service.slots.length} ${state.startsWith('rollback') ? 'back' : 'new'}`;
  const progress = `${UPDATES[state]}: ${changed}`;
  return trouble ? `${progress}, ${trouble}` : progress;
}

/** How many tasks of a service run, and whether that is enough. */
export function health(service) {
  const { running, desired, completed } = service;
  if (isJob(service)) {
    const isDone = completed > 0 && !service.slots.length;
    return { text: isDone ? 'done' : `${completed} done`, kind: service.slots.includes('bad') ? 'bad' : 'good' };
  }
  return { text: `${running}/${desired}`, kind: running >= desired ? 'good' : running ? 'wait' : 'bad' };
}

/** The first items of a long list. If it is too long, those that need attention come first. */
export function first(items, limit, needsAttention) {
  if (items.length <= limit) return items;
  const [urgent, others] = [items.filter(needsAttention), items.filter(item => !needsAttention(item))];
  return [...urgent, ...others].slice(0, limit);
}

export const taskNeedsAttention = ({ kind }) => kind === 'wait' || kind === 'bad';

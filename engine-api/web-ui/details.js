// The open service: its properties, its update, its tasks, and the log of all or one of them.

import { find, keyedList, make, setAttribute, setText } from './dom.js';
import { followEvidence } from './evidence.js';
import { moment, plural } from './format.js';
import { first, isJob, isUpdating, outcomeOf, runningOf, taskNeedsAttention } from './model.js';
import { followLog } from './log.js';
import { currentView, linkTo, opened, openView } from './route.js';
import { readJson } from './stream.js';
import { updateBar } from './update.js';

const MOST_TASKS = 60;
const SETTINGS_EVERY = 5000;

const section = find('#details');
const title = find('#opened');
const update = updateBar();
const showProperties = keyedList(find('#properties'), ([name]) => name, propertyItem);
const showTasks = keyedList(find('#tasks'), task => task.id, taskItem);
/** Where the keyboard was when the details were opened. */
let origin = null;
/** The task whose log is open. It leaves the list when it is replaced, but its log stays. */
let logged = null;
/** Settings and usage of the open service, which the nodes measure on request. */
let settings = { service: null, askedAt: 0, properties: [] };

find('#opened-update').append(update.node);
find('#close').addEventListener('click', closeDetails);

export function closeDetails() {
  if (section.hidden) return;
  openView(currentView());
  (origin?.isConnected ? origin : find('#filter')).focus();
}

/** Brings the details of a service that was just opened to the reader. */
export function focusDetails() {
  if (section.hidden || section.contains(document.activeElement)) return;
  origin = document.activeElement;
  title.focus({ preventScroll: true });
  const { top } = title.getBoundingClientRect();
  if (top < 0 || top > innerHeight / 2) section.scrollIntoView();
}

export function showDetails(cluster) {
  const { service: name, task: taskId } = opened();
  section.hidden = !name;
  const service = [...cluster.services.values()].find(candidate => candidate.name === name);
  followEvidence(service?.id ?? null);
  if (!name) return followLog(null);
  const tasks = service?.tasks ?? [];
  logged = [...tasks, logged].find(task => task?.id === taskId);
  const shown = first(tasks, MOST_TASKS, taskNeedsAttention);
  setText(title, name);
  loadSettings(service);
  showProperties(service ? propertiesOf(service) : [['State', 'This service does not exist.']]);
  update.node.hidden = !service || !isUpdating(service);
  if (!update.node.hidden) update.show(service);
  showTasks(shown);
  const rest = tasks.length - shown.length;
  setText(find('#more-tasks'), rest ? `+ ${plural(rest, 'more task')}` : '');
  setText(find('#log-title'), taskId ? `Logs of ${logged?.title ?? `task ${taskId}`}` : 'Logs');
  setAttribute(find('#log-all'), 'href', linkTo(name));
  find('#log-all').hidden = !taskId;
  return followLog(taskId ? `tasks/${encodeURIComponent(taskId)}` : service && `services/${service.id}`);
}

async function loadSettings(service) {
  if (settings.service?.id !== service?.id) settings = { askedAt: 0, properties: [] };
  const asked = settings;
  asked.service = service;
  if (!service || Date.now() - asked.askedAt < SETTINGS_EVERY) return;
  asked.askedAt = Date.now();
  asked.properties = await readJson(`services/${service.id}`) ?? [];
  if (asked === settings) showProperties(propertiesOf(asked.service));
}

function propertiesOf(service) {
  const { ports, networks, image } = service;
  const modes = { global: ' (global)', 'replicated-job': ' (job)', 'global-job': ' (global job)' };
  const running = isJob(service) ? `${service.running} running, ${service.completed} completed`
    : `${runningOf(service)} of ${service.desired} running`;
  return [
    ['Tasks', running + (modes[service.mode] ?? '')],
    ['Image', image],
    ['Ports', ports.join(', ')],
    ['Networks', networks.join(', ')],
    ['Last update', outcomeOf(service)],
    ...settings.properties,
  ].filter(([, value]) => value);
}

function propertyItem() {
  const node = make('div');
  const [name, value] = [make('dt'), make('dd')];
  value.dir = 'auto';
  node.append(name, value);
  return {
    node,
    show([nameText, valueText]) {
      setText(name, nameText);
      setText(value, valueText);
    },
  };
}

function taskItem() {
  const node = make('li');
  const link = make('a');
  const [dot, name, host, state, error] = ['dot', 'name', 'soft', 'state', 'error'].map(kind => make('span', kind));
  name.dir = 'auto';
  link.append(dot, name, host, state, error);
  node.append(link);
  return {
    node,
    show(task) {
      const isOpen = task.id === opened().task;
      link.href = linkTo(task.owner.name, task.id);
      setAttribute(link, 'aria-current', isOpen ? 'true' : null);
      setAttribute(link, 'class', task.isPast ? 'past' : null);
      setAttribute(link, 'data-task', task.name);
      setAttribute(link, 'data-state', task.state);
      setAttribute(dot, 'class', `dot ${task.kind}`);
      setText(name, task.label);
      setText(host, task.host?.name ?? (task.node ? 'removed node' : 'unassigned'));
      setText(state, task.lastWord ? `unknown, last seen ${task.lastWord}` : `${task.word} since ${moment(task.since)}`);
      setText(error, task.error);
    },
  };
}

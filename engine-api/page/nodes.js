// The nodes, each with its tasks.

import { find, keyedList, make, setAttribute, setText } from './dom.js';
import { byName, count, plural } from './format.js';
import { first, taskNeedsAttention } from './model.js';
import { linkTo, opened } from './route.js';

const MOST_NODES = 12;
/** Of each node, in a small swarm and in one with more than MOST_NODES nodes. */
const MOST_TASKS = { small: 60, large: 20 };

const more = find('#more-nodes');
const showList = keyedList(find('#nodes ul'), node => node.id, nodeItem);
let cluster = null;
let showsAll = false;

more.addEventListener('click', () => {
  showsAll = !showsAll;
  showNodes();
});

const isLarge = () => cluster.nodes.size > MOST_NODES;

export function updateNodes(update) {
  cluster = update;
  showNodes();
}

export function showNodes() {
  const nodes = [...cluster.nodes.values()].sort((a, b) => byName(a.name, b.name));
  const needsAttention = node => node.state !== 'ready' || node.availability !== 'active';
  const shown = showsAll ? nodes : first(nodes, MOST_NODES, needsAttention);
  showList(cluster.homeless.tasks.length ? [...shown, cluster.homeless] : shown);
  more.hidden = !isLarge();
  setText(more, showsAll ? 'Show fewer nodes' : `Show ${count(nodes.length - shown.length)} more nodes`);
  const hidden = cluster.hidden_tasks;
  setText(find('#hidden-tasks'), hidden ? `${plural(hidden, 'more task')} not shown: there are too many.` : '');
}

function nodeItem() {
  const node = make('li', 'node');
  const [name, dot] = [make('h3'), make('span', 'dot')];
  const [facts, tasks, rest] = [make('p', 'soft'), make('div', 'chips'), make('p', 'soft')];
  name.dir = 'auto';
  node.append(name, dot, facts, tasks, rest);
  const showTasks = keyedList(tasks, task => task.id, taskChip);
  return {
    node,
    show(item) {
      const shown = first(item.tasks, MOST_TASKS[isLarge() ? 'large' : 'small'], taskNeedsAttention);
      setAttribute(node, 'data-node', item.id ? item.name : null);
      setAttribute(node, 'title', item.engine ? `Docker Engine ${item.engine}` : null);
      setAttribute(dot, 'class', `dot ${condition(item)}`);
      setText(name, item.name);
      setText(facts, factsOf(item));
      showTasks(shown);
      setText(rest, item.tasks.length > shown.length ? `+ ${count(item.tasks.length - shown.length)} more` : '');
    },
  };
}

function condition({ id, state, availability }) {
  if (!id) return 'wait';
  if (state !== 'ready') return 'bad';
  return availability === 'active' ? 'good' : 'wait';
}

function factsOf({ id, role, leader, state, availability, message, address, labels }) {
  if (!id) return 'These tasks are waiting for a node.';
  const availabilities = { drain: 'drained', pause: 'paused: takes no new tasks' };
  const labelTexts = Object.entries(labels).map(([name, value]) => (value ? `${name}=${value}` : name));
  return [
    state === 'ready' ? '' : state, message, availabilities[availability],
    leader ? 'leader' : role, address, ...labelTexts,
  ].filter(Boolean).join(' · ');
}

/** Tab does not stop at each of thousands of tasks: the details of a service list the same ones. */
function taskChip() {
  const node = make('a');
  node.tabIndex = -1;
  node.dir = 'auto';
  return {
    node,
    show({ id, name, label, owner, kind, word, state, error }) {
      const isOpen = owner && owner.name === opened().service;
      setAttribute(node, 'class', `task ${kind}${isOpen ? ' picked' : ''}`);
      setAttribute(node, 'href', owner ? linkTo(owner.name, id) : null);
      setAttribute(node, 'data-task', name);
      setAttribute(node, 'data-state', state);
      setAttribute(node, 'title', `${name} ${word}${error && `: ${error}`}`);
      setText(node, kind === 'good' ? label : `${label} ${kind === 'new' ? 'new' : word}`);
    },
  };
}

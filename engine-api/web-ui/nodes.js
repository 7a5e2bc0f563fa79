// The nodes, each with its tasks.

import { find, keyedList, make, setAttribute, setText } from './dom.js';
import { byName, count, plural } from './format.js';
import { first, taskNeedsAttention } from './model.js';
import { linkTo, opened } from './route.js';
import { usageBars } from './usage.js';

const MOST_NODES = 12;
/** Of each node, in a small swarm and in one with more than MOST_NODES nodes. */
const MOST_TASKS = { small: 60, large: 20 };

const more = find('#more-nodes');
const showList = keyedList(find('#nodes ul'), node => node.id, nodeItem);
let cluster = null;
let showsAll = false;
/** By host name; null until the first event. */
let usageByNode = null;

more.addEventListener('click', () => {
  showsAll = !showsAll;
  showNodes();
});

const isLarge = () => cluster.nodes.size > MOST_NODES;

export function updateNodes(update) {
  cluster = update;
  showNodes();
}

export function updateUsage(usages) {
  usageByNode = new Map(usages.map(usage => [usage.node, usage]));
  if (cluster) showNodes();
}

export function showNodes() {
  const nodes = [...cluster.nodes.values()].sort((left, right) => byName(left.name, right.name));
  const needsAttention = node => node.state !== 'ready' || node.availability !== 'active';
  const shown = showsAll ? nodes : first(nodes, MOST_NODES, needsAttention);
  showList(cluster.homeless.tasks.length ? [...shown, cluster.homeless] : shown);
  more.hidden = !isLarge();
  setText(more, showsAll ? 'Show fewer' : `Show ${plural(nodes.length - shown.length, 'more node')}`);
  const hidden = cluster.hidden_tasks;
  setText(find('#hidden-tasks'), hidden ? `${plural(hidden, 'more task')} not shown.` : '');
}

function nodeItem() {
  const node = make('li', 'node');
  const name = make('h3');
  const dot = make('span', 'dot');
  const facts = make('p', 'soft');
  const bars = usageBars();
  const noUsage = make('p', 'soft', 'No usage data');
  const tasks = make('div', 'chips');
  const rest = make('p', 'soft');
  name.dir = 'auto';
  node.append(name, dot, facts, bars.node, noUsage, tasks, rest);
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
      const usage = item.id ? usageByNode?.get(item.name) : undefined;
      bars.show(usage);
      noUsage.hidden = !item.id || !usageByNode || Boolean(usage);
      showTasks(shown);
      setText(rest, item.tasks.length > shown.length ? `+ ${count(item.tasks.length - shown.length)} more` : '');
    },
  };
}

function condition({ id, state, connecting, availability }) {
  if (!id) return 'wait';
  if (connecting) return 'new';
  if (state !== 'ready') return 'bad';
  return availability === 'active' ? 'good' : 'wait';
}

function factsOf({ id, role, leader, state, connecting, availability, message, address, labels }) {
  if (!id) return 'These tasks are waiting for a node.';
  const availabilities = { drain: 'drained', pause: 'paused (accepts no new tasks)' };
  const labelTexts = Object.entries(labels).map(([name, value]) => (value ? `${name}=${value}` : name));
  const states = connecting ? ['connecting to the leader'] : [state === 'ready' ? '' : state, message];
  return [
    ...states, availabilities[availability],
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
    show({ id, name, title, label, owner, kind, word, state, error }) {
      const isOpen = owner && owner.name === opened().service;
      setAttribute(node, 'class', `task ${kind}${isOpen ? ' picked' : ''}`);
      setAttribute(node, 'href', owner ? linkTo(owner.name, id) : null);
      setAttribute(node, 'data-task', name);
      setAttribute(node, 'data-state', state);
      setAttribute(node, 'title', `${title}: ${word}${error && `: ${error}`}`);
      setText(node, kind === 'good' ? label : `${label} (${kind === 'new' ? 'updated' : word})`);
    },
  };
}

// Updates as they go: one segment for each task of a service.

import { find, keyedList, make, setAttribute, setText } from './dom.js';
import { moment } from './format.js';
import { isUpdating, noteOn } from './model.js';
import { linkTo, opened } from './route.js';

const ORDER = ['new', 'wait', 'bad', 'unknown', 'good'];
const WORDS = { new: 'updated', wait: 'pending', bad: 'failed', unknown: 'unknown', good: 'not yet updated' };
/** More segments than this cannot be told apart: then there is one for each state. */
const MOST_SEGMENTS = 40;

const section = find('#updates');
const showList = keyedList(section.querySelector('ul'), service => service.id, updateItem);

/** Lists all updates that are under way, except that of the open service, which its details show. */
export function showUpdates(cluster) {
  const updates = [...cluster.services.values()].filter(isUpdating).filter(({ name }) => name !== opened().service);
  section.hidden = !updates.length;
  showList(updates);
}

function updateItem() {
  const node = make('li');
  const link = make('a');
  const bar = updateBar();
  link.dir = 'auto';
  node.append(link, bar.node);
  return {
    node,
    show(service) {
      link.href = linkTo(service.name);
      setText(link, service.label);
      bar.show(service);
    },
  };
}

export function updateBar() {
  const node = make('div', 'update');
  const bar = make('div', 'bar');
  const [note, message] = [make('p'), make('p', 'soft')];
  bar.setAttribute('role', 'img');
  node.append(bar, note, message);
  const showSegments = keyedList(bar, (_, index) => index, segment);
  return {
    node,
    show(service) {
      const { update, slots } = service;
      const sizeOf = kind => slots.filter(slot => slot === kind).length;
      const counts = ORDER.map(kind => ({ kind, size: sizeOf(kind) })).filter(({ size }) => size);
      const single = counts.flatMap(({ kind, size }) => Array(size).fill({ kind, size: 1 }));
      showSegments(slots.length > MOST_SEGMENTS ? counts : single);
      setAttribute(bar, 'aria-label', counts.map(({ kind, size }) => `${size} ${WORDS[kind]}`).join(', '));
      setText(note, noteOn(service));
      const since = update.started ? `started ${moment(update.started)}` : '';
      setText(message, [since, update.message].filter(Boolean).join(', '));
    },
  };
}

function segment() {
  const node = make('i');
  return {
    node,
    show({ kind, size }) {
      setAttribute(node, 'class', kind);
      node.style.flexGrow = size;
    },
  };
}

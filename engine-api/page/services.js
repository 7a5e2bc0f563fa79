// The list of stacks and their services, with a filter.

import { find, keyedList, make, setAttribute, setText } from './dom.js';
import { byName, plural } from './format.js';
import { health, isJob, noteOn } from './model.js';
import { linkTo, opened } from './route.js';

/** With more services, only stacks that need attention are open at first. */
const UNFOLDED_SERVICES_MAX = 25;

const filter = find('#filter');
const showStacks = keyedList(find('#stacks'), ([stack]) => stack, stackItem);
let services = [];
let faulty = new Set();

const isFaulty = service => faulty.has(service.name);

filter.addEventListener('input', showServices);

export function updateServices(cluster) {
  services = [...cluster.services.values()].sort((a, b) => byName(a.short, b.short));
  showServices();
}

export function markFaults(faults) {
  faulty = new Set(faults.map(fault => fault.service));
  showServices();
}

export function showServices() {
  const wanted = filter.value.trim().toLowerCase();
  const found = services.filter(({ name }) => name.toLowerCase().includes(wanted));
  found.sort((left, right) => isFaulty(right) - isFaulty(left));
  const stacks = [...Map.groupBy(found, service => service.stack ?? '')];
  // Services without a stack come last.
  stacks.sort(([a], [b]) => !a - !b || byName(a, b));
  stacks.sort(([, left], [, right]) => isFaulty(right[0]) - isFaulty(left[0]));
  showStacks(stacks.map(stack => [...stack, found.length <= UNFOLDED_SERVICES_MAX]));
  const none = services.length ? `No service matches “${filter.value}”.`
    : 'There are no services yet. Deploy one with: docker stack deploy --compose-file compose.yaml NAME';
  setText(find('#no-services'), found.length ? '' : none);
}

function stackItem() {
  const node = make('li');
  const name = make('h3');
  const list = make('ul');
  name.dir = 'auto';
  const details = node.appendChild(make('details'));
  const summary = make('summary');
  const size = make('small');
  let wasWanted = null;
  summary.append(name, size);
  details.append(summary, list);
  const showList = keyedList(list, service => service.id, serviceItem);
  return {
    node,
    show([stack, members, isShortList]) {
      const isWanted = isShortList || members.some(service => isFaulty(service) || service.name === opened().service);
      // The reader's own choice stays until the reason to open the stack changes.
      if (isWanted !== wasWanted) details.open = isWanted;
      wasWanted = isWanted;
      setText(size, plural(members.length, 'service'));
      setText(name, stack || 'without a stack');
      showList(members);
    },
  };
}

function serviceItem() {
  const node = make('li');
  const link = make('a', 'service');
  const [name, port] = [make('span'), make('span', 'port soft')];
  const [running, note] = [make('span'), make('small')];
  const policy = make('small', 'policy');
  name.dir = 'auto';
  link.append(name, port, running, policy, note);
  node.append(link);
  return {
    node,
    show(service) {
      const { text, kind } = health(service);
      link.href = linkTo(service.name);
      setAttribute(link, 'data-service', service.name);
      setAttribute(link, 'aria-current', service.name === opened().service ? 'true' : null);
      setText(name, service.short);
      setText(port, placeOf(service));
      setText(running, text);
      setAttribute(running, 'class', `running ${isFaulty(service) ? 'bad' : kind}`);
      setText(policy, protectionOf(service.policy));
      setAttribute(policy, 'title', service.policy.why.join('; '));
      setText(note, noteOn(service));
    },
  };
}

/** The parts of a network policy that are not open: "callers enforced, egress audited". */
function protectionOf({ callers, egress }) {
  const parts = Object.entries({ callers, egress }).filter(([, state]) => state !== 'open');
  return parts.map(part => part.join(' ')).join(', ');
}

/** Where a service answers, or how it is spread: ":80", ":80 and 2 more", "each node", "job". */
function placeOf(service) {
  const [port, ...others] = service.ports;
  if (port) return `:${port.split('→')[0]}${others.length ? ` +${others.length}` : ''}`;
  if (isJob(service)) return 'job';
  return service.mode === 'global' ? 'each node' : '';
}

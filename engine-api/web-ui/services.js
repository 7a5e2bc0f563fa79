// The services that need attention, and the list of all stacks and their services, with a filter.

import { find, foldedList, keyedList, make, setAttribute, setText } from './dom.js';
import { byName, count, plural } from './format.js';
import { conditionOf, isJob, needsAttention, noteOn, taskCountOf } from './model.js';
import { linkTo, opened } from './route.js';

/** With more services, the stacks are folded at first. */
const UNFOLDED_SERVICES_MAX = 25;
const UNFOLDED_PROBLEMS = 8;

const filter = find('#filter');
const showStacks = keyedList(find('#stacks'), stack => stack.name, stackItem);
const showProblems = foldedList(find('#attention ul'), service => service.id, () => serviceItem('name'), {
  limit: UNFOLDED_PROBLEMS,
  noun: 'service',
});
let services = [];
let findingsByService = new Map();

const byUrgency = (left, right) => right.condition.urgency - left.condition.urgency;

filter.addEventListener('input', () => {
  showServices();
  // On a narrow screen, other sections push the result out of view.
  if (find('nav').offsetParent) find('#services').scrollIntoView();
});

export function updateServices(cluster) {
  services = [...cluster.services.values()].sort((left, right) => byName(left.name, right.name));
  showServices();
}

export function markFindings(findings) {
  findingsByService = Map.groupBy(findings, finding => finding.service);
  showServices();
}

export function showServices() {
  const judged = services.map(withCondition).sort(byUrgency);
  const problems = judged.filter(needsAttention);
  find('#attention').hidden = problems.length === 0;
  showProblems(problems);

  const wanted = filter.value.trim().toLowerCase();
  const found = judged.filter(service => service.name.toLowerCase().includes(wanted));
  showStacks(stacksOf(found, Boolean(wanted) || found.length <= UNFOLDED_SERVICES_MAX));
  const whyEmpty = services.length ? `No service matches “${filter.value}”.`
    : 'There are no services yet. Deploy one with: docker stack deploy --compose-file compose.yaml NAME';
  setText(find('#no-services'), found.length ? '' : whyEmpty);
}

function withCondition(service) {
  return { ...service, condition: conditionOf(service, findingsByService.get(service.name) ?? []) };
}

/** Groups services that are sorted by urgency. Stacks with problems come first, and services without a stack last. */
function stacksOf(sorted, isUnfolded) {
  const groups = Map.groupBy(sorted, service => service.stack ?? '');
  const stacks = [...groups].map(([name, members]) => {
    return { name, members, isUnfolded, condition: members[0].condition };
  });
  const byStackName = (left, right) => !left.name - !right.name || byName(left.name, right.name);
  return stacks.sort((left, right) => byUrgency(left, right) || byStackName(left, right));
}

function stackItem() {
  const node = make('li');
  const details = node.appendChild(make('details'));
  const summary = details.appendChild(make('summary'));
  const list = details.appendChild(make('ul'));
  const heading = make('h3');
  const size = make('small');
  const problems = make('small');
  heading.dir = 'auto';
  summary.append(heading, size, problems);
  const showMembers = keyedList(list, service => service.id, () => serviceItem('short'));
  let wasWanted = null;
  return {
    node,
    show({ name, members, isUnfolded, condition }) {
      const isWanted = isUnfolded || members.some(service => service.name === opened().service);
      // The reader's own choice stays until the reason to open the stack changes.
      if (isWanted !== wasWanted) details.open = isWanted;
      wasWanted = isWanted;
      const problemCount = members.filter(needsAttention).length;
      const verb = problemCount === 1 ? 'needs' : 'need';
      setText(heading, name || 'No stack');
      setText(size, plural(members.length, 'service'));
      setText(problems, problemCount ? `${count(problemCount)} ${verb} attention` : '');
      setAttribute(problems, 'class', `problems ${condition.kind}`);
      showMembers(members);
    },
  };
}

/** `nameField` is "name" for the full name of a service, or "short" for its name within its stack. */
function serviceItem(nameField) {
  const node = make('li');
  const link = node.appendChild(make('a'));
  const name = make('span');
  const port = make('span', 'port soft');
  const running = make('span', 'running');
  const policy = make('small', 'policy');
  const note = make('small');
  name.dir = 'auto';
  link.append(name, port, running, policy, note);
  return {
    node,
    show(service) {
      const { kind, mark } = service.condition;
      link.href = linkTo(service.name);
      setAttribute(link, 'class', `service ${kind}`);
      setAttribute(link, 'data-service', service.name);
      setAttribute(link, 'aria-current', service.name === opened().service ? 'true' : null);
      setText(name, service[nameField]);
      setText(port, placeOf(service));
      setText(running, `${mark} ${taskCountOf(service, service.condition)}`.trim());
      setText(policy, protectionOf(service.policy));
      setAttribute(policy, 'title', service.policy.why.join('; '));
      setText(note, [codesOf(service), noteOn(service)].filter(Boolean).join(' · '));
    },
  };
}

function codesOf(service) {
  const findings = findingsByService.get(service.name) ?? [];
  return [...new Set(findings.map(finding => finding.code))].join(', ');
}

/** The parts of a network policy that are not open: "policy: inbound enforced, outbound audited". */
function protectionOf({ callers, egress }) {
  const directions = Object.entries({ inbound: callers, outbound: egress });
  const parts = directions.filter(([, state]) => state !== 'open').map(direction => direction.join(' '));
  return parts.length ? `policy: ${parts.join(', ')}` : '';
}

/** The published ports of a service, or its mode: ":80", ":80 +2", "global", "job". */
function placeOf(service) {
  const [port, ...others] = service.ports;
  if (port) return `:${port.split('→')[0]}${others.length ? ` +${others.length}` : ''}`;
  if (isJob(service)) return 'job';
  return service.mode === 'global' ? 'global' : '';
}

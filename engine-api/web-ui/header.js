// The line of facts at the top, and the sign that the data is old.

import { find, make, setAttribute, setPhrase, setText } from './dom.js';
import { count, moment, rate } from './format.js';

const facts = Object.fromEntries(['nodes', 'quorum', 'services', 'traffic'].map(name => {
  const node = make('li');
  find('#facts').append(node);
  return [name, node];
}));

const noun = (value, word) => (value === 1 ? ` ${word}` : ` ${word}s`);

export function showFacts({ swarm, host, time, version, managers, nodes, services }) {
  const running = [...services.values()].reduce((sum, service) => sum + service.running, 0);
  const isCounted = ![...services.values()].some(service => service.isUncounted);
  setText(find('#name'), swarm.name);
  setPhrase(facts.nodes, '', count(nodes.size), noun(nodes.size, 'node'));
  setPhrase(facts.quorum, '', `${managers.reachable} of ${managers.total}`,
    `${noun(managers.total, 'manager')} reachable, ${managers.leader ? 'leader ' : ''}`,
    managers.leader ?? 'no leader');
  setAttribute(facts.quorum, 'class', managers.leader && managers.reachable >= managers.quorum ? null : 'bad');
  setPhrase(facts.services, '', count(services.size), `${noun(services.size, 'service')}, `, isCounted ? count(running) : '?',
    noun(running, 'running task'));
  setText(find('#source'), `Served by ${host} (swarmnet ${version}). Last updated: ${moment(time)}`);
}

/** Shows the sum of the flows, or nothing while they are not measured. */
export function showTotal(flows) {
  if (!flows) return setPhrase(facts.traffic);
  const sum = key => flows.reduce((total, flow) => total + flow[key], 0);
  return setPhrase(facts.traffic, 'about ', rate(sum('bytes')), ', ', count(sum('connections')), ' new connections/s');
}

/** Shows why the data is old and from when it is, or with an empty reason that it is current again. */
export function showConnection(reason, time) {
  const age = time ? `Showing data from ${moment(time)}` : 'No data';
  setText(find('#connection'), reason ? `${age}: ${reason.replace(/\.$/, '')}.` : '');
  document.body.classList.toggle('stale', Boolean(reason));
}

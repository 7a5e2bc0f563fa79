// The headline, which sums up everything else on the page.

import { plural } from './format.js';
import { CONDITIONS, conditionOf, needsAttention } from './model.js';

/**
 * Returns the text and the severity of the headline. A check of the swarm takes some seconds, so the headline also
 * counts the nodes and services that the page marks, and that no finding or operation names yet.
 *
 * `check` has the `findings` and `operations` of the last check, and is null before the first one.
 */
export function headlineOf({ cluster, check, isOld }) {
  if (isOld) return { severity: 'unknown', text: 'The present state is unknown' };
  const { findings, operations } = check ?? { findings: [], operations: [] };
  const namedNodes = new Set(findings.map(finding => finding.node));
  const namedServices = new Set(findings.map(finding => finding.service));
  const nodes = [...cluster.nodes.values()].filter(node => !namedNodes.has(node.name));
  const services = [...cluster.services.values()]
    .filter(service => !namedServices.has(service.name))
    .map(service => ({ name: service.name, condition: conditionOf(service, []) }));

  const faults = findings.filter(finding => finding.severity === 'broken').length;
  const lostNodes = nodes.filter(node => node.state !== 'ready' && !node.connecting).length;
  const problems = [
    ['broken', faults, 'fault', ''],
    ['broken', lostNodes, 'node', ' not ready'],
    ['warning', findings.length - faults, 'warning', ''],
    ['warning', services.filter(needsAttention).length, 'service', ' in need of attention'],
  ].filter(([, size]) => size);
  if (problems.length) {
    const [[severity]] = problems;
    return { severity, text: problems.map(([, size, noun, rest]) => plural(size, noun) + rest).join(', ') };
  }

  const changingServices = services.filter(service => service.condition === CONDITIONS.changing).length;
  const changes = Math.max(operations.length, changingServices + nodes.filter(node => node.connecting).length);
  if (changes) return { severity: 'progress', text: `${plural(changes, 'operation')} in progress` };
  return check ? { severity: 'none', text: 'No problems found' } : { severity: 'unknown', text: 'Checking …' };
}

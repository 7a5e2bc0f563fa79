// The headline, the findings of `swarmnet status`, the worst first, and the operations in progress.

import { find, foldedList, make, setAttribute, setText } from './dom.js';
import { plural } from './format.js';
import { showRemedy } from './remedy.js';
import { linkTo } from './route.js';

const UNFOLDED_FINDINGS = 3;
const UNFOLDED_OPERATIONS = 3;
const MARKS = { broken: '✗', warning: '!', unknown: '?' };

/** The text of an item is no key: its numbers change, as in "900 MB left". */
const byPosition = (item, index) => index;

const showFindings = foldedList(find('.faults'), byPosition, findingItem, {
  limit: UNFOLDED_FINDINGS,
  noun: 'finding',
});
const showOperations = foldedList(find('#progress ul'), byPosition, operationItem, {
  limit: UNFOLDED_OPERATIONS,
  noun: 'operation',
});

/** Shows the result of a check of the swarm. */
export function showCheck({ findings, operations, acknowledged }) {
  const isFault = finding => finding.severity === 'broken';
  showFindings(findings.toSorted((left, right) => isFault(right) - isFault(left)));
  setText(find('#badge'), findings.length ? String(findings.length) : '');
  find('#progress').hidden = operations.length === 0;
  showOperations(operations);
  showAcknowledged(acknowledged);
}

function showAcknowledged(findings) {
  const line = find('#acknowledged');
  const names = findings.map(({ code, service }) => (service ? `${code} (${service})` : code));
  line.hidden = findings.length === 0;
  setText(line, `${plural(findings.length, 'acknowledged finding')} not shown`);
  setAttribute(line, 'title', names.join(', '));
}

/** Shows the headline, and returns its mark, or an empty text. */
export function showHeadline({ severity, text }) {
  setText(find('#summary'), text);
  setAttribute(find('#verdict'), 'data-severity', severity);
  setAttribute(find('#badge'), 'data-severity', severity);
  return MARKS[severity] ?? '';
}

function findingItem() {
  const node = make('li');
  const mark = make('span', 'mark');
  const heading = make('div');
  const link = heading.appendChild(make('strong')).appendChild(make('a'));
  const code = make('code', 'finding-code');
  const consequence = make('p', 'soft');
  const output = make('samp');
  const description = make('div');
  const remedy = make('p', 'remedy');
  heading.append(' ', code);
  description.append(heading, consequence, output);
  node.append(mark, description, remedy);
  return {
    node,
    show(finding) {
      setAttribute(node, 'data-severity', finding.severity);
      setText(mark, MARKS[finding.severity]);
      setAttribute(link, 'href', finding.service ? linkTo(finding.service) : null);
      setText(link, finding.node ? `${finding.node}: ${finding.what}` : finding.what);
      setText(code, finding.code ?? '');
      setText(consequence, finding.consequence);
      setText(output, finding.output ?? '');
      showRemedy(remedy, finding.remedy);
    },
  };
}

function operationItem() {
  const node = make('li');
  const link = node.appendChild(make('a'));
  return {
    node,
    show({ what, service }) {
      setAttribute(link, 'href', service ? linkTo(service) : null);
      setText(link, what);
    },
  };
}

// Calls that network policy has denied in the last minutes, or would deny without the mode audit.

import { find, keyedList, make, setPhrase } from './dom.js';
import { moment, plural } from './format.js';

const keyOf = ({ caller, callee, port, protocol, verdict }) => [caller, callee, port, protocol, verdict].join(' ');
const showItems = keyedList(find('#denied ul'), keyOf, callItem);

export function showDenied(calls) {
  find('#denied').hidden = calls.length === 0;
  showItems(calls);
}

function callItem() {
  const node = make('li');
  return {
    node,
    show({ caller, callee, port, protocol, verdict, connections, seconds_ago: secondsAgo }) {
      const at = port ? `port ${port}/${protocol}` : protocol;
      const last = moment(Date.now() - secondsAgo * 1000);
      setPhrase(node, '', caller, ' to ', callee, `, ${at}: ${plural(connections, 'connection')} ${verdict}, last at ${last}`);
    },
  };
}

// The traffic section: the map, and why packets were dropped.

import { find, keyedList, make, setText } from './dom.js';
import { plural } from './format.js';
import { addSample, averageFlows, busiest, measuredSeconds } from './flows.js';
import { showTotal } from './header.js';
import { drawMap } from './map.js';

/** The nodes count one packet in 16, so a shorter time says little about the rates. */
const MEASURED_SECONDS_MIN = 10;

const showDrops = keyedList(find('#drops'), ({ key }) => key, dropItem);
let services = new Map();

new ResizeObserver(showTraffic).observe(find('#traffic'));

export function updateServiceNames(cluster) {
  services = cluster.services;
  showTraffic();
}

export function addTraffic(sample) {
  addSample(sample);
  showTraffic();
}

function showTraffic() {
  const isMeasured = measuredSeconds() >= MEASURED_SECONDS_MIN;
  const flows = isMeasured ? averageFlows(services) : [];
  const { shown, hidden } = busiest(flows);
  showTotal(isMeasured ? flows : null);
  drawMap(shown);
  showDrops(flows.filter(({ dropped }) => dropped));
  const quieter = hidden ? `${plural(hidden, 'service')} with less traffic not shown.` : '';
  const whyEmpty = isMeasured ? 'No traffic to or between services.' : 'Measuring …';
  setText(find('#traffic-note'), flows.length ? quieter : whyEmpty);
}

function dropItem() {
  const node = make('li');
  return {
    node,
    show({ from, to, dropped, why }) {
      const reason = why ? `: ${why}` : '';
      setText(node, `${from.label} → ${to.label}: ${plural(dropped, 'packet')} dropped${reason}`);
    },
  };
}

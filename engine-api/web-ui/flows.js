// What flows between services, averaged over the last half minute, so that the map does not jump.

const WINDOW_SECONDS = 30;
const MOST_BOXES = 40;
/** Those who come from outside and what is called there are two boxes, at both sides of the map. */
export const CLIENTS = '(visitors)';
export const OUTSIDE = '(outside)';

let samples = [];
let shownBoxes = new Set();

export function addSample(sample) {
  let seconds = 0;
  samples = [sample, ...samples].filter(({ seconds: length }) => {
    seconds += length;
    return seconds - length < WINDOW_SECONDS;
  });
}

export function forgetSamples() {
  samples = [];
}

export const measuredSeconds = () => samples.reduce((sum, { seconds }) => sum + seconds, 0);

/** One flow for each pair of ends, with its mean rates and the number of dropped packets. */
export function averageFlows(services) {
  const total = measuredSeconds();
  const flows = new Map();
  for (const { seconds, flows: sampled } of samples) {
    for (const { from, to, connections, bytes, dropped, why, denied } of sampled) {
      const key = `${from} ${to}`;
      if (!flows.has(key)) {
        flows.set(key, { key, ...ends(services, from, to), connections: 0, bytes: 0, dropped: 0, why });
      }
      const flow = flows.get(key);
      flow.connections += connections * seconds / total;
      flow.bytes += bytes * seconds / total;
      flow.dropped += dropped * seconds;
      flow.why ||= why;
      flow.denied ||= denied;
    }
  }
  return [...flows.values()].filter(({ bytes, dropped }) => bytes || dropped);
}

function ends(services, from, to) {
  const end = (id, key, label) => {
    if (id === 'outside') return { key, label, name: id };
    const service = services.get(id);
    return { key: service?.name ?? id, label: service?.label ?? id, name: service?.name ?? id, service };
  };
  return { from: end(from, CLIENTS, 'clients'), to: end(to, OUTSIDE, 'outside') };
}

/** The flows between the busiest boxes, and how many boxes are left out. Those with drops count as the busiest. */
export function busiest(flows) {
  const weights = new Map();
  for (const { from, to, bytes, dropped } of flows) {
    for (const { key } of [from, to]) {
      // Boxes that are shown have an advantage, or equally busy ones would take turns.
      const weight = (bytes + dropped * 1e9) * (shownBoxes.has(key) ? 2 : 1);
      weights.set(key, (weights.get(key) ?? 0) + weight);
    }
  }
  const sorted = [...weights.keys()].sort((a, b) => weights.get(b) - weights.get(a));
  shownBoxes = new Set(sorted.slice(0, MOST_BOXES));
  const shown = flows.filter(({ from, to }) => shownBoxes.has(from.key) && shownBoxes.has(to.key));
  return { shown, hidden: sorted.length - shownBoxes.size };
}

// The page of a swarm: reads the events of a manager, and passes each to its section.

import { find } from './dom.js';
import { closeDetails, focusDetails, showDetails } from './details.js';
import { showOpenConnections } from './connections.js';
import { showDenied } from './denied.js';
import { showFloating } from './floating.js';
import { forgetSamples } from './flows.js';
import { showConnection, showFacts } from './header.js';
import { headlineOf } from './headline.js';
import { understand } from './model.js';
import { showView } from './navigation.js';
import { showNodes, updateNodes, updateUsage } from './nodes.js';
import { showHistory, showJobs, showVolumes } from './reports.js';
import { openView } from './route.js';
import { markFindings, showServices, updateServices } from './services.js';
import { readEvents } from './stream.js';
import { addTraffic, updateServiceNames } from './traffic.js';
import { showUpdates } from './update.js';
import { showCheck, showHeadline } from './verdict.js';

const NO_CHECK = { findings: [], operations: [], acknowledged: [] };

let cluster = null;
/** The last check of the swarm through the present connection, or null. */
let check = null;
/** True from the loss of the events until the next state. */
let isOld = false;

function showState(state) {
  cluster = understand(state);
  if (isOld) {
    isOld = false;
    showConnection('');
    forgetSamples();
    updateCheck(check);
  }
  find('main').hidden = false;
  updateHeadline();
  showFacts(cluster);
  updateServices(cluster);
  updateNodes(cluster);
  updateServiceNames(cluster);
  showUpdates(cluster);
  showDetails(cluster);
}

function updateCheck(update) {
  check = update;
  showCheck(check ?? NO_CHECK);
  markFindings((check ?? NO_CHECK).findings);
  updateHeadline();
}

function showLoss(reason) {
  isOld = true;
  check = null;
  showConnection(reason, cluster?.time);
  updateHeadline();
}

/** The title shows faults even while another tab is in front. */
function updateHeadline() {
  if (!cluster && !isOld) return;
  const mark = showHeadline(headlineOf({ cluster, check, isOld }));
  if (cluster) document.title = `${mark} ${cluster.swarm.name}`;
}

addEventListener('hashchange', () => {
  showView();
  if (!cluster) return;
  showServices();
  showNodes();
  showUpdates(cluster);
  showDetails(cluster);
  focusDetails();
});

addEventListener('keydown', event => {
  const isTyping = event.target.matches('input');
  if (event.key === '/' && !isTyping) {
    event.preventDefault();
    if (!find('#filter').offsetParent) openView('services');
    find('#filter').focus();
  }
  if (event.key !== 'Escape') return;
  if (isTyping && event.target.value) {
    event.target.value = '';
    showServices();
  } else {
    closeDetails();
  }
});

showView();
readEvents('events', {
  state: showState,
  check: updateCheck,
  usage: updateUsage,
  jobs: showJobs,
  volumes: showVolumes,
  history: showHistory,
  floating: showFloating,
  denied: showDenied,
  connections: showOpenConnections,
  traffic: addTraffic,
}, showLoss);

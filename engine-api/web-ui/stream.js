// Requests to the server, and its endless answers, read line by line. Fetch instead of EventSource, because only fetch
// tells why a server refuses: that there is no leader, for instance.

const RETRY_AFTER = 2000;
/** The manager sends an event every two seconds, or six if its leader is slow. */
const EVENT_SILENCE = 8000;
/** The longest time that a timer can wait. */
const NEVER = 2 ** 31 - 1;
const UNAUTHORIZED = 401;
const NOT_FOUND = 404;
const NO_RESPONSE = 'the manager is not responding';

/** A refusal that another request would get as well. */
class FinalRefusal extends Error {}

let isPasswordRefused = false;

function unreachable() {
  throw new Error(NO_RESPONSE);
}

/** Returns a successful response, or throws the reason why there is none. */
async function request(path, signal) {
  if (!isPasswordRefused) {
    // Fetch refuses an address with a password, which a relative one inherits from the page.
    const address = new URL(path, location.origin + location.pathname);
    const response = await fetch(address, { signal, cache: 'no-store' }).catch(unreachable);
    if (response.ok) return response;
    if (response.status !== UNAUTHORIZED) throw await refusal(response);
    isPasswordRefused = true;
  }
  throw new FinalRefusal('the password is no longer accepted. Reload the page to log in');
}

async function refusal(response) {
  const { message } = await response.json().catch(() => ({}));
  const reason = message || `the manager responded with HTTP status ${response.status}`;
  return response.status === NOT_FOUND ? new FinalRefusal(reason) : new Error(reason);
}

/** Returns the JSON document at a path, or null. The stream of events reports a lost connection. */
export const readJson = path => request(path).then(response => response.json()).catch(() => null);

/**
 * Gives the lines of an endless answer to `onLines`, and asks again when it ends, until `signal` is aborted or the
 * server refuses for good. `onTrouble` hears why nothing comes, and an empty text when the server answers again.
 */
export async function readLines(path, { signal, silence = NEVER, onLines, onTrouble }) {
  while (!signal.aborted) {
    try {
      await readOnce(path, signal, silence, onLines, onTrouble);
      onTrouble('the manager closed the connection');
    } catch (error) {
      if (signal.aborted) return;
      onTrouble(error.message);
      if (error instanceof FinalRefusal) return;
    }
    await new Promise(resolve => setTimeout(resolve, RETRY_AFTER));
  }
}

async function readOnce(path, signal, silence, onLines, onTrouble) {
  const attempt = new AbortController();
  const startTimer = () => setTimeout(() => attempt.abort(), silence);
  let timer = startTimer();
  try {
    const response = await request(path, AbortSignal.any([signal, attempt.signal]));
    onTrouble('');
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (;;) {
      const { done, value } = await reader.read().catch(unreachable);
      if (done) return;
      clearTimeout(timer);
      timer = startTimer();
      const lines = (rest + value).split('\n');
      rest = lines.pop();
      onLines(lines);
    }
  } finally {
    clearTimeout(timer);
    attempt.abort();
  }
}

/**
 * Reads server-sent events, and gives the JSON document of each to the handler with the event's name. The manager
 * sends events only while a leader confirms its data, so the data is old from each call of `onLost` on.
 */
export function readEvents(path, handlers, onLost) {
  let name = '';
  const onLines = lines => {
    for (const line of lines) {
      if (line.startsWith('event:')) name = line.slice(6).trim();
      if (!line.startsWith('data:')) continue;
      const data = JSON.parse(line.slice(5));
      if (name === 'unconfirmed') throw new Error(data);
      handlers[name]?.(data);
    }
  };
  const onTrouble = reason => reason && onLost(reason);
  readLines(path, { signal: new AbortController().signal, silence: EVENT_SILENCE, onLines, onTrouble });
}

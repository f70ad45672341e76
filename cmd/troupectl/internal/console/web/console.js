// Keeps a page current, sends its forms, and adds shortcuts. All markup comes from troupectl, which has escaped it.
'use strict';

const retryMs = 1000;
const pollMs = 2000;
const lateMs = 3000; // how long a page stays live while it waits for an answer
const silenceMs = 15000; // troupectl sends an update several times a second
const goneMs = 5000; // how long a deleted row stays, struck out
const rowsMax = 500;
const unreachable = 'The connection to troupectl is lost.';

const main = document.querySelector('main');
const byId = id => document.getElementById(id);
const sleep = ms => new Promise(resolve => setTimeout(resolve, ms));

function parse(markup) {
  const template = document.createElement('template');
  template.innerHTML = markup;
  return template.content;
}

function setText(element, text) {
  if (element && element.textContent !== text) element.textContent = text;
}

// Whether the page is current

let currentAt = new Date();

function setIndicator(tone, text) {
  byId('live').className = tone;
  setText(byId('live'), text);
}

function markLive(tone = 'passed', text = 'live') {
  currentAt = new Date();
  setIndicator(tone, text);
  byId('stale').hidden = true;
  byId('alone')?.remove();
}

function markStale(sentence) {
  setIndicator('critical', 'stale');
  const time = currentAt.toISOString().slice(11, 19);
  setText(byId('stale').querySelector('span'), `${sentence} This page is stale since ${time} UTC.`);
  byId('stale').hidden = Boolean(byId('alone')) && sentence !== unreachable;
}

// load returns a page, or the sentence that says why there is none.
async function load(url) {
  const late = setTimeout(() => byId('live').className === 'passed' && setIndicator('warning', 'waiting for an answer'), lateMs);
  try {
    const response = await fetch(url, {signal: AbortSignal.timeout(2 * silenceMs)});
    const page = parse(await response.text());
    if (response.ok) return {page};
    const problem = page.getElementById('sentence')?.textContent ?? 'troupectl has restarted. Open its new link.';
    return {problem, lasting: response.status !== 503};
  } catch {
    return {problem: unreachable};
  } finally {
    clearTimeout(late);
  }
}

// patch changes only the nodes that differ, so that the focus, typed text, scrolling and a click under way survive.
function patch(old, fresh) {
  if (old.isEqualNode(fresh)) return;
  if (old.nodeName !== fresh.nodeName || old.nodeType !== Node.ELEMENT_NODE) {
    old.replaceWith(fresh);
    return;
  }
  for (const name of old.getAttributeNames()) {
    if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const {name, value} of fresh.attributes) old.setAttribute(name, value);
  const olds = [...old.childNodes];
  const freshes = [...fresh.childNodes];
  freshes.forEach((child, i) => i < olds.length ? patch(olds[i], child) : old.append(child));
  olds.slice(freshes.length).forEach(child => child.remove());
}

async function poll(step) {
  for (;;) {
    await sleep(pollMs);
    if (!document.hidden) await step();
  }
}

// refresh reads the page again, and reports whether that has worked.
async function refresh() {
  const {page, problem} = await load(location.href);
  if (problem) {
    markStale(problem);
    return false;
  }
  patch(main, page.querySelector('main'));
  if (!byId('alone')) markLive();
  return true;
}

async function retryFailedPage() {
  const {page, lasting} = await load(location.href);
  if (page || lasting) location.reload();
}

async function refreshLeases() {
  const ids = [...document.querySelectorAll('[data-lease]')].map(element => ['id', element.dataset.lease]);
  const {page, problem} = await load('remaining?' + new URLSearchParams(ids));
  if (problem) {
    markStale(problem);
    return;
  }
  for (const fresh of [...page.children]) patch(byId(fresh.id), fresh);
  markLive('', 'only the remaining time is live');
}

// Updates from the watch

const removals = new Map(); // the timers of struck-out rows, by ID

function addKeys(counter, added) {
  const keys = Number(counter.dataset.keys) + added;
  counter.dataset.keys = keys;
  counter.textContent = keys.toLocaleString('en') + (keys === 1 ? ' key' : ' keys');
  return keys;
}

function removeRow(row) {
  if (row.closest('.queue') || row.parentElement.children.length > rowsMax / 2) {
    row.remove();
    return;
  }
  row.className = 'gone';
  removals.set(row.id, setTimeout(() => {
    removals.delete(row.id);
    row.remove();
  }, goneMs));
}

function applyRow(id, {markup, added}) {
  if (byId('total')) addKeys(byId('total'), added);
  clearTimeout(removals.get(id));
  removals.delete(id);
  let row = byId(id);
  if (!markup) {
    if (row) removeRow(row);
    return;
  }
  const fresh = parse(markup).firstElementChild;
  if (row?.dataset.order !== fresh.dataset.order) {
    row?.remove();
    row = fresh;
    const rows = byId('rows');
    rows.insertBefore(row, [...rows.children].find(other => other.dataset.order > row.dataset.order) ?? null);
  }
  const folderSize = row.querySelector('[data-keys]');
  if (!folderSize) {
    patch(row, fresh);
  } else if (addKeys(folderSize, added) === 0) {
    removeRow(row);
    return;
  }
  // The class is set anew in a later frame, which restarts its animation.
  row.className = '';
  setTimeout(() => row.className ||= 'changed', 30);
}

// A key's page is read again when the key has changed, at most once a second.
const keyPage = {outdated: false, reading: false, failed: false};

async function refreshKey() {
  if (keyPage.reading || document.hidden) return;
  if (!getSelection().isCollapsed) {
    setIndicator('warning', 'paused while you select');
    return;
  }
  keyPage.reading = true;
  keyPage.outdated = false;
  keyPage.failed = !await refresh();
  keyPage.outdated ||= keyPage.failed;
  await sleep(retryMs);
  keyPage.reading = false;
}

// applyUpdate returns the problem that ends the socket, if there is one.
function applyUpdate(update) {
  if (update.problem) return update;
  if (!keyPage.failed) markLive();
  if (!byId('rows')) {
    keyPage.outdated ||= update.changed;
    if (keyPage.outdated) refreshKey();
    return null;
  }
  for (const [id, change] of Object.entries(update.rows ?? {})) {
    applyRow(id, change);
    if (byId('rows').children.length > rowsMax) {
      return {problem: 'More keys have arrived than one page can show.', final: true};
    }
  }
  setText(byId('reached'), String(BigInt(update.next) - 1n));
  return null;
}

// listen applies the updates of one socket, and notes in the URL where the next must go on.
function listen(url) {
  return new Promise(resolve => {
    const socket = new WebSocket(url);
    const lose = () => end({problem: unreachable});
    let watchdog = setTimeout(lose, 2 * silenceMs);
    function end(reason) {
      clearTimeout(watchdog);
      removeEventListener('pagehide', lose);
      socket.onmessage = null;
      socket.close();
      resolve(reason);
    }
    addEventListener('pagehide', lose);
    socket.onclose = lose;
    socket.onmessage = message => {
      clearTimeout(watchdog);
      watchdog = setTimeout(lose, silenceMs);
      const update = JSON.parse(message.data);
      // URLSearchParams would replace the bytes of a key that are not UTF-8.
      if (update.next) url.search = url.search.replace(/([?&]next=)\d+/, (_, name) => name + update.next);
      const reason = applyUpdate(update);
      if (reason) end(reason);
    };
  });
}

async function follow() {
  const url = new URL(main.dataset.live, location.href);
  url.protocol = 'ws:';
  for (;;) {
    const {problem, final} = await listen(url);
    markStale(problem);
    if (final) return;
    await sleep(retryMs);
  }
}

// Forms. The browser's own POST would have no Origin, and a refusal would replace the typed text.

function takeOver(form) {
  const result = byId('result');
  let edits = 0;
  let written = false;
  form.addEventListener('input', event => {
    if (event.target.type === 'checkbox') return;
    edits++;
    result.replaceChildren(); // the review is of other text
  });
  form.addEventListener('keydown', event => {
    if (event.key === 'Enter' && (event.ctrlKey || event.metaKey) && byId('unreviewed')) form.requestSubmit();
  });
  addEventListener('beforeunload', event => {
    if (edits > 0 && !written) event.preventDefault();
  });
  form.addEventListener('submit', async event => {
    event.preventDefault();
    if (form.ariaBusy) return;
    form.ariaBusy = 'true';
    const confirmed = event.submitter?.name === 'confirmed' && event.submitter.value; // it holds what was reviewed
    const body = new URLSearchParams(confirmed ? {confirmed} : new FormData(form));
    const editsSent = edits;
    try {
      const response = await fetch(form.action, {method: 'POST', body});
      written = response.status === 204;
      if (written) {
        location.replace(response.headers.get('Location'));
        return;
      }
      const markup = await response.text();
      if (edits === editsSent || !response.ok) result.replaceChildren(parse(markup));
    } catch {
      const doubt = confirmed ? ' The write may still have taken effect.' : '';
      result.replaceChildren(parse(`<p class="notice critical" role="alert">${unreachable}${doubt}</p>`));
    }
    form.ariaBusy = null;
    if (edits !== editsSent) return;
    result.focus({preventScroll: true});
    result.scrollIntoView({block: 'nearest'});
  });
}

// Shortcuts

function focusAtEnd(field) {
  if (!field) return;
  const end = field.value.length - (field.name === 'typed' && field.value.startsWith('"') ? 1 : 0); // within the quotes
  field.focus();
  field.setSelectionRange(end, end);
}

function step(by) {
  const links = [...document.querySelectorAll('.step')];
  const from = links.includes(document.activeElement) ? document.activeElement : main.querySelector('[aria-current] .step');
  links[Math.max(links.indexOf(from) + by, 0)]?.focus();
}

const shortcuts = new Map([
  ['/', () => { byId('jump')?.focus(); byId('jump')?.select(); }],
  ['f', () => { byId('find')?.focus(); byId('find')?.select(); }],
  ['j', () => step(1)],
  ['k', () => step(-1)],
  ['u', () => document.querySelector('.crumbs a:nth-last-child(2)')?.click()],
]);

addEventListener('keydown', event => {
  if (event.target.matches('input, textarea')) {
    if (event.key === 'Escape') event.target.blur();
  } else if (shortcuts.has(event.key) && !event.ctrlKey && !event.metaKey && !event.altKey) {
    event.preventDefault();
    shortcuts.get(event.key)();
  }
});

document.querySelectorAll('form[method=post]').forEach(takeOver);
focusAtEnd(document.querySelector('input[autofocus]'));
byId('match')?.scrollIntoView({block: 'center', inline: 'center'});
if (main.dataset.live) {
  follow();
} else if ('polls' in main.dataset) {
  poll(byId('sentence') ? retryFailedPage : refresh);
} else if (document.querySelector('[data-lease]')) {
  poll(refreshLeases);
}

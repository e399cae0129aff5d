/* The frame of the page: which view is open (the address says so, after #), when it asks for news, who is logged in,
 * and the line that tells how the cluster is. */
import { activity } from './activity.js';
import { cluster, learn_pages, look, members, name_of, other_pages, reachable } from './cluster.js';
import { console_view } from './console.js';
import { h, show } from './dom.js';
import { functions } from './functions.js';
import { keys } from './keys.js';
import { is_sharded, probe_shards } from './listing.js';
import { load } from './load.js';
import { members_view } from './members.js';
import { overview } from './overview.js';
import {
    confirm_login,
    has_password,
    is_leaving,
    is_new,
    leave_document,
    log_in,
    log_out,
    tenant,
    who,
} from './server.js';
import { shards_view } from './shards.js';
import { sql } from './sql.js';
import { statements } from './statements.js';
import { tenants } from './tenants.js';
import { clock, duration, shown } from './text.js';
import { timers } from './timers.js';
import { topics } from './topics.js';

const VIEWS_OF_DATA = [keys, topics, sql, statements, functions, timers, console_view];
const VIEWS =
    tenant === null
        ? [overview, shards_view, tenants, load, activity, members_view, ...VIEWS_OF_DATA]
        : [...VIEWS_OF_DATA, activity];
/* These describe the nodes of one shard. */
const VIEWS_OF_SHARD = [overview, activity, members_view];
/* How soon to look again while something is wrong. */
const SOON_MS = 1000;
/* The status line is renewed at least this often. */
const STATE_MS = 5000;
/* A view whose answer is overdue by this much is marked as outdated. */
const LATE_MS = 2 * STATE_MS;

const by_id = (id) => document.getElementById(id);
const input = (id) => /** @type {HTMLInputElement} */ (by_id(id));
const sections = new Map();
const answered_ms = new Map(); /* view → when its last answer arrived */
const failures = new Map(); /* view → why its last request got none */
let view = null;
let timer;
let is_asking = false,
    is_due = false;
let leader_told = null; /* the leader that was announced last */
let login_error = '';
let is_entering = false;

/* ---- the line that tells how the cluster is ---------------------------------------------------------------------- */

function state_of_cluster() {
    const { here, is_away } = cluster;

    if (is_away) return ['bad', 'This node does not respond. Retrying…'];
    if (!here) return ['', 'Connecting…'];
    const [there, all] = [reachable().length, members().length];
    const responding = all === 1 ? 'It is the only node.' : `${there} of ${all} nodes respond.`;
    const shard = is_sharded() ? `Shard ${here.shard} (of ${here.shards}): ` : '';
    const lost = here.unreachable_shards ?? [];
    const subject = lost.length === 1 ? `Shard ${lost} is` : `Shards ${lost.join(', ')} are`;
    const others = lost.length > 0 ? `${subject} unavailable. ` : '';

    if (!here.leader_id) return ['bad', `${others}${shard}No leader: writes wait until one is elected. ${responding}`];
    return [
        others ? 'bad' : there < all ? 'warn' : 'good',
        `${others}${shard}Node ${name_of(here.leader_id)} is the leader. ${responding}`,
    ];
}

const failure_of_view = () => (who() === null || cluster.is_away ? null : failures.get(view));

function is_outdated() {
    if (who() === null || !answered_ms.has(view)) return false;
    return cluster.is_away || failures.has(view) || Date.now() - answered_ms.get(view) > view.every_ms + LATE_MS;
}

/* The rule for all views: the page shows what the last request answered, or why it did not. After a refusal the former
 * contents are hidden. After another failure, or while an answer is overdue, they stay with their time. */
function show_state() {
    const [kind, text] = state_of_cluster();
    const failure = failure_of_view();
    const is_refused = failure?.why === 'refused';
    const is_stale = !is_refused && is_outdated();
    const leader = cluster.is_away
        ? 'away'
        : cluster.here && String([cluster.here.leader_id, cluster.here.unreachable_shards]);
    const pages = cluster.is_away ? other_pages() : [];

    show(
        by_id('state'),
        h('span', { class: `dot ${failure ? 'bad' : kind}`, 'aria-hidden': 'true' }),
        h('span', null, text),
        failure &&
            h('span', { class: 'bad' }, ` ${is_refused ? 'The node refuses this view: ' : ''}${failure.message}`),
        is_stale && h('span', { class: 'warn' }, ` This view shows data from ${clock(answered_ms.get(view))}.`),
    );
    if (leader && leader !== leader_told) {
        /* Only a change is news to somebody who hears the page. */
        if (leader_told !== null) by_id('news').textContent = text;
        leader_told = leader;
    }
    show(
        by_id('elsewhere'),
        pages.length > 0 && [
            'Open this page on another node: ',
            pages.map(([id, href]) => [h('a', { href, 'data-key': id }, `node ${name_of(id)}`), ' ']),
        ],
    );
    document.body.classList.toggle('stale', is_stale);
    document.body.classList.toggle('refused', is_refused);
    show_choice();
}

/* The links to the views, and the part of the cluster that the open one covers. */
function show_choice() {
    show(
        by_id('nav'),
        VIEWS.filter((v) => v === view || (v.is_offered?.() ?? true)).map((v) =>
            h(
                'a',
                { href: v.address?.() ?? `#/${v.name}`, 'data-key': v.name, 'aria-current': v === view && 'page' },
                v.title,
            ),
        ),
    );
    show(
        by_id('scope'),
        is_sharded() &&
            tenant === null &&
            VIEWS_OF_SHARD.includes(view) &&
            `This view covers the nodes of shard ${cluster.here.shard}. See Shards for the others.`,
    );
}

function show_tenant() {
    by_id('tenant').hidden = false;
    show(
        by_id('tenant'),
        h('span', null, 'Tenant ', h('strong', null, shown(tenant, { chars: 64, is_name: true }))),
        h('a', { href: '/ui#/tenants' }, 'All tenants'),
    );
}

/* ---- who is logged in -------------------------------------------------------------------------------------------- */

function show_login() {
    const is_out = who() === null;
    const was_out = !by_id('login').hidden;
    const { here } = cluster;

    by_id('login').hidden = !is_out || is_leaving(); /* the reload would lose what is typed into the form */
    by_id('views').hidden = is_out;
    show(
        by_id('user'),
        !is_out && [h('span', { class: 'note' }, who()), h('button', { type: 'button', onclick: leave }, 'Log out')],
    );
    by_id('login-error').textContent = login_error;
    show(
        by_id('login-node'),
        here &&
            `Node ${here.id} of cluster ${here.cluster_id.slice(0, 8)}, Holdfast ${here.version}, ${
                here.role
            }, up for ${duration(here.uptime_ms)}${here.ready ? '' : `; not ready: ${here.problem}`}`,
    );
    if (is_out && !was_out) by_id('login-user').focus();
}

async function enter(event) {
    const password = input('login-password').value;

    event.preventDefault();
    if (is_entering || who() !== null) return;
    is_entering = true;
    try {
        await log_in(input('login-user').value, password);
        input('login-password').value = '';
        login_error = '';
    } catch (failure) {
        login_error =
            password === '' && /^(NOAUTH|WRONGPASS)/.test(failure.message) ? 'Enter the password.' : failure.message;
    }
    is_entering = false;
    show_login();
    if (who() !== null && claim_address()) {
        sections.get(view).querySelector('h1').focus();
        ask_now();
    }
}

const reduce_address = () => history.replaceState(null, '', location.pathname + location.hash.split('?')[0]);

function leave() {
    if (has_password()) reduce_address();
    log_out();
}

/* The reload may take a while, or fail. */
function remove_views() {
    for (const section of sections.values()) section.remove();
    show_login();
}

/* An address can name a tenant, a key or a pattern, so each entry of the tab's history belongs to the user who has opened
 * it. Another user gets only its view, in a new document; the result is then false. */
function claim_address() {
    const owner = history.state?.user;

    if (who() === null || owner === who()) return true;
    if (owner === undefined) {
        if (has_password()) history.replaceState({ user: who() }, '');
        return true;
    }
    reduce_address();
    leave_document();
    return false;
}

/* ---- asking for news --------------------------------------------------------------------------------------------- */

async function refresh(asked) {
    const began_ms = Date.now();

    try {
        await asked.refresh();
        await confirm_login(began_ms); /* a view may have needed no request */
        answered_ms.set(asked, Date.now());
        failures.delete(asked);
        show_state();
        await learn_pages();
        if (tenant === null) await probe_shards();
    } catch (failure) {
        if (!failure.why) throw failure;
        if (failure.why !== 'login') failures.set(asked, failure);
        if (failure.why === 'away') await look();
    }
}

async function ask(is_routine) {
    const is_fresh = () => !failures.has(view) && Date.now() - answered_ms.get(view) < view.every_ms - SOON_MS;
    const was_well = !cluster.is_away && cluster.here?.leader_id;

    await look();
    show_state();
    if (who() === null || cluster.is_away || (is_routine && was_well && is_fresh())) return;
    await refresh(view);
    show_state();
}

/* One at a time, and none while nobody looks. A routine request leaves out a view that is not due. */
async function ask_now(is_routine = false) {
    clearTimeout(timer);
    if (is_leaving()) return;
    if (is_asking || document.hidden) {
        is_due = is_asking;
        return;
    }
    const watch = setInterval(show_state, SOON_MS); /* the answer may become overdue */

    is_asking = true;
    try {
        await ask(is_routine);
    } finally {
        const pause_ms = cluster.is_away || !cluster.here?.leader_id ? SOON_MS : Math.min(STATE_MS, view.every_ms);

        clearInterval(watch);
        is_asking = false;
        show_login();
        timer = setTimeout(ask_now, is_due ? 0 : pause_ms, !is_due);
        is_due = false;
    }
}

/* ---- which view is open ------------------------------------------------------------------------------------------ */

function open_view() {
    const [name, query] = location.hash.replace(/^#\/?/, '').split('?');
    const next = VIEWS.find((v) => v.name === name) ?? VIEWS[0];
    const has_changed = next !== view;

    if (is_leaving() || !claim_address()) return;
    if (!sections.has(next)) {
        const section = h(
            'section',
            { id: `view-${next.name}`, 'aria-labelledby': `title-${next.name}` },
            h('h1', { id: `title-${next.name}`, tabindex: -1 }, next.title),
        );

        by_id('views').append(section);
        sections.set(next, section);
        next.build(section);
    }
    for (const [each, section] of sections) section.hidden = each !== next;
    document.title = [next.title, tenant, 'Holdfast'].filter(Boolean).join(' – ');
    if (has_changed && view !== null && who() !== null) {
        scrollTo(0, 0);
        sections.get(next).querySelector('h1').focus({ preventScroll: true });
    }
    view = next;
    show_state();
    next.open?.(new URLSearchParams(query));
    ask_now();
}

async function start() {
    if (tenant !== null) show_tenant();
    by_id('login').addEventListener('submit', enter);
    by_id('skip').addEventListener('click', (event) => {
        event.preventDefault(); /* the address names the view */
        by_id('main').focus();
    });
    addEventListener('holdfast-login', show_login);
    addEventListener('holdfast-leave', remove_views);
    if (is_new()) await log_in().catch(() => {}); /* the form is there for everybody else */
    else if (has_password()) await confirm_login(Date.now()).catch(() => {}); /* before a view shows what it has kept */
    addEventListener('hashchange', open_view);
    addEventListener('holdfast-refresh', () => ask_now());
    document.addEventListener('visibilitychange', () => ask_now());
    open_view();
    show_login();
}

start();

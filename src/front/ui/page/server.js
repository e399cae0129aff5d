/* Talks to the node that this page came from: login, commands and /status. src/front/ui/ui.h has the requests. */
import { error_of } from './reply.js';

const STORED = 'holdfast-login';
/* Longer than a command waits for a new leader. */
const PATIENCE_MS = 20000;
/* The page shows nothing while it waits for a logout. */
const LOGOUT_MS = 3000;

/* The tenant in which all commands run, or null for the root. It precedes the # in the address, so the links of the
 * views keep it, and a change loads the page again without the former data (R674). */
export const tenant = new URLSearchParams(location.search).get('tenant');

/* why: "away": the node does not respond; "login": it does not know who asks (any more); "later": the cluster cannot
 * answer just now; "refused": anything else. */
export class Failure extends Error {
    constructor(why, message) {
        super(message);
        this.why = why;
    }
}

/* How long a connection may be unused; the node ends it after 15 minutes. */
const IDLE_MS = 300e3;

/* {tokens, user, is_open: it took no password, kept}, or null. Lives as long as the tab, also when that is loaded again.
 * Each token has a connection of its own: "console", with a selected database and a transaction that last; "sql", for
 * statements that may run long; and "page" for all else. */
let login = JSON.parse(sessionStorage.getItem(STORED));
let has_ended = false;

/* Nobody has logged in or out in this tab yet. */
export const is_new = () => sessionStorage.getItem(STORED) === null;

function remember(fresh) {
    login = fresh;
    sessionStorage.clear();
    sessionStorage.setItem(STORED, JSON.stringify(fresh));
    dispatchEvent(new Event('holdfast-login')); /* the frame of the page shows the form or hides it */
}

export const who = () => login?.user ?? null;
export const has_password = () => login !== null && !login.is_open;

/* The only storage of the views. It is part of the login, so it survives a reload, but never reaches the next user. */
export const kept = (name) => login?.kept?.[name];

export function keep(name, value) {
    if (!login) return;
    login.kept = { ...login.kept, [name]: value };
    sessionStorage.setItem(STORED, JSON.stringify(login));
}

/* A document serves only one user: the next one gets a new document, so no view needs code to forget its data. */
export async function leave_document(before = null) {
    has_ended = true;
    login = null;
    dispatchEvent(new Event('holdfast-leave')); /* the frame of the page removes the views */
    await before;
    addEventListener('popstate', () => location.reload()); /* a link to a view cancels a pending reload */
    location.reload();
}

export const is_leaving = () => has_ended;

/* Back and Forward can revive a document whose login has ended in another one. */
addEventListener('pageshow', (event) => {
    const current = JSON.parse(sessionStorage.getItem(STORED));

    if (event.persisted && (has_ended || current?.tokens.page !== login?.tokens.page)) leave_document();
});

async function ask(path, options, patience_ms = PATIENCE_MS) {
    let response, text;

    try {
        response = await fetch(new URL(path, import.meta.url), {
            ...options,
            cache: 'no-store',
            credentials: 'omit',
            signal: patience_ms ? AbortSignal.timeout(patience_ms) : null,
        });
        text = await response.text();
    } catch {
        throw new Failure('away', 'The node does not respond.');
    }
    try {
        return { status: response.status, body: text ? JSON.parse(text) : null };
    } catch {
        throw new Failure(
            'refused',
            `The node returned ${response.status} ${response.statusText}: ${text.slice(0, 200)}`,
        );
    }
}

function post(path, body, token, patience_ms) {
    const headers = { 'Content-Type': 'application/json' };

    if (token) headers.Authorization = `Bearer ${token}`;
    return ask(path, { method: 'POST', headers, body: JSON.stringify(body) }, patience_ms);
}

/* What everybody may know; needs no login. */
export async function status() {
    const { status: code, body } = await ask('../status', {}, 5000);

    if (code !== 200 || !body) throw new Failure('away', 'The node did not respond in time.');
    return body;
}

/* Without arguments: as the user `default`, where that needs no password. */
export async function log_in(user = 'default', password = '') {
    const is_open = user === 'default' && password === '';
    const tokens = {};
    let name;

    for (const connection of ['page', 'console', 'sql']) {
        const { status: code, body } = await post('login', is_open ? {} : { user, password });

        if (code !== 200) {
            if (login) log_out();
            else remember(null);
            throw new Failure('refused', body?.error ?? `The node returned ${code}.`);
        }
        tokens[connection] = body.token;
        name = body.user;
    }
    if (!has_ended) remember({ tokens, user: name, is_open, kept: login?.kept });
}

/* Every end of a login comes here, also one that the node has reported. The node ends unused connections by itself, so
 * a failure is ignored. */
export function log_out() {
    if (!login) return;
    leave_document(Promise.allSettled(Object.values(login.tokens).map((t) => post('logout', {}, t, LOGOUT_MS))));
    remember(null);
}

/* A request without the tenant would move its connection to the root, which ends SELECT and WATCH. */
const request_of = (commands) => (tenant === null ? { commands } : { commands, tenant });

const used_ms = { console: Date.now(), sql: Date.now() };
let confirmed_ms = 0;

/* Keeps the connections of the console and the query box open while other views are in use. It sends no command,
 * which an open transaction would queue. */
function keep_connections() {
    for (const [connection, ms] of Object.entries(used_ms)) {
        if (Date.now() - ms <= IDLE_MS) continue;
        used_ms[connection] = Date.now();
        post('check', request_of([]), login.tokens[connection]).catch(() => {}); /* then it ends */
    }
}

const CLOSED = 'The connection was closed, which ended its transaction and its choice of a database.';

let renewal = null;

/* Returns {replies, state, token}. With `only_token`, the commands run on that connection or not at all. */
async function exchange(commands, options) {
    const { connection = 'page', patience_ms = PATIENCE_MS, path = 'run', only_token = null, in_root } = options;
    const texts = commands.map((c) => c.map((arg) => (typeof arg === 'number' ? String(arg) : arg)));
    const told = in_root ? { commands: texts } : request_of(texts);
    let token;

    function ask_node() {
        if (!login) return { status: 401 };
        token = login.tokens[connection];
        if (only_token && only_token !== token) throw new Failure('login', CLOSED);
        return post(path, told, token, patience_ms);
    }
    let { status: code, body } = await ask_node();

    if (code === 401 && login?.is_open) {
        /* The node has restarted, or has ended an unused connection. Concurrent requests share one new login. */
        if (token === login.tokens[connection]) await (renewal ??= log_in().finally(() => (renewal = null)));
        ({ status: code, body } = await ask_node());
    }
    if (code === 401) {
        log_out();
        throw new Failure('login', 'Log in to continue.');
    }
    if (code === 503) throw new Failure('away', body?.error ?? 'The node is stopping.');
    if (code !== 200) throw new Failure('refused', body?.error ?? `The node returned ${code}.`);
    if (!login) throw new Failure('login', 'Log in to continue.'); /* it has ended during the request */
    if (connection !== 'page') used_ms[connection] = Date.now();
    else confirmed_ms = Date.now();
    keep_connections();
    return { ...body, token };
}

/* Runs commands, each an array of texts and numbers, in order; src/front/ui/reply.h describes the replies. Options:
 * connection, "page" or "sql"; patience_ms, where 0 means no limit; in_root, to bypass the tenant. */
export const run = async (commands, options = {}) => (await exchange(commands, options)).replies;

/* These two return what exchange() does, for the connection of the console. The first one runs nothing. */
export const look_at_console = (only_token) => exchange([], { connection: 'console', path: 'check', only_token });
export const run_in_console = (command, only_token) =>
    exchange([command], { connection: 'console', patience_ms: 0, only_token });

/* Checks that the node still accepts the login, unless a request since that time has shown it. */
export async function confirm_login(since_ms) {
    if (confirmed_ms < since_ms) await run([], { path: 'check' });
}

/* Returns whether one of the commands has a secret word, or the node does not tell. */
export async function may_have_secret(commands) {
    const answer = await post('secret', { commands }, login?.tokens.page).catch(() => null);

    return answer?.status !== 200 || answer.body.replies.some(Boolean);
}

/* Takes {name: commands}, and returns the set of the names for whose commands the user has all permissions. */
export async function permitted(choices) {
    const all = Object.entries(choices);
    const commands = all.flatMap(([, some]) => some);
    const answers = await run(commands, { path: 'check' });

    return new Set(all.filter(([, some]) => answers.splice(0, some.length).every(Boolean)).map(([name]) => name));
}

/* Errors of a read that go away by themselves, such as those while a leader is elected (docs/use/errors.md). */
const LATER = /^(NOLEADER|UNKNOWN|OVERLOADED|LOADING|TIMEOUT)\b/;

/* The same for commands that only read, in a database: fails when one of them should be tried again. */
export async function read(database, commands) {
    const [selected, ...replies] = await run([['SELECT', database], ...commands]);
    const error = replies.map(error_of).find((e) => e && LATER.test(e));

    if (error) throw new Failure('later', `${error} Trying again…`);
    /* Who may not select one is always in the first. */
    return error_of(selected) && Number(database) !== 0 ? commands.map(() => selected) : replies;
}

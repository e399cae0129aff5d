/* One page of the timers. The address has the filters and the cursor at which the page begins. */
import { at, cluster } from './cluster.js';
import { h, show, table } from './dom.js';
import { is_sharded } from './listing.js';
import { refusals, show_current } from './refusal.js';
import { error_of, fields, info, number, text_in } from './reply.js';
import { permitted, run, tenant } from './server.js';
import { count, duration, moment, shown } from './text.js';

const PAGE = 50;
const WORDS_MAX = 12;
/* A filter can match few of very many timers, so a page may end before it is full. */
const COUNT_MAX = 5000,
    REQUESTS_MAX = 25;
const STATES = { pending: null, failing: 'bad', held: 'warn' };

let parts;
let query = new URLSearchParams();

const address = (wanted) => `#/timers?${new URLSearchParams(Object.entries(wanted).filter(([, value]) => value))}`;

function word_of(text) {
    const quote = typeof text === 'string' && text.includes(' ') && '"';

    return [quote, shown(text, { chars: 100 }), quote, ' '];
}

/* The reply has no words if they are another user's. */
function command_of({ command, database, error }) {
    if (command.length === 0) return h('span', { class: 'note' }, 'Hidden from this user');
    return [
        h('code', null, command.slice(0, WORDS_MAX).map(text_in).map(word_of)),
        command.length > WORDS_MAX && h('span', { class: 'note' }, `… ${count(command.length)} words `),
        database !== 0 && h('span', { class: 'note' }, `in database ${database}`),
        error !== null && h('p', { class: 'bad' }, shown(error, { chars: 1024 })),
    ];
}

const name_of = (name) => shown(name, { chars: 120, is_name: true });
const COLUMNS = [
    { title: 'Timer', class: 'name wide-on-phone', cell: (timer) => name_of(timer.name) },
    { title: 'State', class: 'when', cell: ({ state }) => h('span', { class: STATES[state] }, state) },
    { title: 'Due', class: 'when', cell: (timer) => moment(number(timer.due)) },
    { title: 'Period', class: 'number', cell: (timer) => (timer.every ? duration(number(timer.every)) : '–') },
    { title: 'Failures', class: 'number', cell: (timer) => count(timer.failures) },
    { title: 'User', class: 'name', cell: (timer) => name_of(timer.user) },
    { title: 'Command', class: 'wide', cell: command_of },
];

/* Returns the timers of a page, the cursor of the next one, and the last reply. */
async function scan(cursor, prefix, state) {
    const filters = [
        ...(prefix ? ['MATCH', `${prefix.replace(/[\\*?[\]]/g, '\\$&')}*`] : []),
        ...(state ? ['STATE', state] : []),
    ];
    const found = new Map();
    let reply;

    for (let i = 0, step = PAGE; i < REQUESTS_MAX; i++, step = Math.min(2 * step, COUNT_MAX)) {
        [reply] = await run([['HF.TIMER', 'LIST', cursor, 'COUNT', step, ...filters]]);
        if (error_of(reply)) break;
        cursor = reply[0];
        for (const timer of reply[1].map(fields)) found.set(JSON.stringify(timer.name), timer);
        if (cursor === '0' || found.size >= PAGE) break;
    }
    return { timers: [...found.values()].sort((a, b) => number(a.due) - number(b.due)), next: cursor, reply };
}

/* Outside a tenant, only the leader knows the numbers, and the other nodes report zeros. */
async function numbers() {
    const command = tenant === null ? at(cluster.here?.leader_id, 'INFO', 'timers', 'raft') : ['INFO', 'timers'];
    const may_ask = cluster.here?.leader_id && (await permitted({ info: [command] })).has('info');
    const [reply] = may_ask ? await run([command]) : [];
    const told = info(reply);
    const is_tenant = told.timers_fired === undefined;
    const scope = `${is_sharded() ? ` of shard ${cluster.here.shard}` : ''}, including tenants`;

    if (told.timers_pending === undefined || (!is_tenant && told.raft_state !== 'leader')) return null;
    return h(
        'p',
        { 'data-key': 'numbers' },
        `All timers${is_tenant ? '' : scope}: `,
        Object.entries(STATES).map(([state, kind], i) => {
            const n = Number(told[`timers_${state}`]);

            return [i > 0 && ', ', h('span', { class: n > 0 && kind }, `${count(n)} ${state}`)];
        }),
    );
}

async function contents(wanted) {
    const { prefix, state, cursor } = Object.fromEntries(wanted);
    const { timers, next, reply } = await scan(cursor || '0', prefix, state);
    const none =
        next !== '0'
            ? 'No timer has matched so far. The next page continues the search.'
            : `No ${cursor ? 'further ' : ''}timer that you may read ${prefix || state ? 'matches' : 'exists'}.`;

    if (error_of(reply)) return refusals([reply]);
    return [
        await numbers(),
        h(
            'div',
            { 'data-key': 'timers' },
            table('Timers', COLUMNS, timers, (timer) => JSON.stringify(timer.name), none),
            (cursor || next !== '0') &&
                h('p', { class: 'note' }, 'Each page is sorted by due time. Other pages can have earlier timers.'),
            h(
                'p',
                { class: 'changes' },
                cursor && [h('a', { href: address({ prefix, state }) }, 'First page'), ' '],
                next !== '0' && h('a', { href: address({ prefix, state, cursor: next }) }, 'Next page'),
            ),
        ),
        timers.some((timer) => timer.state === 'held') &&
            h('p', { class: 'note' }, 'A held timer was restored or copied. It waits for holdfast timer resume.'),
    ];
}

function find(event) {
    event.preventDefault();
    location.hash = address({ prefix: parts.prefix.value, state: parts.state.value });
}

export const timers = {
    name: 'timers',
    title: 'Timers',
    every_ms: 10000,

    build(section) {
        const options = Object.keys(STATES).map((state) => h('option', null, state));

        parts = {
            prefix: h('input', { type: 'search', autocapitalize: 'none', autocomplete: 'off', spellcheck: 'false' }),
            state: h('select', { onchange: find }, h('option', { value: '' }, 'any'), options),
            contents: h('div', { class: 'load' }),
        };
        section.append(
            h(
                'form',
                { class: 'bar', role: 'search', onsubmit: find },
                h('label', null, 'Name prefix', parts.prefix),
                h('label', null, 'State', parts.state),
                h('button', null, 'Find'),
            ),
            parts.contents,
        );
    },

    open(wanted) {
        query = wanted;
        parts.prefix.value = query.get('prefix') ?? '';
        parts.state.value = query.get('state') ?? '';
        show(parts.contents);
    },

    refresh() {
        const asked = query;

        return show_current(parts.contents, contents(asked), () => asked === query);
    },
};

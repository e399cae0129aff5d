/* The slow commands of all nodes of this shard. A tenant cannot ask other nodes, so it has only those of this one. */
import { at, cluster, members, name_of, other_pages, reachable } from './cluster.js';
import { h, show, table } from './dom.js';
import { answered } from './refusal.js';
import { error_of, number } from './reply.js';
import { run, tenant } from './server.js';
import { count, microseconds, moment, shown } from './text.js';

/* Of each node; four times the default of slowlog-max-len. */
const ASKED = 512;
const PAGE = 25;
const ORDERS = {
    Newest: (a, b) => b.at_ms - a.at_ms || b.id - a.id,
    Slowest: (a, b) => b.took_us - a.took_us,
};

let parts;
let answers = null; /* {replies, slow, absent: the nodes that could not be asked} */
let first = 0; /* the row at the top of the page */

const SLOW = [
    { title: 'Time', class: 'when', cell: (s) => moment(s.at_ms) },
    { title: 'Duration', class: 'number', cell: (s) => microseconds(s.took_us) },
    {
        title: 'Command',
        class: 'wide',
        cell: (s) =>
            h(
                'code',
                null,
                s.args.map((arg) => [shown(arg, { chars: 100 }), ' ']),
            ),
    },
    { title: 'Client', cell: (s) => shown(s.client) },
    { title: 'Node', cell: (s) => name_of(s.node) },
];

function slow_of(node, reply) {
    return error_of(reply)
        ? []
        : reply.map(([id, at, took, args, client]) => ({
              node,
              id: number(id),
              at_ms: number(at) * 1000,
              took_us: number(took),
              args,
              client: client ?? '',
          }));
}

function turn(by) {
    first += by;
    draw();
}

function pager(n) {
    const button = (title, by, disabled) => h('button', { type: 'button', disabled, onclick: () => turn(by) }, title);

    return h(
        'p',
        { class: 'bar changes' },
        button('Previous', -PAGE, first === 0),
        button('Next', PAGE, first + PAGE >= n),
        h('span', { class: 'note' }, `${count(first + 1)} to ${count(Math.min(n, first + PAGE))} of ${count(n)}`),
    );
}

function own_node_only() {
    const links = other_pages().map(([id, href]) => [' ', h('a', { href }, `Node ${name_of(id)}`)]);

    return h('p', { class: 'note' }, `Only the clients of node ${name_of(cluster.here.id)} are included.`, links);
}

function draw() {
    if (!answers) return;
    const { replies, slow, absent } = answers;
    const wanted = parts.match.value.trim().toLowerCase();
    const has_text = (s) =>
        [...s.args, s.client]
            .filter((t) => typeof t === 'string')
            .join(' ')
            .toLowerCase()
            .includes(wanted);
    const rows = slow.filter(has_text).sort(ORDERS[parts.order.value]);
    const where = absent.length > 0 || replies.some(error_of) ? ' on the nodes that answered' : '';
    const none =
        slow.length > 0 ? 'No command matches.' : `No command took longer than slowlog-log-slower-than${where}.`;

    first = Math.max(0, Math.min(first, PAGE * Math.floor((rows.length - 1) / PAGE)));
    parts.bar.hidden = replies.every(error_of);
    show(
        parts.slow,
        answered(replies, [
            table('Slow commands', SLOW, rows.slice(first, first + PAGE), (s) => `${s.node}-${s.id}`, none),
            rows.length > PAGE && pager(rows.length),
            replies.some((reply) => reply.length === ASKED) &&
                h('p', { class: 'note' }, `Only the newest ${ASKED} commands of each node are included.`),
            tenant !== null && own_node_only(),
            absent.map((id) => h('p', { class: 'warn' }, `Node ${name_of(id)} is not included: it is unreachable.`)),
        ]),
    );
}

export const activity = {
    name: 'activity',
    title: 'Slow log',
    every_ms: 10000,

    build(section) {
        const options = Object.keys(ORDERS).map((name) => h('option', null, name));
        const rewind = () => turn(-first);

        parts = {
            order: h('select', { onchange: rewind }, options),
            match: h('input', { type: 'search', autocapitalize: 'none', spellcheck: 'false', oninput: rewind }),
            slow: h('div', null),
        };
        parts.bar = h(
            'div',
            { class: 'bar', hidden: true },
            h('label', null, 'Order', parts.order),
            h('label', null, 'Contains', parts.match),
        );
        section.append(parts.bar, parts.slow);
    },

    async refresh() {
        const asked = tenant === null ? reachable() : [cluster.here.id];
        const absent = members().filter((id) => tenant === null && !asked.includes(id));
        const replies = await run(asked.map((id) => at(id, 'SLOWLOG', 'GET', ASKED)));

        answers = { replies, slow: asked.flatMap((id, i) => slow_of(id, replies[i])), absent };
        draw();
    },
};

/* The shards, what is moving between them, and the machines on which they run. */
import { page_of } from './cluster.js';
import { h, show, table } from './dom.js';
import { examine } from './health.js';
import { is_down, list_shards, listing, problems_in_listing, shard_problems, uses_shards } from './listing.js';
import { info_columns } from './nodes.js';
import { refusals } from './refusal.js';
import { count, plural, rough, shown, size } from './text.js';

/* A longer list of ranges is shown as a number of slots. */
const SLOTS_CHARS = 24;
const OPERATOR_CHARS = 80;

let parts;
let health; /* the result of examine() */
let chosen = null; /* the id of the shard whose nodes are shown, as text */
let is_newly_chosen = false;

const separated = (items) => items.flatMap((item, i) => [i > 0 && ', ', item]);
const note = (text) => h('span', { class: 'note' }, text);
const if_reached = (cell) => (shard) => (shard.is_reached ? cell(shard) : '–');

function slots_text(slots) {
    const ranges = slots.split(',').map((range) => range.split('-').map(Number));
    const n = ranges.reduce((sum, [first, last = first]) => sum + last - first + 1, 0);

    return slots.length > SLOTS_CHARS ? plural(n, 'slot') : slots;
}

function member(shard, node, remark) {
    const remarks = [remark, node.role !== 'voter' && node.role, is_down(shard, node) && 'down'].filter(Boolean);
    const kind = is_down(shard, node) ? 'away' : node.name === shard.leader ? 'leader' : '';

    return h('span', { class: `role ${kind}` }, node.name, remarks.length > 0 && note(` (${remarks.join(', ')})`));
}

function state_of(shard) {
    const { hindrance, problems } = health.reports[shard.id];
    const n = problems.length + problems_in_listing(shard).length;

    if (hindrance) return h('span', { class: 'bad' }, hindrance);
    return h(
        'span',
        { class: (n > 0 || shard.state !== 'serving') && 'warn' },
        n > 0 ? `${shard.state}, ${plural(n, 'problem')}` : shard.state,
    );
}

function details(shard) {
    const { infos } = health.reports[shard.id];
    const nodes = new Map(shard.nodes.map((node) => [node.id || node.name, node]));
    const linked = (node) => {
        const href = page_of(node.address, infos.get(node.id));

        return href ? h('a', { href }, node.name) : node.name;
    };
    const role = (node) => (is_down(shard, node) ? 'down' : node.name === shard.leader ? 'leader' : node.role);
    const columns = [
        { title: 'Node', class: 'titled', cell: (id) => linked(nodes.get(id)) },
        { title: 'Machine', cell: (id) => nodes.get(id).machine },
        { title: 'Role', cell: (id) => role(nodes.get(id)) },
        ...info_columns(infos),
    ];

    return [
        table(`Nodes of shard ${shard.id}`, columns, [...nodes.keys()], (id) => id, 'No node is known.'),
        infos.size > 0 && h('p', { class: 'note' }, "Each node's page has the shard's history, slow log and members."),
    ];
}

const SHARDS = [
    { title: 'Shard', cell: (s) => h('a', { href: `#/shards?shard=${s.id}` }, `Shard ${s.id}`) },
    { title: 'Slots', cell: (s) => h('span', { title: s.slots }, slots_text(s.slots)) },
    { title: 'State', cell: state_of },
    { title: 'Keys', class: 'number', cell: if_reached((s) => count(s.keys)) },
    { title: 'Databases', class: 'number', cell: if_reached((s) => count(s.databases)) },
    { title: 'Size', class: 'number', cell: if_reached((s) => size(s.bytes)) },
    { title: 'Writes/s', class: 'number', cell: (s) => rough(s.write_rate) },
    { title: 'Reads/s', class: 'number', cell: (s) => rough(health.reports[s.id].read_rate) },
    { title: 'Leader', cell: (s) => s.leader ?? '–' },
    {
        title: 'Nodes',
        class: 'wide-on-phone',
        cell: (s) => [
            separated(s.nodes.map((node) => member(s, node))),
            s.pinned.length > 0 && note(` pinned to ${s.pinned.join(', ')}`),
        ],
    },
];

/* Returns [{name, members: [{shard, node}], idle: [node], nodes: both}], ordered by name. */
function machines_of({ shards, idle }) {
    const members = shards.flatMap((shard) => shard.nodes.map((node) => ({ shard, node })));
    const nodes = [...members.map(({ node }) => node), ...idle];
    const in_order = (a, b) => a.localeCompare(b, 'en', { numeric: true });

    return [...new Set(nodes.map((node) => node.machine))].sort(in_order).map((name) => ({
        name,
        members: members.filter(({ node }) => node.machine === name),
        idle: idle.filter((node) => node.machine === name).sort((a, b) => in_order(a.name, b.name)),
        nodes: nodes.filter((node) => node.machine === name),
    }));
}

function stored(machine) {
    const shards = machine.members.filter(({ node }) => node.role !== 'spare').map(({ shard }) => shard);

    return shards.every((s) => s.is_reached) ? size(shards.reduce((sum, s) => sum + s.bytes, 0)) : '–';
}

function disk_free(machine) {
    const known = machine.nodes.map((node) => node.free_bytes).filter((bytes) => bytes >= 0);

    return known.length > 0 ? size(Math.min(...known)) : '–';
}

const MACHINES = [
    {
        title: 'Machine',
        class: 'titled',
        cell: (m) => [
            m.name,
            m.nodes[0].zone ? note(` in ${m.nodes[0].zone}`) : null,
            listing.now.spares.includes(m.name) && note(' (spare)'),
        ],
    },
    {
        title: 'Members',
        class: 'wide-on-phone',
        cell: (m) =>
            m.members.length > 0
                ? separated(m.members.map(({ shard, node }) => member(shard, node, `shard ${shard.id}`)))
                : '–',
    },
    {
        title: 'Leaders',
        class: 'number',
        cell: (m) => m.members.filter(({ shard, node }) => shard.leader === node.name).length,
    },
    { title: 'Stored', class: 'number', cell: stored },
    { title: 'Disk free', class: 'number', cell: disk_free },
    {
        title: 'Idle nodes',
        class: 'wide-on-phone',
        cell: (m) => m.idle.map((node) => node.name).join(', ') || (listing.now.is_idle_complete ? '–' : 'not known'),
    },
];

function node_progress(shard, node) {
    if (node.copy_bytes > 0)
        return [
            `Node ${node.name} is copying shard ${shard.id}: `,
            h('progress', { max: node.copy_bytes, value: node.copy_done, 'aria-label': 'done' }),
            ` ${size(node.copy_done)} of ${size(node.copy_bytes)}`,
        ];
    const is_new = node.role === 'assigned' || (node.role !== 'voter' && shard.staged.includes(node.name));

    return is_new && `Node ${node.name} is being added to shard ${shard.id}.`;
}

function progress({ operator, split, shards }) {
    return [
        operator && ['A rebalance is running: ', shown(operator, { chars: OPERATOR_CHARS })],
        split &&
            `Shard ${split.parent} is being split: shard ${split.child} gets ${slots_text(split.slots)} ` +
                `on ${split.nodes.join(', ')}.`,
        ...shards.flatMap((shard) => [
            shard.state === 'cleaning' && `Shard ${shard.id} is cleaning up after a split.`,
            shard.common_lag > 0 && `Shard ${shard.id} lacks ${plural(shard.common_lag, 'change')} of the common log.`,
            ...shard.nodes.map((node) => node_progress(shard, node)),
        ]),
    ].filter(Boolean);
}

export const shards_view = {
    name: 'shards',
    title: 'Shards',
    every_ms: 5000,
    is_offered: uses_shards,

    build(section) {
        parts = { news: h('div', null), shards: h('div', null), details: h('div', null), machines: h('div', null) };
        section.append(parts.news, parts.shards, parts.details, parts.machines);
    },

    open(query) {
        chosen = query.get('shard');
        is_newly_chosen = true;
    },

    async refresh() {
        await list_shards();
        const { now, errors } = listing;

        health = now && (await examine(now.shards));
        const shard = now?.shards.find(({ id }) => String(id) === chosen);
        const news = now ? [...shard_problems(), ...health.problems, ...progress(now).map((text) => [null, text])] : [];

        show(
            parts.news,
            news.length > 0 &&
                h(
                    'ul',
                    { class: 'problems' },
                    news.map(([kind, text]) => h('li', { class: kind }, text)),
                ),
        );
        show(parts.shards, now && table('Shards', SHARDS, now.shards, (s) => s.id, ''), refusals(errors));
        show(parts.machines, now && table('Machines', MACHINES, machines_of(now), (m) => m.name, ''));
        show(parts.details, shard && details(shard));
        if (shard && is_newly_chosen) parts.details.scrollIntoView({ block: 'nearest' });
        is_newly_chosen = false;
    },
};

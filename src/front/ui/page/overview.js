/* The overview: problems, a summary of the cluster, its nodes, the archive, and charts of the last hour. */
import { chart, index_at, range_of } from './chart.js';
import { at, cluster, learn, members, name_of, reachable } from './cluster.js';
import { h, show, table } from './dom.js';
import { ask_leaders } from './health.js';
import { History } from './history.js';
import { is_sharded, list_shards, listing, shard_problems } from './listing.js';
import { info_columns, leader_problems, node_problems, upgrade_problems } from './nodes.js';
import { error_of, parts as parts_of } from './reply.js';
import { run } from './server.js';
import { site_figure, site_problems } from './site.js';
import { lost_triggers, space_refusals, space_table } from './space.js';
import { summary } from './summary.js';
import { clock, duration, microseconds, moment, rough, shown, size } from './text.js';
import { answered, refusals } from './refusal.js';

const CHART_WIDTH = 330,
    GAP = 24;

/* The stages for which a client waits share a scale. The background stage can take far longer, and has its own. */
const BACKGROUND_STAGE = 'flush';
const STAGES = [
    ['request', 'Whole command', 'as clients see it'],
    ['commit', 'Commit', 'until a majority has stored an entry'],
    ['sync', 'Journal', 'one disk write and sync'],
    ['apply', 'Apply', 'from the commit to the reply'],
    [BACKGROUND_STAGE, 'Write back', 'in the background; own scale'],
];

const history = new History();
let infos = new Map(); /* node id → its INFO */
let leaders = []; /* shard → the INFO of its leader */
let errors = [];
let space = null; /* the reply of HF.SPACE */
let chosen = null; /* the node whose history is shown; null: of all together */
let chosen_ms = null; /* the moment in the legends; null: the latest */
let hovered = null; /* an index that goes before it while a pointer is there */
let parts;

/* The fault that a member which cannot be asked has reported to this node, as a list of at most one text. */
function reported_fault(id) {
    const line = infos.get(cluster.here.id)?.[`integrity_member${id}`];
    const { status, suspect_from_index: from, suspect_to_index: to } = line ? parts_of(line) : { status: 'unknown' };

    if (status === 'ok' || status === 'unknown') return [];
    const range = Number(from) ? `; answers from index ${from} to ${to} may have been wrong` : '';

    return [`last reported as ${status}${range}`];
}

const leading_info = () => infos.get(cluster.here?.leader_id) ?? infos.get(cluster.here?.id);

/* The INFO that describes the archive, if there is one. Followers repeat what the leader has reported. */
function archive_info() {
    const info = leading_info();

    return info?.archive_enabled === '1' ? info : null;
}

function problems() {
    const found = [];
    const peers = new Map(cluster.here?.peers.map((p) => [p.id, p]));

    for (const id of members()) {
        const told = infos.get(id);
        const name = `Node ${name_of(id)}`;

        if (peers.get(id)?.connected === false)
            found.push(['bad', `${name} is unreachable from node ${name_of(cluster.here.id)}.`]);
        if (!told) {
            found.push(...reported_fault(id).map((text) => ['bad', `${name}: ${text}`]));
            continue;
        }
        found.push(...node_problems(name, told, infos));
    }
    if (is_sharded()) found.push(...shard_problems(cluster.here.shard));
    found.push(...space_refusals(space).map(({ text }) => ['bad', text]));
    found.push(...lost_triggers(space).map((text) => ['warn', text]));
    found.push(...site_problems(leaders));
    found.push(...leader_problems(leading_info()), ...upgrade_problems([...infos.values()]));
    return found;
}

/* /status knows the roles too: of nodes that cannot be asked, and for users who may not. */
function role_of(id) {
    const told = infos.get(id);
    const peer = cluster.here.peers.find((p) => p.id === id);

    if (peer?.connected === false) return h('span', { class: 'role away' }, 'unreachable');
    const role =
        (told?.member_role ?? peer?.role) === 'learner'
            ? 'learner'
            : (told?.raft_state ?? (cluster.here.leader_id === id ? 'leader' : 'follower'));

    return h('span', { class: `role ${role}` }, role);
}

const zone_of = (id) => infos.get(id)?.member_zone ?? parts_of(infos.get(cluster.here?.id)?.[`member${id}`] ?? '').zone;

const columns_of_nodes = () => [
    {
        title: 'Node',
        class: 'titled',
        cell: (id) => [
            name_of(id),
            zone_of(id) ? h('span', { class: 'note' }, ` in ${zone_of(id)}`) : null,
            id === cluster.here?.id && h('span', { class: 'note' }, ' (this page)'),
        ],
    },
    { title: 'Role', cell: role_of },
    ...info_columns(infos),
];

const archived_at = (ms) => (Number(ms) ? moment(Number(ms)) : 'none');

function newest_text(info) {
    if (!Number(info.archive_newest_index)) return 'none';
    return `${archived_at(info.archive_newest_time_ms)}, ${duration(Number(info.archive_lag_ms))} ago`;
}

function base_text(info) {
    const total = Number(info.archive_base_total_bytes);
    const next = total ? `; ${Math.floor((100 * Number(info.archive_base_done_bytes)) / total)} % of the next` : '';
    const bytes = Number(info.archive_bases) ? `, ${size(Number(info.archive_base_bytes))}` : '';

    return `${archived_at(info.archive_base_time_ms)}${bytes}${next}`;
}

const ARCHIVE_COLUMNS = [
    { title: 'Location', class: 'wide-on-phone', cell: (i) => shown(i.archive_url) },
    { title: 'Restorable from', cell: (i) => archived_at(i.archive_oldest_time_ms) },
    { title: 'Restorable until', cell: newest_text },
    { title: 'Last base backup', cell: base_text },
    { title: 'Encrypted', cell: (i) => (i.archive_key_id ? 'yes' : 'no') },
];

function show_charts() {
    const inside = parts.charts.clientWidth;
    const columns = Math.max(1, Math.floor((inside + GAP) / (CHART_WIDTH + GAP)));
    const width = Math.floor((inside - GAP * (columns - 1)) / columns);
    const names = ['reads', 'writes', 'errors', ...STAGES.flatMap(([stage]) => [`${stage}_p50`, `${stage}_p99`])];
    const { times, values } = history.series(chosen, names);
    const latencies = values.slice(3);
    const of_stage = (i) => latencies.slice(2 * i, 2 * i + 2);
    const shared_range = range_of(STAGES.flatMap(([stage], i) => (stage === BACKGROUND_STAGE ? [] : of_stage(i))));
    const last = times.length - 1;
    let at = chosen_ms === null ? last : times.findIndex((ms) => ms >= chosen_ms);

    parts.hour.hidden = last < 0;
    if (last < 0 || inside === 0) return;
    at = hovered ?? (at < 0 ? 0 : at);
    show(
        parts.charts,
        chart({
            title: 'Commands',
            about: 'per second',
            times,
            format: rough,
            at,
            width,
            series: ['reads', 'writes', 'errors'].map((name, i) => ({ name, values: values[i], class: name })),
        }),
        STAGES.map(([stage, title, about], i) =>
            chart({
                title,
                about,
                times,
                format: microseconds,
                at,
                width,
                range: stage === BACKGROUND_STAGE ? range_of(of_stage(i)) : shared_range,
                series: [
                    { name: 'median', values: latencies[2 * i], class: 'median' },
                    { name: 'p99', values: latencies[2 * i + 1], class: 'slow' },
                ],
            }),
        ),
    );
    parts.slider.max = last;
    parts.slider.value = at;
    parts.slider.setAttribute('aria-valuetext', clock(times[at]));
    parts.moment.textContent = at === last ? `${clock(times[at])} (latest)` : clock(times[at]);
}

function show_all() {
    const found = problems();

    show(
        parts.problems,
        found.length > 0 &&
            h(
                'ul',
                { class: 'problems' },
                found.map(([kind, text]) => h('li', { class: kind }, text)),
            ),
    );
    show(
        parts.nodes,
        table('Nodes', columns_of_nodes(), members(), (id) => id, 'No node is known.'),
        refusals(errors),
    );
    const archive = archive_info();
    const shards = is_sharded() ? listing.now?.shards : null;
    const site = site_figure(leaders);

    show(
        parts.summary,
        infos.size > 0 && summary({ infos, ids: members(), leading: leading_info(), archive, shards, site }),
    );
    show(parts.space, answered([space], space_table(space)));
    parts.archive.hidden = !archive;
    show(parts.archive, archive && table('Archive', ARCHIVE_COLUMNS, [archive], () => 'archive', ''));
    show(
        parts.of,
        h('option', { value: '' }, 'all nodes'),
        members().map((id) => h('option', { value: id, 'data-key': id }, `node ${name_of(id)}`)),
    );
    show_charts();
}

function on_move(event) {
    const drawing = event.target.closest('svg');

    if (!drawing) return;
    const box = drawing.getBoundingClientRect();

    hovered = index_at(event.clientX - box.left, box.width, Number(parts.slider.max) + 1);
    show_charts();
}

function on_leave(event) {
    if (event.pointerType === 'touch' && hovered !== null)
        chosen_ms = history.series(chosen, []).times[hovered]; /* there is no other way to stay there */
    hovered = null;
    show_charts();
}

export const overview = {
    name: 'overview',
    title: 'Overview',
    every_ms: 5000,

    build(section) {
        parts = {
            problems: h('div', { 'aria-live': 'polite' }),
            summary: h('div', null),
            nodes: h('div', null),
            space: h('div', null),
            archive: h('div', { hidden: true }),
            of: h('select', {
                onchange: () => {
                    chosen = parts.of.value === '' ? null : Number(parts.of.value);
                    show_charts();
                },
            }),
            slider: h('input', {
                id: 'history-at',
                type: 'range',
                min: 0,
                max: 0,
                oninput: () => {
                    const { times } = history.series(chosen, []);
                    const at = Number(parts.slider.value);

                    chosen_ms = at === times.length - 1 ? null : times[at];
                    show_charts();
                },
            }),
            moment: h('output', { for: 'history-at' }),
            charts: h('div', {
                class: 'charts',
                onpointermove: on_move,
                onpointerdown: on_move,
                onpointerleave: on_leave,
            }),
        };
        parts.hour = h(
            'div',
            { hidden: true },
            h(
                'div',
                { class: 'bar' },
                h('h2', null, 'History'),
                h('label', null, 'of', parts.of),
                h('label', null, 'Values at', parts.slider),
                parts.moment,
            ),
            parts.charts,
        );
        section.append(parts.problems, parts.summary, parts.nodes, parts.space, parts.archive, parts.hour);
        new ResizeObserver(show_charts).observe(section);
    },

    async refresh() {
        if (is_sharded()) await list_shards();
        const asked = reachable();
        const replies = await run([
            ...asked.flatMap((id) => [at(id, 'INFO'), at(id, 'HF.HISTORY', history.missing(id))]),
            ['HF.SPACE', '3'],
        ]);

        space = replies.pop();
        infos = new Map();
        errors = replies.filter(error_of);
        asked.forEach((id, i) => {
            if (!error_of(replies[2 * i])) infos.set(id, learn(replies[2 * i]));
            history.add(id, replies[2 * i + 1]);
        });
        const has_learners = is_sharded() && listing.now?.shards.some((s) => s.nodes.some((n) => n.role === 'learner'));

        leaders = has_learners ? await ask_leaders(listing.now.shards) : [infos.get(cluster.here?.leader_id)];
        show_all();
    },
};

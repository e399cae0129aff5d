/* Slow commands and hot keys, of all nodes together. */
import { at, name_of, reachable } from './cluster.js';
import { h, show, table } from './dom.js';
import { link_to_key } from './link.js';
import { refusals } from './refusal.js';
import { error_of, fields, number } from './reply.js';
import { run } from './server.js';
import { microseconds, moment, plural, rough, shown } from './text.js';

const SLOW_SHOWN = 25,
    HOT_SHOWN = 20;

let parts;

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

const HOT = [
    { title: 'Key', class: 'wide', cell: (k) => link_to_key(k.database, k.key) },
    { title: 'Database', class: 'number', cell: (k) => k.database },
    { title: 'Reads/s', class: 'number', cell: (k) => rough(k.reads) },
    { title: 'Writes/s', class: 'number', cell: (k) => rough(k.writes) },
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

/* A key that is hot on several nodes is one. */
function hot_of(replies) {
    const keys = new Map();

    for (const reply of replies.filter((r) => !error_of(r))) {
        for (const row of (fields(reply).keys ?? []).map(fields)) {
            const id = JSON.stringify([row.database, row.key]);
            const sum = keys.get(id) ?? { id, key: row.key, database: number(row.database), reads: 0, writes: 0 };

            sum.reads += number(row.reads);
            sum.writes += number(row.writes);
            keys.set(id, sum);
        }
    }
    return [...keys.values()].sort((a, b) => b.reads + b.writes - a.reads - a.writes).slice(0, HOT_SHOWN);
}

export const activity = {
    name: 'activity',
    title: 'Slow & hot',
    every_ms: 10000,

    build(section) {
        parts = { slow: h('div', null), hot: h('div', null) };
        section.append(parts.slow, parts.hot);
    },

    async refresh() {
        const asked = reachable();
        const replies = await run(
            asked.flatMap((id) => [at(id, 'SLOWLOG', 'GET', SLOW_SHOWN), at(id, 'HF.HOTKEYS', HOT_SHOWN)]),
        );
        const slow = asked.flatMap((id, i) => slow_of(id, replies[2 * i]));
        const hot = replies.filter((_, i) => i % 2);
        const seconds = Math.max(0, ...hot.map((reply) => number(error_of(reply) ? 0 : fields(reply).seconds)));

        slow.sort((a, b) => b.at_ms - a.at_ms || b.took_us - a.took_us);
        show(
            parts.slow,
            table(
                'Slow commands',
                SLOW,
                slow.slice(0, SLOW_SHOWN),
                (s) => `${s.node}-${s.id}`,
                'No command took longer than slowlog-log-slower-than.',
            ),
            refusals(replies.filter((_, i) => i % 2 === 0)),
        );
        show(
            parts.hot,
            table(
                seconds ? `Hot keys of the last ${plural(seconds, 'second')}` : 'Hot keys',
                HOT,
                hot_of(hot),
                (k) => k.id,
                'No key is used frequently.',
            ),
            refusals(hot),
        );
    },
};

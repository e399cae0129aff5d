/* The slow commands of all nodes of this shard. */
import { at, name_of, reachable } from './cluster.js';
import { h, show, table } from './dom.js';
import { refusals } from './refusal.js';
import { error_of, number } from './reply.js';
import { run } from './server.js';
import { microseconds, moment, shown } from './text.js';

const SLOW_SHOWN = 25;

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

export const activity = {
    name: 'activity',
    title: 'Slow log',
    every_ms: 10000,

    build(section) {
        parts = { slow: h('div', null) };
        section.append(parts.slow);
    },

    async refresh() {
        const asked = reachable();
        const replies = await run(asked.map((id) => at(id, 'SLOWLOG', 'GET', SLOW_SHOWN)));
        const slow = asked.flatMap((id, i) => slow_of(id, replies[i]));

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
            refusals(replies),
        );
    },
};
